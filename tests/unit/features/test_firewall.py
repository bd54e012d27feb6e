"""Configuration and guards of the firewall. `test_firewall_packets.py` has real packets."""

import pytest

from metalswarm.errors import SettingsError
from metalswarm.features.firewall import host
from metalswarm.features.firewall.files import Survey, render_rules
from metalswarm.features.firewall.plan import FEATURE, objections
from metalswarm.host.plan import Shortfall
from metalswarm.runtime.server.unfinished import Unfinished
from tests.unit.features.machine import RULES
from tests.unit.small_fleet import document, small_fleet

ADMINS = {"admins": ["10.77.9.0/24"]}


def spec(root, more=None, **keys):
    return FEATURE.spec(small_fleet(root, document() | {"firewall": ADMINS | keys} | (more or {})), "n1")


@pytest.mark.parametrize(
    ("keys", "said"),
    [({"admins": []}, "firewall.admins"),
     ({"admins": ["10.77.9.1/24"]}, "10.77.9.1/24: is not an address or network"),
     ({"members": ["fe80::1%eth0"]}, "is not an address or network"),
     ({"ports": {70000: "all"}}, "70000, which is not a port"),
     ({"ports": {"2000-3000": "all"}}, "the cluster port 2377/tcp"),
     ({"ports": {80: "all", "80/tcp": "admins"}}, "80/tcp twice"),
     ({"ports": {80: "admin"}}, "is not a source; allowed: all, admins, members"),
     ({"port": {}}, "firewall.port")],
)  # fmt: skip
def test_bad_values_are_refused(tmp_path, keys, said):
    with pytest.raises(SettingsError, match=said):
        spec(tmp_path, **keys)


@pytest.mark.parametrize(
    ("survey", "keys", "said"),
    [({"link": ["eth0", "br-0123456789ab", "br-app"], "bridge": ["docker0", "br-app"]}, {}, ""),
     ({"rival": ["ufw"]}, {}, "ufw disable"),
     ({"rival": ["nftables"]}, {}, "systemctl disable --now nftables"),
     ({"link": ["br-wan"]}, {}, "br-wan would be trusted"),
     ({"bridge": ["app0"]}, {}, "app0 would be cut off"),
     ({"ssh": ""}, {}, "is unknown"),
     ({"ssh": "10.5.0.1 4 10.0.0.1 22"}, {}, "add 10.5.0.1 to `firewall.admins`"),
     ({"ssh": "fd00::5 4 fd00::1 22"}, {"ports": {22: "all"}}, ""),
     ({"ssh": "10.77.9.5 4 10.0.0.1 2222"}, {}, "`firewall.ports.2222`"),
     ({}, {"ports": {"20-30": "members"}}, "lock out")],
)  # fmt: skip
def test_rules_that_would_harm_a_host_are_refused(tmp_path, survey, keys, said):
    seen = Survey(**{"ssh": "10.77.9.5 4 10.0.0.1 22"} | survey)
    found = [said in " ".join(one) for one in objections("n1", spec(tmp_path, **keys), seen)]
    assert found == ([True] if said else [])


def test_a_boot_host_keeps_its_service(tmp_path):
    pools = {"core": {"cluster": "blue", "hosts": ["n1"]}}
    rules = render_rules(spec(tmp_path, {"pools": pools, "boot": {"host": "n1", "interface": "eno2"}}))
    assert rules.index('iifname "eno2" udp dport 67 accept') < rules.index("fib daddr type != local drop")
    assert "dport 67" not in render_rules(spec(tmp_path))


def test_a_stack_without_the_key_has_no_input_and_no_call(stack, monkeypatch):
    monkeypatch.setattr(host, "SCRIPT", None)
    stack.state = {}
    stack.up({})
    stack.refresh()
    assert stack.status().ready
    assert "firewall" not in str((stack.state, stack.lines))
    stack.destroy()


def test_rules_that_block_a_peer_are_not_kept(stack, machine, monkeypatch):
    monkeypatch.setattr(host, "check_ports", lambda *_: [Shortfall("blocks 7946", "")] if machine.read(RULES) else [])
    with pytest.raises(Unfinished, match="blocks 7946"):
        stack.up({"firewall": ADMINS})
    assert machine.read(RULES) is None


@pytest.mark.parametrize("name", ['eth0"accept#', "eth*", "eth0\\", "eth0,eth1"])
def test_the_name_of_an_interface_cannot_become_syntax(tmp_path, name):
    pools = {"core": {"cluster": "blue", "hosts": ["n1"]}}
    with pytest.raises(SettingsError, match=r"boot.*interface.*is not an interface name"):
        spec(tmp_path, {"pools": pools, "boot": {"host": "n1", "interface": name}})


def test_rules_that_let_only_the_open_connection_pass_are_not_kept(stack, machine, monkeypatch):
    # A new connection gets through only after the timer has ended the trial.
    monkeypatch.setattr(machine, "forget", lambda _: host.SCRIPT.run(machine, "undo"))
    with pytest.raises(Unfinished, match="no new SSH connection confirmed them"):
        stack.up({"firewall": ADMINS})


def test_a_packet_that_no_rule_accepts_is_dropped(tmp_path):
    hooks = [line.strip() for line in render_rules(spec(tmp_path)).splitlines() if " hook " in line]
    assert hooks[-1].endswith("policy drop;")
