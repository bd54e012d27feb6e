"""Specs on their way through the engine, which drops `None` and makes every number a float."""

from dataclasses import fields
from typing import Any

import pytest

from metalswarm.consul.spec import MemberSpec
from metalswarm.docker.spec import EngineSpec
from metalswarm.host.spec import ReadySpec
from metalswarm.machine.spec import MachineSpec
from metalswarm.settings.access import Access, BmcAddress, BmcProtocol, Jump
from metalswarm.settings.codec import LOCAL, decode, defaults, encode
from metalswarm.settings.sections.requirements import Amount, DiskKind, DiskSpec, Expectations, NicSpec
from metalswarm.settings.sections.swarm import Identity, SwarmSpec
from metalswarm.stackengine.spec import ManagerNodeSpec
from metalswarm.swarm.spec import NodeSpec
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document, small_fleet

JUMP = Jump("192.0.2.1", 22, "ops", "default", "ssh-ed25519 AAAA")
FULL = Expectations(
    cpus=Amount(exactly=16),
    memory=Amount(at_least=2**30, at_most=2**40),
    kernel=("6.*",),
    time_sync=True,
    disks=(DiskSpec(Amount(exactly=2), DiskKind.SSD, Amount(exactly=960 * 10**9), "S*", "wwn*"), DiskSpec()),
    nics=(NicSpec(Amount(at_most=4), Amount(at_least=1000), "eno*", "aa:bb:cc:00:00:01"), NicSpec()),
)


@pytest.mark.parametrize(
    "value",
    [
        Access("n1", "10.77.0.11", 22, "root", "default", False),
        Access("n1", "10.77.0.11", 2222, "ops", "rack1", True, "ssh-ed25519 AAAA", JUMP),
        BmcAddress("n1", "127.0.2.1", 443, BmcProtocol.REDFISH, "default", fingerprint="sha256:00", system="2"),
        FULL,
        Expectations(),
    ],
)
def test_values(value: Any) -> None:
    assert decode(type(value), arriving(encode(value))) == value


@pytest.mark.parametrize("kind", [MachineSpec, ReadySpec, EngineSpec, MemberSpec, NodeSpec, ManagerNodeSpec])
def test_specs_of_a_fleet(kind: Any, tmp_path: Any) -> None:
    wanted = document()
    wanted["pools"]["core"]["ready"] = {"kernel": "6.1.*", "disks": [{"kind": "nvme"}]}
    spec = kind.of(small_fleet(tmp_path, wanted), "n2")
    assert decode(kind, arriving(encode(spec))) == spec


def test_a_null_of_a_user_stays_one_and_a_local_field_is_no_input() -> None:
    spec = EngineSpec(host="n1", access=Access("n1", "10.0.0.1"), authority="", daemon={"dns": None})
    assert encode(spec)["daemon"] == {"dns": None}
    assert encode(Identity(acl=3, join=2)) == {"acl": 3}


def test_a_default_is_left_out_and_read_back() -> None:
    assert encode(SwarmSpec(port=2475)) == {}
    assert encode(BmcAddress("n1", "10.9.0.1", 623, BmcProtocol.IPMI, "default", plain_http=False)).keys() == {
        *("host", "address", "port", "protocol", "credentials"),
    }
    access = Access("n1", "10.0.0.1")
    spec = EngineSpec(host="n1", access=access, authority="blue", daemon={"mtu": 1450})
    assert set(encode(spec)) | set(defaults(EngineSpec)) == {
        field.name for field in fields(EngineSpec) if field.metadata != LOCAL
    }
    assert decode(EngineSpec, {**defaults(EngineSpec), **encode(spec)}) == spec
