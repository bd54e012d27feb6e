"""Further cards, own addresses and gateways in a pool's `network`."""

import re
from pathlib import Path

import pytest
import yaml

from metalswarm.errors import SettingsError
from metalswarm.host.hardware import Nic
from metalswarm.host.network_plan import choose_cards, network_document
from metalswarm.settings.checking.networks import network_conflicts
from metalswarm.settings.codec import encode
from metalswarm.settings.load import load_stack_file
from metalswarm.settings.validate import validate_files
from tests.lab.scenario import patched
from tests.unit import previewing
from tests.unit.settings.test_layout import VLAN, fleet
from tests.unit.small_fleet import document, write_inventory

PUBLIC = {"id": 100, "subnet": "203.0.113.0/26", "gateway": "203.0.113.62"}
BACK = {"subnet": "10.5.0.0/24"}


def swarm(**keys):
    return {"clusters": {"blue": {"swarm": keys}}}


def test_a_vlan_of_a_second_bond_has_an_own_address_the_default_route_and_dns(tmp_path):
    link = {"bond": "lacp", "vlans": {"public": PUBLIC | {"addresses": {"n2": "203.0.113.7"}}}}
    network = {"routes": ["10.8.0.0/16"], "links": {"fast": link}}
    hosts = fleet(tmp_path, edit={"boot": {"dns": ["10.0.0.53", "192.0.2.53"]}}, network=network).hosts
    made = network_document(hosts["n2"].network, ["aa", "bb", "cc"])
    public, first = made["vlans"]["public"], made["ethernets"]["lan0"]
    assert (public["link"], public["addresses"], made["bonds"]["fast"]["macaddress"]) == (
        "fast",
        ["203.0.113.7/26"],
        "bb",
    )
    assert public["routes"] == [{"to": "0.0.0.0/0", "via": "203.0.113.62"}]
    assert first["routes"] == [{"to": "10.8.0.0/16", "via": "10.0.0.254"}]
    assert [each["nameservers"]["addresses"] for each in (first, public)] == [["10.0.0.53"], ["192.0.2.53"]]
    assert hosts["n1"].network.further[0].address == "203.0.113.1/26"


def test_a_network_without_the_new_keys_has_the_inputs_and_the_document_of_earlier_releases(tmp_path):
    spec = (
        fleet(tmp_path, edit={"boot": {"dns": ["10.77.20.53"]}}, network={"vlans": {"swarm": VLAN}}).hosts["n2"].network
    )
    vlan = {"name": "swarm", "id": 20, "address": "10.77.20.2/24", "mtu": 1500}
    own = {"address": "10.0.0.2/24", "gateway": "10.0.0.254", "dns": ["10.77.20.53"]}
    assert encode(spec) == {"mtu": 1500, **own, "vlans": [vlan]}
    card = {"match": {"macaddress": "aa"}, "mtu": 1500, "addresses": ["10.0.0.2/24"]}
    card |= {"routes": [{"to": "0.0.0.0/0", "via": "10.0.0.254"}], "nameservers": {"addresses": ["10.77.20.53"]}}
    vlans = {"swarm": {"id": 20, "link": "lan0", "mtu": 1500, "addresses": ["10.77.20.2/24"]}}
    assert network_document(spec, ["aa"]) == {"version": 2, "ethernets": {"lan0": card}, "vlans": vlans}


@pytest.mark.parametrize(
    ("network", "edit", "said"),
    [
        ([{"bond": "lacp"}, {"bond": "lacp"}], {}, "is a list; allowed: .* under `links`"),
        ({"links": {"back": {}}}, {}, "back.subnet: is missing"),
        ({"bond": "lacp", "links": {"back": BACK}}, {}, "network.nics: also takes the cards of back"),
        ({"links": {"a": BACK}, "vlans": {"a": VLAN}}, {}, "is the name of another interface"),
        ({"links": {"a": BACK}, "vlans": {"b": VLAN | BACK}}, {}, "overlaps the subnet of b"),
        ({"links": {"a": BACK | {"gateway": "10.6.0.1"}}}, {}, "is not a host's address in 10.5.0.0/24"),
        (
            {"links": {"a": BACK | {"gateway": "10.5.0.1"}}},
            {},
            "gives n1 the address 10.5.0.1, which is the address of the gat",
        ),
        ({"links": {"a": BACK | {"gateway": "10.5.0.99"}}, "vlans": {"b": PUBLIC}}, {}, "is a second default route"),
        (
            {"links": {"a": BACK | {"addresses": {"n2": "10.5.0.1"}}}},
            {},
            "addresses.n2 = 10.5.0.1: is the address of n1",
        ),
        ({"links": {"a": BACK | {"addresses": {"n2": "10.6.0.1"}}}}, {}, "is not a host's address in"),
        ({"links": {"a": BACK | {"addresses": {"m2": "10.5.0.9"}}}}, {}, "no such host in the inventory"),
        ({"nics": {"speed": "1Gb/s"}, "links": {"a": BACK | {"nics": {"speed": "25Gb/s"}}}}, {}, "is a minimum"),
        ({"nics": {"name": "en*"}, "links": {"a": BACK | {"nics": {"name": "ens[12]"}}}}, {}, "takes the cards of a"),
        ({"links": {"a": BACK | {"nics": {"mac": "02:00:00:00:00:01"}}}}, {}, "one card, and the pool needs 2"),
        ({"vlans": {"a": PUBLIC}, "routes": ["203.0.113.0/27"]}, {}, "is inside the subnet of a"),
        ({"routes": ["10.8.0.0/16"]}, {}, "routes: has no effect"),
        ({"links": {"back": BACK}}, swarm(interface="back"), "is a single card in pool core"),
        (
            {"bond": "lacp", "vlans": {"a": VLAN}},
            swarm(interface="bond0.20"),
            "is not created by pool core; allowed: a",
        ),
    ],
)
def test_a_network_that_cannot_work_is_refused(tmp_path, network, edit, said):
    with pytest.raises(SettingsError, match=said):
        fleet(tmp_path, edit=edit, network=network)


