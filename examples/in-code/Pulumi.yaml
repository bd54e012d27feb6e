name: in-code
description: Two swarms whose servers the program names
runtime:
  name: python
  options: {toolchain: pip, virtualenv: .venv}
plugins:
  providers:
    # `metalswarm init` writes this directory.
    - {name: pulumi-python, path: ./plugin}
