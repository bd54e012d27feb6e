"""A floating address on a pool of workers that join, are reinstalled and leave. The tests build on each other."""

import pytest

from tests.lab.floating import add_floating, drained, holders, no_failed_request, request
from tests.lab.labs import small_lab
from tests.lab.stack import failure
from tests.lab.test_firewall import says
from tests.lab.two_pools import IDLE, ON_WORKERS, WORKERS, set_services, two_pools
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/floating", "metalswarm/features/service.py", "providers/leaving.py")

PORT, PAGE = 8088, "/hostname"
KEYS = {"ports": [PORT], "pools": ["web"]}
WEB = IDLE | {
    "command": "httpd -f -p 80 -h /etc",
    "ports": [{"target": 80, "published": PORT, "mode": "host"}],
    "deploy": ON_WORKERS | {"endpoint_mode": "dnsrr"},
}
TRACES = """find /etc /run -name 'metalswarm-floating*'; nft list tables | grep metalswarm; pgrep keepalived
ip -o -4 address show scope link"""


@pytest.fixture(scope="module")
def stack(pulumi_bin):
    with small_lab() as lab:
        stack = two_pools(lab, pulumi_bin)
        pools, kept = stack.fleet["pools"], {"generation": 1, "on_leave": "keep", "on_destroy": "keep"}
        outside = kept | {"purpose": "ready", "hosts": ["n3"]}
        stack.fleet["pools"] = {"n1": pools["n1"] | kept, "web": pools["n2"] | kept, "outside": outside}
        stack.fleet["clusters"]["blue"]["swarm"]["interface"] = "eth0"
        set_services(stack, web=WEB)
        stack.up().expect()
        yield stack


@pytest.fixture
def address(stack):
    return add_floating(stack, **KEYS)


def serving(address):
    return no_failed_request(address, PORT, PAGE, every=0.2)


def test_an_address_in_use_or_in_another_network_is_refused(stack):
    taken = add_floating(stack, 99, **KEYS)
    mac = stack.ssh("n3", f"ip address replace {taken}/32 dev eth0 scope link; cat /sys/class/net/eth0/address")
    error = failure(stack.up(), "n2", "HostReady")
    assert (f"{taken} is in use" in error, mac in error) == (True, True), error
    stack.fleet["clusters"]["blue"]["floating"]["address"] = "10.96.0.100"
    assert "10.96.0.100 is outside its networks" in failure(stack.up(), "n2", "HostReady")
    assert not stack.ssh("n2", TRACES)


def test_it_is_enabled_without_a_drain(stack, address):
    assert "draining" not in stack.up().expect().output
    assert not request(address, PORT, PAGE)


def test_a_host_joins_with_a_second_address_on_its_swarm_interface(stack, address):
    stack.move("n3", "web")
    with serving(address):
        stack.up().expect()
    stack.ssh("n3", f"ip address delete {stack.lab.spec.subnet[99]}/32 dev eth0")
    assert holders(stack, *WORKERS) == ["n2"]


def test_the_holder_is_reinstalled(stack, address):
    stack.fleet["hosts"] = {"n2": {"generation": 2}}
    with serving(address):
        stack.up().expect()
    assert f"{address} is on n3" in says(stack, "status")


def test_the_holder_is_drained_in_the_stack_file(stack, address):
    with serving(address):
        with drained(stack, "n3"):
            stack.up().expect()
        stack.up().expect()
    assert holders(stack, *WORKERS) == ["n2"]


def test_the_address_follows_its_port(stack, address):
    stack.ssh("n1", "docker node update --availability drain n2")
    wait_for("n3 holds the address", lambda: holders(stack, *WORKERS) == ["n3"], seconds=60)
    stack.ssh("n1", "docker node update --availability active n2")


def test_the_holder_leaves(stack, address):
    stack.move("n3", "outside")
    with serving(address):
        stack.up().expect()
    assert not stack.ssh("n3", TRACES)


def test_the_address_changes_and_moves_to_the_manager(stack, address):
    changed = add_floating(stack, 101, **KEYS)
    stack.up().expect()
    assert not request(changed, PORT, PAGE)
    assert address not in stack.ssh("n2", "ip address")
    add_floating(stack, 101)
    stack.up().expect()
    assert not request(changed, 2475, "/nodes", stack.tls())
    assert not stack.ssh("n2", TRACES)


def test_destroy_leaves_only_the_packages(stack):
    stack.destroy().expect()
    assert not stack.ssh("n1", TRACES)
