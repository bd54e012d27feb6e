"""Files and environment of the demo's own Pulumi, in one private folder."""

import base64
import os
import secrets
import shlex
import shutil
import subprocess
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any

import yaml

from lab.spec import LabSpec
from metalswarm.paths import is_dir, path_exists
from metalswarm.settings.data_folder import DataFolder
from metalswarm.settings.secrets.credentials import SEED_BYTES

CHECKOUT = Path(__file__).resolve().parents[3]

# Pulumi writes a salt that belongs to the passphrase into Pulumi.dev.yaml. A passphrase of each demo's own would
# change that file in every checkout; it guards only the lab, and the demo's folder is private anyway.
_PASSPHRASE = "for the lab only"  # noqa: S105 - no secret

_ENV = """\
# The demo's stack, for `.` in a shell: pulumi preview, metalswarm status, docker --context blue service ls ...
{}
export PATH="$PATH:{docker}"
cd {checkout} && . ./.envrc && cd "$OLDPWD"
"""


@dataclass(frozen=True)
class Demo:
    """Folder of a demo.

    :ivar folder: private folder (mode 0700) with secrets, state, and the homes of Pulumi and Docker.
    :ivar lab: its virtual servers.
    """

    folder: Path = CHECKOUT / ".metalswarm" / "demo"
    stack: str = "dev"
    lab: LabSpec = field(default=LabSpec())

    @classmethod
    def of_metal(cls) -> Demo:
        """Return the demo with one emulated server, which is installed over the network."""
        name = "metal"
        folder = CHECKOUT / ".metalswarm"
        lab = LabSpec(
            name,
            hosts=1,
            uefi=1,
            subnet=IPv4Network("10.79.0.0/24"),
            bmc_base=IPv4Address("127.0.4.0"),
            directory=folder / name,
        )
        return cls(folder / f"demo-{name}", name, lab)

    @property
    def env_file(self) -> Path:
        return self.folder / "env"

    @property
    def traces(self) -> tuple[Path, ...]:
        """List what the demo's commands write outside its folder: host records, backups, logins, state of a run."""
        beside, owner = self.folder.parent, f"metalswarm.{self.stack}"
        data = DataFolder(beside, f"metalswarm/{self.stack}")
        return (
            data.records,
            data.backups,
            data.journal,
            data.lock,
            data.updates,
            *(beside / "consul" / f"{owner}.{cluster}" for cluster in self.clusters),
            beside / "run" / f"stalled-{owner}.json",
        )

    @property
    def state(self) -> Path:
        return self.folder / "state"

    @property
    def seed_file(self) -> Path:
        return self.folder / "seed"

    @property
    def settings(self) -> dict[str, Any]:
        """Read the stack's settings."""
        document = yaml.safe_load((CHECKOUT / f"Pulumi.{self.stack}.yaml").read_text(encoding="utf-8"))
        return dict(document["config"]["metalswarm:fleet"])

    @property
    def clusters(self) -> dict[str, Any]:
        return self.settings.get("clusters") or {}

    @property
    def page(self) -> str:
        """Return the address of the web page that the Docker stack `hello` serves; empty if it is not deployed."""
        files = [path for cluster in self.clusters.values() if (path := (cluster.get("stacks") or {}).get("hello"))]
        hosts = (self.settings["pools"].get("web") or {}).get("hosts")
        if not files or not hosts:
            return ""
        services = yaml.safe_load((CHECKOUT / files[0]).read_text(encoding="utf-8"))["services"]
        port = services["web"]["ports"][0]["published"]
        floating = (cluster["floating"]["address"] for cluster in self.clusters.values() if cluster.get("floating"))
        return f"http://{next(floating, self.lab.machine(hosts[0]).address)}:{port}"

    @property
    def exists(self) -> bool:
        return path_exists(self.env_file)

    def prepare(self, *, docker: Path, ssh_key: Path, bmc_login: Path) -> None:
        """Write the files that are missing. Secrets are made once; the other files are written again.

        :param docker: path of the `docker` command, whose folder is added to PATH.
        :param ssh_key: file with the private key of root on the hosts.
        :param bmc_login: file with `user:password`.
        """
        for folder in (self.folder, self.state, self.folder / "home"):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.folder.chmod(0o700)
        _write(self.folder / "passphrase", _PASSPHRASE + "\n")
        _write_once(self.seed_file, base64.b64encode(secrets.token_bytes(SEED_BYTES)).decode())
        # The vendor would give one; the simulated controller takes any, as long as all nodes have the same.
        _write_once(self.folder / "manager-key", f"demo-{secrets.token_hex(12)}")
        variables = {
            # The homes of Pulumi and Docker are here too, so that a removed demo leaves nothing in the user's.
            "PULUMI_HOME": str(self.folder / "home"),
            "PULUMI_BACKEND_URL": f"file://{self.state}?metadata=skip",
            "PULUMI_CONFIG_PASSPHRASE_FILE": str(self.folder / "passphrase"),
            "PULUMI_STACK": self.stack,
            "DOCKER_CONFIG": str(self.folder / "home" / "docker"),
            "METALSWARM_SEED_FILE": str(self.seed_file),
            "METALSWARM_BMC_DEFAULT_FILE": str(bmc_login),
            "METALSWARM_SSH_DEFAULT_FILE": str(ssh_key),
            "METALSWARM_MANAGER_DEFAULT_FILE": str(self.folder / "manager-key"),
        }
        lines = [f"export {name}={shlex.quote(value)}" for name, value in variables.items()]
        _write(self.env_file, _ENV.format("\n".join(lines), docker=docker.parent, checkout=shlex.quote(str(CHECKOUT))))

    def remove(self) -> None:
        """Remove all files of the demo; files of other stacks stay. An interrupted removal is continued.

        A backup cannot be opened without the demo's seed, and the next demo starts with empty disks.
        """
        for trace in self.traces if self.exists else ():
            if is_dir(trace):
                shutil.rmtree(trace)
            else:
                trace.unlink(missing_ok=True)
        for folder in {trace.parent for trace in self.traces}:
            if is_dir(folder) and not any(folder.iterdir()):
                folder.rmdir()
        if path_exists(self.folder):
            shutil.rmtree(self.folder)

    def variables(self) -> dict[str, str]:
        """Return the environment of a shell that has loaded the `env` file."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("PULUMI_", "METALSWARM_"))}
        load = ["sh", "-c", '. "$1" && env -0', "sh", str(self.env_file)]
        shown = subprocess.run(load, env=kept, stdout=subprocess.PIPE, text=True, check=True).stdout
        return dict(line.split("=", 1) for line in shown.split("\0") if line)


def _write_once(path: Path, text: str) -> None:
    if not path_exists(path):
        _write(path, text + "\n")


def _write(path: Path, text: str) -> None:
    """Write a private file in one step."""
    new = path.with_suffix(".new")
    new.unlink(missing_ok=True)
    with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
        file.write(text)
    new.rename(path)
