"""The Pulumi command that has started this run: its arguments, its stack and its configuration."""
