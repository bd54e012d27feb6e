"""A reader of the tutorial, on four virtual servers.

The lab replaces only the outside world: the addresses, DNS, Let's Encrypt, Docker Hub, and the download of Consul.
"""

import json
import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from lab.api import Lab
from tests.acme import Page, Pebble, visit
from tests.lab.fleets import reinstall_all
from tests.lab.labs import small_lab, ssh
from tests.lab.stand_ins import offer_images
from tests.lab.terminal import Terminal
from tests.lab.test_installed import YES, environment, use_mirror
from tests.unit.docs.edits import apply
from tests.unit.docs.markdown import CHECKOUT, Document
from tests.webhook import Webhook

DOMAIN, MANAGERS, WORKER = "shop.example.net", ("n1", "n2", "n3"), "n4"
_PAGE = CHECKOUT / "docs/tutorial.md"


@dataclass
class Reader:
    lab: Lab
    folder: Path
    terminal: Terminal
    pebble: Pebble
    webhook: Webhook

    @property
    def address(self) -> str:
        return str(self.lab.spec.subnet[100])

    def follow(self, heading: str) -> None:
        """Type the commands of a section, make its edits, and compare the output that it shows, except for numbers."""
        section = Document(_PAGE, _PAGE.read_text()).section(f"## {heading}")
        section = re.sub(r"10\.77\.0\.(\d+)", lambda match: str(self.lab.spec.subnet[int(match[1])]), section)
        output = ""
        for block in Document(_PAGE, section).blocks:
            if block.language == "sh":
                for line in block.text.splitlines():
                    output = self.type(line)
            elif block.language == "diff":
                file = self.folder / re.findall(r"`([\w./]+\.(?:yaml|py))`", section)[-1]
                file.write_text(apply(file.read_text(), block.text))
            elif block.language == "text":
                assert re.sub(r"\d+", "N", block.text) in re.sub(r"\d+", "N", output), output

    def deploy(self) -> None:
        self.follow("Create the project")
        self.follow("Add the application")
        use_mirror(self.lab, self.folder / "Pulumi.prod.yaml")
        self.edit("Pulumi.prod.yaml", "https: {", f"https: {{{json.dumps(self.pebble.settings)[1:-1]}, ")
        self.follow("Deploy")

    def type(self, line: str) -> str:
        answers = {"value:": self.webhook.url} if line.endswith("secret-ops") else {}
        if line.startswith("pulumi up"):
            assert self.pebble.settings["server"] in (self.folder / "Pulumi.prod.yaml").read_text()
            answers = YES
        return self.terminal.type(line, answers, seconds=1200)

    def edit(self, path: str, old: str, new: str) -> None:
        text = (self.folder / path).read_text()
        assert text.count(old) == 1, text
        (self.folder / path).write_text(text.replace(old, new))

    def visit(self, timeout: float = 20, host: str = "") -> Page:
        address = str(self.lab.spec.machine(host).address) if host else self.address
        return visit(address, DOMAIN, self.pebble.root, timeout=timeout)

    def holder(self) -> str:
        (name,) = (host for host in MANAGERS if ssh(self.lab, host, f"ip -o address show to {self.address}"))
        return name


@contextmanager
def tutorial_reader(home: Path, pulumi: Path) -> Iterator[Reader]:
    """Provide the things that the tutorial lists at its beginning."""
    folder = home / "servers"
    _install(folder / ".venv")
    with (
        small_lab(hosts=4) as lab,
        Pebble(home / "pebble", str(lab.spec.mirror_address)) as pebble,
        Webhook(str(lab.spec.mirror_address)) as webhook,
        Terminal(folder, environment(home, pulumi) | {"CURL_HOME": str(home)}) as terminal,
    ):
        reader = Reader(lab, folder, terminal, pebble.start(), webhook)
        offer_images(lab.spec, "traefik", "python", "postgres")
        reinstall_all(lab, [*MANAGERS, WORKER])
        (home / ".ssh").mkdir()
        shutil.copy(lab.ssh_key, home / ".ssh/id_ed25519")
        pebble.point(DOMAIN, reader.address)
        (home / ".curlrc").write_text(f'connect-to = "::{reader.address}:"\nnoproxy = "*"\ncacert = "{pebble.root}"\n')
        # An engine of this machine would ask the real Docker Hub for the base image.
        terminal.type(f"unset SSH_AUTH_SOCK; export DOCKER_HOST=unix://{home}/no-engine; . .venv/bin/activate")
        yield reader


def _install(venv: Path) -> None:
    """Stand in for the README's installation, which `test_installed.py` runs."""
    (venv / "share/metalswarm").mkdir(parents=True)
    (venv / "share/metalswarm/examples").symlink_to(CHECKOUT / "examples")
    for part in ("bin", "lib", "pyvenv.cfg"):
        (venv / part).symlink_to(Path(sys.prefix, part))
