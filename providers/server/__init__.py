"""The plugin that Pulumi.yaml names. The server itself is in `metalswarm/runtime/server`."""
