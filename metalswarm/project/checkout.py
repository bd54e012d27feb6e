"""The checkout whose code runs, if any."""

from importlib.util import find_spec
from pathlib import Path

# Only a checkout has the virtual servers.
CHECKOUT: Path | None = Path(__file__).resolve().parents[2] if find_spec("lab") else None
"""Its folder; None if Metalswarm is installed as a package."""

GET_PULUMI = "make venv && .venv/bin/python -m tools pulumi"
"""Command that gets the Pulumi CLI in that folder."""
