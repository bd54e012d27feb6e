"""Support for the programs and states of earlier releases."""
