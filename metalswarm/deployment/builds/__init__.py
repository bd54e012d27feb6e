"""The images of Docker stacks with `build: true`: build, delivery and removal. Start at `supply.py`."""
