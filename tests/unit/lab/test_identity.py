"""Identity of an emulated machine: its firmware and its BMC agree, as on a real server."""

import pytest

from lab.bmc.service import _guid
from lab.machine.emulator import identity_of
from lab.spec import LabSpec
from metalswarm.bmc.ipmi.commands import likely_uuid
from metalswarm.settings.sections.requirements import same_uuid


@pytest.mark.parametrize(("bios", "uefi"), [(1, 0), (0, 1)])
def test_a_bmc_has_the_uuid_of_its_machines_firmware(bios: int, uefi: int) -> None:
    (host,) = LabSpec(hosts=1, bios=bios, uefi=uefi).machines
    found = likely_uuid(bytes.fromhex(_guid(host)))
    assert same_uuid(found, identity_of(host)["uuid"]), "discover writes this UUID, and an installation compares it"


def test_the_lab_has_both_byte_orders() -> None:
    hosts = LabSpec(hosts=2, bios=1, uefi=1).machines
    plain = [_guid(host) == identity_of(host)["uuid"].replace("-", "") for host in hosts]
    assert plain == [True, False]
