"""Ingress ports and virtual addresses, on hosts with their own kernel."""

from pathlib import Path
from typing import Any

import pytest

from tests.acme import Pebble, visit
from tests.lab.actions import report_of
from tests.lab.labs import small_lab
from tests.lab.quick_start import add_site, answering_tasks, assert_served, first_stack, running_tasks, write_site
from tests.lab.stack import LabStack
from tests.lab.stand_ins import offer_images
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.emulated]
COVERS = (
    "README.md",
    "lab/own_kernel.py",
    "lab/machine/user_mode.py",
    "metalswarm/deployment",
    "metalswarm/swarm/network",
)
HOSTS = ("n1", "n2", "n3")


def status(stack: LabStack) -> tuple[int, str]:
    done = stack.metalswarm("status", "--stack", "dev", timeout=300)
    return done.returncode, done.stdout + done.stderr


def deploy(stack: LabStack, services: dict[str, Any]) -> None:
    write_site(stack, services)
    stack.up(timeout=1500).expect()


def update_by_hand(stack: LabStack, options: str) -> None:
    """Update the site with Docker's own command, and wait until Swarm has finished."""
    old = running_tasks(stack)
    stack.ssh("n1", f"docker service update --detach {options} site_web")

    def has_finished() -> bool:
        update = stack.docker("/services/site_web", port=2376).get("UpdateStatus", {})
        containers = stack.docker("/containers/json", port=2376)
        return update.get("State") == "completed" and not old & {container["Id"][:12] for container in containers}

    wait_for("Swarm has replaced the tasks", has_finished, seconds=240, interval=1)


@pytest.mark.job("quick start")
def test_the_quick_start_keeps_its_ports(pulumi_bin: Path, tmp_path: Path) -> None:
    with small_lab(hosts=1, own_kernel=True) as lab:
        stack = first_stack(lab, tmp_path / "project", pulumi_bin)
        services = add_site(stack)
        stack.up().expect()
        assert_served(stack, 80)

        services["web"]["ports"].append("81:80")
        write_site(stack, services)
        assert "the published ports of service site_web close briefly" in "\n".join(report_of(stack.preview()).lines)
        stack.up().expect()
        assert_served(stack, 80, 81)
        update_by_hand(stack, "--force")
        assert_served(stack, 80, 81)

        # A change of ports and its reversal, as earlier releases have deployed them.
        update_by_hand(stack, "--publish-add 82:82")
        update_by_hand(stack, "--publish-rm 82")
        wait_for("port 80 closes", lambda: answering_tasks(stack, "n1", 80) == {"closed"}, seconds=120, interval=1)
        code, said = status(stack)
        assert code == 1, said
        assert "service site_web in blue: ports 80/tcp, 81/tcp are closed on n1" in said, said
        assert "next: run `pulumi up --stack dev --refresh`" in said
        stack.up("--refresh").expect()
        assert_served(stack, 80, 81)
        code, said = status(stack)
        assert code == 0, said


@pytest.mark.full
@pytest.mark.lengthy
@pytest.mark.alone
def test_three_hosts_follow_changed_ports_and_get_https_in_one_update(pulumi_bin: Path, tmp_path: Path) -> None:
    with (
        small_lab(hosts=3, own_kernel=True) as lab,
        Pebble(tmp_path / "pebble", str(lab.spec.mirror_address)) as pebble,
    ):
        stack = first_stack(lab, tmp_path / "project", pulumi_bin)
        services = add_site(stack)
        deploy(stack, services)
        assert_served(stack, 80)
        add_port_and_client(stack, services)
        give_port_80_to_the_proxy(stack, services, pebble.start())
        code, said = status(stack)
        assert code == 0, said


def add_port_and_client(stack: LabStack, services: dict[str, Any]) -> None:
    services["web"] |= {"ports": ["80:80", "81:80"], "deploy": {"replicas": 2}}
    services["client"] = {"image": services["web"]["image"], "ports": ["90:80"], "deploy": {"mode": "global"}}
    deploy(stack, services)
    assert_served(stack, 80, 81, replicas=2)
    for host in HOSTS:
        inside = "docker exec $(docker ps -qf name=site_client) sh -c"
        answers = stack.ssh(host, f"{inside} 'for _ in 1 2 3 4; do wget -qO- web; done'")
        assert set(answers.split()) == running_tasks(stack), f"virtual address on {host}"


def give_port_80_to_the_proxy(stack: LabStack, services: dict[str, Any], pebble: Pebble) -> None:
    offer_images(stack.lab.spec, "traefik")
    stack.fleet["clusters"]["blue"]["https"] = {"email": "ops@example.net", **pebble.settings}
    pebble.point("site.test", stack.address("n1"))
    services["web"]["ports"] = ["81:80"]
    services["web"]["deploy"]["labels"] = {"metalswarm.domain": "site.test:80"}
    services["client"]["ports"] = ["91:80"]
    deploy(stack, services)
    assert_served(stack, 81, replicas=2)
    for host in HOSTS:
        assert visit(stack.address(host), "site.test", pebble.root).text.strip() in running_tasks(stack)
        assert answering_tasks(stack, host, 90) == {"closed"}
        assert answering_tasks(stack, host, 91) == running_tasks(stack, "site_client")
