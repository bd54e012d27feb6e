"""Updates against BMCs with the faults of real ones. The boot host is a directory."""

import json
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from lab.faults.rules import Action, Rule
from lab.redfish.http import make_certificate
from lab.redfish.resources import SystemSpec, documents
from metalswarm.bmc.interface import BootTarget, Power
from metalswarm.bmc.mailbox import Mailbox
from metalswarm.commands.status.last_update import compared_fleet
from metalswarm.context import Context
from metalswarm.errors import BmcError, BmcFault, Cancelled, HostError
from metalswarm.machine import install
from metalswarm.machine.boot import arm_boot, disarm_boot, power_first
from metalswarm.machine.install import await_install, boot_installer
from metalswarm.machine.plan import MissingMarker
from metalswarm.machine.power import release_power
from metalswarm.netboot import boot_host
from metalswarm.providers.boot_device import machine_spec
from metalswarm.runtime.provider.process import process
from metalswarm.settings.access import Access, BmcProtocol
from metalswarm.settings.codec import encode
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.installation import BootSpec, InstallSpec, System
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.settings.spec import OnLeave
from metalswarm.stored.host_records import HostRecords
from metalswarm.wait import Limit, Run
from tests.bmc.ipmi.test_first_boot import Pools
from tests.bmc.redfish.test_auto import auto, spoken
from tests.bmc.redfish.test_auto import ipmi as ipmi  # the fixture
from tests.unit.machine.machine import spec
from tests.unit.small_fleet import small_fleet
from tests.unit.ssh.loopback_sshd import make_key
from tests.unit.status.test_last_update import state_of
from tests.waiting import hurried

SERVICE = BootSpec("eno2", Access("bastion1", "10.0.0.9"))
DEBIAN = InstallSpec("debian-13")
BY_EITHER_INSTALLER = pytest.mark.parametrize("system", [DEBIAN, None], ids=["boot service", "own installer"])
MAC = "52:54:00:00:00:01"
ENABLED, TARGET, MODE = (f"BootSourceOverride{name}" for name in ("Enabled", "Target", "Mode"))
NO_POWER = {"match": {"path": "Reset", "method": "POST"}, "action": "answer", "status": 403, "count": 1}
NO_LICENSE = {"action": "answer", "status": 403, "message": "SMC.1.0.OemLicenseNotPassed", "text": "DCMS is needed"}


@pytest.fixture
def ctx(make_pool, tmp_path, monkeypatch) -> Iterator[Context]:
    monkeypatch.setattr(boot_host, "_ROOT", str(tmp_path))
    monkeypatch.setattr(boot_host, "_connect", lambda *_, **__: None)
    monkeypatch.setattr(boot_host.os, "geteuid", lambda: 0)
    monkeypatch.setattr(install, "ensure_service", lambda *_: None)
    make_key(tmp_path / "key")
    credentials = Credentials.from_config({"metalswarm:ssh-default": (tmp_path / "key").read_text()}, {})
    systems = {DEBIAN.system: System("https://files/a", "sha256:0")}
    fleet = replace(small_fleet(tmp_path), boot=(SERVICE,), systems=systems, deadlines=Deadlines(bmc=120, boot=2))
    with closing(Pools(make_pool())) as pools:
        yield Context(fleet, credentials, Run(), pools)


@pytest.fixture
def service(ctx) -> Path:
    folder = Path(boot_host._folder(ctx, SERVICE))
    for name in ("tasks", "logs", "machines"):
        (folder / name).mkdir(parents=True)
    return folder


def task_in(service: Path) -> dict:
    return json.loads((service / "tasks/n1.json").read_text())


def always_lasting(responder):
    keep = responder.machine.set_boot
    responder.machine.set_boot = lambda boot: keep({**boot, ENABLED: boot[ENABLED].replace("Once", "Continuous")})
    return responder


def test_a_lasting_network_boot_is_taken_back_if_another_server_installs(ctx, redfish, at):
    responder = always_lasting(redfish())
    before = responder.machine.boot()
    with pytest.raises(BmcError, match="no override for a single boot"):
        boot_installer(ctx, spec(bmc=at(responder)))
    assert responder.machine.boot() == before


@pytest.mark.parametrize("starts", [True, False])
def test_the_boot_service_uses_a_lasting_network_boot_until_the_ramdisk_runs(ctx, service, redfish, at, starts):
    responder, records = always_lasting(redfish()), HostRecords(service / "records")
    wanted = spec(bmc=at(responder), install=DEBIAN, macs=(MAC,), lost=True)
    responder.machine.state = "On"
    arm_boot(ctx, wanted, records)
    power_first(ctx, wanted, records)
    assert (responder.machine.executed, responder.machine.override[TARGET]) == (["ForceOff", "On"], "Pxe")
    if starts:
        (service / "logs/n1").write_text(json.dumps({"time": time.time(), "event": "started", "text": ""}))
    while_waiting = set()
    run = Run(progress=lambda _: while_waiting.add(responder.machine.override[TARGET]))
    with pytest.raises(HostError, match="timeout"):
        await_install(replace(ctx, run=run), wanted)
    assert while_waiting == {"None" if starts else "Pxe"}
    assert responder.machine.override[ENABLED] == "Disabled"


