"""The serial console, with ipmi_sim and a stand-in for the machine's serial port."""

import contextlib
import os
import re
import signal
import socket
import termios
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack

import pexpect
import psutil
import pytest

from metalswarm.bmc.ipmi.console import SerialConsole
from metalswarm.bmc.rmcp.packets import Request
from metalswarm.errors import HostError
from metalswarm.host.spec import ReadySpec
from metalswarm.machine import console_log
from metalswarm.machine.lifecycle import begin_incarnation
from metalswarm.machine.spec import MachineSpec
from metalswarm.stored.host_records import HostRecords
from metalswarm.wait import Run
from tests.bmc.conftest import make_pool
from tests.bmc.simulator import PASSWORD, SimulatedBmc
from tests.bmc.workstation import Workstation, entry_of
from tests.waiting import Clock, wait_for

ESCAPE = "\x1d"


class SerialPort:
    """Machine that answers Enter with a login prompt.

    :ivar keys: all that it has received.
    """

    def __init__(self) -> None:
        self.keys = b""
        self._server = socket.create_server(("127.0.0.1", 0))
        self.port = self._server.getsockname()[1]
        self._line: socket.socket | None = None
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                self._line = self._server.accept()[0]
                with self._line, contextlib.suppress(OSError):
                    while keys := self._line.recv(4096):
                        self.keys += keys
                        self.print(b"\r\nn1 login: " * keys.count(b"\r"))

    def print(self, output: bytes) -> None:
        assert self._line
        self._line.sendall(output)

    def close(self) -> None:
        self._server.shutdown(socket.SHUT_RDWR)
        self._server.close()


@pytest.fixture
def serial() -> Iterator[SerialPort]:
    with contextlib.closing(SerialPort()) as port:
        yield port


@pytest.fixture
def bmc(start_bmc, serial: SerialPort, workstation: Workstation) -> SimulatedBmc:
    bmc = start_bmc(serial=serial.port)
    bmc.power(1)
    workstation.inventory["hosts"]["n1"] = entry_of(bmc)
    return bmc


def terminal(workstation: Workstation, *options: str) -> pexpect.spawn:
    """Open the console of n1 in a terminal."""
    program, *arguments = workstation.command("console", "n1", *options)
    shown = pexpect.spawn(program, arguments, cwd=workstation.folder, env=workstation.environment, timeout=60)
    shown.expect_exact("Ctrl-] to close")
    return shown


def ended(shown: pexpect.spawn) -> int:
    """Wait for the end of the command, check that the terminal is restored, and return the exit code."""
    shown.expect(pexpect.EOF)
    cooked = termios.ECHO | termios.ICANON | termios.ISIG
    assert termios.tcgetattr(shown.child_fd)[3] & cooked == cooked
    shown.close()
    return shown.exitstatus


def opened(bmc: SimulatedBmc, *, force: bool = False) -> AbstractContextManager[SerialConsole]:
    return make_pool().console(bmc.address, deadline=Run().deadline(30), force=force)


def assert_works(console: SerialConsole) -> None:
    console.write(b"\r")
    heard = bytearray()
    wait_for("the prompt", lambda: heard.extend(console.read(0.1)) or b"login:" in heard, seconds=20)


def is_open(bmc: SimulatedBmc) -> bool:
    """Ask the BMC which SOL instances are active (IPMI 2.0, section 24.4)."""
    with make_pool().open(bmc.address, deadline=Run().deadline(30)) as session:
        return bool(session._connection.obtain(Request(0x06, 0x4A, b"\x01"), "Get Payload Activation Status", 2)[1])


def test_keys_reach_the_server_until_the_escape_key(workstation, bmc, serial) -> None:
    shown = terminal(workstation)
    shown.send("\x03\r")
    shown.expect_exact("n1 login: ")
    assert serial.keys == b"\x03\r"
    for process in psutil.Process(shown.pid).children():
        assert PASSWORD not in f"{process.cmdline()} {process.environ()}"
    shown.send("root" * 100)
    wait_for("all keys arrive", lambda: serial.keys == b"\x03\r" + b"root" * 100)
    shown.send(ESCAPE)
    assert ended(shown) == 0
    assert not is_open(bmc)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT])
def test_a_signal_restores_the_terminal_and_frees_the_console(workstation, bmc, number) -> None:
    shown = terminal(workstation)
    assert is_open(bmc)
    os.kill(shown.pid, number)
    assert ended(shown) == 130
    assert not is_open(bmc)


def test_a_killed_command_frees_the_console(workstation, bmc) -> None:
    with terminal(workstation) as shown:
        os.kill(shown.pid, signal.SIGKILL)
        wait_for("the console is free", lambda: not is_open(bmc), seconds=20)


