"""Calls of `firewall.sh` on a host."""

from __future__ import annotations

from collections import defaultdict
from importlib.resources import files

from metalswarm.features.firewall.plan import Seen
from metalswarm.ssh.session import Ssh

SCRIPT = files(__package__).joinpath("firewall.sh").read_text()


def control(ssh: Ssh, *arguments: str, stdin: str = "", timeout: float = 60) -> Seen:
    found: dict[str, list[str]] = defaultdict(list)
    for line in ssh.script(SCRIPT, *arguments, stdin=stdin, timeout=timeout).stdout.splitlines():
        key, _, value = line.partition(" ")
        found[key] += [value] if value else []
    return found
