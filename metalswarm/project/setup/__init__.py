"""The steps of `metalswarm init --setup`. Each one adds only what is missing, so it can run again."""
