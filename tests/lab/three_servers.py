"""A reader of "Three rented servers", whose workstation is on the internet of a routed lab.

The lab replaces only the outside world: the provider, DNS, Let's Encrypt, Docker Hub, and the download of Consul.
A kept lab remembers the finished steps, so the next run continues after them.
"""

import json
import os
import re
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from tempfile import mkdtemp

import yaml

from lab.api import Lab
from lab.router import Visitor
from tests.acme import Pebble
from tests.lab.fleets import reinstall, together
from tests.lab.internet import entered, public_address
from tests.lab.labs import ssh
from tests.lab.quick_start import offer_web_server
from tests.lab.stand_ins import offer_images
from tests.lab.terminal import Terminal
from tests.lab.test_installed import YES, environment, use_mirror
from tests.unit.docs.edits import apply
from tests.unit.docs.markdown import CHECKOUT, Block, Document

DOMAIN = "www.example.net"
_PAGE = CHECKOUT / "docs/rented-servers.md"
_ONLY_LOOKS = ("curl ", "metalswarm status")


@dataclass
class Reader:
    """The user at the workstation.

    :ivar home: the user's home directory.
    :ivar complaints: failures of commands that only look. The reader continues after them.
    """

    lab: Lab
    home: Path
    terminal: Terminal
    pebble: Pebble
    complaints: list[str] = field(default_factory=list)
    _stuck_at: str = ""

    @property
    def folder(self) -> Path:
        return self.home / "servers"

    @property
    def roots(self) -> Path:
        """Return the file with the CAs of this run's Pebble and of earlier ones."""
        return self.home / "roots.pem"

    def once(self, name: str, step: Callable[[], object]) -> None:
        """Do a step, unless it is done. After a step has failed, no other is tried."""
        record = self.home / "steps"
        if record.exists() and name in (line.partition("\t")[0] for line in record.read_text().splitlines()):
            return
        assert not self._stuck_at, f"an earlier step has failed: {self._stuck_at}"
        self._stuck_at, started = name, time.monotonic()
        step()
        self._stuck_at = ""
        with record.open("a") as file:
            file.write(f"{name}\t{time.monotonic() - started:.0f} s\n")

    def rent(self, *hosts: str) -> None:
        """Get new servers, which all have the same host name."""

        def deliver(host: str) -> None:
            reinstall(self.lab, host)
            ssh(self.lab, host, "echo debian >/etc/hostname; hostname debian; echo 127.0.0.1 localhost >/etc/hosts")

        self.once(f"rent {' '.join(hosts)}", lambda: together(*(partial(deliver, host) for host in hosts)))

    def follow(self, heading: str) -> None:
        """Type the commands of a section, and write its files, edits and DNS records."""
        section = Document(_PAGE, _PAGE.read_text()).section(f"## {heading}")
        for number, block in enumerate(Document(_PAGE, section).blocks, 1):
            name = f"{heading}, block {number}"
            if block.language == "sh":
                for line in block.text.splitlines():
                    self.once(f"{name}: {line}", partial(self._type, line))
            elif block.language == "diff":
                file = re.findall(r"`([\w./]+\.yaml)`", section.partition(block.text)[0])[-1]
                self.once(name, partial(self._edit, self.folder / file, block.text))
            elif block.text.strip():
                self.once(name, partial({"yaml": self._write_site, "text": self._set_records}[block.language], block))

    def _type(self, line: str) -> None:
        answers = {"continue connecting": "yes"} if line.startswith("ssh ") else {}
        if line == "pulumi up":
            self._replace_the_internet(self.folder / "Pulumi.prod.yaml")
            answers = YES
        try:
            shown = self.terminal.type(line, answers, seconds=1800)
        except AssertionError as failure:
            if not line.startswith(_ONLY_LOOKS):
                raise
            self.complaints.append(shown := str(failure))
        with (self.home / "terminal.log").open("a") as log:
            log.write(f"$ {shown}\n")

    def _edit(self, file: Path, diff: str) -> None:
        """The guide leaves out the host keys that `init` has stored, so each host's line in the diff gets its key."""
        text = file.read_text()
        for host, key in re.findall(r"(\w+: \{address: [^}\n]*?)(, host_key: [^,}\n]+)", text):
            diff = diff.replace(host, host + key)
        file.write_text(apply(text, diff))

    def _write_site(self, block: Block) -> None:
        offer_web_server(self.lab.spec, yaml.safe_load(block.text)["services"]["web"]["image"])
        (self.folder / block.text.split()[1]).write_text(block.text)

    def _set_records(self, block: Block) -> None:
        addresses = re.findall(rf"^{DOMAIN}\. \d+ A (\S+)$", block.text, re.MULTILINE)
        assert len(addresses) == len(block.text.splitlines())
        (self.home / "records").write_text(" ".join(addresses))
        self.publish_records()

    @property
    def in_dns(self) -> list[str]:
        """Return the hosts that the domain leads to."""
        spec, records = self.lab.spec, self.home / "records"
        names = {public_address(spec, host.name): host.name for host in spec.machines}
        return [names[address] for address in records.read_text().split()] if records.exists() else []

    def publish_records(self) -> None:
        """Tell Pebble, which runs on this machine, and the workstation's curl."""
        spec = self.lab.spec
        self.pebble.forget(DOMAIN)
        for host in self.in_dns:
            self.pebble.point(DOMAIN, str(spec.machine(host).address))
        addresses = ",".join(public_address(spec, host) for host in self.in_dns)
        options = f'resolve = "{DOMAIN}:443:{addresses}"\nnoproxy = "*"\ncacert = "{self.roots}"\nfail\n'
        (self.home / ".curlrc").write_text(options)

    def _replace_the_internet(self, settings: Path) -> None:
        use_mirror(self.lab, settings)
        text = settings.read_text()
        server = f"https: {{{json.dumps(self.pebble.settings)[1:-1]}, email:"
        text, found = re.subn(r"https: \{.*email:", lambda _: server, text)
        assert found == 1, text
        settings.write_text(text)


