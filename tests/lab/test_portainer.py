"""Portainer on real engines: its simulated server and agents, from the first update to their removal."""

import io
import json
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

from lab.bmc.client import PowerAct
from lab.mirror import ensure_program
from tests.lab.advice import Person
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/portainer",
    "metalswarm/compose/generated/portainer.py",
    "metalswarm/compose/generated/portainer.yml",
    "metalswarm/commands/status/portainer.py",
    "providers/portainer_environment.py",
    "lab/portainer",
)

PASSWORD, NEXT_PASSWORD = "tests-only-first-password", "tests-only-next-password"
VOLUME = "portainer_portainer_data"
AGENT = "docker ps --quiet --filter label=com.docker.swarm.service.name=portainer_agent"
# Whether agents miss each other after a power cut is a race. Overlay traffic that returns late decides it.
SLOW_SWITCH = """
[Unit]
Before=docker.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=iptables -I INPUT -p udp --dport 4789 -j DROP
ExecStop=iptables -D INPUT -p udp --dport 4789 -j DROP
[Install]
WantedBy=multi-user.target
"""
IMAGES = {"portainer/agent:2.45.3": ["/portainer", "--agent"], "portainer/portainer-ce:2.45.3": ["/portainer"]}


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabStack]:
    """Bring up a manager and two workers, and give their engines the images, because the hosts have no registry."""
    with small_lab() as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        cluster = stack.fleet["clusters"]["blue"]
        cluster |= {
            "managers": ["n1"],
            "manager": {"driver": "none"},
            "backup": {"automatic": False, "volumes": "none"},
        }
        stack.fleet["pools"] = {
            "all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": ["n1", "n2", "n3"]}
        }
        stack.project.environment |= {"PULUMI_RUN_PROGRAM": "true", "METALSWARM_SECRET_PORTAINER": PASSWORD}
        stack.up().expect()
        for host in ("n1", "n2"):  # a kept lab has the volume of its last run
            stack.ssh(host, f"docker volume rm --force {VOLUME}")
        archive = tmp_path_factory.mktemp("images") / "images.tar"
        write_images(stack, archive)
        assert stack.metalswarm("image", "push", str(archive), "--stack", "dev").returncode == 0
        cluster["manager"] = {"driver": "portainer"}
        yield stack


def write_images(stack: LabStack, archive: Path) -> None:
    """Write an archive as `docker save` does, with the help of an engine."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as out:
        out.add(ensure_program("portainer"), arcname="portainer")
    for image, entrypoint in IMAGES.items():
        command = f"docker import --change 'ENTRYPOINT {json.dumps(entrypoint)}' - {image}"
        subprocess.run([*stack._ssh_command("n1"), command], input=content.getvalue(), capture_output=True, check=True)
    with archive.open("wb") as out:
        subprocess.run([*stack._ssh_command("n1"), f"docker save {' '.join(IMAGES)}"], stdout=out, check=True)


def ask(stack: LabStack, path: str, host: str = "n1", password: str = PASSWORD, method: str = "GET") -> Any:
    """Request a path of Portainer's API as its administrator, as a browser on another machine reaches it."""
    with httpx.Client(base_url=f"https://{stack.address(host)}:9443/api", verify=False, timeout=20) as client:
        login = client.post("/auth", json={"Username": "admin", "Password": password}).raise_for_status()
        client.cookies.clear()
        return (
            client.request(method, path, headers={"Authorization": f"Bearer {login.json()['jwt']}"})
            .raise_for_status()
            .json()
        )


def tasks(stack: LabStack, service: str) -> set[str]:
    """Return the nodes that run a task of a service."""
    filters = json.dumps({"service": [service], "desired-state": ["running"]})
    nodes = {node["id"]: name for name, node in stack.swarm_nodes().items()}
    found = stack.docker("/tasks", params={"filters": filters})
    return {nodes[task["NodeID"]] for task in found if task["Status"]["State"] == "running"}


def test_one_update_installs_portainer_and_registers_the_swarm(stack: LabStack) -> None:
    stack.up().expect()
    assert tasks(stack, "portainer_portainer") == {"n1"}
    assert tasks(stack, "portainer_agent") == {"n1", "n2", "n3"}
    assert [(one["Name"], one["URL"]) for one in ask(stack, "/endpoints")] == [("blue", "tcp://tasks.agent:9001")]
    assert set(stack.up().expect().changes) == {"same"}
    assert PASSWORD not in stack.project.state_text() + "".join(stack.said)


def test_a_new_password_in_the_configuration_is_the_new_one_of_the_console(stack: LabStack) -> None:
    stack.project.environment["METALSWARM_SECRET_PORTAINER"] = NEXT_PASSWORD
    stack.up().expect()
    assert ask(stack, "/endpoints", password=NEXT_PASSWORD)


def test_its_data_moves_to_another_host(stack: LabStack) -> None:
    before = ask(stack, "/system/status", password=NEXT_PASSWORD)["InstanceID"]
    stack.fleet["clusters"]["blue"]["manager"]["nodes"] = ["n2"]
    stack.up().expect()
    assert tasks(stack, "portainer_portainer") == {"n2"}
    assert ask(stack, "/system/status", "n2", NEXT_PASSWORD)["InstanceID"] == before
    assert [one["Name"] for one in ask(stack, "/endpoints", "n2", NEXT_PASSWORD)] == ["blue"]


