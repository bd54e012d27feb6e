"""What sights of BMCs and hosts come to, against golden ones: words, findings, next steps."""

from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.advice import not_root
from metalswarm.bmc.errors import failure
from metalswarm.bmc.interface import BmcIdentity, BootDevice, BootTarget, Power
from metalswarm.bmc.ipmi.channel import AuthCapabilities
from metalswarm.commands.doctor.codes import CODES
from metalswarm.commands.doctor.findings import judge
from metalswarm.commands.doctor.report import (
    CHECKS,
    BmcStatus,
    Examination,
    HostState,
    Login,
    Machine,
    Report,
    SshStatus,
)
from metalswarm.errors import BmcFault, HostError, HostFault, MetalError
from metalswarm.host.facts import Skew
from metalswarm.host.packages import LockHolder
from metalswarm.model.finding import Cure, Finding
from metalswarm.settings.access import BmcAddress, BmcProtocol

GOLDEN = Path(__file__).parents[2] / "golden" / "doctor"

N1 = Machine("n1", "10.77.1.11", "10.9.1.11")
ADDRESS = BmcAddress("n1", "10.9.1.11", 623, BmcProtocol.IPMI, "dell")
DOOR = AuthCapabilities(ipmi2=True, anonymous=False, null_user=False, no_authentication=False, channel_key=False)
IDENTITY = BmcIdentity("Dell", "0x0100", "4.40")
NO_OVERRIDE = BootDevice(BootTarget.DEFAULT)
SSH = SshStatus(0.21, "debian-12", skew=Skew(-0.01, 0.004), read_only=())


def refused(fault: BmcFault, what: str, **seen: str) -> MetalError:
    return failure(ADDRESS, fault, what, **seen)


def sight(**differs: object) -> BmcStatus:
    """A BMC that is well, but for what differs."""
    well: dict[str, object] = {
        "pong": 0.002,
        "capabilities": DOOR,
        "offered": (3, 17),
        "accepts_cipher_0": False,
        "logins": (Login(3, 0.04, "administrator"), Login(17, 0.05, "administrator")),
        "identity": IDENTITY,
        "power": Power.ON,
        "boot": NO_OVERRIDE,
    }
    return BmcStatus(**well | differs)  # type: ignore[arg-type]


def only(trouble: MetalError, **differs: object) -> BmcStatus:
    return BmcStatus(logins=(Login(3, trouble=trouble),), **differs)  # type: ignore[arg-type]


def fault(code: str, text: str, cure: str) -> tuple[Finding]:
    return (Finding.fault(code, "host n1", text, Cure(cure)),)


