"""A service on a lab that appends rows to a file in its volume."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import yaml

from tests.lab.snapshot import Shape, running
from tests.lab.stack import IMAGE, LabStack, busybox_image
from tests.waiting import wait_for

VOLUME = "shop_data"
DATA = f"/var/lib/docker/volumes/{VOLUME}/_data"
IDLE: dict[str, Any] = {"image": IMAGE, "command": "/bin/busybox sleep 1d", "stop_grace_period": "1s"}
# A row has its container and the uptime of the kernel, which all hosts share.
# Like a database, the service still writes after SIGTERM.
_WRITE = """
row() { read -r time _ </proc/uptime; echo "$$HOSTNAME $$time $$1"; }
trap 'busybox sleep 1; row closed >>/data/rows; exit' TERM
while :; do row open >>/data/rows; busybox sleep 0.2; done
"""
DB: dict[str, Any] = {
    "image": IMAGE,
    "command": ["/bin/busybox", "sh", "-c", _WRITE],
    "volumes": ["data:/data"],
    "deploy": {"placement": {"constraints": ["node.role == worker"]}},
}


def placed(constraint: str, **deploy: Any) -> dict[str, Any]:
    """Return the services of a stack whose database has a constraint."""
    return {"db": {**DB, "deploy": {"placement": {"constraints": [constraint]}, **deploy}}}


def _describe(stack: LabStack) -> None:
    cluster = stack.fleet["clusters"]["blue"]
    cluster |= {
        "managers": ["n1"],
        "manager": {"driver": "none"},
        "backup": {"automatic": False, "volumes": "none"},
        "stacks": {},
    }
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {name: {**pool, "hosts": [f"n{at}"]} for at, name in enumerate(("core", "a", "b"), 1)}
    stack.fleet["pools"]["spare"] = {"purpose": "docker", "generation": 1, "hosts": []}
    stack.project.environment |= {"PULUMI_RUN_PROGRAM": "true"}


def _push_image(stack: LabStack) -> None:
    folder = stack.lab.spec.directory / "probe"
    folder.mkdir(exist_ok=True)
    stack.load_image("n1", busybox_image(folder))
    with (folder / "image.tar").open("wb") as out:
        subprocess.run([*stack._ssh_command("n1"), f"docker save {IMAGE}"], stdout=out, check=True)
    assert stack.metalswarm("image", "push", str(folder / "image.tar"), "--stack", "dev").returncode == 0


THREE_HOSTS = Shape("database", 3, _describe, _push_image)
"""The manager n1 and the workers n2 and n3, in the pools a and b, with the image."""


@contextmanager
def database_stack() -> Iterator[Database]:
    with running(THREE_HOSTS) as stack:
        yield Database(stack)


class Database:
    def __init__(self, stack: LabStack) -> None:
        self.stack = stack

    def write(self, services: dict[str, Any], volumes: dict[str, Any] | None = None, *, name: str = "shop") -> None:
        """Put a Docker stack into the settings."""
        document = {"services": services, "volumes": volumes or {"data": {}}}
        (self.stack.project.folder / f"{name}.yml").write_text(yaml.safe_dump(document))
        self.stack.fleet["clusters"]["blue"]["stacks"][name] = f"{name}.yml"

    def running(self, service: str = "shop_db") -> list[dict[str, Any]]:
        filters = json.dumps({"service": [service], "desired-state": ["running"]})
        tasks = self.stack.docker("/tasks", params={"filters": filters})
        return [task for task in tasks if task["Status"]["State"] == "running"]

    def task(self) -> str:
        (task,) = self.running()
        return str(task["ID"])

    def host(self, service: str = "shop_db") -> str:
        """Return the host on which the service runs at this moment."""
        (task,) = self.running(service)
        return next(name for name, node in self.stack.swarm_nodes().items() if node["id"] == task["NodeID"])

    def rows(self) -> list[list[str]]:
        return [line.split() for line in self.stack.ssh(self.host(), f"cat {DATA}/rows").splitlines()]

    @contextmanager
    def keeping_rows(self) -> Iterator[None]:
        """Check that the service runs after the block, with all rows up to the last one of each earlier container."""
        before = self.rows()
        yield
        after = self.rows()
        assert after[: len(before)] == before
        *earlier, _ = {container: state for container, _, state in after[len(before) - 1 :]}.values()
        assert set(earlier) <= {"closed"}

    def await_running(self) -> None:
        wait_for("the database runs", lambda: bool(self.running()), seconds=60)

    def volumes(self) -> list[dict[str, Any]]:
        return list(json.loads(self.stack.metalswarm("status", "--json", "--stack", "dev").stdout)["volumes"])

    def copies(self) -> set[tuple[str, str]]:
        """Return host and state of each copy in `metalswarm volume ls`."""
        listed = json.loads(self.stack.metalswarm("volume", "ls", VOLUME, "--json", "--stack", "dev").stdout)
        return {(one["host"], one["state"]) for one in listed["copies"]}

    def unbind(self) -> None:
        """Remove constraints and labels, which leaves the swarm as release 0.2 deploys it."""
        docker = self.stack.docker

        def update(path: str, entry: dict[str, Any]) -> None:
            labels = entry["Spec"].get("Labels") or {}
            spec = {**entry["Spec"], "Labels": {key: value for key, value in labels.items() if VOLUME not in key}}
            docker(f"{path}/update", method="POST", params={"version": entry["Version"]["Index"]}, json=spec)

        for service in docker("/services"):
            if "Replicated" in service["Spec"]["Mode"]:
                placement = service["Spec"]["TaskTemplate"]["Placement"]
                placement["Constraints"] = [one for one in placement.get("Constraints", ()) if VOLUME not in one]
                update(f"/services/{service['ID']}", service)
        for node in docker("/nodes"):
            update(f"/nodes/{node['ID']}", node)
        update("/swarm", docker("/swarm"))
