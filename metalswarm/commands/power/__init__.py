"""The checks of `metalswarm power`, which switches one server by hand."""