def test_a_server_that_lost_its_data_manages_the_swarm_again(stack: LabStack) -> None:
    """The agents would obey the old server only."""
    find = "docker ps --all --quiet --filter label=com.docker.swarm.service.name=portainer_portainer"
    stack.docker("/services/portainer_portainer", method="DELETE")
    wait_for("the server has gone", lambda: not stack.ssh("n2", find), seconds=60)
    stack.ssh("n2", f"docker volume rm {VOLUME}")
    stack.refresh().expect()
    assert f"To give up the data on n2, set `limits.abandon: [n2/{VOLUME}]`" in stack.up().expect(ok=False).output
    stack.fleet["limits"]["abandon"] = [f"n2/{VOLUME}"]
    stack.up().expect()
    del stack.fleet["limits"]["abandon"]
    assert [one["Name"] for one in ask(stack, "/endpoints", "n2", NEXT_PASSWORD)] == ["blue"]


def test_a_password_that_portainer_does_not_know_is_explained(stack: LabStack) -> None:
    """As after a change in the console."""
    with httpx.Client(base_url=f"https://{stack.address('n2')}:9443/api", verify=False, timeout=20) as client:
        login = client.post("/auth", json={"Username": "admin", "Password": NEXT_PASSWORD}).json()
        client.cookies.clear()
        client.put(
            "/users/1/passwd",
            json={"Password": NEXT_PASSWORD, "NewPassword": PASSWORD},
            headers={"Authorization": f"Bearer {login['jwt']}"},
        ).raise_for_status()
    stack.project.environment["METALSWARM_SECRET_PORTAINER"] = "tests-only-third-password"
    outcome = stack.up()
    assert not outcome.ok
    said = "\n".join(event["message"] for event in outcome.diagnostics("error"))
    assert "Portainer does not accept metalswarm:secret-portainer as the password of admin" in said
    assert f"https://{stack.address('n2')}:9443" in said
    stack.project.environment["METALSWARM_SECRET_PORTAINER"] = PASSWORD
    stack.up().expect()


def console_nodes(stack: LabStack) -> dict[str, str]:
    """Return the role of each node, as the console on n2 shows it."""
    (environment,) = ask(stack, "/endpoints", "n2")
    nodes = ask(stack, f"/endpoints/{environment['Id']}/docker/nodes", "n2")
    return {node["Description"]["Hostname"]: node["Spec"]["Role"] for node in nodes}


def cure(stack: LabStack, fault: str) -> None:
    """Wait until `status` advises the repair of Portainer, and follow it."""
    person = Person(stack)
    wait_for(
        "Portainer is the worst fault",
        lambda: "restarts Portainer's agents" in " ".join(person.run("metalswarm status").stdout.split()),
        seconds=180,
    )
    assert fault in stack.said[-1]
    person.cure("metalswarm status", steps=1)


def test_a_deleted_environment_is_registered_again_without_a_restart(stack: LabStack) -> None:
    agent = stack.ssh("n3", AGENT)
    (environment,) = ask(stack, "/endpoints", "n2")
    ask(stack, f"/endpoints/{environment['Id']}", "n2", method="DELETE")
    cure(stack, "Portainer has no environment")
    assert len(console_nodes(stack)) == 3
    assert stack.ssh("n3", AGENT) == agent


def test_agents_that_stay_apart_after_a_power_cut_are_joined(stack: LabStack) -> None:
    hosts = ("n1", "n2", "n3")
    for host in hosts:
        unit = f"echo '{SLOW_SWITCH}' >/etc/systemd/system/slow-switch.service"
        stack.ssh(host, f"{unit} && systemctl enable slow-switch && sync")
    for host in hosts:
        stack.lab.host(host).kill()
    for host in hosts:
        stack.lab.host(host).power(PowerAct.ON)

    def have_looked() -> bool:
        logs = (stack.ssh(host, f"docker logs $({AGENT}) 2>&1", check=False) for host in hosts)
        return all("looked up its peers" in log for log in logs)

    wait_for("each agent has looked for the others", have_looked, seconds=240)
    for host in hosts:
        stack.ssh(host, "systemctl disable --now slow-switch")
    cure(stack, "Portainer has no contact with its agent")
    assert len(console_nodes(stack)) == 3


def test_the_console_works_after_a_change_of_managers(stack: LabStack) -> None:
    stack.fleet["clusters"]["blue"]["managers"] = ["n3"]
    stack.up().expect()
    assert console_nodes(stack) == {"n1": "worker", "n2": "worker", "n3": "manager"}
    status = stack.metalswarm("status", "--stack", "dev", "--json")
    assert status.returncode == 0, status.stdout
    assert {host["manager"]["state"] for host in json.loads(status.stdout)["hosts"].values()} == {"agent"}


def test_its_volume_stays_when_portainer_goes(stack: LabStack) -> None:
    stack.fleet["clusters"]["blue"]["manager"] = {"driver": "none"}
    assert "stack portainer is removed with its services; the hosts keep the volumes" in stack.preview().expect().output
    stack.up().expect()
    assert stack.docker("/services", host="n3") == []
    assert VOLUME in stack.ssh("n2", "docker volume ls --quiet")
