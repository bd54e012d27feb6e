name: components
description: A swarm made of DockerHost, ConsulCluster, SwarmCluster and StackEngine
runtime:
  name: python
  options: {toolchain: pip, virtualenv: .venv}
plugins:
  providers:
    # `metalswarm init` writes this directory.
    - {name: pulumi-python, path: ./plugin}