def test_a_host_does_not_get_the_address_of_a_bmc(tmp_path):
    bmc = fleet(tmp_path).hosts["n1"].bmc.address
    vlan = {"id": 30, "subnet": f"{bmc.rpartition('.')[0]}.0/24", "addresses": {"n2": bmc}}
    with pytest.raises(SettingsError, match="is the address of the BMC of n1"):
        fleet(tmp_path, network={"vlans": {"oob": vlan}})


def test_the_vlan_of_the_swarm_is_outside_of_ingress_and_another_one_is_noted(tmp_path):
    network = {"vlans": {"a": {"id": 20, "subnet": "10.0.1.0/24"}}}
    large = {"address_pool": None, "subnet_size": 23}
    with pytest.raises(SettingsError, match="overlaps the ingress network of blue"):
        fleet(tmp_path, edit=swarm(interface="a", **large), network=network)
    accepted = {"clusters": {"blue": {"swarm": {"interface": "a", **large}, "override": ["networks"]}}}
    assert not network_conflicts(fleet(tmp_path, edit=accepted, network=network))
    (conflict,) = network_conflicts(fleet(tmp_path, edit=swarm(**large), network=network))
    assert "could not reach n1 (10.0.1.1/24 in a)" in conflict.text


def test_a_label_with_a_no_break_space_is_refused_with_its_name(tmp_path):
    with pytest.raises(SettingsError, match=r"U\+00A0 \(no-break space\)"):
        fleet(tmp_path, labels={"owner": "shop\u00a0team"})


def test_the_preview_shows_old_and_new_gateway_and_dns_servers(tmp_path):
    old, new = (
        fleet(tmp_path, edit={"boot": {"gateway": f"10.0.0.{last}", "dns": [f"10.1.0.{last}"]}}, network={})
        for last in (254, 245)
    )
    said = "gateway 10.0.0.254 to 10.0.0.245; DNS servers 10.1.0.254 to 10.1.0.245; rolled back unless it works"
    assert said in "\n".join(previewing.preview_of(old, new).lines)


def test_the_example_of_the_manual_finds_its_cards(tmp_path):
    manual = (Path(__file__).parents[3] / "docs/bare-metal/network.md").read_text()
    example = next(text for text in re.findall("```yaml(.*?)```", manual, re.DOTALL) if "links:" in text)
    network = yaml.safe_load(example.replace("r1-02", "n1").replace("r2-02", "n2"))["pools"]["web"]["network"]
    cards = [Nic(name=mac, mac=mac, speed=speed) for mac, speed in (("aa", 25000), ("bb", 25000), ("cc", 1000))]
    assert choose_cards(fleet(tmp_path, network=network).hosts["n1"].network, cards, "cc") == ["cc", "aa", "bb"]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({"speed": "25Gb/s"}, {"speed": "1Gb/s"}),
        ({"name": "eno?"}, {"name": "eno*"}),
        ({"name": "eno*"}, {"speed": "25Gb/s"}),
    ],
)
def test_a_link_may_take_the_cards_that_a_narrower_selector_leaves(tmp_path, first, second):
    assert fleet(tmp_path, network={"nics": first, "links": {"a": BACK | {"nics": second}}}).hosts["n1"].network.links


def validated(root, network, edit):
    boot = {"host": "here", "interface": "eth0", "subnet": "10.0.0.0/24"}
    pools = {"core": {"system": "debian-13", "network": network}, "spare": {"system": "debian-13"}}
    wanted = patched(patched(document(), {"boot": boot, "pools": pools}), edit)
    write_inventory(root, n2={"address": "10.0.0.70"})
    (root / "Pulumi.prod.yaml").write_text(yaml.safe_dump({"config": {"metalswarm:fleet": wanted}}))
    (checked,), _ = validate_files([root / "Pulumi.prod.yaml"])
    return checked


