"""The rules in a real kernel: `firewall.sh` loads them into one network namespace, and clients connect from another."""

import sys

import pytest

from metalswarm.features.firewall.files import render_rules
from tests.unit.features.test_firewall import spec
from tests.unit.features.test_firewall_script import SYSTEMD, Scripted
from tests.unit.host.namespaces import two_hosts
from tests.waiting import wait_for

pytestmark = pytest.mark.root

ADMIN, MEMBER, OUTSIDER = 11, 12, 13
SSH, SWARM, UNLISTED, EXPORTER, PUBLIC, RESTRICTED = ALL = (22, 2377, 9000, 9100, 8088, 15432)
PREFIXES = ("10.75.0.", "fd00:75::")
DOCKER_PS = "0.0.0.0:8087-8088->80-81/tcp, [::]:8087-8088->80-81/tcp\n:::15432->5432/tcp, [::1]:9000->1/tcp, 9000/tcp\n"
# As Docker does for IPv4. Its proxy takes the connections by IPv6.
DNAT = f"""
table ip docker {{ chain published {{
    type nat hook prerouting priority -100; tcp dport {{ {PUBLIC}, {RESTRICTED} }} dnat to 10.75.0.2:5432;
}}; }}
"""
# Arguments: client, server, ports. Nothing listens, so the kernel refuses a connection that has passed the rules.
PROBE = """
import socket, sys
from concurrent.futures import ThreadPoolExecutor
def passes(port):
    try:
        socket.create_connection((sys.argv[2], port), 1.5, (sys.argv[1], 0))
    except ConnectionRefusedError:
        return port
    except TimeoutError:
        return ""
print(*ThreadPoolExecutor(16).map(passes, sys.argv[3:]))
"""


@pytest.fixture
def hosts():
    with two_hosts() as (client, server):
        for number in (ADMIN, MEMBER, OUTSIDER):
            client.run("ip", "address", "add", f"10.75.0.{number}/24", "dev", "eth0")
            client.run("ip", "address", "add", f"fd00:75::{number}/64", "dev", "eth0", "nodad")
        server.run("ip", "address", "add", "fd00:75::2/64", "dev", "eth0", "nodad")
        server.run("nft", DNAT)
        wait_for("IPv6 is up", lambda: reached((client, server), OUTSIDER, PREFIXES[1]) == {*ALL})
        yield client, server


@pytest.fixture
def script(hosts, tmp_path):
    script = Scripted(tmp_path, SYSTEMD, hosts[1].enter)
    script.call("members", stdin="".join(f"{prefix}{MEMBER}\n" for prefix in PREFIXES))
    ports = {RESTRICTED: "admins", EXPORTER: [f"{prefix}{OUTSIDER}" for prefix in PREFIXES]}
    rules = render_rules(spec(tmp_path, admins=[f"{prefix}{ADMIN}" for prefix in PREFIXES], ports=ports))
    script.call("try", "120", stdin=rules)
    script.call("publish", stdin=DOCKER_PS)
    return script


def reached(hosts, client, prefix):
    said = hosts[0].run(sys.executable, "-c", PROBE, f"{prefix}{client}", f"{prefix}2", *map(str, ALL))
    return {*map(int, said.split())}


@pytest.mark.parametrize("prefix", PREFIXES, ids=["IPv4", "IPv6"])
def test_each_client_reaches_its_ports_only(hosts, script, prefix):
    assert reached(hosts, OUTSIDER, prefix) == {PUBLIC, EXPORTER}
    assert reached(hosts, ADMIN, prefix) == {PUBLIC, RESTRICTED, SSH}
    assert reached(hosts, MEMBER, prefix) == {*ALL}
    script.let_time_pass()
    assert reached(hosts, OUTSIDER, prefix) == {*ALL}


def test_ports_and_members_come_and_go_without_counting_as_drift(hosts, script):
    script.call("keep")
    assert "its table" not in script.call("observe")
    script.call("publish")
    script.call("members")
    assert reached(hosts, MEMBER, PREFIXES[1]) == set()
    assert "its table" not in script.call("observe")
    hosts[1].run("nft", f"add element inet metalswarm published {{ 6 . {UNLISTED} }}")
    assert "its table was changed" in script.call("observe")
