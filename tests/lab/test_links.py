"""A second card, own addresses and gateways on running hosts, with the real cloud-init, netplan and networkd.

The tests build on each other. Containers may have no bonds and VLANs, so only their networkd units are checked.
"""

import json
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import IPv4Network
from typing import Any

import pytest

from lab.mirror import ensure_packages
from lab.process import output, put_link
from metalswarm.context import Context
from metalswarm.errors import HostError, PlanRefused
from metalswarm.features.contract import FeatureChange
from metalswarm.features.host import observe_features
from metalswarm.features.network.plan import FEATURE
from metalswarm.host.facts import observe_facts
from metalswarm.host.network_plan import choose_cards, network_document
from metalswarm.rollout.system import change_system
from metalswarm.settings.checking.links import resolve_network
from metalswarm.settings.models.boot_model import BootModel
from metalswarm.settings.models.hardware_model import HostNetworkModel
from metalswarm.settings.sections.layout import NetworkSpec
from metalswarm.wait import Run
from tests.lab.fleets import Rack, reinstall_all, together
from tests.lab.labs import small_lab
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.full]
COVERS = (
    "metalswarm/features/network",
    "metalswarm/host/network_plan.py",
    "metalswarm/settings/checking/links.py",
)

HOSTS, ROUTER = ("n1", "n2"), "n3"
FILE = "/etc/netplan/50-cloud-init.yaml"
BACK = IPv4Network("10.96.0.0/24")
GATEWAY, DNS = str(BACK[1]), "10.97.0.53"
"""The router in the second network, and an address behind it."""
LINK = {"subnet": str(BACK), "addresses": {"n2": "10.96.0.77"}}

# A veth has no permanent MAC.
IN_A_CONTAINER = """\
[Service]
ExecStartPre=+sh -c 'sed -i s/^PermanentMACAddress/MACAddress/ /run/systemd/network/*.network'
"""
ROUTE = f"""
ip address add {GATEWAY}/24 dev eth1
ip address add {DNS}/32 dev lo
systemd-run --quiet dnsmasq --keep-in-foreground --no-resolv --bind-interfaces --listen-address={DNS} \\
    --address=/shop.test/10.97.0.80
"""
CONVERT = "cloud-init devel net-convert -p /dev/stdin --kind yaml --distro debian --output-kind netplan -d /"


@pytest.fixture(scope="module")
def rack() -> Iterator[Rack]:
    with small_lab(hosts=3) as lab:
        spec, more = lab.spec, ("netplan.io", "cloud-init", "systemd-resolved", "dnsmasq-base")
        put_link(spec.directory / "mirror/www/more", ensure_packages(spec.cache, spec.system, Run(), more=more))
        reinstall_all(lab, (*HOSTS, ROUTER))
        rack = Rack(lab, HOSTS[:1], HOSTS[1:])
        output(["ip", "-netns", spec.switch, "link", "add", "back", "up", "type", "bridge"])
        packages = {"n1": more[:3], "n2": (more[0], more[2]), ROUTER: more[3:]}
        together(*(lambda name=name: prepare(rack, name, packages[name]) for name in packages))
        rack.ssh(ROUTER).script(ROUTE)
        keys = {name: rack.ssh(name).read("/etc/ssh/ssh_host_ed25519_key.pub") for name in HOSTS}
        fleet = replace(rack.ctx.fleet, deadlines=replace(rack.ctx.fleet.deadlines, network=30))
        known = {name: " ".join(key.decode().split()[:2]) for name, key in keys.items()}
        rack.ctx = replace(rack.ctx, fleet=fleet, _pins=known)
        yield rack
        rack.ctx.close()


def prepare(rack: Rack, name: str, packages: tuple[str, ...]) -> None:
    """Install the packages, and plug a second card into the second network."""
    spec, ssh = rack.lab.spec, rack.ssh(name)
    ssh.write("/etc/apt/sources.list", f"deb [trusted=yes] {spec.mirror_url}/more ./\n", mode=0o644)
    install = 'apt-get -qq update; DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install "$@"'
    ssh.script(install, *packages, timeout=900)
    ssh.script("mkdir /etc/systemd/system/systemd-networkd.service.d")
    ssh.write("/etc/systemd/system/systemd-networkd.service.d/lab.conf", IN_A_CONTAINER, mode=0o644)
    namespace = ssh.script("stat -Lc %i /proc/1/ns/net").stdout.strip()
    listed = output(["lsns", "--type=net", "--noheadings", "--output=NS,PID"]).splitlines()
    process = dict(line.split() for line in listed)[namespace]
    plug = f"link add {name}-2 up master back type veth peer name eth1 netns {process}"
    output(["ip", "-netns", spec.switch, *plug.split()])
    # Otherwise networkd waits for udev, which does not run in a container.
    ssh.script("mount -o remount,bind,ro /sys; systemctl daemon-reload; ip link set eth1 up")