def test_a_server_that_nothing_identifies_gets_no_network_boot(ctx, service, redfish, at):
    responder = redfish()
    with pytest.raises(HostError, match="nothing identifies the machine"):
        boot_installer(ctx, spec(bmc=at(responder), install=DEBIAN))
    assert responder.asked("PATCH") == 0


def test_the_network_boot_is_removed_if_the_boot_host_does_not_take_the_task(ctx, redfish, at):
    responder = redfish()
    with pytest.raises(HostError, match="a script of the boot service failed"):
        boot_installer(ctx, spec(bmc=at(responder), install=DEBIAN, macs=(MAC,)))
    assert (responder.asked("PATCH"), responder.machine.override[ENABLED]) == (2, "Disabled")


@BY_EITHER_INSTALLER
def test_a_failed_power_command_leaves_no_network_boot_and_the_next_run_installs(ctx, service, redfish, at, system):
    responder, records = redfish(), HostRecords(service / "records")
    wanted = spec(bmc=at(responder), install=system, macs=(MAC,), blank=True)
    arm_boot(ctx, wanted, records)
    responder.fault(NO_POWER)
    with pytest.raises(BmcError):
        power_first(ctx, wanted, records)
    assert responder.machine.override[ENABLED] == "Disabled"
    reset, targets = responder.machine.reset, []
    responder.machine.reset = lambda kind: (targets.append(responder.machine.override[TARGET]), reset(kind))[1]
    power_first(ctx, wanted, records)
    assert targets == ["Pxe"]


def test_the_system_after_a_withdrawn_network_boot_is_not_the_new_one(ctx, redfish, at, tmp_path, monkeypatch):
    responder, records = redfish(), HostRecords(tmp_path / "records")
    wanted = spec(bmc=at(responder), blank=True)
    arm_boot(ctx, wanted, records)
    responder.fault(NO_POWER)
    with pytest.raises(BmcError):
        power_first(ctx, wanted, records)
    responder.machine.state = "On"
    monkeypatch.setattr("metalswarm.machine.boot.observe_marker", lambda *_: MissingMarker.ABSENT)
    power_first(ctx, wanted, records)
    assert responder.machine.executed == ["ForceOff", "On"]


@BY_EITHER_INSTALLER
def test_a_leaver_whose_power_command_fails_keeps_no_network_boot(ctx, service, redfish, at, system):
    responder = redfish()
    responder.fault(NO_POWER)
    with pytest.raises(BmcError):
        release_power(ctx, spec(bmc=at(responder), install=system, macs=(MAC,)), OnLeave.REINSTALL)
    assert (responder.asked("PATCH"), responder.machine.override[ENABLED]) == (2, "Disabled")


def test_a_network_boot_is_taken_back_after_ctrl_c(make_pool, redfish, at):
    responder, run = redfish(), Run()
    keep = responder.machine.set_boot
    responder.machine.set_boot = lambda boot: (keep(boot), run.cancel.set())
    responder.fault({"match": {"method": "PATCH"}, "action": "lose", "count": 1})
    with make_pool().open(at(responder), deadline=run.deadline(60)) as bmc, pytest.raises(Cancelled):
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
    assert responder.machine.override[ENABLED] == "Disabled"


def test_a_uefi_server_whose_bmc_falls_back_to_legacy_is_asked_for_uefi(make_pool, redfish, at):
    responder, modes = redfish(), []
    keep = responder.machine.set_boot
    responder.machine.set_boot = lambda boot: (modes.append(boot.get(MODE)), keep({MODE: "Legacy"}))
    with make_pool().open(at(responder), deadline=hurried().deadline(600)) as bmc, pytest.raises(BmcError):
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
    assert modes == [None, "UEFI", "UEFI", "UEFI"], "three attempts, and the restoration"


def test_auto_takes_the_mailbox_from_ipmi_beside_redfish(ctx, service, redfish, ipmi, certificate):
    responder = redfish()
    address = auto(responder, ipmi, fingerprint=certificate.fingerprint)

    def mailbox() -> bytes:
        with ctx.bmcs.open(replace(address, protocol=BmcProtocol.IPMI), deadline=ctx.run.deadline(60)) as bmc:
            return bmc.mailbox()

    boot_installer(ctx, spec(bmc=address, install=DEBIAN))
    assert (task_in(service)["secret"], responder.machine.override[TARGET]) == (mailbox().hex(), "Pxe")
    with ctx.bmcs.open(address, deadline=ctx.run.deadline(60)) as bmc:
        Mailbox(ctx.bmcs, address, bmc, ctx.run).clear()
    assert mailbox() == bytes(16)


@pytest.mark.parametrize(
    ("protocol", "macs"), [(BmcProtocol.AUTO, (MAC,)), (BmcProtocol.AUTO, ()), (BmcProtocol.IPMI, (MAC,))]
)
def test_a_secret_that_the_bmc_has_stored_is_required(ctx, service, redfish, ipmi, certificate, protocol, macs):
    address = replace(auto(redfish(), ipmi, fingerprint=certificate.fingerprint), protocol=protocol)
    boot_installer(ctx, spec(bmc=address, install=DEBIAN, macs=macs))
    assert task_in(service)["secret"]
    assert "secret_optional" not in task_in(service)


