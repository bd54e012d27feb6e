"""A tagged inventory address, static routes, gateways outside the subnet, and IPv6 in a pool's `network`."""

import pytest

from metalswarm.errors import SettingsError
from metalswarm.features.network.plan import FEATURE
from metalswarm.host.network_plan import network_document, objection
from metalswarm.settings.codec import encode
from tests.unit import previewing
from tests.unit.settings.test_layout import VLAN, fleet

NO_SUBNET = {"boot": {"subnet": None, "gateway": None}}
TAGGED = {"vlan": 10, "prefix": 24, "gateway": "10.0.0.254", "dns": ["10.0.0.53"]}
IPV6 = {"addresses": {"n1": "2001:db8:1::2/64", "n2": "2001:db8:2::2/64"}, "gateway": "fe80::1"}
RENTED = {"prefix": 32, "gateway": "192.0.2.1", "gateways": {"n2": "192.0.2.65"}, "ipv6": IPV6}
ROUTE = {"to": "10.8.0.0/16", "via": "10.77.20.254"}
ROUTE6 = {"to": "2001:db8:8::/48", "via": "fe80::2"}


def document(root, network, macs=("aa",), edit=NO_SUBNET):
    spec = fleet(root, edit=edit, network=network).hosts["n2"].network
    assert FEATURE.stored({"network": encode(spec)}) == spec
    return network_document(spec, macs)


def test_a_tagged_inventory_address_takes_the_gateway_and_dns_with_it(tmp_path):
    made = document(tmp_path, TAGGED | {"bond": "lacp", "vlans": {"swarm": VLAN}}, ("aa", "bb"))
    assert made["vlans"]["lan"] == {
        "id": 10,
        "link": "bond0",
        "mtu": 1500,
        "addresses": ["10.0.0.2/24"],
        "routes": [{"to": "0.0.0.0/0", "via": "10.0.0.254"}],
        "nameservers": {"addresses": ["10.0.0.53"]},
    }
    assert made["vlans"]["swarm"]["link"] == "bond0"
    assert not made["bonds"]["bond0"].keys() & {"addresses", "dhcp4", "routes", "nameservers"}


def test_a_tagged_inventory_address_may_come_from_dhcp(tmp_path):
    made = document(tmp_path, {"vlan": 10})
    assert made["vlans"]["lan"]["dhcp4"]
    assert "dhcp4" not in made["ethernets"]["lan0"]


def test_a_swarm_node_may_gain_and_lose_the_tag(tmp_path):
    untagged, tagged = document(tmp_path, {"prefix": 24}), document(tmp_path, TAGGED)
    addresses = [{"family": "inet", "local": "10.0.0.2", "prefixlen": 24}]
    assert not objection(untagged, tagged, [{"ifname": "eno1", "addr_info": addresses}], "10.0.0.2")
    assert not objection(tagged, untagged, [{"ifname": "lan", "addr_info": addresses}], "10.0.0.2")


def test_a_rented_server_has_a_single_address_its_own_gateway_and_ipv6(tmp_path):
    card = document(tmp_path, RENTED)["ethernets"]["lan0"]
    assert card["addresses"] == ["10.0.0.2/32", "2001:db8:2::2/64"]
    assert card["routes"] == [
        {"to": "0.0.0.0/0", "via": "192.0.2.65", "on-link": True},
        {"to": "::/0", "via": "fe80::1", "on-link": True},
    ]


def test_one_rented_server_tries_a_change_for_the_others(tmp_path):
    hosts = fleet(tmp_path, network=RENTED).hosts
    assert FEATURE.edit(hosts["n1"].network) == FEATURE.edit(hosts["n2"].network)


def test_a_vlan_may_have_a_gateway_outside_its_subnet(tmp_path):
    made = document(tmp_path, {"vlans": {"a": VLAN | {"gateway": "192.0.2.1", "on_link": True}}}, edit={})
    assert made["vlans"]["a"]["routes"] == [{"to": "0.0.0.0/0", "via": "192.0.2.1", "on-link": True}]
    assert "routes" not in made["ethernets"]["lan0"]


def test_a_dns_server_behind_a_static_route_is_asked_through_its_interface(tmp_path):
    network = {"dns": ["10.8.0.53", "192.0.2.53"], "vlans": {"a": VLAN | {"static_routes": [ROUTE]}}}
    made = document(tmp_path, network, edit={})
    vlan, card = made["vlans"]["a"], made["ethernets"]["lan0"]
    assert (vlan["routes"], vlan["nameservers"]["addresses"]) == ([ROUTE], ["10.8.0.53"])
    assert (card["routes"][0]["via"], card["nameservers"]["addresses"]) == ("10.0.0.254", ["192.0.2.53"])


def test_routes_and_dns_servers_may_be_ipv6(tmp_path):
    private = {"addresses": {"n1": "fd00::11/64", "n2": "fd00::12/64"}}
    route = ROUTE6 | {"via": "fd00::1"}
    network = {"dns": ["2001:db8:8::53", "2001:db8:9::53"], "ipv6": private, "static_routes": [route]}
    made = document(tmp_path, network | {"vlans": {"a": VLAN | {"ipv6": IPV6}}}, edit={})
    card = made["ethernets"]["lan0"]
    assert (card["routes"][-1], card["nameservers"]["addresses"]) == (route, ["2001:db8:8::53"])
    assert made["vlans"]["a"]["nameservers"]["addresses"] == ["2001:db8:9::53"]


