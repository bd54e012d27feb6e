"""The test runner behind `make test` and its relatives."""
