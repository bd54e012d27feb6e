"""Power, boot flags and power restore policy as ipmi_sim, the small BMC and Redfish share them."""

import hashlib
import os
import signal
import subprocess
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from lab.bmc.chassis import CHASSIS, BootFlags, read_flags, read_restore, write_flags, write_restore
from lab.bmc.client import BmcLogin as Login
from lab.bmc.service import ipmi_bmc
from lab.faults.kinds import kind_named
from lab.faults.rules import Fault, write_faults
from lab.process import ProcessId
from lab.redfish.resources import RedfishLabMachine
from lab.spec import HostSpec
from metalswarm.bmc.interface import BootTarget, Power, restoring
from metalswarm.bmc.pool import BmcPool
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.settings.spec import PowerRestore
from metalswarm.wait import Run
from tests.waiting import wait_for


def chassis(directory: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["sh", str(CHASSIS), str(directory), *arguments], capture_output=True, text=True, check=False, timeout=10
    )


def power(directory: Path) -> str:
    return chassis(directory, "get", "power").stdout


def becomes(directory: Path, answer: str) -> None:
    wait_for(answer, lambda: power(directory) == answer)


@pytest.fixture
def machine(tmp_path: Path):
    """Yield the folder of a machine that only logs its signals."""
    folder = tmp_path / "machine"
    folder.mkdir()
    program = folder / "mainboard"
    program.write_text(
        "#!/bin/sh\n"
        f"trap 'echo reset >> {folder}/told' HUP\n"
        f"trap 'echo shutdown >> {folder}/told; exit' TERM\n"
        f"echo $$ > {folder}/leader\n"
        "while :; do sleep 0.05; done\n"
    )
    program.chmod(0o755)
    (folder / "disconnect").symlink_to("/bin/true")
    yield folder
    chassis(folder, "set", "power", "0")
    becomes(folder, "power:0\n")


def told(directory: Path) -> str:
    path = directory / "told"
    return path.read_text() if path.exists() else ""


def test_power_goes_on_at_once_and_off(machine: Path) -> None:
    assert power(machine) == "power:0\n"
    assert chassis(machine, "set", "power", "1").returncode == 0
    assert power(machine) == "power:1\n"
    first = (machine / "power").read_text()
    assert chassis(machine, "set", "power", "1").returncode == 0
    assert (machine / "power").read_text() == first, "on while on starts nothing"
    assert chassis(machine, "set", "power", "0").returncode == 0
    becomes(machine, "power:0\n")


def test_the_machine_is_detached_from_the_simulator(machine: Path) -> None:
    fifo = machine / "socket"
    os.mkfifo(fifo)
    reader = os.open(fifo, os.O_RDONLY | os.O_NONBLOCK)
    subprocess.run(
        ["sh", "-c", f"exec 5>{fifo}; exec sh {CHASSIS} {machine} set power 1"],
        check=True,
        capture_output=True,
        timeout=10,
    )
    assert power(machine) == "power:1\n"
    pid = int((machine / "power").read_text().split()[0])
    wait_for("the machine leads a session of its own", lambda: os.getsid(pid) == pid)
    # With a writer left this would raise BlockingIOError.
    assert os.read(reader, 1) == b"", "the machine holds no descriptor of the simulator"
    os.close(reader)


def test_reset_and_soft_shutdown_reach_a_machine_that_is_on(machine: Path) -> None:
    chassis(machine, "set", "power", "1")
    wait_for("the machine listens", (machine / "leader").exists)
    assert chassis(machine, "set", "reset", "1").returncode == 0
    wait_for("the machine has got the reset", lambda: told(machine) == "reset\n")
    assert chassis(machine, "set", "shutdown", "1").returncode == 0
    becomes(machine, "power:0\n")
    assert told(machine) == "reset\nshutdown\n"


def test_reset_and_soft_shutdown_of_a_machine_that_is_off_do_nothing(machine: Path) -> None:
    assert chassis(machine, "set", "reset", "1").returncode == 0
    assert chassis(machine, "set", "shutdown", "1").returncode == 0
    assert power(machine) == "power:0\n"


def test_a_reused_process_number_is_not_power(machine: Path) -> None:
    (machine / "power").write_text(f"{os.getpid()} 1\n")
    assert power(machine) == "power:0\n"
    me = ProcessId.of(os.getpid())
    assert me is not None
    (machine / "power").write_text(f"{me.pid} {me.started}\n")
    assert power(machine) == "power:1\n"
    (machine / "power").unlink()


def test_a_dead_machine_is_off(machine: Path) -> None:
    chassis(machine, "set", "power", "1")
    os.kill(int((machine / "power").read_text().split()[0]), signal.SIGKILL)
    becomes(machine, "power:0\n")


def test_several_names_in_one_call_and_unknown_ones(machine: Path) -> None:
    assert chassis(machine, "get", "power", "boot").stdout == "power:0\nboot:default\n"
    assert chassis(machine, "set", "boot", "pxe", "identify", "15 0").returncode == 0
    assert chassis(machine, "get", "temperature").returncode == 1


@pytest.mark.parametrize(
    ("data", "device", "persistent", "efi"),
    [
        ("8004000000", "pxe", False, False),
        ("c008000000", "disk", True, False),
        ("e004000000", "pxe", True, True),
        ("8014000000", "cdrom", False, False),
        ("8018000000", "setup", False, False),
        ("803c000000", "floppy", False, False),
        ("8024000000", "device 9", False, False),
    ],
)
def test_fields(data: str, device: str, persistent: bool, efi: bool) -> None:
    flags = BootFlags(bytes.fromhex(data))
    assert (flags.device, flags.persistent, flags.efi) == (device, persistent, efi)
    assert flags.valid(0)


