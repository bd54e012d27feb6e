"""Faults of a BMC while a cluster runs: what the screen says next cures each of them."""

import copy
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import pytest

from lab.bmc.client import PowerAct
from lab.faults.kinds import KINDS, Player
from lab.host import LabHost
from tests.lab.advice import Person
from tests.lab.snapshot import Shape, running
from tests.lab.stack import LabStack, marker
from tests.lab.test_hardware import FAULTS
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/bmc", "metalswarm/machine/power.py", "lab/faults", "lab/bmc")

HOSTS = ("n1", "n2", "n3")


def describe(stack: LabStack) -> None:
    cluster = stack.fleet["clusters"]["blue"]
    cluster["managers"] = cluster["manager"]["nodes"] = ["n1"]
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {"core": {**pool, "hosts": ["n1"]}, "web": {**pool, "hosts": ["n2", "n3"]}}


@pytest.fixture(scope="module")
def stack() -> Iterator[LabStack]:
    """Give a cluster with the manager n1 and the workers n2 and n3."""
    with running(Shape("two workers", 3, describe)) as stack:
        yield stack


@pytest.fixture
def person(stack: LabStack) -> Iterator[Person]:
    """Give a person at the workstation. Afterwards n3 runs without faults, and the settings are as before."""
    before = copy.deepcopy((stack.fleet["deadlines"], stack.inventory))
    yield Person(stack)
    stack.fleet["deadlines"], stack.inventory = before
    host = stack.lab.host("n3")
    host.clear_faults()
    if not host.power_is_on():  # after a failed test
        host.power(PowerAct.ON)
        host.wait_for_ssh()


def visit(stack: LabStack) -> str:
    """Change a setting of n3 that its BMC must store."""
    settings = stack.fleet.setdefault("hosts", {}).setdefault("n3", {})
    settings["boot_device"] = "default" if settings.get("boot_device") == "disk" else "disk"
    stack._write()
    return "pulumi up"


def start(stack: LabStack) -> str:
    """Cut the power of n3."""
    stack.lab.host("n3").kill()
    stack._write()
    return "pulumi up --refresh"


def reinstall(stack: LabStack) -> str:
    """Increase the generation of n3."""
    settings = stack.fleet.setdefault("hosts", {}).setdefault("n3", {})
    settings["generation"] = marker(stack, "n3")["generation"] + 1
    stack._write()
    return "pulumi up"


@dataclass(frozen=True)
class Case:
    """Fault of a BMC, and what it asks of a person.

    :ivar need: makes a change that needs the BMC, and returns the command.
    :ivar how: arguments of the fault.
    :ivar look: where the advice sends a person who must repair the BMC.
    :ivar deadlines: shorter deadlines, so that a test ends soon.
    :ivar noticed: the command meets the fault; cipher suite 17 is tried first.
    """

    kind: str
    need: Callable[[LabStack], str] = visit
    how: dict[str, float] = field(default_factory=dict)
    look: str = ""
    deadlines: dict[str, int] = field(default_factory=dict)
    noticed: bool = True


AFTER_A_REPAIR = (
    Case("silent", look="check the power of the server, and the BMC's network cable: {bmc} port 6230 does not answer"),
    Case("power-ignored", start, look="switch the machine on by its power button", deadlines={"power": 40}),
    Case("no-suite", look="enable IPMI cipher suite 3 or 17 on the BMC's web page https://{bmc}"),
    Case("no-slots", look="wait a minute until idle sessions end"),
    Case("busy", look="wait some minutes"),
    Case("boot-device-ignored", look="restart the BMC on its web page https://{bmc}"),
    Case("power-refused", start, look="run the same command again", deadlines={"power": 20}),
    Case("bmc-reset", start, {"seconds": 600}, "wait two minutes for the BMC's restart", {"power": 20}),
)
WITHOUT_ADVICE = (
    Case("udp-loss"),
    Case("udp-double"),
    Case("frozen"),
    Case("burst", how={"count": 3}),
    Case("suite-3-only"),
    Case("suite-17-only", noticed=False),
    Case("suite-3-silent"),
    Case("power-lag", start),
    Case("boot-device-expires", reinstall),
)


