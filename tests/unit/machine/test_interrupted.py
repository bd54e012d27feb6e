"""First boots whose run was interrupted: the next run cuts no server that was started for its installation."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from metalswarm.bmc.interface import Power
from metalswarm.context import Context
from metalswarm.errors import BmcError, BmcFault, Cancelled, HostError
from metalswarm.machine import power
from metalswarm.machine.boot import arm_boot, power_first
from metalswarm.machine.lifecycle import begin_incarnation
from metalswarm.machine.plan import MissingMarker
from metalswarm.settings.spec import PowerState
from metalswarm.stored.host_records import HostRecord, HostRecords
from tests.unit.machine.machine import ACCESS, Machine, Session, marker, spec
from tests.unit.machine.test_life import READY

FRESH = spec(blank=True)
CTRL_C = Cancelled("cancelled while waiting", host="n1")
SILENCE = BmcError("stopped answering during a power command", fault=BmcFault.TIMEOUT, host="n1")

Interrupt = Callable[..., None]


class Forgetful(Session):
    """A session with a BMC that drops boot flags after 60 s."""

    def drops_boot_flags(self) -> bool:
        return True


@pytest.fixture(params=[Session, Forgetful])
def flags(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the BMC keep or drop its boot flags."""
    monkeypatch.setattr("tests.unit.machine.machine.Session", request.param)
    monkeypatch.setattr("metalswarm.machine.boot_device.booted_by_uefi", lambda *_: None)


@pytest.fixture
def interrupted(ctx: Context, records: HostRecords) -> Interrupt:
    """Run `power_first`, and end it in the given command: before that is sent, or after it has taken effect."""

    def run(command: str, error: Exception, *, sent: bool, wanted: object = FRESH) -> None:
        usual = getattr(Session, command)

        def cut(self: Session, **how: object) -> None:
            if sent:
                usual(self, **how)
            raise error

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Session, command, cut)
            with pytest.raises(type(error)):
                power_first(ctx, wanted, records)

    return run


@pytest.mark.usefixtures("flags")
@pytest.mark.parametrize("kept", [False, True])
@pytest.mark.parametrize("error", [CTRL_C, SILENCE])
def test_a_server_that_was_started_is_not_started_again(
    ctx: Context, machine: Machine, records: HostRecords, interrupted: Interrupt, error: Exception, kept: bool
) -> None:
    """Its BMC may show the network boot as pending until the firmware has looked at it, or for ever."""
    machine.keeps_override = kept
    arm_boot(ctx, FRESH, records)
    interrupted("power_on", error, sent=True)
    for _ in range(2):
        assert power_first(ctx, FRESH, records) == "on"
        assert machine.acts == ["on", "installs"]


@pytest.mark.usefixtures("flags")
@pytest.mark.parametrize("error", [CTRL_C, SILENCE, BmcError("power is not on", fault=BmcFault.NOT_APPLIED, host="n1")])
def test_a_server_that_never_got_the_command_is_started(
    ctx: Context, machine: Machine, records: HostRecords, interrupted: Interrupt, error: Exception
) -> None:
    arm_boot(ctx, FRESH, records)
    interrupted("power_on", error, sent=False)
    assert (machine.acts, machine.power) == ([], Power.OFF)
    power_first(ctx, FRESH, records)
    assert machine.acts == ["on", "installs"]


@pytest.mark.usefixtures("flags")
@pytest.mark.parametrize("sent", [False, True])
@pytest.mark.parametrize("command", ["power_off", "power_on"])
def test_a_running_server_is_reinstalled_once(
    ctx: Context, machine: Machine, records: HostRecords, interrupted: Interrupt, command: str, sent: bool
) -> None:
    again = spec(generation=2)
    machine.power, machine.disk = Power.ON, marker()
    arm_boot(ctx, again, records)
    interrupted(command, CTRL_C, sent=sent, wanted=again)
    power_first(ctx, again, records)
    assert machine.acts == ["off", "on", "installs"]


@pytest.mark.usefixtures("flags")
def test_an_installation_goes_on_where_the_killed_run_has_saved_no_state(
    ctx: Context, machine: Machine, records: HostRecords, interrupted: Interrupt
) -> None:
    """The next run begins with the boot device again. After a wait in vain, it repeats the boot."""
    machine.keeps_override = True
    first = arm_boot(ctx, FRESH, records)
    interrupted("power_on", CTRL_C, sent=True)
    machine.disk, pending = None, machine.device  # the installer runs
    assert arm_boot(ctx, FRESH, records) == first
    assert machine.device == pending
    power_first(ctx, FRESH, records)
    assert machine.acts == ["on", "installs"]
    machine.disk = None
    records.note_missed("n1", "g1")
    arm_boot(ctx, FRESH, records)
    power_first(ctx, FRESH, records)
    assert machine.acts == ["on", "installs", "off", "on", "installs"]


def test_a_server_that_is_wanted_off_installs_to_the_end(
    ctx: Context, machine: Machine, records: HostRecords, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its system answers in the third run only; after a wait in vain, the fourth would repeat the boot."""
    wanted = spec(generation=2, power=PowerState.OFF)
    machine.power, machine.disk = Power.ON, marker()
    arm_boot(ctx, wanted, records)

    def cancel(*_: object) -> None:
        raise CTRL_C

    for _ in range(2):
        with monkeypatch.context() as patch:
            patch.setattr(power, "_await_fresh_system", cancel)
            with pytest.raises(Cancelled):
                power_first(ctx, wanted, records)
        machine.disk = None
    machine.disk = MissingMarker.ABSENT
    assert power_first(ctx, wanted, records) == "off"
    assert machine.acts == ["off", "on", "installs", "soft off"]
    assert records.read("n1") == HostRecord(2)


def test_a_server_that_is_wanted_off_and_does_not_answer_is_booted_again(
    ctx: Context, machine: Machine, records: HostRecords
) -> None:
    wanted = spec(generation=2, power=PowerState.OFF)
    machine.power, machine.disk, machine.obeys_pxe = Power.ON, marker(), False
    arm_boot(ctx, wanted, records)
    with pytest.raises(HostError, match="the newly installed system answers"):
        power_first(ctx, wanted, records)
    machine.obeys_pxe = True
    power_first(ctx, wanted, records)
    assert machine.acts == ["off", "on", "off", "on", "installs", "soft off"]


def test_a_boot_that_was_repeated_is_not_repeated_by_the_run_after(
    ctx: Context, machine: Machine, records: HostRecords, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.power = Power.ON
    records.write("n1", HostRecord(0, armed="g1", missed="g1"))

    def cancel(*_: object, **__: object) -> None:
        raise CTRL_C

    monkeypatch.setattr("metalswarm.machine.lifecycle.make_ready", cancel)
    for _ in range(2):
        with pytest.raises(Cancelled):
            begin_incarnation(ctx, ACCESS, READY, records, spec())
        machine.disk = None  # the installer runs
    assert machine.acts == ["off", "on", "installs"]


def test_a_record_of_an_earlier_version_says_nothing_of_a_start(tmp_path) -> None:
    records = HostRecords(tmp_path)
    records.write("n1", HostRecord(1, armed="g2", prepared=True))
    text = (tmp_path / "n1.json").read_text().replace(', "started": false', "")
    assert "started" not in text
    (tmp_path / "n1.json").write_text(text)
    assert records.read("n1") == replace(HostRecord(1), armed="g2", prepared=True)
