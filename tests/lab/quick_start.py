"""The README's quick start on hosts with their own kernel, and what visitors of its ports get."""

import json
from pathlib import Path
from typing import Any

import httpx
import yaml

from lab.api import Lab
from lab.mirror import ensure_packages
from lab.registry import busybox_root, write_image
from lab.spec import LabSpec
from metalswarm.settings.load import load_fleet
from metalswarm.settings.writing.initial import first_fleet
from metalswarm.wait import Run
from tests.lab.fleets import reinstall_all
from tests.lab.stack import LabStack, fleet_document
from tests.lab.stand_ins import offer_images
from tests.unit.docs.markdown import CHECKOUT, Document

# Each task answers with its own name. It finishes its open requests before it stops, as the image of nginx does.
_STOP = "kill $!; while pidof httpd; do sleep 0.2; done; exit"
_SERVE = f"hostname >/index.html; trap '{_STOP}' TERM; httpd -f -p 80 -h / & wait"


def first_stack(lab: Lab, folder: Path, pulumi: Path) -> LabStack:
    """Boot all hosts, and return the stack that `metalswarm init --cluster blue` writes, with the lab's mirror."""
    names = [machine.name for machine in lab.spec.machines]
    reinstall_all(lab, names)
    stack = LabStack(folder, pulumi, lab)
    for host in stack.inventory["hosts"].values():
        host["bmc"] = "none"
    stack.inventory["defaults"] = {"ssh": stack.inventory["defaults"]["ssh"]}
    (folder / "inventory.yaml").write_text(yaml.safe_dump(stack.inventory))
    only_hosts = {"inventory": ["inventory.yaml"], "pools": {"new": {"purpose": "ready", "hosts": names}}}
    known = load_fleet(only_hosts, root=folder, owner="metalswarm/dev")
    stack.fleet = first_fleet(["inventory.yaml"], [known.facts(name) for name in names], "blue")
    stack.fleet["consul"] = fleet_document(lab)["consul"]
    stack.fleet["docker"] = {"daemon": {"registry-mirrors": [lab.spec.mirror_url]}}
    return stack


def add_site(stack: LabStack) -> dict[str, Any]:
    """Add the README's `site.yml`, with a stand-in for its image. Return its services for :func:`write_site`."""
    readme = Document(CHECKOUT / "README.md", (CHECKOUT / "README.md").read_text(encoding="utf-8"))
    (text,) = [block.text for block in readme.blocks if block.text.startswith("# site.yml")]
    services = yaml.safe_load(text)["services"]
    offer_web_server(stack.lab.spec, services["web"]["image"])
    stack.fleet["clusters"]["blue"]["stacks"] = {"site": "site.yml"}
    write_site(stack, services)
    return services


def offer_web_server(spec: LabSpec, reference: str) -> None:
    """Add a stand-in for a web server's image to the lab's mirror. It serves the container's root directory."""
    name, _, tag = reference.partition(":")
    offer_images(spec)
    image = spec.directory / "mirror/images/library" / name
    if not image.exists():
        busybox = next(ensure_packages(spec.cache, spec.system, Run()).glob("busybox-static_*.deb"))
        write_image(image, [tag], [busybox_root(busybox)], {"Cmd": ["sh", "-c", _SERVE], "Env": ["PATH=/bin"]})


def write_site(stack: LabStack, services: dict[str, Any]) -> None:
    (stack.project.folder / "site.yml").write_text(json.dumps({"services": services}))


def answering_tasks(stack: LabStack, host: str, port: int, *, requests: int = 6) -> set[str]:
    """Return the names of the tasks that answer new connections. A refused connection counts as `closed`."""
    answers = set()
    for _ in range(requests):
        try:
            page = httpx.get(f"http://{stack.address(host)}:{port}/", timeout=30, trust_env=False)
            answers.add(page.raise_for_status().text.strip())
        except httpx.ConnectError:
            answers.add("closed")
    return answers


def running_tasks(stack: LabStack, service: str = "site_web") -> set[str]:
    """Return the names with which the tasks of a service answer."""
    filters = json.dumps({"service": [service], "desired-state": ["running"]})
    tasks = stack.docker("/tasks", port=2376, params={"filters": filters})
    return {
        task["Status"]["ContainerStatus"]["ContainerID"][:12] for task in tasks if task["Status"]["State"] == "running"
    }


def assert_served(stack: LabStack, *ports: int, replicas: int = 1) -> None:
    """Every host must lead each port to all tasks of the site."""
    tasks = running_tasks(stack)
    assert len(tasks) == replicas
    for machine in stack.lab.spec.machines:
        for port in ports:
            assert answering_tasks(stack, machine.name, port) == tasks, f"port {port} of {machine.name}"
