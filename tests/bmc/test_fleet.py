"""Many BMCs, dead ones among them, and a network that loses one datagram in five."""

import signal
import threading
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

from metalswarm.bmc.interface import Power
from metalswarm.bmc.rmcp.packets import Request
from metalswarm.bmc.rmcp.session import NoReply, Session
from metalswarm.bmc.rmcp.udp import resolve
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Run
from tests.bmc.conftest import make_pool
from tests.bmc.faults import BlackHole, LossyProxy
from tests.bmc.simulator import PASSWORD, PORT, USER, SimulatedBmc
from tests.waiting import hurried

pytestmark = pytest.mark.root


def behind(proxy: LossyProxy, name: str) -> BmcAddress:
    return BmcAddress(name, proxy.address, proxy.port, BmcProtocol.IPMI, "test")


def lossy(bmc: SimulatedBmc, seed: int) -> LossyProxy:
    return LossyProxy((bmc.ip, PORT), loss=0.2, seed=seed)


def reach(change: Callable[[], None]) -> None:
    """Run the change again when three controls in a row were lost, as its error says."""
    while True:
        try:
            return change()
        except BmcError as error:
            if error.fault is not BmcFault.NOT_APPLIED:
                raise


def test_with_one_datagram_in_five_lost_no_control_runs_twice(start_bmc):
    bmcs = [start_bmc() for _ in range(8)]
    proxies = [lossy(bmc, seed) for seed, bmc in enumerate(bmcs, 20)]
    acknowledged: list[bool] = []
    run = hurried(4)

    def controls(index: int) -> None:
        bmc, proxy = bmcs[index], proxies[index]
        endpoint = resolve(proxy.address, proxy.port)
        session = Session(behind(proxy, f"n{index}"), BmcLogin(USER, PASSWORD), endpoint, run.deadline(300))
        session.login(timeout=200)
        for control in (3, 5, 3, 5):  # reset, soft shutdown
            bmc.power(1)
            before = len(bmc.executed)
            try:
                answered = session.request(Request(0, 2, bytes((control,))), run.deadline(4)).code == 0
            except NoReply:
                answered = False
            acknowledged.append(answered)
            assert len(bmc.executed) - before in ({1} if answered else {0, 1})
        session.close()

    try:
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(controls, range(8)))
    finally:
        for proxy in proxies:
            proxy.close()
    assert 0 < acknowledged.count(True) < len(acknowledged) == 32  # the loss did bite, and did not eat everything


def test_with_one_datagram_in_five_lost_power_is_reached_and_off_runs_once(start_bmc):
    bmcs = [start_bmc() for _ in range(6)]
    proxies = [lossy(bmc, 40 + seed) for seed, bmc in enumerate(bmcs)]
    pool = make_pool(timeout=200)
    run = hurried(4)

    def cycle(index: int) -> Power:
        bmcs[index].power(1)
        with pool.open(behind(proxies[index], f"n{index}"), deadline=run.deadline(300)) as bmc:
            reach(lambda: bmc.power_off(soft=0))
            reach(bmc.power_on)
            return bmc.power()

    try:
        with ThreadPoolExecutor(6) as threads:
            assert list(threads.map(cycle, range(6))) == [Power.ON] * 6
    finally:
        for proxy in proxies:
            proxy.close()
    assert [bmc.executed.count("power 0") for bmc in bmcs] == [1] * 6
    assert sum(proxy.dropped for proxy in proxies) > 10


def test_sixty_four_threads_with_dead_bmcs_among_them_end_in_time(start_bmc):
    """One in eight is frozen, gone or a black hole; each thread uses a few BMCs in turn, so that they also meet."""
    good = [start_bmc() for _ in range(12)]
    frozen, gone = start_bmc(), start_bmc()
    frozen.signal(signal.SIGSTOP)
    gone.stop()
    hole = BlackHole("127.0.9.247")
    dead = [frozen.address, gone.address, BmcAddress("hole", hole.address, hole.port, BmcProtocol.IPMI, "test")]
    pool = make_pool(sessions=16)
    results: Counter[str] = Counter()
    lock = threading.Lock()

    def ask(index: int) -> None:
        for turn in range(4):
            number = index + turn * 7
            address = dead[number // 8 % 3] if number % 8 == 0 else good[number % len(good)].address
            try:
                with pool.open(address, deadline=Run().deadline(1.5 if address in dead else 60)) as bmc:
                    outcome = str(bmc.power())
            except BmcError as error:
                outcome = f"{'dead' if address in dead else 'good'} {error.fault}"
            with lock:
                results[outcome] += 1

    threads = [threading.Thread(target=ask, args=(index,), daemon=True) for index in range(64)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    hole.close()
    assert not any(thread.is_alive() for thread in threads)
    asked_dead = sum((index + turn * 7) % 8 == 0 for index in range(64) for turn in range(4))
    assert results["off"] == 64 * 4 - asked_dead
    assert set(results) == {"off", f"dead {BmcFault.TIMEOUT}", f"dead {BmcFault.UNREACHABLE}"}
