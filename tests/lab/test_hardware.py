"""Faults of the hardware of free servers: what `doctor` says next cures each of them."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.advice import Person
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/commands/doctor",
    "metalswarm/bmc/ipmi",
    "metalswarm/bmc/redfish",
    "lab/faults",
    "lab/bmc",
    "lab/redfish",
)

FAULTS = {
    "power-supply-failed": "repair or replace the failing hardware of n3: PSU 2",
    "disk-failing": "repair or replace the failing hardware of n3: Disk 1",
    "firmware-outdated": "install the same BMC version on n3",
}


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(redfish_port=6443) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        stack.fleet["clusters"] = {}
        stack.fleet.pop("hosts", None)
        stack.fleet["pools"] = {"spare": {"purpose": "free", "hosts": ["n1", "n2", "n3"], "power": "off"}}
        yield stack


@pytest.mark.parametrize("protocol", ["ipmi", "redfish"])
@pytest.mark.parametrize("kind", FAULTS)
def test_a_person_is_told_what_to_repair(stack: LabStack, kind: str, protocol: str) -> None:
    for host in stack.lab.hosts:
        bmc = stack.lab.redfish(host.name) if protocol == "redfish" else str(host.spec.bmc)
        stack.inventory["hosts"][host.name]["bmc"] = bmc
    person, host = Person(stack), stack.lab.host("n3")
    host.fault(kind)
    person.cure("metalswarm doctor", look=FAULTS[kind], act=host.clear_faults, steps=1)
    person.record()
