"""Configuration of the demo, without the edits of a reader who has followed the README."""

import subprocess
from pathlib import Path

import yaml

CHECKOUT = Path(__file__).resolve().parents[1]


def demo_fleet():
    """Read `metalswarm:fleet` of Pulumi.dev.yaml from git's index. A source archive has only the file."""
    if (CHECKOUT / ".git").exists():
        command = ["git", "-c", f"safe.directory={CHECKOUT}", "show", ":Pulumi.dev.yaml"]
        text = subprocess.check_output(command, cwd=CHECKOUT)
    else:
        text = (CHECKOUT / "Pulumi.dev.yaml").read_bytes()
    return yaml.load(text, yaml.CSafeLoader)["config"]["metalswarm:fleet"]
