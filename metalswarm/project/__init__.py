"""A user's Pulumi project: its files, its stacks, its repository and the Pulumi CLI."""