@pytest.mark.parametrize("why", ["no IPMI", "two systems"])
def test_without_a_mailbox_the_bmc_supplies_missing_macs(ctx, service, redfish, ipmi, certificate, why):
    systems = [SystemSpec(macs=[MAC])]
    if why == "no IPMI":
        ipmi.faults.set(Rule("in:*", Action.DROP))
    else:
        systems.append(SystemSpec(id="2", serial="LAB0002"))
    address = auto(redfish(tree=documents(systems)), ipmi, fingerprint=certificate.fingerprint, serial="LAB0001")
    boot_installer(ctx, spec(bmc=address, install=DEBIAN))
    assert task_in(service)["macs"] == [MAC]
    assert task_in(service)["secret_optional"]


@pytest.mark.parametrize("path", ["/Systems", "/v1/."])
def test_ipmi_is_used_if_redfish_needs_a_license(make_pool, redfish, ipmi, at, certificate, path):
    responder, pool, lines = redfish(), make_pool(), []
    responder.fault({"match": {"path": path}, **NO_LICENSE})
    address = auto(responder, ipmi, fingerprint=certificate.fingerprint)
    assert [spoken(pool, address, Run(progress=lines.append)) for _ in range(2)] == [BmcProtocol.IPMI] * 2
    assert sum("DCMS is needed" in line for line in lines) == 1
    with pytest.raises(BmcError, match="next: install the license"):
        spoken(make_pool(), at(responder))


def test_a_bmc_that_ignores_the_presence_ping_is_detected(make_pool, redfish, ipmi):
    responder = redfish(tree={})
    ipmi.faults.set(Rule("in:ping", Action.DROP))
    assert spoken(make_pool(), auto(responder, ipmi)) is BmcProtocol.IPMI


def test_a_slow_bmc_gets_more_time_while_it_answers(make_pool, redfish, at):
    """By the run's clock, each answer takes 4 s."""
    responder, silence = redfish(), 0.0
    run = Run(clock=lambda: 4.0 * len(responder.log) + silence)
    limit = Limit(15, "deadlines.bmc")
    with make_pool(timeout=limit, interval=0).open(at(responder), deadline=run.deadline(limit)) as bmc:
        bmc.set_boot_device(BootTarget.DISK, once=False, efi=None)
        assert bmc.power() is Power.OFF
        assert run.clock() > 2 * limit
        silence = 40.0
        with pytest.raises(BmcError, match=r"next: set `deadlines.bmc: 80`"):
            bmc.power()
    with (
        pytest.raises(BmcError, match="within 120 s"),
        make_pool().open(at(responder), deadline=run.deadline(limit)) as bmc,
    ):
        [bmc.power() for _ in range(40)]


def test_a_slow_bmc_gets_time_for_the_logout_after_a_power_command(make_pool, redfish, at):
    responder, lines = redfish(), []
    run = Run(clock=lambda: time.monotonic() + 8.0 * responder.asked("POST", "Reset"), progress=lines.append)
    responder.fault({"match": {"method": "DELETE"}, "action": "serve", "latency": 3.5})
    with make_pool(interval=0).open(at(responder), deadline=run.deadline(Limit(120, "deadlines.power"))) as bmc:
        bmc.power_on()
    assert ([line for line in lines if "session" in line], responder.open_sessions) == ([], 0)


def test_a_deletion_and_status_use_the_fingerprint_of_the_inventory(ctx, redfish, certificate, tmp_path, monkeypatch):
    repaired = make_certificate(tmp_path / "new.pem", "127.0.0.1")
    responder = redfish(certificate=repaired)
    responder.machine.override |= {ENABLED: "Continuous", TARGET: "Hdd"}
    entry = {"address": "127.0.0.1", "protocol": "redfish", "port": responder.port}
    last = small_fleet(tmp_path, n1={"bmc": {**entry, "fingerprint": certificate.fingerprint}})

    def delete(**changes: object) -> Context:
        bmc = {**entry, "fingerprint": repaired.fingerprint, **changes}
        now = replace(ctx, fleet=small_fleet(tmp_path, n1={"bmc": bmc}))
        monkeypatch.setattr(process, "ctx", lambda _: now)
        stored = machine_spec(encode(spec(bmc=last.hosts["n1"].bmc)))
        disarm_boot(now, stored, HostRecords(tmp_path), installed=1, superseded=True)
        return now

    for other_bmc in ({"address": "127.0.0.2"}, {"port": 1}):
        with pytest.raises(BmcError) as caught:
            delete(**other_bmc)
        assert caught.value.fault is BmcFault.CERTIFICATE
    files = delete().fleet
    assert responder.machine.override[ENABLED] == "Disabled"
    assert compared_fleet(files, state_of(last))[0].hosts["n1"].bmc == files.hosts["n1"].bmc
