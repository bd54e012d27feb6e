"""Findings about hardware health and firmware versions."""

from metalswarm.bmc.interface import Health, Versions
from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.findings import judge
from metalswarm.commands.doctor.hardware import version_findings
from metalswarm.commands.doctor.report import BmcStatus, HardwareStatus, HostState, Machine
from metalswarm.errors import MetalError

N1 = Machine("n1", "10.77.1.11", "10.9.1.11")


def server(bios: str, model: str = "Acme R1", protocol: str = "redfish") -> BmcStatus:
    return BmcStatus(protocol, hardware=HardwareStatus(Versions(model, bios, "7.1")))


def named(**servers: BmcStatus | None) -> dict[str, str]:
    return {host: finding.text for host, finding in version_findings(servers)}


def test_the_server_with_the_rare_version_is_named() -> None:
    assert named(n1=server("1.9"), n2=server("1.8"), n10=server("1.9")) == {
        "n2": "its BIOS version 1.8 differs from other servers of the model Acme R1: 1.9 on n1, n10"
    }


def test_equally_common_versions_are_all_named() -> None:
    assert list(named(n1=server("1.9"), n2=server("1.8"))) == ["n1", "n2"]


def test_only_known_versions_of_one_model_and_protocol_are_compared() -> None:
    others = {"n2": server("2", "Acme R2"), "n3": server("1.09", protocol="ipmi"), "n4": server(""), "n5": None}
    assert named(n1=server("1.9"), n6=server("3", ""), n7=server("4", ""), n8=BmcStatus(), **others) == {}


def test_unreadable_sensors_are_shown_and_are_no_finding() -> None:
    found = judge(
        N1, HostState(BmcStatus(hardware=HardwareStatus(trouble=MetalError("no answer"))), ssh_skipped="is off")
    )
    assert (found.checks["hardware"], found.findings) == (Check("unknown", None, "no answer"), ())


def test_a_bmc_that_names_no_part_is_still_reported() -> None:
    seen = HardwareStatus(health=Health.CRITICAL, trouble=MetalError("no answer"))
    (finding,) = judge(N1, HostState(BmcStatus(hardware=seen), ssh_skipped="is off")).findings
    assert finding.code == "hardware-critical"
    assert finding.text.endswith("critical: the BMC names no part. More details could not be read: no answer")
    assert finding.next_step().startswith("look for the failing part on the web page of the BMC at 10.9.1.11")