def warnings(root, network, edit):
    checked = validated(root, network, edit)
    assert checked.error is None
    return checked.says.split("\n  warning: ")[1:]


TAGGED = {"vlan": 10, "prefix": 24, "gateway": "10.0.0.254", "dns": ["10.0.0.53"]}
ON_BRIDGE = {"links": {"a": {"subnet": "172.17.5.0/24"}}}
SECOND_POOL = {"pools": {"engines": {"purpose": "swarm", "cluster": "blue", "system": "debian-13", "generation": 1}}}


@pytest.mark.parametrize(
    ("network", "edit", "said"),
    [
        (ON_BRIDGE, {}, "links.a.subnet = 172.17.5.0/24: overlaps Docker's bridge docker0 (172.17.0.0/16)"),
        ({"vlans": {"a": VLAN | {"subnet": "172.18.0.0/24"}}}, {}, "docker_gwbridge (172.18.0.0/16)"),
        ({"vlans": {"a": PUBLIC}}, {}, "too small for the host number 70 of n2, which gets 203.0.113.6"),
        ({"vlans": {"swarm": VLAN}}, swarm(interface="swram"), "unless you create it; allowed: swarm, the name of"),
        ({"vlans": {"swarm": VLAN}}, swarm(interface="bond1"), "interface = bond1: is not created by pool core"),
        ({"vlans": {"swarm": VLAN}}, swarm(interface="swarm") | SECOND_POOL, "is not created by pool engines"),
        (
            {"links": {"a": {"subnet": "10.0.0.0/24", "addresses": {"n1": "10.0.0.201", "n2": "10.0.0.202"}}}},
            {"boot": {"subnet": None}},
            "the inventory address of n1",
        ),
    ],
)
def test_a_probable_mistake_is_valid_with_a_warning(tmp_path, network, edit, said):
    (warning,) = warnings(tmp_path, network, edit)
    assert said in warning


@pytest.mark.parametrize(
    ("network", "edit", "said"),
    [
        ({"links": {"a": BACK}}, {"docker": {"daemon": {"bip": "10.5.0.254/16"}}}, "their routes conflict"),
        ({"prefix": 24}, {}, "network.dns: is missing"),
        ({"bond": "lacp"}, swarm(interface="eno1"), "whose cards are all in bond0; allowed: bond0"),
        (TAGGED, swarm(interface="eno1") | {"boot": {"subnet": None}}, "has no address in pool core, which has `vlan`"),
    ],
)
def test_a_certain_mistake_is_refused_but_commands_still_read_the_settings(tmp_path, network, edit, said):
    assert said in str(validated(tmp_path, network, edit).error)
    assert load_stack_file(tmp_path / "Pulumi.prod.yaml", root=tmp_path, owner="shop/prod").hosts


@pytest.mark.parametrize(
    ("network", "edit"),
    [
        (ON_BRIDGE, {"docker": {"daemon": {"default-address-pools": [{"base": "172.26.0.0/16", "size": 24}]}}}),
        ({"vlans": {"a": PUBLIC | {"addresses": {"n2": "203.0.113.6"}}}}, swarm(interface="a")),
        ({"links": {"a": BACK}}, swarm(interface="enp65s0f1np1")),
        ({"bond": "lacp"}, swarm(interface="bond0")),
        ({"prefix": 24, "dns": ["10.0.0.53"]}, {}),
        ({"prefix": 24, "dns": []}, {}),
    ],
)
def test_a_corrected_network_has_no_warning(tmp_path, network, edit):
    assert not warnings(tmp_path, network, edit)


def test_an_address_for_a_host_of_another_pool_has_a_warning_unless_that_pool_assigns_it(tmp_path):
    other = document()["pools"]["engines"]["hosts"][0]
    network = {"vlans": {"a": VLAN | {"addresses": {other: "10.77.20.99"}}}}
    (warning,) = warnings(tmp_path, network, {})
    assert f"addresses.{other} = 10.77.20.99: has no effect, because {other} is not in pool core" in warning
    assert not warnings(tmp_path, network, {"pools": {"engines": {"system": "debian-13", "network": network}}})


@pytest.mark.parametrize(
    ("network", "said"),
    [
        ({"vlans": {"a": PUBLIC}}, ", VLAN 100 as a with the default route via 203.0.113.62"),
        ({"links": {"a": BACK | {"gateway": "10.5.0.9"}}}, "; a: one card, MTU 1500, default route via 10.5.0.9"),
        ({"vlans": {"a": VLAN}, "links": {"b": BACK}}, ", VLAN 20 as a; b: one card, MTU 1500"),
    ],
)
def test_the_description_of_a_network_names_a_default_route_that_moves(tmp_path, network, said):
    assert str(fleet(tmp_path, network=network).hosts["n1"].network) == f"one card, MTU 1500{said}"
