# Rules of a company. Copy this directory into your project, and change its rules.
description: Rules for servers and swarms
runtime:
  name: python
  options:
    # The project's environment, which has Metalswarm. Install pulumi-policy there too.
    toolchain: pip
    virtualenv: ../.venv