def show_card(rack: Rack, host: str) -> None:
    """In a container, only an interface with an address counts as a card."""
    rack.ssh(host).script("ip address replace fd00::1/128 dev eth1 nodad")


def wanted(rack: Rack, host: str, network: dict[str, Any], **boot: Any) -> NetworkSpec:
    given = {"gateway": rack.access(ROUTER).address, "dns": [DNS], **boot}
    service = BootModel(host="here", interface="eth0", subnet=str(rack.lab.spec.subnet), **given)
    return resolve_network(HostNetworkModel.model_validate(network), rack.access(host), [service])


def differs(rack: Rack, host: str, spec: NetworkSpec) -> bool:
    found = observe_features(rack.ctx, rack.access(host), [FeatureChange(FEATURE, spec, spec)])
    assert not found.unread
    return bool(found.drifted)


def change(rack: Rack, host: str, network: dict[str, Any], **boot: Any) -> None:
    spec = wanted(rack, host, network, **boot)
    assert differs(rack, host, spec)
    # Each change is a run of its own, which no earlier failure stops.
    with Context.open(rack.ctx.fleet, rack.ctx.credentials, rack.ctx.run, pins=rack.ctx._pins) as ctx:
        try:
            change_system(ctx, rack.access(host), [FeatureChange(FEATURE, None, spec)], pytest.fail)
        finally:
            rack.ctx.ssh.forget(host)
    assert not differs(rack, host, spec)


def shown(rack: Rack, host: str, command: str) -> str:
    return rack.ssh(host).script(command).stdout.strip()


def from_cloud_init(rack: Rack, document: dict[str, Any]) -> str:
    """Return the file that cloud-init writes for the document of an installation."""
    aside = f"mkdir -p /etc/netplan; mount -t tmpfs tmpfs /etc/netplan; {CONVERT} >&2; cat {FILE}"
    return rack.ssh("n1").run(["unshare", "--mount", "sh", "-ec", aside], stdin=json.dumps(document)).stdout


def resolves(rack: Rack, host: str) -> bool:
    return "10.97.0.80" in shown(rack, host, "resolvectl query --cache=no -4 shop.test || true")


def test_the_document_of_an_installation_configures_the_second_card(rack: Rack) -> None:
    show_card(rack, "n1")
    for host, network in (("n1", {"links": {"back": LINK}}), ("n2", {})):
        ssh, spec = rack.ssh(host), wanted(rack, host, network)
        macs = choose_cards(spec, observe_facts(ssh).nics, rack.lab.spec.machine(host).mac)
        ssh.write(FILE, from_cloud_init(rack, network_document(spec, macs)), mode=0o600)
        ssh.script("netplan generate; systemctl restart systemd-networkd systemd-resolved")
        wait_for(f"{host} resolves names", lambda host=host: resolves(rack, host), interval=1)
        assert not differs(rack, host, spec)
    assert "10.96.0.11/24" in shown(rack, "n1", "ip -4 address show eth1")


def test_netplan_makes_units_for_a_second_bond_and_a_gateway_on_a_vlan(rack: Rack) -> None:
    public = {"id": 100, "subnet": "10.98.0.0/26", "gateway": "10.98.0.1", "addresses": {"n1": "10.98.0.7"}}
    fast = {"nics": {"speed": "25Gb/s"}, "bond": "lacp", "mtu": 9000, "subnet": str(BACK), "vlans": {"public": public}}
    tagged = {"vlans": {"backup": {"id": 30, "subnet": "10.99.0.0/24"}}}
    network = {"bond": "active-backup", "routes": ["10.95.0.0/16"], "links": {"fast": fast, "tagged": tagged}}
    document = network_document(wanted(rack, "n1", network), [f"02:00:00:00:00:0{at}" for at in range(5)])
    rack.ssh("n1").write(f"/tmp/new{FILE}", from_cloud_init(rack, document), mode=0o600)
    rack.ssh("n1").run(["netplan", "generate", "--root-dir", "/tmp/new"])
    for unit, lines in {
        "lan1.network": {"PermanentMACAddress=02:00:00:00:00:01", "Bond=bond0"},
        "bond0.network": {"Destination=10.95.0.0/16", f"Gateway={rack.access(ROUTER).address}"},
        "lan-fast-1.network": {"PermanentMACAddress=02:00:00:00:00:03", "Bond=fast", "MTUBytes=9000"},
        "fast.netdev": {"Kind=bond", "Mode=802.3ad", "MACAddress=02:00:00:00:00:02"},
        "fast.network": {"Address=10.96.0.11/24", "VLAN=public"},
        "public.netdev": {"Kind=vlan", "Id=100"},
        "public.network": {"Address=10.98.0.7/26", "Destination=0.0.0.0/0", "Gateway=10.98.0.1", f"DNS={DNS}"},
        "lan-tagged-0.network": {"PermanentMACAddress=02:00:00:00:00:04", "VLAN=backup"},
    }.items():
        assert lines <= {*shown(rack, "n1", f"cat /tmp/new/run/systemd/network/10-netplan-{unit}").splitlines()}
    assert shown(rack, "n1", "grep -rh ^Destination=0.0.0.0 /tmp/new/run/systemd/network") == "Destination=0.0.0.0/0"


