"""A project in which `metalswarm` runs as a person types it. Its Pulumi CLI answers from files."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml

from metalswarm.context import Context
from metalswarm.settings.codec import pack
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.bmc.simulator import PASSWORD, USER, SimulatedBmc
from tests.unit.ssh.loopback_sshd import make_key

OWNER = "shop/prod"
_CLI = """#!/bin/sh
case "$1 $2" in
  "stack --show-name") echo prod ;;
  "stack export") cat {folder}/state.json ;;
  config*) cat {folder}/config.json ;;
  whoami*) echo '{{}}' ;;
esac
"""


def entry_of(bmc: SimulatedBmc, **more: object) -> dict[str, Any]:
    """Describe a host with this BMC, on whose address no SSH server listens."""
    return {"address": bmc.ip, "ssh": {"port": 1}, "bmc": {"address": bmc.ip, "port": bmc.address.port, **more}}


class Workstation:
    """Project with the stack `prod`. Edit the attributes between commands.

    :ivar applied: GUID of each host that the last update has reached; may be empty.
    """

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir()
        (folder / "Pulumi.yaml").write_text("name: shop\n")
        (folder / "bin").mkdir()
        (folder / "bin/pulumi").write_text(_CLI.format(folder=folder))
        (folder / "bin/pulumi").chmod(0o755)
        make_key(folder / "key")
        self.inventory: dict[str, Any] = {"defaults": {"bmc": {"credentials": "default"}}, "hosts": {}}
        self.fleet: dict[str, Any] = {
            "inventory": ["inventory.yaml"],
            "pools": {"web": {"purpose": "ready", "hosts": ["n1"]}},
        }
        self.secrets = {"bmc-default": f"{USER}:{PASSWORD}", "ssh-default": (folder / "key").read_text()}
        self.applied = {"n1": ""}

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "PATH": f"{self.folder / 'bin'}:{os.environ['PATH']}", "HOME": str(self.folder)}

    def command(self, *arguments: str) -> list[str]:
        """Write the project's files, and return the command line."""
        (self.folder / "inventory.yaml").write_text(yaml.safe_dump(self.inventory))
        config = {"fleet": json.dumps(self.fleet), **self.secrets}
        values = {f"metalswarm:{key}": {"value": value} for key, value in config.items()}
        (self.folder / "config.json").write_text(json.dumps(values))
        settings = pack(load_fleet(self.fleet, root=self.folder, owner=OWNER))
        resources = [
            {"type": "pulumi-python:dynamic/metalswarm:FleetPlan", "inputs": {"settings": settings}},
            *(
                {"type": "pulumi-python:dynamic/metalswarm:BootDevice", "outputs": {"host": host, "bmc_guid": guid}}
                for host, guid in self.applied.items()
            ),
        ]
        (self.folder / "state.json").write_text(json.dumps({"deployment": {"resources": resources}}))
        return [sys.executable, "-m", "metalswarm.cli.main", *arguments]

    def context(self, run: Run | None = None) -> Context:
        """Write the project's files, and open its context in this process."""
        self.command()
        fleet = load_fleet(self.fleet, root=self.folder, owner=OWNER)
        secrets = {f"metalswarm:{name}": value for name, value in self.secrets.items()}
        return Context.open(fleet, Credentials.from_config(secrets, {}), run or Run(), folder=self.folder)

    def run(self, *arguments: str, typed: str = "", code: int | None = 0) -> str:
        """Run a command that ends with this exit code, or with any for None, and return its output."""
        done = subprocess.run(
            self.command(*arguments),
            cwd=self.folder,
            env=self.environment,
            input=typed,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
            check=False,
        )
        assert code in (None, done.returncode), done.stdout
        return done.stdout
