"""Swarm set up by hand on a lab's hosts, without metalswarm."""

import json
import subprocess
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from lab.api import Lab
from lab.host import SSH_OPTIONS
from tests.engine.project import CHECKOUT, Outcome, Project
from tests.lab.fleets import reinstall_all
from tests.lab.stack import IMAGE
from tests.waiting import wait_for


@dataclass
class HandMade:
    """Swarm set up by hand."""

    lab: Lab
    managers: Sequence[str]
    workers: Sequence[str] = ()

    @property
    def hosts(self) -> list[str]:
        return [*self.managers, *self.workers]

    def address(self, host: str) -> str:
        return str(self.lab.spec.machine(host).address)

    def ssh(self, host: str, command: str, *, stdin: bytes | str = "", check: bool = True) -> str:
        options = ("ConnectTimeout=30", *SSH_OPTIONS)
        flags = [flag for option in options for flag in ("-o", option)]
        done = subprocess.run(
            ["ssh", "-i", str(self.lab.ssh_key), *flags, f"root@{self.address(host)}", command],
            input=stdin.encode() if isinstance(stdin, str) else stdin,
            capture_output=True,
            timeout=180,
            check=False,
        )
        assert not check or done.returncode == 0, f"{host}: {command}\n{(done.stdout + done.stderr).decode()}"
        return done.stdout.decode().strip()

    def everywhere(self, act: Any, hosts: Sequence[str]) -> None:
        with ThreadPoolExecutor(len(hosts)) as threads:
            list(threads.map(act, hosts))

    def build(self) -> None:
        """Reinstall the hosts, install Docker and form a swarm."""
        reinstall_all(self.lab, self.hosts)
        self.everywhere(self._engine, self.hosts)
        first, *others = self.managers
        self.ssh(first, f"docker swarm init --advertise-addr {self.address(first)} --default-addr-pool 172.31.0.0/16")
        for role, joining in (("manager", others), ("worker", self.workers)):
            token = self.ssh(first, f"docker swarm join-token -q {role}")
            for host in joining:
                self.ssh(host, f"docker swarm join --token {token} {self.address(first)}:2377")

    def _engine(self, host: str) -> None:
        daemon = json.dumps({"log-driver": "json-file", "mtu": 1400})
        self.ssh(host, "mkdir -p /etc/docker && cat >/etc/docker/daemon.json", stdin=daemon)
        self.ssh(
            host,
            "export DEBIAN_FRONTEND=noninteractive; apt-get -q update && "
            "apt-get -q -y install --no-install-recommends docker.io docker-cli curl",
        )

    def serve(self, image: Path, *, replicas: int) -> None:
        """Create a service and wait until all its replicas run."""
        tar = image.read_bytes()
        self.everywhere(lambda host: self.ssh(host, f"docker import - {IMAGE}", stdin=tar), self.hosts)
        self.ssh(
            self.managers[0],
            f"docker service create --detach --name shop --no-resolve-image --replicas {replicas} {IMAGE} "
            "/bin/busybox sleep 86400",
        )
        wait_for("the service runs", lambda: len(self.running()) == replicas, seconds=120)

    def running(self) -> dict[str, str]:
        """List the running containers: host and start time by id."""
        found = {}
        for host in self.hosts:
            said = self.ssh(host, "docker ps -q --no-trunc | xargs -r docker inspect -f '{{.Id}} {{.State.StartedAt}}'")
            found |= {line.split()[0]: f"{host} {line.split()[1]}" for line in said.splitlines()}
        return found

    def processes(self, *units: str) -> dict[str, str]:
        """Read the main processes of systemd units, by host."""
        shown = f"systemctl show --property=Id,MainPID,ExecMainStartTimestampMonotonic {' '.join(units)}"
        return {host: self.ssh(host, shown) for host in self.hosts}

    def nodes(self, through: str = "") -> dict[str, dict[str, Any]]:
        """Read the swarm's nodes by host name; fail if a name is listed twice."""
        manager = through or self.managers[0]
        said = self.ssh(manager, "docker node ls -q | xargs docker node inspect")
        entries = json.loads(said)
        names = [entry["Description"]["Hostname"] for entry in entries]
        assert len(set(names)) == len(names), names
        return dict(zip(names, entries, strict=True))


class AdoptedStack:
    """Project with inventory and stack file written by `metalswarm adopt`.

    :ivar said: output of the command.
    """

    def __init__(self, folder: Path, pulumi: Path, lab: Lab, environment: Mapping[str, str]) -> None:
        self.folder, self.lab = folder, lab
        self.project = Project(folder, pulumi, name="metalswarm")
        self.project.environment.update(environment)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "Pulumi.yaml").write_text("name: metalswarm\nruntime: python\n")
        self.said = ""

    def adopt(self, manager: str, *options: str, ok: bool = True) -> str:
        done = subprocess.run(
            [
                sys.executable,
                "-m",
                "metalswarm.cli.main",
                "adopt",
                f"ssh://{self.lab.spec.machine(manager).address}",
                f"--key={self.lab.ssh_key}",
                "--stack=dev",
                f"--root={self.folder}",
                *options,
            ],
            cwd=CHECKOUT,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        self.said = done.stdout + done.stderr
        assert (done.returncode == 0) == ok, self.said
        return self.said

    def init(self) -> None:
        self.project.create((CHECKOUT / "__main__.py").read_text())

    @property
    def stack_file(self) -> Path:
        return self.folder / "Pulumi.dev.yaml"

    def fleet(self) -> dict[str, Any]:
        return dict(yaml.safe_load(self.stack_file.read_text())["config"]["metalswarm:fleet"])

    def inventory(self) -> dict[str, Any]:
        (name,) = self.fleet()["inventory"]
        return dict(yaml.safe_load((self.folder / name).read_text()))

    def edit(self, **changes: Any) -> None:
        """Replace sections of the fleet document."""
        document = yaml.safe_load(self.stack_file.read_text())
        document["config"]["metalswarm:fleet"].update(changes)
        self.stack_file.write_text(yaml.safe_dump(document))

    def command(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run `metalswarm ...` in the project."""
        return subprocess.run(
            [sys.executable, "-m", "metalswarm.cli.main", *arguments],
            cwd=self.folder,
            env={**self.project.variables, "PYTHONPATH": str(CHECKOUT)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )

    def replaced(self, outcome: Outcome) -> list[tuple[str, str]]:
        return [step for step in outcome.steps() if "replace" in step[0] or "delete" in step[0]]
