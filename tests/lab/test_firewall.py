"""The firewall of a running cluster. This machine is the admin, and n3 an outsider. The tests build on each other."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from subprocess import check_output

import httpx
import pytest

from lab.mirror import ensure_packages
from lab.process import put_link
from metalswarm.wait import Run
from tests.lab.labs import small_lab
from tests.lab.rolling import BOOT
from tests.lab.stack import warnings
from tests.lab.two_pools import IDLE, set_services, two_pools
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/features/firewall",
    "metalswarm/host/firewall.py",
    "metalswarm/commands/doctor",
    "providers/members.py",
)

PUBLIC, RESTRICTED, EXPORTER = 8088, 15432, 9100
ADMIN = {22, 2376, 2475, 8501, PUBLIC, RESTRICTED}
ALL = ADMIN | {2377, 7946, 8300, 8301, EXPORTER}
BY_DEFAULT = {22, PUBLIC, RESTRICTED, EXPORTER}
TABLE = "nft list table inet metalswarm"
OUTSIDE = {"purpose": "ready", "hosts": ["n3"], "generation": 1, "on_leave": "keep"}
WEB = IDLE | {
    "command": "sh -c 'busybox httpd -p 5432 -h /etc && exec busybox httpd -f -p 80 -h /etc'",
    "ports": [
        {"target": 80, "published": PUBLIC, "mode": "host"},
        {"target": 5432, "published": RESTRICTED, "mode": "host"},
    ],
    "deploy": {"endpoint_mode": "dnsrr", "placement": {"constraints": ["node.role == manager"]}},
}


@pytest.fixture(scope="module")
def stack(pulumi_bin):
    with small_lab() as lab:
        spec = lab.spec
        packages = ensure_packages(spec.cache, spec.system, Run(), more=("nftables",))
        put_link(spec.directory / "mirror/www" / spec.system, packages)
        stack = two_pools(lab, pulumi_bin)
        stack.fleet["pools"]["n3"] = OUTSIDE
        stack.fleet["deadlines"]["network"] = 30
        set_services(stack, web=WEB)
        stack.up().expect()
        yield stack


@pytest.fixture
def firewall(stack):
    wanted = {"admins": [str(stack.lab.spec.mirror_address), "fd00:9::/64"], "ports": {RESTRICTED: "admins"}}
    stack.fleet["clusters"]["blue"]["firewall"] = wanted
    return wanted


def reached(stack, source, address=None, ports=ALL):
    """Return the open TCP ports, by default of n1."""
    probe = f'timeout 3 bash -c "exec 3<>/dev/tcp/{address or stack.address("n1")}/$port" 2>/dev/null && echo $port'
    script = f"for port in {' '.join(map(str, ports))}; do {probe} & done; wait"
    said = check_output(["sh", "-c", script], text=True) if source == "admin" else stack.ssh(source, script)
    return {*map(int, said.split())}


def overlay_senders(stack):
    """Return the hosts whose datagrams pass the firewall of n1 to 4789/udp."""
    rules = {host: f"INPUT -p udp -s {stack.address(host)} --dport 4789" for host in ("n2", "n3")}
    found = set()
    for host, rule in rules.items():
        stack.ssh("n1", f"iptables -I {rule}")
        stack.ssh(host, f"echo x >/dev/udp/{stack.address('n1')}/4789")
        found |= {host} if int(stack.ssh("n1", f"iptables -nvxL INPUT 1; iptables -D {rule}").split()[0]) else set()
    return found


@contextmanager
def polling(stack):
    done = threading.Event()

    def poll():
        with httpx.Client(trust_env=False, timeout=10) as client:
            while not done.wait(0.1):
                yield client.get(f"http://{stack.address('n1')}:{PUBLIC}/hostname").status_code

    with ThreadPoolExecutor(1) as threads:
        answers = threads.submit(set, poll())
        try:
            yield
        finally:
            done.set()
    assert answers.result() == {200}


def says(stack, command, code=0):
    done = stack.metalswarm(command, "--stack", "dev")
    assert done.returncode == code, done.stdout + done.stderr
    return " ".join(done.stdout.split())


def test_without_it_only_the_ports_of_the_cluster_are_closed(stack):
    listen = f"systemd-run -u exporter systemd-socket-activate -a -l {EXPORTER} true"
    stack.ssh("n1", f"systemctl -q is-active exporter || {listen}; ip address replace 11.0.0.1/32 dev lo")
    assert "ports-public" not in says(stack, "doctor")
    assert (reached(stack, "n3"), overlay_senders(stack)) == (BY_DEFAULT, {"n2"})


def test_a_rule_for_the_port_of_the_container_is_refused_with_the_edit_that_closes_it(stack, firewall):
    firewall["ports"] = {5432: "admins"}
    preview = " ".join(stack.preview().expect(ok=False).output.split())
    validated = stack.metalswarm("validate", "Pulumi.dev.yaml")
    for said in (preview, " ".join((validated.stdout + validated.stderr).split())):
        assert f"names the container's port instead of the published one; allowed: `{RESTRICTED}: [admins]`" in said


def test_it_is_enabled_without_a_failed_request(stack, firewall):
    with polling(stack):
        outcome = stack.up().expect()
    assert "draining" not in outcome.output
    (warning,) = warnings(outcome, "firewall closes")
    assert f"n1: the firewall closes {EXPORTER}/tcp to all" in warning
    assert "ports-public" not in says(stack, "doctor")


def test_outsiders_admins_and_members_reach_their_ports_only(stack):
    assert [reached(stack, source) for source in ("n3", "admin", "n2")] == [{PUBLIC}, ADMIN, ALL]
    assert overlay_senders(stack) == {"n2"}
    for host, address in {"n1": "fd00:8::1", "n2": "fd00:9::2", "n3": "fd00:8::3"}.items():
        stack.ssh(host, f"ip address replace {address}/16 dev eth0 nodad")
    by_ipv6 = [reached(stack, source, "fd00:8::1", {22, 2377, EXPORTER, PUBLIC, RESTRICTED}) for source in ("n3", "n2")]
    assert by_ipv6 == [{PUBLIC}, {22, PUBLIC, RESTRICTED}]
    inside = "docker exec $(docker ps -qf name=app_web)"
    stack.ssh("n1", f"{inside} busybox wget -qO /dev/null {stack.lab.spec.mirror_url}/{stack.lab.spec.system}/Release")
    container = stack.ssh("n1", f"{inside} busybox ip route get {stack.address('n3')}").split("src")[1].split()[0]
    for host in ("n2", "n3"):
        stack.ssh(host, f"ip route replace {container} via {stack.address('n1')}")
    assert [reached(stack, source, container, {80}) for source in ("n3", "n2")] == [set(), {80}]


def test_a_port_is_open_by_ipv6_while_docker_publishes_it(stack):
    def is_listed():
        return "8099" in stack.ssh("n2", "nft list set inet metalswarm published")

    stack.ssh("n2", "systemctl restart docker")
    stack.ssh("n2", f"docker run -d --name manual -p 8099:80 {IDLE['image']} /bin/busybox httpd -f -p 80")
    wait_for("the port is listed", is_listed, seconds=60)
    assert reached(stack, "n3", "fd00:9::2", {8099}) == {8099}
    stack.ssh("n2", "docker rm -f manual")
    wait_for("the port is closed", lambda: not is_listed(), seconds=60)


def test_a_host_joins(stack, firewall):
    stack.fleet["pools"]["n3"] = OUTSIDE | {"purpose": "swarm", "cluster": "blue"}
    with polling(stack):
        assert not warnings(stack.up().expect(), "firewall")
    assert (stack.swarm_nodes()["n3"]["state"], reached(stack, "n3")) == ("ready", ALL)
    assert reached(stack, "admin", stack.address("n3"), {22, 7946}) == {22}


def test_a_host_leaves(stack, firewall):
    stack.fleet["pools"]["n3"] = OUTSIDE
    with polling(stack):
        assert not warnings(stack.up().expect(), "firewall")
    assert ({*stack.swarm_nodes()}, reached(stack, "n3")) == ({"n1", "n2"}, {PUBLIC})
    says(stack, "status")


def test_a_lock_out_rolls_back_and_reaches_one_host_only(stack, firewall):
    hosts, other = ("n1", "n2"), str(stack.lab.spec.subnet[200])
    before = [stack.ssh(host, TABLE) for host in hosts]
    # sshd then sees another address than the firewall does, so the check before the trial passes.
    rule = f"INPUT -p tcp --dport 22 -j SNAT --to {other}"
    firewall["admins"] = [other]
    for host in hosts:
        stack.ssh(host, f"iptables -t nat -A {rule}")
    with polling(stack):
        errors = "".join(event["message"] for event in stack.up().expect(ok=False).diagnostics("error"))
    assert [stack.ssh(host, f"iptables -t nat -D {rule}; {TABLE}") for host in hosts] == before
    assert "the host has rolled them back" in errors
    assert "its firewall is not changed, because the change failed on" in errors


def test_drift_is_reported_and_repaired(stack, firewall):
    stack.up().expect()
    stack.ssh("n1", "nft insert rule inet metalswarm trusted accept; ! systemctl start nftables")
    stack.ssh("n2", "nft delete table inet metalswarm; systemctl disable metalswarm-firewall")
    said = says(stack, "status", 1)
    for part in ("its table was changed", "its table is missing", "it does not start at boot"):
        assert f"firewall: {part}" in said
    stack.up("--refresh").expect()
    says(stack, "status")


def test_it_is_there_after_a_reboot(stack):
    boot, table = stack.ssh("n2", BOOT), stack.ssh("n2", TABLE)
    stack.ssh("n2", "systemctl reboot", check=False)
    wait_for("n2 has rebooted", lambda: stack.ssh("n2", BOOT, check=False) not in ("", boot), seconds=180)
    assert stack.ssh("n2", TABLE) == table


def test_its_removal_leaves_only_the_package(stack, firewall):
    del stack.fleet["clusters"]["blue"]["firewall"]
    with polling(stack):
        stack.up().expect()
    assert reached(stack, "n3") == BY_DEFAULT
    left = f"{TABLE}; find /etc -name 'metalswarm-firewall*'; systemctl is-enabled nftables"
    assert {stack.ssh(host, left, check=False) for host in ("n1", "n2", "n3")} == {"disabled"}