def test_a_bmc_that_goes_away_is_an_error_in_a_restored_terminal(workstation, bmc) -> None:
    shown = terminal(workstation)
    bmc.stop()
    assert ended(shown) == 1
    assert b"the connection to its serial console was lost" in shown.before


def test_an_open_console_is_taken_over_only_by_force(workstation, bmc) -> None:
    first = terminal(workstation)
    assert "`metalswarm console n1 --force`" in workstation.run("console", "n1", code=1)
    second = terminal(workstation, "--force")
    assert ended(first) == 1
    assert b"taken over by somebody else" in first.before
    second.send("\r")
    second.expect_exact("n1 login: ")
    second.send(ESCAPE)
    assert ended(second) == 0


def test_closing_leaves_the_console_to_the_one_who_took_it_over(bmc) -> None:
    with ExitStack() as first:
        first.enter_context(opened(bmc))
        with opened(bmc, force=True) as second:
            first.close()
            assert_works(second)


def test_a_bmc_without_a_console_and_a_wrong_password_are_named(workstation, start_bmc) -> None:
    workstation.inventory["hosts"]["n1"] = entry_of(start_bmc())
    assert "next: enable IPMI over LAN and Serial over LAN" in workstation.run("console", "n1", code=1)
    workstation.secrets["bmc-default"] = "admin:wrong"
    assert "wrong password" in workstation.run("console", "n1", code=1)


def test_the_console_is_reached_through_a_jump_host(workstation, network, start_bmc) -> None:
    with contextlib.closing(network.inside(SerialPort)) as serial:
        workstation.inventory["hosts"]["n1"] = entry_of(network.inside(start_bmc, serial=serial.port))
        for _ in range(2):
            shown = terminal(workstation)
            shown.send("\r")
            shown.expect_exact("n1 login: ")
            shown.send(ESCAPE)
            assert ended(shown) == 0


def timed_out_boot(workstation: Workstation, meanwhile: Callable[[], None]) -> HostError:
    """Wait for n1 as an update does, and let the deadline pass after `meanwhile`."""
    clock, waiting = Clock(), threading.Event()
    run = Run(clock=clock, progress=lambda line: waiting.set())
    with workstation.context(run) as ctx, ThreadPoolExecutor(1) as threads:
        chassis, records = MachineSpec.of(ctx.fleet, "n1"), HostRecords(workstation.folder / "records")
        waits = threads.submit(begin_incarnation, ctx, chassis.access, ReadySpec.of(ctx.fleet, "n1"), records, chassis)
        try:
            wait_for("the update waits", waiting.is_set)
            meanwhile()
        finally:
            clock.ahead = 100_000
        error = waits.exception(timeout=60)
    assert isinstance(error, HostError)
    return error


@pytest.fixture
def listening(monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """Let updates listen at once, and collect what they hear."""
    heard: list[bytes] = []
    read = SerialConsole.read
    monkeypatch.setattr(console_log, "_BEGIN_SECONDS", 0)
    monkeypatch.setattr(SerialConsole, "read", lambda *given: heard.append(read(*given)) or heard[-1])
    return heard


def test_a_boot_that_times_out_shows_the_last_lines(workstation, bmc, serial, listening) -> None:
    def boot() -> None:
        wait_for("the update listens", lambda: bool(listening))
        serial.print(b"".join(b"line %d\r\n" % number for number in range(30)) + b"\x1b[1mKernel panic\x1b[0m\r\n")
        wait_for("it has heard the end", lambda: b"panic" in b"".join(listening))

    said = str(timed_out_boot(workstation, boot))
    assert "chassis power is on\n  last lines of its console:\n    | line 21\n" in said
    assert "    | line 29\n    | Kernel panic\n  next: " in said
    assert serial.keys == b""
    assert not is_open(bmc)


def test_the_commands_in_the_advice_of_a_timeout_work(workstation, bmc) -> None:
    advice = timed_out_boot(workstation, lambda: None).next_step
    console, power = re.findall(r"`metalswarm ((?:console|power) [^`]+)`", advice)
    assert "serial console is closed" in workstation.run(*console.split(), typed=ESCAPE)
    workstation.run(*power.split(), typed="y\n")
    assert bmc.executed == ["power 0", "power 1"]


def test_an_update_leaves_an_open_console_alone(workstation, bmc, listening, monkeypatch) -> None:
    refused = threading.Event()
    listen = console_log._listen
    monkeypatch.setattr(console_log, "_listen", lambda *given: listen(*given) or refused.set())
    with opened(bmc) as person:
        error = timed_out_boot(workstation, lambda: wait_for("the update has tried", refused.is_set))
        assert "last lines" not in str(error)
        assert_works(person)