def cases(*found: Case) -> list[object]:
    """Divide the cases into jobs. Those that start a host take longest."""
    jobs = {each.kind: "visits" if each.need is visit else "repairs" if each.look else "starts" for each in found}
    return [pytest.param(each, id=each.kind, marks=pytest.mark.job(jobs[each.kind])) for each in found]


def arm(stack: LabStack, case: Case) -> str:
    """Cause the fault and return the command that meets it."""
    stack.fleet["deadlines"] |= case.deadlines
    command = case.need(stack)
    stack.lab.host("n3").fault(case.kind, **case.how)  # type: ignore[arg-type]
    return command


def struck(host: LabHost, kind: str) -> bool:
    """Check that the fault has met the command."""
    return any(fault.kind == kind and fault.fired for fault in host.faults())


def test_a_password_that_only_one_bmc_refuses_is_stored_for_its_host(stack: LabStack, person: Person) -> None:
    before = person.systems(*HOSTS)
    command = visit(stack)
    stack.lab.host("n3").fault("wrong-password")
    login = stack.lab.bmc_login
    person.typed = f"{login.user}:{login.password[::-1]}-"
    person.cure(command, steps=1)
    assert stack.inventory["hosts"]["n3"]["bmc"]["credentials"] == "n3"
    person.assert_cured()
    assert login.password[::-1] not in "".join(stack.said)
    assert person.systems(*HOSTS) == before


@pytest.mark.full
def test_a_slow_bmc_gets_more_time_by_an_edit(stack: LabStack, person: Person) -> None:
    stack.fleet["deadlines"]["bmc"] = 5
    command = visit(stack)
    stack.lab.host("n3").fault("slow", seconds=1.5)
    person.cure(command, steps=1)
    assert stack.fleet["deadlines"]["bmc"] > 5
    person.assert_cured()


@pytest.mark.parametrize("case", cases(*AFTER_A_REPAIR))
def test_a_person_is_told_what_to_repair_and_only_repeats_the_command(
    stack: LabStack, person: Person, case: Case
) -> None:
    before = person.systems(*HOSTS)
    host = stack.lab.host("n3")
    look = case.look.format(bmc=host.spec.bmc)
    person.cure(arm(stack, case), look=look, act=lambda: host.clear_faults(), steps=1)
    person.assert_cured()
    assert person.systems(*HOSTS) == before


@pytest.mark.full
def test_a_locked_account_is_unlocked_on_the_bmc(stack: LabStack, person: Person) -> None:
    command, host = visit(stack), stack.lab.host("n3")
    host.fault("lock-out", count=1)
    person.run("METALSWARM_BMC_DEFAULT=admin:an-old-password metalswarm doctor n3")
    wait_for("the account is locked", lambda: struck(host, "lock-out"))
    look = f"on the BMC's web page https://{host.spec.bmc}: the account may be locked"
    person.cure(command, look=look, act=lambda: host.clear_faults(), steps=1)
    person.assert_cured()


@pytest.mark.full
def test_a_lost_network_boot_is_repeated_by_the_next_run(stack: LabStack, person: Person) -> None:
    before = person.systems(*HOSTS)
    command = reinstall(stack)
    stack.lab.host("n3").fault("boot-device-lost", count=1)
    person.cure(command, steps=1)
    person.assert_cured()
    after = person.systems(*HOSTS)
    assert {host for host in HOSTS if before[host] != after[host]} == {"n3"}


@pytest.mark.parametrize("case", cases(*WITHOUT_ADVICE))
def test_a_fault_that_ends_by_itself_needs_no_advice(stack: LabStack, person: Person, case: Case) -> None:
    before = person.systems("n1", "n2")
    person.cure(arm(stack, case), steps=0)
    assert struck(stack.lab.host("n3"), case.kind) is case.noticed
    person.assert_cured()
    assert person.systems("n1", "n2") == before


def test_every_fault_of_a_bmc_has_a_test() -> None:
    alone = {"slow", "wrong-password", "lock-out", "boot-device-lost"}
    tested = {case.kind for case in (*WITHOUT_ADVICE, *AFTER_A_REPAIR)} | alone | {*FAULTS}
    assert tested == {kind.name for kind in KINDS if kind.player is Player.BMC}
