"""Installations by the boot service that an earlier run has begun."""

import json
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.bmc.interface import BootDevice, BootTarget, Power
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.machine import boot
from metalswarm.machine.boot import boot_again, power_first
from metalswarm.machine.lifecycle import begin_incarnation
from metalswarm.netboot import boot_host
from metalswarm.netboot.server.dhcp import DhcpRequest, Sender
from metalswarm.settings.access import Access
from metalswarm.settings.codec import encode
from metalswarm.settings.sections.installation import BootSpec, InstallSpec
from metalswarm.settings.spec import PowerState
from metalswarm.stored.host_records import HostRecords
from tests.unit.machine.machine import ACCESS, Machine, marker, spec
from tests.unit.machine.test_life import READY
from tests.unit.small_fleet import document, small_fleet

SERVICE = BootSpec("eno2", Access("bastion1", "10.0.0.9"))
CHASSIS = spec(install=InstallSpec("debian-13"))

Log = Callable[..., None]


@pytest.fixture
def site(ctx: Context, machine: Machine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Context:
    """A site whose boot host is a folder. Its machine runs the RAM system, or a disk that does not boot."""
    monkeypatch.setattr(boot_host, "_ROOT", str(tmp_path))
    monkeypatch.setattr(boot_host, "_connect", lambda *_, **__: None)
    monkeypatch.setattr(boot_host.os, "geteuid", lambda: 0)

    def arm(*_: object, **__: object) -> str:
        machine.acts.append("armed")
        Path(boot_host._folder(ctx, SERVICE), "logs/n1").write_text("")
        machine.device = BootDevice(BootTarget.PXE, once=True)
        return ""

    monkeypatch.setattr(boot, "boot_installer", arm)
    machine.power, machine.obeys_pxe = Power.ON, False
    return replace(ctx, fleet=replace(ctx.fleet, boot=(SERVICE,)))


@pytest.fixture
def log(site: Context) -> Log:
    folder = Path(boot_host._folder(site, SERVICE))

    def write(*events: str, age: float = 0.0) -> None:
        for name in ("logs", "tasks"):
            (folder / name).mkdir(parents=True, exist_ok=True)
        (folder / "tasks/n1.json").write_text('{"incarnation": "g1"}')
        lines = [json.dumps({"time": time.time() - age, "event": event, "text": "x"}) for event in events]
        (folder / "logs/n1").write_text("\n".join(lines))

    return write


@pytest.mark.parametrize(
    ("events", "age", "acts"),
    [
        (("armed", "started"), 0, []),
        (("armed", "started"), 30, []),
        (("armed", "started"), 90, ["armed", "off", "on"]),
        (("armed", "started", "installed"), 30, ["armed", "off", "on"]),
        (("armed", "started", "failed"), 0, ["armed", "off", "on"]),
        (("armed",), 0, ["armed", "off", "on"]),
    ],
)
def test_the_next_run_repeats_an_installation_that_has_ended(
    site: Context,
    machine: Machine,
    records: HostRecords,
    log: Log,
    events: tuple[str, ...],
    age: float,
    acts: list[str],
) -> None:
    site = replace(site, fleet=replace(site.fleet, deadlines=replace(site.fleet.deadlines, boot=20.0)))
    records.note_boot("n1", "g1", installing=True)
    records.note_missed("n1", "g1")
    log(*events, age=age)
    assert _acts(site, machine, records) == acts


def _acts(site: Context, machine: Machine, records: HostRecords) -> list[str]:
    """Begin the incarnation, and end the wait for its installation."""
    begun = time.monotonic()
    site = replace(site, run=replace(site.run, clock=lambda: begun + (time.monotonic() - begun) * 1000))
    with pytest.raises(HostError):
        begin_incarnation(site, ACCESS, READY, records, CHASSIS)
    return machine.acts


@pytest.mark.parametrize("events", [("armed", "started", "failed"), ("armed",)])
def test_what_another_workstation_has_begun_is_repeated(
    site: Context, machine: Machine, records: HostRecords, log: Log, events: tuple[str, ...]
) -> None:
    log(*events, age=7200)
    assert _acts(site, machine, records) == ["armed", "off", "on"]


def test_a_run_says_what_it_sees_while_a_server_does_not_begin(
    site: Context, machine: Machine, records: HostRecords, log: Log
) -> None:
    """Its power fails after a minute, and returns with a boot from disk."""
    lines: list[str] = []

    def progress(line: str) -> None:
        lines.append(line)
        if "asks for an address" in line:
            machine.power = Power.OFF
        elif "its power is off" in line:
            machine.power, machine.disk = Power.ON, marker()

    log("armed")
    records.note_boot("n1", "g1", installing=True)
    request = DhcpRequest("52:54:00:00:00:01", Sender.FIRMWARE, offered=False, time=time.time(), since=time.time() - 30)
    Path(boot_host._folder(site, SERVICE), "requests").write_text(json.dumps(encode(request)))
    begun = time.monotonic()
    run = replace(site.run, clock=lambda: begun + (time.monotonic() - begun) * 100, progress=progress)
    site = replace(site, run=run, fleet=replace(site.fleet, deadlines=replace(site.fleet.deadlines, boot=600.0)))
    with pytest.raises(HostError) as caught:
        begin_incarnation(site, ACCESS, READY, records, replace(CHASSIS, macs=(request.mac,)))
    seen = [line.partition("armed: x; ")[2].partition(")")[0] for line in lines if "armed: x; " in line]
    assert [*dict.fromkeys(seen)] == [
        "its firmware at 52:54:00:00:00:01 asks for an address, and no DHCP server gives it one",
        "its power is off",
        "its old system runs: it has booted from disk",
    ]
    assert caught.value.seen.endswith("it has booted from disk")
    assert caught.value.next_step.startswith("allow network boots in its firmware")


def test_an_arm64_server_is_refused_before_the_timeout(site: Context, records: HostRecords, log: Log) -> None:
    log("armed")
    records.note_boot("n1", "g1", installing=True)
    request = DhcpRequest("52:54:00:00:00:01", Sender.FIRMWARE, offered=True, time=time.time() + 1, arm64=True)
    Path(boot_host._folder(site, SERVICE), "requests").write_text(json.dumps(encode(request)))
    begun = time.monotonic()
    site = replace(site, run=replace(site.run, clock=lambda: begun + (time.monotonic() - begun) * 100))
    site = replace(site, fleet=replace(site.fleet, deadlines=replace(site.fleet.deadlines, boot=600.0)))
    with pytest.raises(HostError, match="it cannot boot from the network; its disks were not changed") as caught:
        begin_incarnation(site, ACCESS, READY, records, replace(CHASSIS, macs=(request.mac,)))
    assert caught.value.seen == f"the firmware at {request.mac} is for arm64, and the boot service has only x86-64"


@pytest.mark.parametrize("begin", [boot_again, power_first])
def test_a_generation_that_was_taken_back_is_not_installed(
    site: Context, machine: Machine, records: HostRecords, tmp_path: Path, begin: Callable[..., object]
) -> None:
    hosts = small_fleet(tmp_path, document()).hosts
    records.note_boot("n1", "g2", installing=True)
    machine.disk, machine.device = marker(state="released"), BootDevice(BootTarget.PXE, once=True)
    with pytest.raises(HostError, match="generation 2 was begun and is not installed, but the configuration has 1"):
        begin(replace(site, fleet=replace(site.fleet, hosts=hosts)), replace(CHASSIS, generation=2), records)
    assert (machine.acts, machine.device) == ([], BootDevice(BootTarget.DEFAULT))


@pytest.mark.parametrize("install", [None, CHASSIS.install])
def test_a_host_that_is_wanted_off_is_installed_before(
    site: Context, machine: Machine, records: HostRecords, log: Log, install: InstallSpec | None
) -> None:
    wanted = replace(CHASSIS, power=PowerState.OFF, install=install)
    records.note_boot("n1", wanted.incarnation, installing=True)
    log("armed", "started", "failed")
    with pytest.raises(HostError):
        power_first(site, wanted, records)
    assert machine.acts == ["armed", "off", "on"]
