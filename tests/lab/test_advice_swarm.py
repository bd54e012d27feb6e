"""Faults of Docker and Swarm, cured by a person who does literally what the screen says."""

import copy
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab.api import Lab
from tests.lab.advice import STATUS, Person
from tests.lab.labs import small_lab
from tests.lab.stack import IMAGE, LabStack, busybox_image, warnings

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/swarm", "metalswarm/docker")

HOSTS = ("n1", "n2", "n3", "n4", "n5")
DATA = "/var/lib/docker/volumes/shop_data/_data/orders"
SLEEP: dict[str, Any] = {"image": IMAGE, "command": "/bin/busybox sleep 1d", "stop_grace_period": "1s"}
SHOP: dict[str, Any] = {
    "services": {
        "web": {
            **SLEEP,
            "command": "/bin/busybox httpd -f -p 8088 -h /www",
            "ports": ["8088:8088"],
            "deploy": {"replicas": 2, "placement": {"constraints": ["node.labels.tier == web"]}},
        },
        "data": {
            **SLEEP,
            "volumes": ["data:/data"],
            "deploy": {"placement": {"constraints": ["node.hostname == n5"]}},
        },
    },
    "volumes": {"data": {}},
}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=5) as lab:
        yield lab


@pytest.fixture(scope="module")
def stack(lab: Lab, pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> LabStack:
    """Bring up three managers and two workers, and a Docker stack whose volume has data."""
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    stack.fleet["pools"].pop("spare")
    stack.fleet["clusters"]["blue"]["backup"] = {"automatic": False, "volumes": "none"}
    file = stack.project.folder / "stacks" / "shop.yml"
    if not file.exists():  # else the lab was kept
        stack.up().expect()
        share_image(stack, tmp_path_factory.mktemp("image"))
        file.parent.mkdir()
    write(stack, SHOP)
    stack.fleet["clusters"]["blue"]["stacks"] = {"shop": "stacks/shop.yml"}
    stack.up("--refresh").expect()  # a lab that was kept may have the fault of its last test
    return stack


def share_image(stack: LabStack, folder: Path) -> None:
    """Give the image to all hosts, because they reach no registry."""
    stack.load_image("n1", busybox_image(folder))
    with (folder / "image.tar").open("wb") as out:
        subprocess.run([*stack._ssh_command("n1"), f"docker save {IMAGE}"], stdout=out, check=True)
    assert stack.metalswarm("image", "push", str(folder / "image.tar"), "--stack", "dev").returncode == 0


def write(stack: LabStack, document: dict[str, Any]) -> None:
    (stack.project.folder / "stacks" / "shop.yml").write_text(yaml.safe_dump(document))


@pytest.fixture
def person(stack: LabStack) -> Iterator[Person]:
    """Give a person. In the end all hosts have their system, and the volume its data."""
    stack.ssh("n5", f"echo 4711 >{DATA}")
    person = Person(stack)
    before = person.systems(*HOSTS)
    yield person
    assert person.systems(*HOSTS) == before
    assert stack.ssh("n5", f"cat {DATA}") == "4711"


def test_engines_that_were_stopped_masked_or_misconfigured(stack: LabStack, person: Person) -> None:
    stack.ssh("n2", "systemctl stop docker.socket docker")
    stack.ssh("n4", "systemctl mask --now docker.socket docker")
    stack.ssh("n5", "echo '{' >/etc/docker/daemon.json; systemctl restart docker", check=False)
    stack.ssh("n3", "systemctl stop stackengine")
    person.cure(STATUS, steps=1)
    person.assert_cured()
    assert not warnings(stack.preview().expect(), "did not answer"), "that was before the cure"


def test_nodes_that_were_removed_or_have_left(stack: LabStack, person: Person) -> None:
    stack.ssh("n1", "docker node rm --force n4")
    stack.ssh("n3", "docker swarm leave --force")
    person.cure(STATUS, steps=1)
    person.assert_cured()


def test_nodes_that_were_drained_promoted_or_have_lost_a_label(stack: LabStack, person: Person) -> None:
    stack.ssh("n1", "docker node update --availability drain n5")
    stack.ssh("n1", "docker node update --role manager --label-rm tier n4")
    stack.ssh("n2", "docker node demote n3")
    person.cure(STATUS, steps=1)
    person.assert_cured()


def test_lost_firewall_rules_and_certificates(stack: LabStack, person: Person) -> None:
    stack.ssh("n4", "iptables -F; iptables -t nat -F")
    stack.ssh("n5", "rm /etc/docker/metalswarm/*.pem; systemctl restart docker", check=False)
    stack.ssh("n3", "rm /var/lib/docker/swarm/certificates/*; systemctl restart docker", check=False)
    person.cure(STATUS, steps=1)
    person.assert_cured()


@pytest.mark.job("services")
def test_a_service_whose_image_only_the_workstation_has(stack: LabStack, person: Person) -> None:
    """The engine of n1 is the local Docker of the workstation here."""
    stack.ssh("n1", f"docker tag {IMAGE} metalswarm/shop:2")
    assert person.run("metalswarm context blue --certs certs").returncode == 0
    local = {"DOCKER_HOST": f"tcp://{stack.address('n1')}:2475", "DOCKER_TLS_VERIFY": "1"}
    stack.project.environment |= {**local, "DOCKER_CERT_PATH": str(stack.project.folder / "certs")}
    document = copy.deepcopy(SHOP)
    document["services"]["web"]["image"] = "metalswarm/shop:2"
    write(stack, document)
    (advice,) = person.cure()
    assert advice.startswith("run `metalswarm image push metalswarm/shop:2`")
    person.assert_cured()


@pytest.mark.job("services")
def test_a_port_that_somebody_else_uses(stack: LabStack, person: Person) -> None:
    """One port is another service's, and the other one that of a program on the only host that may run the service."""
    options = "--detach --no-resolve-image --constraint node.hostname==n5 --publish mode=host,published=81,target=81"
    stack.ssh("n1", f"docker service create --name hello {options} {IMAGE} /bin/busybox sleep 1d")
    stack.ssh("n5", "systemd-run --unit=proxy systemd-socket-activate --listen=82 /bin/cat")
    document = copy.deepcopy(SHOP)
    document["services"]["data"]["ports"] = [{"target": 81, "published": 81, "mode": "host"}]

    def change(port: int) -> None:
        document["services"]["data"]["ports"][0]["published"] = port
        write(stack, document)

    change(81)
    (advice,) = person.cure(look="published port 81", act=lambda: change(83))
    assert "because service hello has it too" in advice
    change(82)
    (advice,) = person.cure(look="published port", act=lambda: change(84))
    assert "(proxy.service) on n5" in advice
    stack.ssh("n1", "docker service rm hello")
    stack.ssh("n5", "systemctl stop proxy")
    person.assert_cured()


@pytest.mark.job("services")
def test_a_container_that_keeps_a_host_from_leaving(stack: LabStack) -> None:
    stack.ssh("n4", f"docker run --detach --name batch {IMAGE} /bin/busybox sleep 1d")
    before = copy.deepcopy(stack.fleet)
    stack.fleet["pools"]["web"]["hosts"].remove("n4")
    stack.fleet["pools"]["spare"] = {"purpose": "docker", "hosts": ["n4"], "generation": 1, "on_destroy": "off"}
    stack.fleet["deadlines"]["drain"] = 30
    person = Person(stack)
    (advice,) = person.cure()
    assert advice.startswith("run `metalswarm ssh n4 'docker stop batch'`")
    person.assert_cured()
    stack.fleet = before
    stack.up().expect()
