name: team
runtime:
  name: python
  options: {virtualenv: .venv}
requiredPulumiVersion: ">=3.259.0"
plugins:
  providers:
    - {name: pulumi-python, path: ./plugin}