def test_the_preview_names_each_change(tmp_path):
    old = fleet(tmp_path, edit=NO_SUBNET, network={})
    new = fleet(tmp_path, edit=NO_SUBNET, network=RENTED | {"vlan": 10, "static_routes": [ROUTE]})
    said = "\n".join(previewing.preview_of(old, new).lines)
    assert "VLAN of the inventory's address none to 10" in said
    assert "prefix length default to 32" in said
    assert "static routes none to 10.8.0.0/16 via 10.77.20.254" in said
    assert "IPv6 address none to 2001:db8:2::2/64 via fe80::1" in said
    assert "route 10.8.0.0/16 via 10.77.20.254" in FEATURE.describe(None, new.hosts["n1"].network, first=True)


def swarm_on(interface):
    return NO_SUBNET | {"clusters": {"blue": {"swarm": {"interface": interface}}}}


@pytest.mark.parametrize(
    ("network", "edit", "said"),
    [
        ({"vlans": {"a": {"id": 10, "subnet": "10.0.0.0/24"}}}, NO_SUBNET, "10.0.0.1 a second time.*`network.vlan`"),
        (TAGGED, {}, "boot.subnet 10.0.0.0/24 is untagged"),
        ({"vlan": 20, "vlans": {"a": VLAN}}, NO_SUBNET, "id = 20: is the id of the inventory's address"),
        (TAGGED | {"bond": "lacp"}, swarm_on("bond0"), "which has `vlan`; allowed: lan"),
        (TAGGED, swarm_on("vlan10"), "is not created by pool core; allowed: lan"),
        ({"gateway": "10.0.0.254"}, NO_SUBNET, "prefix: is missing, so n1 uses DHCP"),
        ({"gateway": "10.0.1.254"}, {}, "is outside of 10.0.0.0/24.*on_link"),
        ({"gateway": "10.0.0.255"}, {}, "is reserved"),
        ({"gateway": "10.0.0.2"}, {}, "is the address of a host"),
        ({"gateway": "fe80::1"}, {}, "is not an IPv4 address"),
        ({"gateway": "router"}, {}, "is not an address"),
        ({"gateways": {"m2": "10.0.0.253"}}, {}, "no such host"),
        ({"prefix": 24, "gateways": {"n1": "10.0.0.253"}}, NO_SUBNET, "gateways.n2: is missing"),
        ({"prefix": 32}, NO_SUBNET, "gateway: is missing, so nothing reaches"),
        ({"prefix": 32, "gateway": "127.0.0.1"}, {}, "is a reserved address"),
        ({"dns": ["2001:db8::53"]}, {}, "cannot be reached"),
        ({"dns": ["fe80::1"], "ipv6": IPV6}, {}, "cannot be reached"),
        ({"static_routes": [ROUTE6]}, {}, "needs an IPv6 address on its interface"),
        ({"static_routes": [ROUTE6 | {"via": "10.0.0.253"}]}, {}, "allowed: an IPv6 address"),
        ({"static_routes": [ROUTE6 | {"via": "fe80::1%eno1"}]}, {}, "names an interface"),
        ({"static_routes": [ROUTE6 | {"to": "default"}]}, {}, "is not a network"),
        ({"static_routes": [ROUTE6 | {"to": "::/0"}], "ipv6": IPV6}, {}, "is the default route"),
        ({"static_routes": [ROUTE6 | {"via": "2001:db8:1::2"}], "ipv6": IPV6}, {}, "is the address of a host"),
        ({"static_routes": [{"to": "10.77.20.0/25", "via": "10.0.0.9"}], "vlans": {"a": VLAN}}, {}, "subnet of a"),
        ({"routes": [ROUTE]}, {}, "allowed: `static_routes`"),
        ({"ipv6": "2001:db8::2/64"}, {}, "allowed: .addresses: .HOST"),
        ({"prefix": 25}, {}, "gateway = 10.0.0.254: is outside of 10.0.0.0/25"),
        ({"prefix": 8, "vlans": {"a": VLAN}}, {}, "overlaps the network of n1's inventory address"),
        ({"static_routes": [ROUTE]}, {}, "via = 10.77.20.254: is outside of 10.0.0.0/24"),
        ({"static_routes": [{"to": "0.0.0.0/0", "via": "10.0.0.253"}]}, {}, "is the default route"),
        ({"vlans": {"a": VLAN | {"static_routes": [ROUTE, ROUTE]}}}, {}, "already has a route"),
        ({"links": {"a": {"ipv6": IPV6, "vlans": {"b": VLAN}}}}, {}, "a.subnet: is missing"),
        ({"ipv6": {"addresses": {"n1": "2001:db8::2"}}}, {}, "with its prefix length"),
        ({"ipv6": {"addresses": {"n1": "2001:db8::2/64"}}}, {}, "addresses.n2: is missing"),
        ({"ipv6": {"addresses": {"n1": "2001:db8::2/64", "n2": "2001:DB8:0::2/64"}}}, {}, "is the address of n1"),
        ({"ipv6": IPV6, "vlans": {"a": VLAN | {"ipv6": IPV6}}}, {}, "is a second default route"),
    ],
)
def test_routing_that_cannot_work_is_refused(tmp_path, network, edit, said):
    with pytest.raises(SettingsError, match=said):
        fleet(tmp_path, edit=edit, network=network)
