"""`metalswarm power` as a person types it, with ipmi_sim and a real sshd."""

import re
import shlex
import signal
from collections.abc import Iterator
from pathlib import Path

import pexpect
import pytest

from metalswarm.bmc.interface import BootTarget
from metalswarm.host.marker import Marker, MarkerState
from metalswarm.wait import Run
from tests.bmc.conftest import make_pool
from tests.bmc.simulator import SimulatedBmc
from tests.bmc.workstation import OWNER, Workstation, entry_of
from tests.unit.small_fleet import document
from tests.unit.ssh.loopback_sshd import Sshd, make_key, need_sshd


@pytest.fixture
def bmc(start_bmc, workstation: Workstation) -> SimulatedBmc:
    """The BMC of n1, which is on."""
    bmc = start_bmc()
    bmc.power(1)
    workstation.inventory["hosts"]["n1"] = entry_of(bmc)
    return bmc


@pytest.fixture
def system(tmp_path: Path, bmc: SimulatedBmc, workstation: Workstation) -> Iterator[Sshd]:
    """The running system of n1. Its /var/lib is the directory `lib`."""
    need_sshd()
    server = Sshd.make(tmp_path / "system")
    (server.folder / "lib/metalswarm").mkdir(parents=True)
    # With its own /run, it cannot reach a Docker Engine of this machine.
    mounts = 'mount --bind "$0" /var/lib; mount -t tmpfs tmpfs /run; mkdir /run/sshd; exec "$@"'
    server.wrapper = ["unshare", "--mount", "--propagation", "private", "sh", "-ec", mounts, f"{server.folder}/lib"]
    server.start()
    workstation.secrets["ssh-default"] = (server.folder / "login").read_text()
    login = {"address": server.address, "ssh": {"port": server.port}, "host_key": server.host_key}
    workstation.inventory["hosts"]["n1"] |= login
    mark(server, OWNER)
    yield server
    server.stop()


def mark(system: Sshd, owner: str, state: MarkerState = MarkerState.CLAIMED) -> None:
    marker = Marker(owner, "n1", 1, "g1", state, False, "0" * 32)
    (system.folder / "lib/metalswarm/marker.json").write_text(marker.to_json())


def as_manager(workstation: Workstation, *others: str) -> None:
    """Make n1 the only manager and Consul server of a cluster."""
    workstation.fleet = document() | {"pools": {"core": {"cluster": "blue", "hosts": ["n1", *others]}}}
    workstation.secrets["seed"] = "QUJD" * 10 + "QUI="


def test_a_server_is_switched_off_and_on_after_a_question(workstation, bmc, system) -> None:
    assert workstation.run("power", "n1", "status") == "n1: power is on\n"
    for typed in ("n\n", ""):
        assert "Shut down n1 without a drain" in workstation.run("power", "n1", "off", typed=typed, code=1)
    assert bmc.executed == []
    assert workstation.run("power", "n1", "off", typed="y\n").endswith("n1: power is off\n")
    assert workstation.run("power", "n1", "off") == "n1: power is off already\n"
    assert workstation.run("power", "n1", "on", "--yes").endswith("n1: power is on\n")
    assert bmc.executed == ["shutdown 1", "power 1"]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_ends_the_question(workstation, bmc, system, number) -> None:
    program, *arguments = workstation.command("power", "n1", "cycle")
    with pexpect.spawn(program, arguments, cwd=workstation.folder, env=workstation.environment, timeout=60) as asking:
        asking.expect_exact("[y/N]")
        asking.kill(number)
        asking.expect(pexpect.EOF)
    assert asking.exitstatus
    assert bmc.executed == []


def test_a_hung_host_is_switched_without_force_even_on_hold(workstation, bmc, system) -> None:
    system.freeze()
    workstation.inventory["hosts"]["n1"]["hold"] = "hangs"
    workstation.run("power", "n1", "cycle", "--yes")
    assert bmc.executed == ["power 0", "power 1"]