def test_netplan_makes_units_for_a_tagged_single_address_with_ipv6_and_a_static_route(rack: Rack) -> None:
    network = {
        "vlan": 10,
        "prefix": 32,
        "ipv6": {"addresses": {"n1": "fd00:1::2/64"}, "gateway": "fe80::1"},
        "static_routes": [{"to": "10.95.0.0/16", "via": GATEWAY}],
    }
    document = network_document(wanted(rack, "n1", network), ["02:00:00:00:00:01"])
    rack.ssh("n1").write(f"/tmp/tagged{FILE}", from_cloud_init(rack, document), mode=0o600)
    rack.ssh("n1").run(["netplan", "generate", "--root-dir", "/tmp/tagged"])
    units = "/tmp/tagged/run/systemd/network/10-netplan"
    assert "Id=10" in shown(rack, "n1", f"cat {units}-lan.netdev").splitlines()
    assert "VLAN=lan" in shown(rack, "n1", f"cat {units}-lan0.network").splitlines()
    lines = shown(rack, "n1", f"cat {units}-lan.network").splitlines()
    assert {f"Address={rack.access('n1').address}/32", "Address=fd00:1::2/64", "Destination=10.95.0.0/16"} <= {*lines}
    assert lines.count("GatewayOnLink=true") == 3


@pytest.mark.parametrize(
    ("boot", "seen"),
    [("gateway", "the gateway {} does not answer"), ("dns", "the DNS server {} does not answer")],
    ids=["gateway", "dns"],
)
def test_a_mistyped_gateway_or_dns_server_is_rolled_back(rack: Rack, boot: str, seen: str) -> None:
    typo, before = str(rack.lab.spec.subnet[245]), shown(rack, "n2", f"cat {FILE}")
    with pytest.raises(HostError, match="the host has rolled it back") as failed:
        change(rack, "n2", {}, **{boot: [typo] if boot == "dns" else typo})
    assert seen.format(typo) in failed.value.seen
    assert failed.value.untouched
    assert shown(rack, "n2", f"cat {FILE}") == before
    wait_for("n2 resolves names again", lambda: resolves(rack, "n2"), interval=1)


def test_a_running_host_gets_a_second_card_with_its_own_address_and_the_gateway(rack: Rack) -> None:
    show_card(rack, "n2")
    # This router ignores pings, and is reachable for DNS only through the second network.
    rack.ssh(ROUTER).script("sysctl -w net.ipv4.icmp_echo_ignore_all=1; iptables -A INPUT -i eth0 -p udp -j DROP")
    change(rack, "n2", {"links": {"back": LINK | {"gateway": GATEWAY}}, "routes": ["10.95.0.0/16"]})
    assert "1500 bytes to 10.96.0.11" in rack.lines[-1]
    assert f"via {GATEWAY} dev eth1 src 10.96.0.77" in shown(rack, "n2", f"ip route get {DNS}")
    assert f"via {rack.access(ROUTER).address} dev eth0" in shown(rack, "n2", "ip route get 10.95.0.1")
    wait_for("n2 resolves names", lambda: resolves(rack, "n2"), interval=1)
    rack.ssh(ROUTER).script("iptables -F INPUT")


def test_a_working_gateway_is_not_removed(rack: Rack) -> None:
    with pytest.raises(PlanRefused, match="it would lose its gateway"):
        change(rack, "n2", {}, gateway=None)


def test_a_removed_link_leaves_neither_address_nor_route(rack: Rack) -> None:
    change(rack, "n2", {})
    assert shown(rack, "n2", "ip -4 address show eth1; ip -4 route show dev eth1") == ""
    wait_for("n2 resolves names", lambda: resolves(rack, "n2"), interval=1)


def test_a_file_that_was_edited_by_hand_is_drift_and_is_changed_back(rack: Rack) -> None:
    before = shown(rack, "n2", f"cat {FILE}; sed -i s/1500/1400/ {FILE}")
    change(rack, "n2", {})
    assert shown(rack, "n2", f"cat {FILE}") == before
