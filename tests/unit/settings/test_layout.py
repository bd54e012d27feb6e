"""`storage`, `network`, `bios` and `upgrade` of a pool: what is refused, and what the preview says."""

import pytest

from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.host.network_plan import is_same, network_document
from tests.lab.scenario import patched
from tests.unit import previewing
from tests.unit.small_fleet import document, small_fleet

STORAGE = {"system": {"count": 2, "size": {"at_most": "1TB"}}, "docker": {"kind": "nvme"}}
VLAN = {"id": 20, "subnet": "10.77.20.0/24"}
NETWORK = {"nics": {"count": 2, "speed": "25Gb/s"}, "bond": "lacp", "mtu": 9000, "vlans": {"swarm": VLAN}}


def fleet(root, mtu=None, edit=None, **pool):
    boot = {"host": "here", "interface": "eth0", "subnet": "10.0.0.0/24", "gateway": "10.0.0.254"}
    pools = {"core": {"system": "debian-13", **pool}, "spare": {"system": "debian-13"}}
    cluster = {"clusters": {"blue": {"swarm": {"mtu": mtu}}}} if mtu else {}
    wanted = patched(document(), {"boot": boot, "pools": pools, **cluster})
    return small_fleet(root, patched(wanted, edit or {}), n1={"blank": True}, n2={"blank": True})


def test_a_host_has_its_address_on_the_bond_and_its_number_in_each_vlan(tmp_path):
    made = network_document(fleet(tmp_path, network=NETWORK).hosts["n2"].network, ["aa", "bb"])
    bond = made["bonds"]["bond0"]
    assert (bond["addresses"], bond["macaddress"], bond["routes"][0]["via"]) == (["10.0.0.2/24"], "aa", "10.0.0.254")
    assert made["vlans"] == {"swarm": {"id": 20, "link": "bond0", "mtu": 9000, "addresses": ["10.77.20.2/24"]}}


def test_a_number_that_netplan_has_quoted_is_no_change(tmp_path):
    made, read = (network_document(fleet(tmp_path, network=NETWORK).hosts["n2"].network, ["aa", "bb"]) for _ in "12")
    read["bonds"]["bond0"]["parameters"]["mii-monitor-interval"] = "100"
    assert is_same(made, read)
    read["vlans"]["swarm"]["addresses"].append("10.77.20.3/24")
    assert not is_same(made, read)


@pytest.mark.parametrize(
    ("pool", "said"),
    [
        ({"storage": {"system": {"count": 3}}}, "storage.system.count: is not supported"),
        ({"storage": {"docker": {"count": {"at_most": 2}}}}, "storage.docker.count: is not supported"),
        ({"storage": STORAGE, "disk": {"kind": "ssd"}}, "disk: cannot be combined with `storage`"),
        ({"storage": STORAGE, "system": "ubuntu-24.04"}, "is not supported with ubuntu-24.04; allowed: .*answer file"),
        ({"network": NETWORK, "system": "rocky-9"}, "is not supported with rocky-9; allowed: .*answer file"),
        ({"network": {"nics": {"count": 2}}}, "nics.count: does not fit `bond`"),
        ({"network": {"bond": "lacp", "nics": {"count": 1}}}, "nics.count: does not fit `bond`"),
        ({"network": {"vlans": {"a": VLAN, "b": VLAN}}}, "b.id = 20: is the id of a"),
        ({"network": {"vlans": {"bond0": VLAN}}}, "is the name of another interface"),
        ({"network": {"vlans": {"a": VLAN | {"mtu": 9000}}}}, "is above the MTU of the cards"),
        ({"network": {"vlans": {"a": VLAN | {"subnet": "10.0.0.0/25"}}}}, "overlaps boot.subnet"),
        ({"network": {"vlans": {"a": VLAN | {"subnet": "10.5.0.0/31"}}}}, "gives n2 the address 10.5.0.0"),
        ({"network": {"vlans": {"enp1s0f0": VLAN}}}, "is the name of another interface"),
        ({"network": {"vlans": {"a": VLAN | {"subnet": "127.0.0.0/24"}}}}, "overlaps the loopback network"),
        ({"storage": {"system": {"count": 2}, "docker": {}}}, "docker: also takes the system's disks"),
        ({"storage": {"system": {"kind": "ssd"}, "docker": {"kind": "ssd", "count": 2}}}, "also takes the system's"),
        ({"network": {"mtu": 1500}, "mtu": 9000}, "swarm.mtu = 9000: is above the MTU of pool core"),
        ({"bios": {"LogicalProc": "Disabled"}}, "needs Redfish, but the inventory has IPMI or no BMC for n1, n2"),
    ],
)
def test_what_cannot_work_is_refused(tmp_path, pool, said):
    with pytest.raises(SettingsError, match=said):
        fleet(tmp_path, **pool)


