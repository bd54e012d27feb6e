"""Without a setting, strangers and containers reach only the ports that are meant for them.

n1 is the manager, and n2 a stranger until it joins. This machine is the workstation. The tests build on each other.
"""

from collections.abc import Collection, Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, warnings
from tests.lab.two_pools import IDLE, set_services, two_pools
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/closed_ports", "metalswarm/features/members.py", "providers/members.py")

SSH, PUBLISHED, CONSUL = 22, 8088, 8501
CLUSTER = {2376, 2377, 2475, 7946, 8300, 8301, CONSUL}
ALL = {SSH, PUBLISHED, *CLUSTER}
EVERYWHERE = IDLE | {"deploy": {"mode": "global", "endpoint_mode": "dnsrr"}}
WEB = EVERYWHERE | {
    "command": "busybox httpd -f -p 80 -h /etc",
    "ports": [{"target": 80, "published": PUBLISHED, "mode": "host"}],
}
OUTSIDE = {"purpose": "ready", "hosts": ["n2"], "generation": 1, "on_leave": "keep"}


def first_update(lab: Lab, pulumi: Path) -> LabStack:
    stack = two_pools(lab, pulumi)
    stack.fleet["pools"] = {"n1": stack.fleet["pools"]["n1"], "n2": dict(OUTSIDE)}
    set_services(stack, web=WEB, voter=EVERYWHERE)
    stack.fleet["clusters"]["blue"]["stacks"] = {"app": {"files": "app.yml", "consul": ["voter"]}}
    stack.up().expect()
    return stack


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2) as lab:
        yield first_update(lab, pulumi_bin)


def reached(stack: LabStack, source: str, service: str = "", ports: Collection[int] = ALL) -> set[int]:
    """Return the TCP ports of n1 that answer a host, or the container of a service on it."""
    enter = ""
    if service:
        pid = stack.ssh(source, f"docker inspect -f '{{{{.State.Pid}}}}' $(docker ps -qf name=app_{service})").strip()
        enter = f"nsenter -n -t {pid}"
    probe = f'{enter} timeout 4 bash -c "exec 3<>/dev/tcp/{stack.address("n1")}/$port" 2>/dev/null && echo $port'
    return {*map(int, stack.ssh(source, f"for port in {' '.join(map(str, ports))}; do {probe} & done; wait").split())}


def sends_overlay_packets(stack: LabStack) -> bool:
    """Return True if a datagram of n2 to 4789/udp gets as far as the table `filter` of n1."""
    rule = f"INPUT -p udp -s {stack.address('n2')} --dport 4789"
    stack.ssh("n1", f"iptables -I {rule}")
    stack.ssh("n2", f"echo x >/dev/udp/{stack.address('n1')}/4789")
    return bool(int(stack.ssh("n1", f"iptables -nvxL INPUT 1; iptables -D {rule}").split()[0]))


def has_tasks(stack: LabStack, host: str) -> bool:
    return len(stack.ssh(host, "docker ps -qf name=app_").split()) == 2


def assert_containers_are_confined(stack: LabStack, host: str) -> None:
    wait_for(f"{host} runs both services", lambda: has_tasks(stack, host), seconds=120)
    assert reached(stack, host, "web") - {PUBLISHED} == {SSH}
    assert reached(stack, host, "voter") - {PUBLISHED} == {SSH, CONSUL}


def test_a_stranger_and_a_container_reach_only_their_ports(stack: LabStack) -> None:
    assert (reached(stack, "n2"), sends_overlay_packets(stack)) == ({SSH, PUBLISHED}, False)
    assert_containers_are_confined(stack, "n1")
    assert stack.docker("/info")["Swarm"]["ControlAvailable"], "the workstation reaches the API"


def test_a_worker_joins_later_without_an_update_of_the_other_hosts(stack: LabStack) -> None:
    stack.fleet["pools"]["n2"] = {"cluster": "blue", "hosts": ["n2"], "generation": 1, "on_leave": "keep"}
    outcome = stack.up().expect()
    assert not warnings(outcome, "firewall")
    assert not [urn for step, urn in outcome.steps() if step == "update" and urn.endswith("HostReady::n1")]
    assert (reached(stack, "n2"), sends_overlay_packets(stack)) == (ALL, True)
    assert_containers_are_confined(stack, "n2")


def test_a_host_that_has_missed_a_join_learns_the_member_from_its_swarm(stack: LabStack) -> None:
    script, home = "sh /etc/metalswarm-ports/closed_ports.sh", "/etc/metalswarm-ports"
    stack.ssh("n2", f"echo 'member {stack.address('n2')}' | {script} list \"$(cat {home}/owner)\"")
    stack.ssh("n1", f"timeout 1 bash -c 'exec 3<>/dev/tcp/{stack.address('n2')}/7946' || true")
    wait_for("n2 admits n1", lambda: stack.address("n1") in stack.ssh("n2", f"cat {home}/learned"), seconds=60)
    stack.ssh("n1", f"timeout 4 bash -c 'exec 3<>/dev/tcp/{stack.address('n2')}/7946'")


def test_another_workstation_is_admitted_by_the_command_for_its_context(stack: LabStack, tmp_path: Path) -> None:
    stack.ssh("n1", "rm /etc/metalswarm-ports/workstations; sh /etc/metalswarm-ports/closed_ports.sh load")
    done = stack.metalswarm("context", "blue", "--stack", "dev", "--certs", str(tmp_path / "certs"))
    assert (done.returncode, "warning" in done.stderr) == (0, False), done.stderr
    assert stack.docker("/info")["Swarm"]["ControlAvailable"]


def test_the_rules_return_after_a_flush_and_after_a_reboot(stack: LabStack) -> None:
    closed = "iptables -t mangle -S INPUT"
    stack.ssh("n1", "iptables -t mangle -F")
    wait_for("the rules are back", lambda: "METALSWARM" in stack.ssh("n1", closed), seconds=60)
    stack.fleet["pools"]["n2"]["reboot"] = "once"
    stack.up().expect()
    assert_containers_are_confined(stack, "n2")
    done = stack.metalswarm("status", "--stack", "dev")
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_host_that_has_left_is_a_stranger_again(stack: LabStack) -> None:
    del stack.fleet["pools"]["n2"]
    stack.up().expect()
    assert "METALSWARM" not in stack.ssh("n2", "iptables-save; ip6tables-save")
    assert (reached(stack, "n2"), sends_overlay_packets(stack)) == ({SSH, PUBLISHED}, False)


@pytest.mark.job
def test_a_kernel_with_only_the_legacy_iptables_closes_them_too(pulumi_bin: Path) -> None:
    with small_lab(hosts=2, own_kernel=True) as lab:
        test_a_stranger_and_a_container_reach_only_their_ports(first_update(lab, pulumi_bin))
