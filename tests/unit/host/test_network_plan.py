"""What a network change on a running host refuses, and which packets confirm it."""

import pytest

from metalswarm.host.network_plan import Target, objection, targets

OLD = {"vlans": {"swarm": {"addresses": ["10.77.20.2/24"]}}}
LINKS = [
    {"ifname": name, "addr_info": [{"family": "inet", "local": address, "prefixlen": length}]}
    for name, address, length in (("swarm", "10.77.20.2", 24), ("docker0", "172.17.0.1", 16), ("wg0", "10.9.0.2", 24))
]


@pytest.mark.parametrize(
    ("vlans", "said"),
    [
        ({"data": "10.77.20.2/24"}, ""),
        ({"swarm": "10.77.20.2/24", "backup": "10.77.30.2/24"}, ""),
        ({}, "uses the address 10.77.20.2 of the VLAN swarm"),
        ({"swarm": "10.77.21.2/24"}, "uses the address 10.77.20.2 of the VLAN swarm"),
        ({"swarm": "10.77.20.2/24", "wg0": "10.77.30.2/24"}, "already has an interface named wg0"),
        ({"swarm": "10.77.20.2/24", "backup": "172.17.3.2/24"}, "overlaps 172.17.0.0/16 of its interface docker0"),
    ],
)
def test_a_change_keeps_the_address_of_the_swarm_and_other_interfaces(vlans, said):
    new = {"vlans": {name: {"addresses": [address]} for name, address in vlans.items()}}
    found = objection(OLD, new, LINKS, "10.77.20.2")
    assert said in found
    assert bool(found) == bool(said)


def test_each_network_is_tested_with_the_peer_that_takes_the_largest_packet():
    own = {"10.1.0.2/24": 9000, "10.20.0.2/24": 9000}
    peers = {"n1": {"10.1.0.1/24": 1500}, "n3": {"10.1.0.3/24": 9000, "10.20.0.3/24": 8000}}
    found = targets(own, peers, Target("n1", "10.1.0.1", 1500))
    assert found == [Target("n3", "10.1.0.3", 9000), Target("n3", "10.20.0.3", 8000)]


@pytest.mark.parametrize(("theirs", "size"), [(9000, 9000), (1500, 1500)])
def test_a_host_that_is_alone_in_its_rack_is_tested_through_the_router(theirs, size):
    found = targets({"10.1.0.2/24": 9000}, {"n1": {"10.2.0.1/24": theirs}}, Target("n1", "10.2.0.1", 9000))
    assert found == [Target("n1", "10.2.0.1", size)]


def test_a_change_keeps_the_swarm_on_a_second_card_and_takes_no_card_that_is_in_use():
    card = {"match": {"macaddress": "bb"}, "addresses": ["10.5.0.2/24"]}
    second = {"ethernets": {"lan-back-0": card}}
    links = [
        {"ifname": "eno2", "address": "bb", "addr_info": [{"family": "inet", "local": "10.5.0.2", "prefixlen": 24}]}
    ]
    assert "uses the address 10.5.0.2 of the link back" in objection(second, {}, links, "10.5.0.2")
    assert "its card eno2 has the address 10.5.0.2/24" in objection({}, second, links, "")
    assert not objection(second, second, links, "10.5.0.2")