WRONG_PASSWORD = refused(
    BmcFault.AUTH, "wrong password (credential profile 'dell')", seen="RAKP message 2: status 0x0f"
)
NO_SUDO = not_root("n1", "admin", sudo=False, said="")
CASES: dict[str, tuple[Machine, HostState]] = {
    "well": (N1, HostState(sight(), SSH)),
    "off": (N1, HostState(sight(power=Power.OFF), ssh_skipped="is off")),
    "silent": (
        N1,
        HostState(
            only(refused(BmcFault.TIMEOUT, "no login within 5 s", seen="login 3, suite 3: no answer to OPEN_REQUEST")),
            SSH,
        ),
    ),
    "closed": (
        N1,
        HostState(BmcStatus(trouble=refused(BmcFault.UNREACHABLE, "does not answer", seen="Connection refused")), SSH),
    ),
    "wrong-password": (N1, HostState(only(WRONG_PASSWORD, pong=0.002, capabilities=DOOR, accepts_cipher_0=False), SSH)),
    "no-slot": (
        N1,
        HostState(only(refused(BmcFault.NO_SLOT, "has no free session"), pong=0.01, capabilities=DOOR), SSH),
    ),
    "frozen-after-login": (
        N1,
        HostState(
            sight(
                logins=(Login(3, 7.2, "administrator"),),
                identity=None,
                identity_trouble=refused(BmcFault.TIMEOUT, "no answer to Get Device ID within 15 s"),
                power=None,
                power_trouble=refused(BmcFault.TIMEOUT, "no answer to Get Chassis Status within 15 s"),
                boot=None,
            ),
            SSH,
        ),
    ),
    "open-doors": (
        N1,
        HostState(
            sight(
                offered=(0, 1, 2, 3, 17),
                accepts_cipher_0=True,
                capabilities=AuthCapabilities(True, True, True, True, False),
                logins=(
                    Login(3, 0.04, "operator"),
                    Login(17, trouble=refused(BmcFault.SUITE, "refuses the cipher suite")),
                ),
            ),
            SSH,
        ),
    ),
    "suite-silent": (
        N1,
        HostState(
            sight(
                logins=(
                    Login(17, 4.71, "administrator", unanswered={3: 4.5}),
                    Login(3, trouble=refused(BmcFault.TIMEOUT, "no login within 4.5 s")),
                )
            ),
            SSH,
        ),
    ),
    "override": (N1, HostState(sight(boot=BootDevice(BootTarget.PXE, once=True)), SSH)),
    "no-mailbox": (N1, HostState(sight(mailbox=False), SSH)),
    "no-bmc": (Machine("n2", "10.77.1.12"), HostState(None, SSH)),
    "on-hold": (Machine("n3", "10.77.1.13", "10.9.1.13", untouched="on hold: RMA 4711"), HostState()),
    "host-away": (
        N1,
        HostState(
            sight(),
            SshStatus(trouble=HostError("does not answer", next_step="check power", fault=HostFault.UNREACHABLE)),
        ),
    ),
    "host-key": (
        N1,
        HostState(
            sight(), SshStatus(trouble=HostError("shows another host key", next_step="look", fault=HostFault.HOST_KEY))
        ),
    ),
    "host-not-well": (
        N1,
        HostState(
            sight(),
            SshStatus(
                0.2,
                "debian-12",
                skew=Skew(61.2, 0.01),
                lock=LockHolder(812, "apt-get upgrade", "/var/lib/dpkg/lock-frontend"),
                read_only=("/etc", "/var"),
                findings=fault(
                    "other-machine",
                    "another machine answers at this address: serial B, inventory A",
                    "correct the inventory",
                ),
            ),
        ),
    ),
    "disk-low": (
        N1,
        HostState(
            sight(),
            replace(SSH, findings=fault("disk-low", "free space on /: 12 MiB; required: at least 1 GiB", "free space")),
        ),
    ),
    "not-root": (
        N1,
        HostState(sight(), SshStatus(0.2, findings=fault("ssh-not-root", "commands do not run as root", NO_SUDO))),
    ),
    "redfish": (
        N1,
        HostState(
            BmcStatus("redfish", logins=(Login(None, 0.4),), identity=IDENTITY, power=Power.ON, boot=NO_OVERRIDE),
            SSH,
        ),
    ),
}


def shown(found: Examination) -> str:
    lines = []
    for check in CHECKS:
        word = found.checks[check]
        mark = {True: "good", False: "bad", None: "-"}[word.good]
        lines.append(f"{check}: {word.state} ({mark})" + (f" {word.detail}" if word.detail else ""))
    for finding in found.findings:
        lines += [f"[{CODES[finding.code].column}/{finding.code}] {finding.text}", f"  next: {finding.cure}"]
    return "\n".join([*lines, f"good: {found.good}"]) + "\n"


@pytest.mark.parametrize("case", CASES)
def test_words_and_findings(case: str) -> None:
    assert shown(judge(*CASES[case])) == (GOLDEN / case).read_text(encoding="utf-8")


def test_every_golden_file_has_its_case() -> None:
    assert {path.name for path in GOLDEN.iterdir()} == set(CASES)


@pytest.mark.parametrize("case", CASES)
def test_whatever_is_bad_has_a_finding_with_a_cure(case: str) -> None:
    found = judge(*CASES[case])
    bad = {check for check in CHECKS if found.checks[check].good is False}
    assert bad == {CODES[finding.code].column for finding in found.findings}
    assert all(finding.text and finding.cure for finding in found.findings)
    assert found.good == (not bad)


def test_a_finding_that_was_said_not_to_count_is_shown_and_does_not_count() -> None:
    report = Report({"n1": judge(*CASES["open-doors"])})
    codes = [finding.code for finding in report.hosts["n1"].findings]
    assert codes == ["suite-broken", "privilege-low", "cipher-0", "anonymous", "no-authentication"]
    assert not report.ignoring(codes[:-1]).good
    well = report.ignoring(codes)
    assert well.good
    assert [finding["ignored"] for finding in well.to_dict()["hosts"]["n1"]["findings"]] == [True] * 5


@pytest.mark.parametrize("protocol", ["redfish", "ipmi"])
def test_a_working_mailbox_is_no_finding(protocol: str) -> None:
    assert not judge(N1, HostState(sight(protocol=protocol, auto=True, mailbox=True), SSH)).findings
