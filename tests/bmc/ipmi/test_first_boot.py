"""Boot device and power of a host over IPMI, from the settings to the BMC."""

import threading
from dataclasses import dataclass, field, replace

import pytest

from lab.faults.kinds import kind_named
from lab.faults.rules import Action, Rule
from metalswarm.bmc.interface import BootTarget
from metalswarm.bmc.pool import BmcPool
from metalswarm.context import Context, Fencing
from metalswarm.errors import Cancelled, HostError, HostFault
from metalswarm.machine.boot import arm_boot
from metalswarm.machine.boot_device import request_boot
from metalswarm.machine.power import reach_power, read_power
from metalswarm.settings.secrets.credentials import BmcLogin, Credentials
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.spec import FirmwareMode, Fleet, PowerState, ReadyFloors
from metalswarm.ssh.process import Completed
from metalswarm.stored.host_records import HostRecords
from tests.bmc.ipmi.conftest import PASSWORD, USER, OneLogin, address_of
from tests.unit.machine.machine import OWNER, SharedObjects, spec
from tests.waiting import hurried, wait_for

OFF, ON, SOFT = 0, 1, 5
UEFI = {"boot_mode": FirmwareMode.UEFI}


@dataclass
class System:
    """The host's running system.

    :ivar uefi: it was booted by UEFI; None if it does not answer.
    """

    uefi: bool | None = None

    def connect(self, access: object, **_: object) -> System:
        if self.uefi is None:
            raise HostError("does not answer", fault=HostFault.UNREACHABLE, host="n1")
        return self

    def run(self, argv: list[str], **_: object) -> Completed:
        assert argv == ["test", "-d", "/sys/firmware/efi"]
        return Completed(0 if self.uefi else 1, "", "")


@dataclass
class Pools(SharedObjects):
    bmcs: BmcPool
    ssh: System = field(default_factory=System)
    fencing: Fencing = field(default_factory=Fencing)


@pytest.fixture
def ctx() -> Context:
    """A context whose clock goes ten times as fast."""
    fleet = Fleet(OWNER, {}, {}, Limits(), Deadlines(bmc=150), ReadyFloors(), DockerSpec(), None, unmanaged={})
    pool = BmcPool(OneLogin(BmcLogin(USER, PASSWORD)), sessions=1, per_subnet=1)
    return Context(fleet, Credentials.from_config({}, {}), hurried(), Pools(pool))


@pytest.fixture
def records(tmp_path) -> HostRecords:
    return HostRecords(tmp_path)


@pytest.mark.parametrize("power", [0, 1])
def test_a_network_boot_that_the_bmc_has_dropped_is_set_again_before_the_power_command(start, ctx, records, power):
    responder = start()
    responder.faults.set(*kind_named("boot-device-expires").rules())
    wanted = spec(bmc=address_of(responder), blank=True, **UEFI)
    arm_boot(ctx, wanted, records)
    assert responder.memory.kept.expiry, "in a minute"
    responder.flags = bytes.fromhex("2004000000")  # which is over
    responder.power = power
    for _ in range(2):
        assert reach_power(ctx, wanted, records) == "on"
        assert responder.memory.boots == ["pxe"], "once"


def test_a_used_network_boot_is_not_repeated_by_the_next_run(start, ctx, records):
    """The last run was killed after the power command."""
    responder = start()
    wanted = spec(bmc=address_of(responder), blank=True, **UEFI)
    arm_boot(ctx, wanted, records)
    with ctx.bmcs.open(wanted.bmc, deadline=ctx.run.deadline(150)) as bmc:
        bmc.power_on()
    reach_power(ctx, wanted, records)
    assert responder.memory.boots == ["pxe"]


@pytest.mark.parametrize("power", [0, 1])
@pytest.mark.parametrize("kind", ["boot-device-expires", None])
def test_a_first_boot_that_is_cancelled_is_not_repeated_by_the_next_run(start, ctx, records, kind, power):
    """Ctrl-C comes after the BMC has accepted "power on", and before it shows the new state."""
    responder = start()
    wanted = spec(bmc=address_of(responder), blank=True, lost=True, **UEFI)
    responder.power = power
    late = Rule("ask:control:on", Action.LAG, latency=1.0, count=1)
    responder.faults.set(*(kind_named(kind).rules() if kind else ()), late)
    arm_boot(ctx, wanted, records)

    def cancel(line: str) -> None:
        if "waiting until power is on" in line:
            run.cancel.set()

    run = replace(ctx.run, cancel=threading.Event(), progress=cancel)
    with pytest.raises(Cancelled):
        reach_power(replace(ctx, run=run), wanted, records)
    wait_for("the BMC shows the new state", lambda: read_power(ctx, wanted.bmc) == "on")
    assert reach_power(ctx, wanted, records) == "on"
    assert (responder.memory.boots, responder.executed) == (["pxe"], [OFF, ON] if power else [ON])


def test_a_system_gets_minutes_to_shut_down_before_its_power_is_cut(start, ctx, records):
    responder = start()
    responder.power = 1
    responder.faults.set(Rule("ask:control:soft*", Action.LAG, latency=9.0))  # 90 s of the operation
    reach_power(ctx, spec(bmc=address_of(responder), power=PowerState.OFF), records)
    assert responder.executed == [SOFT]


@pytest.mark.parametrize(
    ("power", "uefi", "last", "sent"),
    [
        (1, True, "0004000000", "a0"),
        (1, False, "2004000000", "80"),
        (1, None, "2004000000", "a0"),  # does not answer
        (0, False, "2004000000", "a0"),  # is off, so nothing is asked
    ],
)
def test_without_a_mode_in_the_settings_the_running_system_tells_it(start, ctx, power, uefi, last, sent):
    responder = start()
    responder.power, responder.flags = power, bytes.fromhex(last)
    ctx.ssh.uefi = uefi
    wanted = spec(bmc=address_of(responder))
    with ctx.bmcs.open(wanted.bmc, deadline=ctx.run.deadline(150)) as bmc:
        request_boot(ctx, bmc, wanted, BootTarget.PXE, once=True)
    assert responder.flags.hex() == f"{sent}04000000"
