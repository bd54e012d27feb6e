"""Apt sources for the systems of the hosts."""

import os
import re
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from lab.process import namespaced, output
from lab.spec import System

# Ubuntu's apt neither lists Debian's archives nor trusts their keys; the lab installs the package with the keys.
_KEYS = "[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]"


@dataclass(frozen=True)
class DebianSource:
    """Apt source of one Debian release.

    :ivar updates: lines for the security and update archives that this machine uses.
    :ivar options: options of its line in a sources.list.
    """

    uri: str
    suite: str
    updates: tuple[str, ...] = ()
    options: str = ""

    @property
    def lines(self) -> str:
        """Return the text of a sources.list."""
        first = " ".join(filter(None, ("deb", self.options, self.uri, self.suite, "main")))
        return "\n".join((first, *self.updates)) + "\n"


def choose_source(targets: str, system: System) -> DebianSource | None:
    """Find the archives of a release in `apt-get indextargets` lines "site|release|component".

    A machine lists its own release. The same archives have the others.
    """
    rows = [line.split("|") for line in targets.splitlines() if line.count("|") == 2]
    main = [(source, release) for source, release, component in rows if component == "main"]
    for listed in sorted((each.suite for each in System), key=system.suite.__ne__):
        base = next((source for source, release in main if release == listed), None)
        if base is not None:
            updates = dict.fromkeys(
                f"deb {source} {release.replace(listed, system.suite)} main"
                for source, release in main
                if re.fullmatch(rf"{listed}[-/](security|updates)", release)
            )
            return DebianSource(base, system.suite, tuple(updates))
    return None


def machine_source(system: System) -> DebianSource:
    """Return the archives that this machine's apt uses; mmdebstrap's default if it uses none, as on Ubuntu."""
    listing = subprocess.run(
        ["apt-get", "indextargets", "--format", "$(SITE)|$(RELEASE)|$(COMPONENT)", "Created-By: Packages"],
        check=True,
        capture_output=True,
        text=True,
        env={**os.environ, "LC_ALL": "C"},
    ).stdout
    return choose_source(listing, system) or default_source(system)


def default_source(system: System) -> DebianSource:
    """Return the archives that mmdebstrap uses if it is given none. It contacts none of them for this.

    :raises LabError: mmdebstrap failed.
    """
    with TemporaryDirectory(prefix="metalswarm-") as directory:
        root = Path(directory, "root")
        output(namespaced(["mmdebstrap", "--variant=custom", "--skip=update", system.suite, str(root)]))
        listed = (root / "etc/apt/sources.list").read_text()
    (base, _), *updates = re.findall(r"^deb (?:\[.*\] )?(\S+) (\S+) main$", listed, re.MULTILINE)
    return DebianSource(base, system.suite, tuple(f"deb {_KEYS} {uri} {suite} main" for uri, suite in updates), _KEYS)


def download_packages(directory: Path, system: System, release: str, packages: Sequence[str]) -> None:
    """Download packages of a Debian release from the archive that has `system`, without their dependencies."""
    source = machine_source(system)
    with TemporaryDirectory(dir=directory) as state:
        Path(state, "lists/partial").mkdir(parents=True)
        Path(state, "sources.list").write_text(f"deb {source.options} {source.uri} {release} main\n")
        apt = ["apt-get", "-qq", f"-oDir::Etc::sourcelist={state}/sources.list", "-oDir::Etc::sourceparts=/dev/null"]
        apt += [f"-oDir::State::lists={state}/lists", f"-oDir::Cache={state}", "-oAPT::Sandbox::User=root"]
        output([*apt, "update"])
        output(["env", f"--chdir={directory}", *apt, "download", *packages])
