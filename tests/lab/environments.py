"""A reader of the guide "Staging and production", on four virtual servers that are off.

The lab replaces only the outside world: the addresses, Docker Hub, and the download of Consul.
"""

import json
import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from lab.api import Lab
from tests.engine.project import Outcome, Project
from tests.lab import postgres
from tests.lab.actions import check_actions, recorded
from tests.lab.fleets import reinstall_all
from tests.lab.labs import small_lab
from tests.lab.stand_ins import offer_images
from tests.lab.terminal import Terminal
from tests.lab.test_installed import YES, environment, use_mirror
from tests.unit.docs.markdown import Document
from tests.unit.docs.test_environments import PAGE, write_block

HOSTS = ("n1", "n2", "n3", "n4")
WEB_PORT = 8080
# Each version adds a line to a volume of its host.
_SERVE = f"echo ${{VERSION}} >>/www/versions; exec httpd -f -p {WEB_PORT} -h /www"
SHOP = {
    "services": {
        "db": {
            **postgres.SERVICE,
            "image": "postgres:17",
            "deploy": {"endpoint_mode": "dnsrr", "placement": {"constraints": ["node.labels.tier == db"]}},
        },
        "web": {
            "image": "busybox:1.37",
            "command": ["sh", "-c", _SERVE],
            "stop_grace_period": "1s",
            "volumes": ["pages:/www"],
            "ports": [{"target": WEB_PORT, "published": WEB_PORT, "mode": "host"}],
            "deploy": {"mode": "global", "endpoint_mode": "dnsrr"},
        },
    },
    "volumes": {"data": {}, "pages": {}},
}


@dataclass
class Reader:
    """:ivar first_names: of the renamed stacks."""

    lab: Lab
    folder: Path
    terminal: Terminal
    first_names: dict[str, str] = field(default_factory=dict)

    def address(self, host: str) -> str:
        return str(self.lab.spec.machine(host).address)

    def follow(self, heading: str) -> Iterator[tuple[str, str]]:
        """Write the files of a section and type its commands. Before each command, yield it with the last output."""
        output = ""
        for block in Document(PAGE, Document(PAGE, PAGE.read_text()).section(f"## {heading}")).blocks:
            if block.language == "yaml":
                self._write(block.text)
            for line in block.text.splitlines() if block.language == "sh" else ():
                yield line, output
                output = self.type(line)
        yield "", output

    def _write(self, block: str) -> None:
        for number, host in enumerate(self.lab.spec.machines, 11):
            block = block.replace(f"10.77.0.{number}", str(host.address)).replace(f"10.9.0.{number}", str(host.bmc))
        if (file := write_block(self.folder, block)).name == "common.yaml":
            use_mirror(self.lab, file)

    def type(self, line: str) -> str:
        """Type a command that succeeds. An update or a destroy must do what its preview has named."""
        change = re.fullmatch(r"pulumi (up|destroy) --stack (\w+).*", line)
        if not change:
            return self.terminal.type(line, {"[y/N]": "y"} if "volume purge" in line else {}, seconds=600)
        command, stack = change.groups()
        preview = self.preview(line.replace(" up ", " preview ") if command == "up" else f"{line} --preview-only")
        name = yaml.safe_load((self.folder / "Pulumi.yaml").read_text())["name"]
        with recorded(Project(self.folder, Path(), name, stack=self.first_names.get(stack, stack)), {}) as done:
            output = self.terminal.type(line, YES, seconds=900)
        check_actions(preview, done, complete=True)
        return output

    def preview(self, line: str) -> Outcome:
        log = self.folder.parent / "events.jsonl"
        output = self.terminal.type(
            f"PULUMI_DEBUG_COMMANDS=true {line} --color never --non-interactive --event-log {log}"
        )
        return Outcome(0, output, [json.loads(event) for event in log.read_text().splitlines()], 0)

    def refused(self, line: str) -> str:
        """Type a command that fails, and return its output."""
        return self.terminal.type(f"{line} 2>&1 </dev/null | cat; [ ${{PIPESTATUS[0]}} != 0 ]", seconds=900)


@contextmanager
def environments_reader(home: Path, pulumi: Path) -> Iterator[Reader]:
    """Provide servers that have a system and are off, the SSH key, the Compose file, and an installed Metalswarm."""
    folder = home / "servers"
    folder.mkdir()
    (folder / ".venv").symlink_to(sys.prefix)
    (folder / "shop.yml").write_text(yaml.safe_dump(SHOP))
    with small_lab(hosts=len(HOSTS), bmc_port=623) as lab, Terminal(folder, environment(home, pulumi)) as terminal:
        offer_images(lab.spec, "postgres")
        reinstall_all(lab, HOSTS)
        for host in HOSTS:
            lab.host(host).kill()
        (home / ".ssh").mkdir()
        shutil.copy(lab.ssh_key, home / ".ssh/id_ed25519")
        terminal.type(f"unset SSH_AUTH_SOCK; export DOCKER_HOST=unix://{home}/no-engine; . .venv/bin/activate")
        yield Reader(lab, folder, terminal)
