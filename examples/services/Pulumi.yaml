name: services
description: Services of one team on a swarm that another stack manages
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv
