"""Docker stacks that Metalswarm writes itself, from the settings."""
