"""A manager and a worker with many small applications, each in a Docker stack."""

import subprocess
from typing import Any

import yaml

from tests.engine.project import Project
from tests.lab.snapshot import Shape
from tests.lab.stack import IMAGE, LabStack, busybox_image

STACKS = 20
MANAGER, WORKSTATION, WORKER = "n1", "n2", "n3"
IMAGES = (IMAGE, "metalswarm/probe:2")
PLAIN, SAFE = "app1", "app2"
"""The stacks that are released: with Swarm's update settings, and with those that `safe_updates` fills in."""

_SAFE_UPDATE = {"delay": "10s", "failure_action": "rollback", "order": "start-first"}
_WITH_VOLUME = ("app5", "app10", "app15", "app20")


def _describe(stack: LabStack) -> None:
    cluster = stack.fleet["clusters"]["blue"]
    cluster |= {"managers": [MANAGER], "manager": {"driver": "none"}, "safe_updates": False, "stacks": {}}
    pool = {"generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {
        "core": {**pool, "cluster": "blue", "hosts": [MANAGER, WORKER]},
        "builder": {**pool, "purpose": "docker", "hosts": [WORKSTATION]},
    }
    stack.project.environment["METALSWARM_CACHE"] = str(stack.lab.spec.directory / "cache")


def _push_images(stack: LabStack) -> None:
    archive = stack.lab.spec.directory / "images.tar"
    stack.load_image(WORKSTATION, busybox_image(archive.parent))
    with archive.open("wb") as file:
        names = " ".join(IMAGES)
        save = f"docker tag {names} && docker save {names}"
        subprocess.run([*stack._ssh_command(WORKSTATION), save], stdout=file, check=True)
    pushed = stack.metalswarm("image", "push", str(archive), "--stack", "dev")
    assert pushed.returncode == 0, pushed


CLUSTER = Shape("daily", 3, _describe, _push_images)


def compose_file(name: str, image: str) -> str:
    """Return a file with one service, because `docker stack deploy` waits 5 s for each, one after another."""
    web: dict[str, Any] = {
        "image": image,
        "command": "/bin/busybox httpd -f -h /www",
        "environment": {"PASSWORD": "${PASSWORD}"},
        "stop_grace_period": "1s",
        "deploy": {"replicas": 2 if name in (PLAIN, SAFE) else 1, "endpoint_mode": "dnsrr"},
    }
    if name == SAFE:
        web["deploy"]["update_config"] = _SAFE_UPDATE
    if name in _WITH_VOLUME:
        return yaml.safe_dump({"services": {"web": {**web, "volumes": ["data:/data"]}}, "volumes": {"data": {}}})
    return yaml.safe_dump({"services": {"web": web}})


def set_image(project: Project, name: str, image: str) -> None:
    (project.folder / name / "compose.yaml").write_text(compose_file(name, image))


def deploy_applications(stack: LabStack, count: int) -> None:
    for name in (f"app{number + 1}" for number in range(count)):
        (stack.project.folder / name).mkdir(exist_ok=True)
        (stack.project.folder / name / ".env").write_text(f"PASSWORD=password-of-{name}\n")
        set_image(stack.project, name, IMAGE)
        stack.fleet["clusters"]["blue"]["stacks"][name] = {"files": f"{name}/compose.yaml", "compose": True}
    stack.up().expect()
