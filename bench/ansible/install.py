"""Ansible in a Python environment of its own, with pinned versions."""

import os
import subprocess
import venv
import zipfile
from collections.abc import Mapping
from dataclasses import dataclass
from importlib.metadata import version
from pathlib import Path

from tools.cache import ROOT

CORE, DISTRIBUTION, MITOGEN = "ansible-core 2.22.1", "ansible 15.1.0", "Mitogen 0.3.54"
_COLLECTIONS = ("community/docker", "community/general", "community/library_inventory_filtering_v1")
"""Those that the benchmarks use, of the hundred in the distribution `ansible`."""


class AnsibleMissing(Exception):
    """Failure to install Ansible: its reason."""


@dataclass(frozen=True)
class Ansible:
    """Installed Ansible.

    :ivar folder: environment, collections and Ansible's own files.
    """

    folder: Path

    @property
    def python(self) -> Path:
        """Return its Python, which has the modules for IPMI too."""
        return self.folder / "venv" / "bin" / "python"

    @property
    def strategies(self) -> Path:
        """Return the directory with Mitogen's strategy plugins."""
        return next(self.folder.glob("venv/lib/*/site-packages/ansible_mitogen/plugins/strategy"))

    def play(
        self, playbook: Path, *options: str, variables: Mapping[str, str], timeout: float | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Run a playbook to its end.

        :param variables: environment variables beside those of this process.
        """
        environment = {
            **os.environ,
            "ANSIBLE_COLLECTIONS_PATH": str(self.folder / "collections"),
            "ANSIBLE_HOME": str(self.folder / "home"),
            "LC_ALL": "C.UTF-8",
            **variables,
        }
        return subprocess.run(
            [str(self.python.with_name("ansible-playbook")), *options, str(playbook)],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            env=environment,
            timeout=timeout,
            check=False,
        )


def ensure_ansible() -> Ansible:
    """Install Ansible, unless this checkout has it.

    :raises AnsibleMissing: the package index does not have it.
    """
    ansible = Ansible(ROOT / ".metalswarm" / "cache" / "bench-ansible")
    folder, ready = ansible.folder, ansible.folder / "ready"
    core, distribution, mitogen, pyghmi = (
        name.replace(" ", "==") for name in (CORE, DISTRIBUTION, MITOGEN, f"pyghmi {version('pyghmi')}")
    )
    wanted = "\n".join((core, distribution, mitogen, pyghmi, *_COLLECTIONS))
    if ready.exists() and ready.read_text() == wanted:
        return ansible
    folder.mkdir(parents=True, exist_ok=True)
    venv.create(folder / "venv", with_pip=True, clear=True)
    _pip(ansible, "install", core, mitogen, pyghmi)
    _pip(ansible, "download", "--no-deps", "--only-binary", ":all:", "--dest", str(folder), distribution)
    wheel = next(folder.glob("ansible-*.whl"))
    with zipfile.ZipFile(wheel) as archive:
        folders = tuple(f"ansible_collections/{name}/" for name in _COLLECTIONS)
        archive.extractall(folder / "collections", [name for name in archive.namelist() if name.startswith(folders)])
    wheel.unlink()
    ready.write_text(wanted)
    return ansible


def _pip(ansible: Ansible, *arguments: str) -> None:
    command = [str(ansible.python), "-m", "pip", "--quiet", "--disable-pip-version-check", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise AnsibleMissing(f"pip {arguments[0]}: {done.stderr.strip().splitlines()[-1:]}")
