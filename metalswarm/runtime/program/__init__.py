"""Workarounds in the process of the Pulumi program."""