@contextmanager
def _home(lab: Lab) -> Iterator[Path]:
    """Give a home that stays with a kept lab. It is outside the checkout, which `init` would take for the project."""
    link = lab.spec.directory / "home"
    if not link.exists():
        link.symlink_to(mkdtemp(prefix="metalswarm-reader-"))
        (link / "servers").mkdir()
        # test_installed.py runs the installation.
        (link / "servers/.venv").symlink_to(sys.prefix)
        (link / ".ssh").mkdir()
        shutil.copy(lab.ssh_key, link / ".ssh/id_ed25519")
    try:
        yield link.resolve()
    finally:
        if os.environ.get("METALSWARM_TEST_LAB") != "keep":
            shutil.rmtree(link.resolve())


@contextmanager
def guide_reader(lab: Lab, pulumi: Path, temporary: Path) -> Iterator[Reader]:
    """Provide the things that the guide lists at its beginning, except for the servers."""
    spec = lab.spec
    offer_images(spec, "traefik")
    with ExitStack() as stack:
        home = stack.enter_context(_home(lab))
        folder = home / "servers"
        pebble = stack.enter_context(Pebble(temporary / "pebble", str(spec.mirror_address))).start()
        with entered(Visitor.WORKSTATION.namespace(spec)):
            terminal = stack.enter_context(Terminal(folder, environment(home, pulumi) | {"CURL_HOME": str(home)}))
        reader = Reader(lab, home, terminal, pebble)
        with reader.roots.open("a") as roots:
            roots.write(pebble.root.read_text())
        reader.publish_records()
        # OpenSSH ignores HOME.
        options = f"-F none -i {home}/.ssh/id_ed25519 -o UserKnownHostsFile={home}/.ssh/known_hosts"
        terminal.type(f'ssh() {{ command ssh {options} "$@"; }}')
        terminal.type("unset SSH_AUTH_SOCK; . .venv/bin/activate; [ ! -e .envrc ] || . ./.envrc")
        yield reader
