"""Logins of both IPMI drivers, the process of pyghmi, and the errors that name pyghmi as a fallback."""

import subprocess
import threading
from collections.abc import Iterator

import pytest

from lab.bmc.responder import Responder
from lab.bmc.session import OPEN, PLAIN, RAKP1
from lab.faults.rules import Action, Rule
from metalswarm.bmc.interface import Power
from metalswarm.bmc.pool import BmcPool
from metalswarm.bmc.power import ChassisControl
from metalswarm.errors import BmcError, BmcFault, Cancelled
from metalswarm.settings.access import IpmiDriver
from metalswarm.wait import Run
from tests.bmc.conftest import make_pool
from tests.bmc.ipmi.conftest import PASSWORD, USER, address_of
from tests.waiting import Clock, hurried, wait_for

FALLBACK = "set `hosts.n1.bmc.driver: pyghmi` in the inventory"


@pytest.fixture
def workers(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[subprocess.Popen]]:
    """Record the processes that a test starts. None may outlive it."""
    started: list[subprocess.Popen] = []

    class Recorded(subprocess.Popen):
        def __init__(self, *arguments, **options) -> None:
            super().__init__(*arguments, **options)
            started.append(self)

    monkeypatch.setattr(subprocess, "Popen", Recorded)
    yield started
    assert all(worker.returncode is not None for worker in started)


def refused(responder: Responder, pool: BmcPool, driver: IpmiDriver, run: Run | None = None) -> BmcError:
    with (
        pytest.raises(BmcError) as caught,
        pool.open(address_of(responder, driver), deadline=(run or Run()).deadline(60)),
    ):
        pass
    return caught.value


@pytest.mark.parametrize("behaviour", [{"suites": {3}}, {"suites": {17}}, {"highest": 3}, {"drop": {RAKP1: 1}}])
def test_a_session_is_opened_and_closed(start, pool, driver, workers, behaviour) -> None:
    responder = start(**{key: value.copy() if key == "drop" else value for key, value in behaviour.items()})
    with pool.open(address_of(responder, driver), deadline=Run().deadline(60)) as bmc:
        assert bmc.power() is Power.OFF
        assert (len(bmc.guid()), responder.open_sessions) == (32, 1)
    wait_for("the logout", lambda: responder.open_sessions == 0, seconds=10)
    assert len(workers) == (driver is IpmiDriver.PYGHMI)
    assert PASSWORD not in str([worker.args for worker in workers])


@pytest.mark.parametrize(
    ("login", "behaviour", "fault"),
    [
        ((USER, "wrong-password"), {}, BmcFault.AUTH),
        ((USER, "x" * 21), {}, BmcFault.AUTH),
        (("nobody", PASSWORD), {}, BmcFault.AUTH),
        ((USER, PASSWORD), {"highest": 2}, BmcFault.PRIVILEGE),
        ((USER, PASSWORD), {"suites": set()}, BmcFault.SUITE),
    ],
)
def test_a_refused_login_has_its_fault(start, driver, workers, login, behaviour, fault) -> None:
    error = refused(start(**behaviour), make_pool(*login), driver)
    assert error.fault is fault
    assert login[1] not in str(error)
    assert len(workers) <= 1, "a second login could lock the account"
    assert (FALLBACK in error.next_step) == (driver is IpmiDriver.BUILTIN and fault is BmcFault.SUITE)


@pytest.mark.parametrize("silent", [OPEN, RAKP1])
def test_a_login_without_an_answer_ends_at_the_deadline(start, pool, driver, workers, silent) -> None:
    """By itself, pyghmi repeats such a login forever."""
    error = refused(start(silent={silent}), pool, driver, hurried(100 if driver is IpmiDriver.BUILTIN else 20))
    assert error.fault is BmcFault.TIMEOUT
    assert (FALLBACK in error.next_step) == (driver is IpmiDriver.BUILTIN)


def test_a_bmc_that_drops_ipmi_packets_gets_advice_on_the_switch_and_on_redfish(start, pool) -> None:
    step = refused(start(silent={OPEN}), pool, IpmiDriver.BUILTIN, hurried(100)).next_step
    assert "enable IPMI over LAN there, or set `hosts.n1.bmc.protocol: redfish` in the inventory" in step


def test_pyghmi_is_not_suggested_for_a_closed_port(pool) -> None:
    responder = Responder(USER, PASSWORD)
    responder.close()
    error = refused(responder, pool, IpmiDriver.BUILTIN)
    assert (error.fault, "pyghmi" in str(error)) == (BmcFault.UNREACHABLE, False)


@pytest.mark.integration
def test_pyghmi_logs_in_where_the_built_in_client_names_it(start, pool) -> None:
    """This BMC ignores a client that has not asked for its authentication capabilities."""
    responder = start(silent={OPEN})
    answer = responder.answer

    def answer_once_asked(datagram: bytes):
        if datagram.startswith(PLAIN):
            responder.behaviour.silent.clear()
        return answer(datagram)

    responder.answer = answer_once_asked
    assert FALLBACK in refused(responder, pool, IpmiDriver.BUILTIN, hurried(100)).next_step
    with pool.open(address_of(responder, IpmiDriver.PYGHMI), deadline=Run().deadline(60)) as bmc:
        bmc.power_on()
    assert responder.power == 1


def test_a_login_waits_for_a_free_session(start, pool, driver, workers) -> None:
    responder, clock = start(slots=0), Clock()

    class Waiting(Run):
        def pause(self, seconds: float, *, host: str | None = None) -> None:
            clock.ahead += 20 * seconds

    assert refused(responder, pool, driver, Waiting(clock=clock)).fault is BmcFault.NO_SLOT


def test_a_cancelled_run_ends_the_login(start, pool, driver, workers) -> None:
    run = Run()
    threading.Timer(0.1, run.cancel.set).start()
    with pytest.raises(Cancelled), pool.open(address_of(start(silent={OPEN}), driver), deadline=run.deadline(60)):
        pass


@pytest.mark.integration
def test_a_power_command_of_pyghmi_is_sent_once_although_its_answer_is_lost(start, pool, workers) -> None:
    responder = start()
    with pool.open(address_of(responder, IpmiDriver.PYGHMI), deadline=Run().deadline(60)) as bmc:
        responder.faults.set(Rule("out:command", Action.DROP, count=1))
        assert bmc.send(ChassisControl.ON).code is None
    assert responder.executed == [ChassisControl.ON]


@pytest.mark.integration
def test_a_killed_process_of_pyghmi_is_replaced(start, pool, workers) -> None:
    with pool.open(address_of(start(), IpmiDriver.PYGHMI), deadline=Run().deadline(60)) as bmc:
        workers[0].kill()
        assert bmc.power() is Power.OFF
    assert len(workers) == 2


@pytest.mark.integration
def test_a_change_of_the_driver_does_not_look_like_another_machine(start, pool) -> None:
    responder, seen = start(), set()
    for driver in IpmiDriver:
        with pool.open(address_of(responder, driver), deadline=Run().deadline(60)) as bmc:
            seen.add((bmc.guid(), bmc.identity()))
    assert len(seen) == 1