def test_a_one_shot_loses_only_its_valid_bit() -> None:
    assert BootFlags(bytes.fromhex("a004000000"), expiry=60).consumed() == BootFlags(bytes.fromhex("2004000000"))


def test_a_lasting_one_stays_and_no_longer_expires() -> None:
    assert BootFlags(bytes.fromhex("c004000000"), expiry=60).consumed() == BootFlags(bytes.fromhex("c004000000"))


def test_the_valid_bit_ends_at_its_time() -> None:
    flags = BootFlags(bytes.fromhex("8004000000"), expiry=60)
    assert flags.valid(60)
    assert not flags.valid(60.1)


def test_a_file_round_trips_and_a_missing_one_means_default(tmp_path: Path) -> None:
    path = tmp_path / "bootflags"
    assert read_flags(path) == BootFlags()
    write_flags(path, BootFlags(bytes.fromhex("8004000000"), expiry=7))
    assert path.read_text() == "8004000000 7\n"
    assert read_flags(path) == BootFlags(bytes.fromhex("8004000000"), expiry=7)


@pytest.fixture
def redfish(tmp_path: Path) -> RedfishLabMachine:
    return RedfishLabMachine(tmp_path, tmp_path / "bootflags", tmp_path / "restore")


@pytest.mark.parametrize(
    ("override", "flags"),
    [
        (("Once", "Pxe", "Legacy"), "8004000000"),
        (("Continuous", "Hdd", "UEFI"), "e008000000"),
        (("Disabled", "None", "Legacy"), "0000000000"),
    ],
)
def test_an_override_is_the_boot_flags_that_ipmi_sets(
    redfish: RedfishLabMachine, tmp_path: Path, override: tuple[str, ...], flags: str
) -> None:
    keys = ("BootSourceOverrideEnabled", "BootSourceOverrideTarget", "BootSourceOverrideMode")
    redfish.set_boot(dict(zip(keys, override, strict=True)))
    assert read_flags(tmp_path / "bootflags").data.hex() == flags
    assert tuple(redfish.boot()[key] for key in keys) == override


def test_flags_that_a_boot_has_used_up_are_no_override(redfish: RedfishLabMachine, tmp_path: Path) -> None:
    write_flags(tmp_path / "bootflags", BootFlags(bytes.fromhex("8004000000")).consumed())
    assert redfish.boot()["BootSourceOverrideEnabled"] == "Disabled"


def test_a_restore_policy_is_the_number_that_ipmi_sets(redfish: RedfishLabMachine, tmp_path: Path) -> None:
    assert redfish.restore() == "AlwaysOff"
    for number, word in enumerate(("AlwaysOff", "LastState", "AlwaysOn")):
        redfish.set_restore(word)
        assert read_restore(tmp_path / "restore") == number
        write_restore(tmp_path / "restore", 2 - number)
        assert redfish.restore() == ("AlwaysOn", "LastState", "AlwaysOff")[number]


def test_power_is_the_process_that_the_machine_is(redfish: RedfishLabMachine, tmp_path: Path) -> None:
    assert redfish.power() == "Off"
    me = ProcessId.of(os.getpid())
    assert me
    (tmp_path / "power").write_text(f"{me.pid} {me.started}\n")
    assert redfish.power() == "On"


class OneLogin:
    def bmc(self, profile: str) -> BmcLogin:
        return BmcLogin("admin", "s3cret")


def test_the_small_bmc_uses_the_same_switch_and_files_and_applies_armed_faults(machine: Path) -> None:
    host = HostSpec("n1", IPv4Address("10.9.0.11"), IPv4Address("127.0.0.1"), 0, "02:00:00:00:00:01", machine.parent)
    host.bmc_directory.mkdir()
    bmc = ipmi_bmc(host, Login("admin", "s3cret"))
    pool = BmcPool(OneLogin(), sessions=1, per_subnet=1, interval=0, timeout=60)
    address = BmcAddress("n1", bmc.address, bmc.port, BmcProtocol.IPMI, "rack")
    try:
        with pool.open(address, deadline=Run().deadline(100)) as opened:
            assert opened.guid() == hashlib.sha256(host.mac.encode()).hexdigest()[:32]
            opened.set_boot_device(BootTarget.PXE, once=True, efi=False)
            assert read_flags(host.bmc_directory / "bootflags").data.hex() == "8004000000"
            assert read_flags(host.bmc_directory / "bootflags").expiry == 0
            restoring(opened, address).set_power_restore(PowerRestore.ON)
            assert (host.bmc_directory / "restore").read_text() == "2\n"
            opened.power_on()
            assert (machine / "power").read_text().split()[0].isdecimal()
            write_faults(host.faults, [Fault(1, "silent", kind_named("boot-device-ignored").rules(), 0)])
            with pytest.raises(BmcError) as caught:
                opened.set_boot_device(BootTarget.DISK, once=True, efi=False)
            assert caught.value.fault is BmcFault.NOT_APPLIED
            write_faults(host.faults, [])
            opened.set_boot_device(BootTarget.DISK, once=True, efi=False)
            opened.power_cycle()
            assert opened.power() is Power.ON
            opened.power_off(soft=0)
    finally:
        bmc.close()
