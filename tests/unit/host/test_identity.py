import pytest

from metalswarm.host.identity import differences, is_replaced, other_bmc, refuse_other_metal

MAC, OTHER = "52:54:00:00:00:01", "52:54:00:00:00:02"


@pytest.mark.parametrize(
    ("old", "new", "told"),
    [
        ({}, {"serial": "S1"}, ()),
        ({"serial": "S1"}, {}, ()),
        ({"serial": "S1"}, {"serial": "s1"}, ()),
        ({"serial": "S1"}, {"serial": " s1 "}, ()),
        ({"serial": "S1"}, {"serial": "S2"}, ("serial S1 became S2",)),
        ({"serial": "Default string"}, {"serial": "S2"}, ()),
        ({"uuid": "03000200-0400-0500-0006-000700080009"}, {"uuid": "4c4c4544-0042-4b10-8056-b7c04f4a3132"}, ()),
        ({"serial": "S1", "uuid": "a"}, {"serial": "S1", "uuid": "b"}, ("uuid a became b",)),
        ({"macs": [MAC]}, {"macs": [OTHER]}, (f"MACs {MAC} became {OTHER}",)),
        ({"macs": [MAC]}, {"macs": [OTHER, MAC]}, ()),
        ({"serial": "S1", "macs": [MAC]}, {"serial": "S1", "macs": [OTHER]}, ()),
    ],
)
def test_what_contradicts_the_last_run(old, new, told) -> None:
    assert differences(old, new) == told


def link(generation=1, address="10.9.0.1", *, installed=1, **expect):
    bmc = {"address": address, "port": 623, "credentials": "default"}
    return {"host": "n5", "generation": generation, "installed": installed, "bmc": bmc, **expect}


def test_only_a_raised_generation_lets_other_metal_in() -> None:
    refused = refuse_other_metal(link(serial="S1"), link(serial="S2"))
    assert refused
    assert refused.reason.startswith("n5: the inventory describes another server under this name (serial S1 became S2)")
    assert refuse_other_metal(link(serial="S1"), link(2, serial="S2")) is None
    cure = refuse_other_metal(link(installed=3, serial="S1"), link(3, serial="S2")).next_step
    assert cure.startswith("correct the serial number, UUID or MACs of `hosts.n5` in the inventory. ")
    assert cure.endswith(
        "set `hosts.n5.generation: 4` in the stack file, which installs the new server and erases its disks"
    )


@pytest.mark.parametrize(
    ("new", "replaced"),
    [
        (link(2, serial="S1"), False),
        (link(2, serial="S2"), True),
        (link(2, "10.9.0.2", serial="S1"), True),
        (link(1, "10.9.0.2", serial="S1"), False),
        (link(1, serial="S2"), False),
    ],
)
def test_a_raised_generation_with_another_identity_or_bmc_is_other_metal(new, replaced) -> None:
    assert is_replaced(link(serial="S1"), new) is replaced


def test_a_bmc_is_told_by_its_guid_where_it_has_one() -> None:
    assert other_bmc("", "bb", address="10.9.0.1") is None
    assert other_bmc("aa", "", address="10.9.0.1") is None
    assert other_bmc("aa", "aa", address="10.9.0.1") is None
    refused = other_bmc("aa", "bb", address="10.9.0.1")
    assert refused
    assert "GUID bb, was aa" in refused.reason


@pytest.mark.parametrize("known", ["0102030405060708090a0b0c0d0e0f10", "uuid:03000200-0400-0500-0006-000700080009"])
def test_a_placeholder_in_the_state_of_an_earlier_version_is_no_other_machine(known) -> None:
    seen = known.rpartition(":")[0]
    now = f"{seen}:4c4c4544-0042-4b10-8056-b7c04f4a3132" if seen else "2332fc2c40e66298e511f2782395a361"
    assert other_bmc(known, now, address="10.9.0.1") is None
    assert other_bmc("serial:S1", "serial:s1 ", address="10.9.0.1") is None
    assert other_bmc("serial:S1", "serial:S2", address="10.9.0.1")


def test_guids_of_two_protocols_are_two_numbers_of_one_machine() -> None:
    uuid = "uuid:4c4c4544-0042-4b10-8056-b7c04f4a3132"
    assert other_bmc("a1b2", uuid, address="10.9.0.1") is None
    assert other_bmc(uuid, uuid, address="10.9.0.1") is None
    assert other_bmc(uuid, "serial:S1", address="10.9.0.1") is None
    assert other_bmc(uuid, "uuid:00000000-0042-4b10-8056-b7c04f4a3132", address="10.9.0.1")


@pytest.mark.parametrize(
    ("change", "replaced"),
    [
        ({"protocol": "redfish", "port": 443}, False),
        ({"protocol": "auto"}, False),
        ({"port": 624}, True),
        ({"protocol": "redfish", "port": 443, "address": "10.9.0.2"}, True),
        ({"system": "blade2"}, True),
    ],
)
def test_another_protocol_of_the_same_bmc_is_no_other_metal(change, replaced) -> None:
    was, will = link(serial="S1"), link(2, serial="S1")
    bmc = {"address": "10.9.0.1", "port": 623, "protocol": "ipmi", "system": "blade1"}
    assert is_replaced({**was, "bmc": bmc}, {**will, "bmc": {**bmc, **change}}) is replaced