@pytest.mark.parametrize(
    ("edit", "said"),
    [
        ({"clusters": {"blue": {"swarm": {"address_pool": "10.77.0.0/16"}}}}, "overlaps the address_pool of blue"),
        ({"clusters": {"blue": {"swarm": {"interface": "bond0"}}}}, "has no interface bond0, which its swarm uses"),
        ({"docker": {"daemon": {"data-root": "/var"}}}, "cannot be the mount point"),
        ({"docker": {"daemon": {"data-root": "/srv/my docker"}}}, "cannot be the mount point"),
    ],
)
def test_other_settings_must_fit_the_layout(tmp_path, edit, said):
    with pytest.raises(SettingsError, match=said):
        fleet(tmp_path, edit=edit, storage=STORAGE, network={"vlans": {"swarm": VLAN}})


def lines(root, old, new):
    return "\n".join(previewing.preview_of(None if old is None else fleet(root, **old), fleet(root, **new)).lines)


def test_the_preview_names_the_disks_that_are_erased(tmp_path):
    disks = "a mirror of 2 disks of at most 1 TB, with Docker's data on 1 nvme disk; all data there is lost"
    assert f"n1, n2: WILL BE INSTALLED with debian-13 on {disks}" in lines(tmp_path, None, {"storage": STORAGE})


def test_the_preview_also_names_the_disks_of_a_host_that_another_stack_claims(tmp_path, monkeypatch):
    monkeypatch.setattr("metalswarm.runtime.provider.preview.find_claims", lambda *_: {"n2": "Pulumi.prod.yaml"})
    said = lines(tmp_path, None, {"disk": {"kind": "ssd"}})
    assert "n1: WILL BE INSTALLED with debian-13 on the only ssd disk; all data" in said
    assert "n2: otherwise WILL BE INSTALLED with debian-13 on the only ssd disk, also if that stack" in said


def test_other_storage_needs_a_reinstall(tmp_path):
    said = lines(tmp_path, {}, {"storage": STORAGE})
    assert "n1, n2: the disks stay as they are; increase `generation` to apply `storage`" in said
    assert "INSTALLED" not in said


def test_a_reinstall_is_refused_until_wipe_names_the_disk_of_docker(tmp_path, monkeypatch):
    outputs, present = previewing._outputs, str(fleet(tmp_path, storage=STORAGE).hosts["n1"].install.storage)
    monkeypatch.setattr(previewing, "_outputs", lambda *given: outputs(*given) | {"storage": present})
    again = {"storage": STORAGE, "generation": 2}
    with pytest.raises(PlanRefused, match="erases only if `wipe` names that disk"):
        lines(tmp_path, {"storage": STORAGE}, again)
    assert "after each nvme is erased" in lines(tmp_path, {"storage": STORAGE}, again | {"wipe": [{"kind": "nvme"}]})


@pytest.mark.parametrize(
    ("new", "said"),
    [
        ({"network": NETWORK}, "the network changes (lacp bond of 2 cards, MTU 9000, VLAN 20 as swarm; gateway 10."),
        ({"upgrade": "march"}, "packages are upgraded (march), with a reboot if needed; drained"),
        ({"mtu": 1400}, "blue: the ingress network is created again with MTU 1400"),
    ],
)
def test_a_rolling_change_is_announced(tmp_path, new, said):
    assert said in lines(tmp_path, {}, new)