def test_the_server_of_another_stack_needs_the_printed_command(workstation, bmc, system) -> None:
    mark(system, "shop/staging")
    said = workstation.run("power", "--stack", "prod", "n1", "off", "--hard", "--yes", code=1)
    assert "n1: was not switched, because it belongs to the stack shop/staging" in said
    assert bmc.executed == []
    (forced,) = re.findall(r"`metalswarm (.+)`", said)
    assert "--stack prod" in forced
    assert "Cut the power of n1" in workstation.run(*shlex.split(forced), typed="y\n")
    assert bmc.executed == ["power 0"]


def test_a_server_that_another_stack_has_released_is_switched(workstation, bmc, system) -> None:
    mark(system, "shop/staging", MarkerState.RELEASED)
    workstation.run("power", "n1", "off", "--yes")
    assert bmc.executed == ["shutdown 1"]


def test_a_system_with_another_host_key_is_not_switched(workstation, bmc, system, tmp_path) -> None:
    workstation.inventory["hosts"]["n1"]["host_key"] = make_key(tmp_path / "other")
    assert "its owner is unknown: host key differs" in workstation.run("power", "n1", "cycle", "--yes", code=1)
    assert bmc.executed == []


def test_a_missing_ssh_agent_does_not_make_a_host_count_as_hung(workstation, bmc, system, monkeypatch) -> None:
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    workstation.secrets["ssh-default"] = (system.folder / "login.pub").read_text()
    assert "needs ssh-agent" in workstation.run("power", "n1", "off", "--hard", "--yes", code=1)
    assert bmc.executed == []


def test_status_without_ssh_agent_advises_no_power_cycle(workstation, bmc, system, monkeypatch) -> None:
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    workstation.secrets["ssh-default"] = (system.folder / "login.pub").read_text()
    assert "next: start ssh-agent" in workstation.run("status", "n1", code=1)


def test_a_server_that_is_off_and_not_in_the_state_is_not_switched_on(workstation, bmc) -> None:
    bmc.power(0)
    workstation.applied = {}
    assert "this stack does not manage it" in workstation.run("power", "n1", "on", "--yes", code=1)
    assert bmc.executed == []


def test_the_bmc_of_another_machine_is_left_alone(workstation, bmc) -> None:
    workstation.applied = {"n1": "b7654321b7654321b7654321b7654321"}
    assert "belongs to another machine" in workstation.run("power", "n1", "off", "--yes", code=1)
    assert bmc.executed == []


def test_a_pending_network_boot_is_not_started(workstation, start_bmc) -> None:
    bmc = start_bmc(boot_flags=True)
    workstation.inventory["hosts"]["n1"] = entry_of(bmc)
    with make_pool().open(bmc.address, deadline=Run().deadline(30)) as session:
        session.set_boot_device(BootTarget.PXE, once=True, efi=False)
    assert "pending network boot" in workstation.run("power", "n1", "on", "--yes", code=1)
    assert bmc.executed == []


def test_a_running_manager_whose_swarm_cannot_be_asked_is_not_switched(workstation, bmc, system) -> None:
    as_manager(workstation)
    said = workstation.run("power", "n1", "off", "--yes", code=1)
    assert "it is unknown whether the Swarm managers of blue keep their quorum" in said
    assert bmc.executed == []


def test_a_hung_manager_is_switched_if_the_rest_of_its_cluster_answers(workstation, bmc, system) -> None:
    hosts = workstation.inventory["hosts"]
    hosts["n2"], hosts["n1"] = hosts["n1"] | {"bmc": "none"}, entry_of(bmc)
    as_manager(workstation, "n2")
    workstation.run("power", "n1", "cycle", "--yes")
    assert bmc.executed == ["power 0", "power 1"]


def test_identify_switches_only_the_led(workstation, bmc) -> None:
    assert workstation.run("power", "n1", "identify") == "n1: identify LED is on\n"
    assert workstation.run("power", "n1", "identify", "--clear") == "n1: identify LED is off\n"
    assert bmc.executed == ["identify 255 0", "identify 0 0"]


def test_wrong_arguments_are_refused(workstation, bmc) -> None:
    workstation.inventory["hosts"]["n2"] = {"address": "127.0.0.2", "bmc": "none"}
    assert "HOST = n2: has no BMC" in workstation.run("power", "n2", "status", code=2)
    assert "--hard: has no effect with on" in workstation.run("power", "n1", "on", "--hard", code=2)
