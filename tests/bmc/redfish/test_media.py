"""Installations from a virtual CD, up to the start of the RAM system, with the BMCs of several vendors."""

import copy
import re
from dataclasses import replace

import pytest

from lab.redfish.media import MANAGER, SYSTEM, Drive
from lab.redfish.resources import TARGETS
from metalswarm.commands.doctor.examine import examine
from metalswarm.commands.doctor.record import record_bmc
from metalswarm.errors import BmcError, Cancelled, HostError, MetalError
from metalswarm.machine import media, power, preflight
from metalswarm.machine.boot import disarm_boot
from metalswarm.machine.install import await_install
from metalswarm.machine.preflight import check_install
from metalswarm.netboot.task import TEST_MEDIUM
from metalswarm.settings.sections.installation import BootMethod
from metalswarm.settings.spec import OnLeave
from tests.bmc.redfish.media_site import HTTP, ISO, Site
from tests.bmc.redfish.media_site import boot_folder as boot_folder  # the fixtures
from tests.bmc.redfish.media_site import make_site as make_site
from tests.bmc.redfish.test_auto import ipmi as ipmi
from tests.bmc.redfish.test_first_contact import ENABLED, MODE, NO_LICENSE, NO_POWER, TARGET, always_lasting
from tests.unit.machine.machine import marker

OTHER_CD = "http://files.test/rescue.iso"
NOWHERE = {"media_url": "http://127.0.0.1:1"}
INSERT = {"path": "InsertMedia"}
DELL = {"maker": "Dell Inc.", "cd_target": ""}
IDRAC_10 = {**DELL, "firmware": "1.20.25.00", "attributes_at": f"{MANAGER}/Oem/Dell/DellAttributes/bmc"}
VENDORS = {
    "a drive of the system": {},
    "a drive of the manager": {"drives": [Drive(owner=MANAGER)]},
    "drives of both": {"drives": [Drive(owner=MANAGER, image=OTHER_CD), Drive()]},
    "more parameters": {"required": ("TransferProtocolType", "TransferMethod", "UserName", "Password", "Inserted")},
    "iDRAC9 5": {**DELL, "firmware": "5.10.50.00", "attributes_at": f"{MANAGER}/Attributes"},
    "iDRAC9 7": {"maker": "Dell Inc.", "firmware": "7.00.00.171"},
    "iDRAC10": {**IDRAC_10, "drives": [Drive("2", boots=False), Drive("1"), Drive(owner=MANAGER, boots=False)]},
    "a late eject": {"drives": [Drive(image=OTHER_CD)], "lag": 4},
    "HPE": {"maker": "HPE", "drives": [Drive("1", MANAGER, ("Floppy", "USBStick")), Drive("2", MANAGER)]},
    "Lenovo": {"drives": [Drive("EXT1", MANAGER, actions=False, image=OTHER_CD)]},
    "Supermicro": {
        "maker": "Supermicro",
        "unknown": ("Inserted", "WriteProtected"),
        "targets": [*TARGETS, "UsbCd"],
        "cd_target": "UsbCd",
    },
    "Cisco": {"drives": [Drive("0", refuses=400), Drive("1", kinds=("DVD",))]},
    "OpenBMC": {"drives": [Drive("0", actions=False, refuses=405), Drive("1", refuses=405), Drive("2")]},
}


def has_started(site: Site) -> bool:
    return "identified by its virtual CD" in (site.folder / "logs/n1").read_text()


def cancel_at(site: Site, method: str) -> None:
    """Press Ctrl-C when the BMC first calls this method of its machine."""
    machine = site.bmc.machine
    usual = getattr(machine, method)
    setattr(machine, method, lambda what: (usual(what), setattr(machine, method, usual), site.ctx.run.cancel.set()))


@pytest.fixture
def killed(make_site, monkeypatch) -> Site:
    """Give a site whose update was killed while the server booted."""
    site = make_site()
    site.reaches = False
    always_lasting(site.bmc)
    with monkeypatch.context() as patched:
        patched.setattr(media, "await_report", lambda *_, **__: None)
        patched.setattr(media, "remove_medium", lambda *_: None)
        site.install()
    assert len(site.leftovers()) == 3
    return site


@pytest.mark.parametrize("vendor", VENDORS)
def test_the_server_boots_its_cd_and_nothing_is_left(make_site, vendor):
    site = make_site(**copy.deepcopy(VENDORS[vendor]))
    check_install(site.ctx, "n1")
    site.arm()
    assert (site.leftovers(), site.bmc.machine.executed) == ([], []), "an update may end between two resources"
    site.start()
    assert (has_started(site), len(site.booted), site.leftovers()) == (True, 1, [])


@pytest.mark.parametrize("fault", [{"action": "answer", "status": 500, "count": 3}, {"action": "lose", "count": 1}])
def test_an_insertion_that_fails_for_the_moment_is_completed(make_site, fault):
    site = make_site()
    site.bmc.fault({"match": INSERT, **fault})
    site.install()
    assert has_started(site)


@pytest.mark.parametrize("says_so", [True, False])
def test_a_lasting_override_gives_way_to_the_configured_one(make_site, says_so):
    site = make_site(pool={"boot_device": "disk"})
    always_lasting(site.bmc)
    if says_so:
        site.bmc.tree[SYSTEM]["Boot"][f"{ENABLED}@Redfish.AllowableValues"] = ["Continuous", "Disabled"]
    site.install()
    assert (has_started(site), site.bmc.machine.override[TARGET]) == (True, "Hdd")


@pytest.mark.parametrize(
    ("pool", "link"),
    [({}, ("", "")), ({"network": {"nics": {"count": 2}, "bond": "lacp", "vlan": 20}}, ("20", "yes"))],
)
def test_the_cd_has_the_network_of_the_installed_system(make_site, pool, link):
    site = make_site(pool=pool)
    site.install()
    shown = tuple(site.booted[0][key] for key in ("address", "gateway", "vlan", "lacp"))
    assert shown == ("10.0.0.1/24", "10.0.0.254", *link)


@pytest.mark.parametrize(
    ("how", "fault", "refusal"),
    [
        ({}, {"match": {"path": "VirtualMedia"}, **NO_LICENSE}, "needs a license for virtual media"),
        ({}, {"match": INSERT, **NO_LICENSE}, "needs a license for virtual media"),
        ({}, {"match": INSERT, "action": "answer", "message": "iLO.2.14.LicenseKeyRequired"}, "needs a license"),
        ({}, {"match": INSERT, "action": "ignore"}, "not inserted"),
        ({"drives": []}, None, "has no virtual CD drive"),
        ({"drives": [Drive(kinds=("Floppy",))]}, None, "has no virtual CD drive"),
        ({"targets": ["Pxe", "Hdd"]}, None, "Cd is not among Pxe, Hdd"),
        ({**DELL, "firmware": "2.86.86.86"}, None, "offers no UEFI boot from a virtual CD"),
        ({**IDRAC_10, "drives": [Drive("1", refuses=400), Drive("2", boots=False)]}, None, "does not insert"),
        ({"boot": NOWHERE}, None, "next: allow connections from the BMC to http://127.0.0.1:1,"),
    ],
)
def test_a_bmc_that_cannot_do_it_is_refused_before_the_drain(make_site, how, fault, refusal):
    site = make_site(**how)
    if fault:
        site.bmc.fault(fault)
    with pytest.raises(BmcError, match=refusal):
        check_install(site.ctx, "n1")
    assert (site.leftovers(), site.bmc.machine.executed) == ([], [])


def test_a_bmc_that_answers_only_ipmi_is_refused_before_the_drain(make_site, ipmi):
    site = make_site(entry={"protocol": "auto", "port": ipmi.port, "redfish_port": 1})
    with pytest.raises(BmcError, match="a virtual CD needs Redfish"):
        check_install(site.ctx, "n1")


def test_a_host_that_would_not_reach_the_boot_service_is_refused_before_the_drain(make_site, monkeypatch):
    with pytest.raises(HostError, match="would have no route to the boot service"):
        check_install(make_site(boot={"gateway": None}).ctx, "n1")
    site = make_site()
    site.ctx.ssh.uefi = True
    monkeypatch.setattr(media, "PORT", 1)
    with pytest.raises(HostError, match="does not reach the boot service"):
        check_install(site.ctx, "n1")


def test_the_cd_takes_the_static_route_to_the_boot_service_and_all_cards_of_the_bond(make_site):
    routes = [{"to": "10.5.0.0/16", "via": "10.0.0.253"}]
    site = make_site(pool={"network": {"nics": {"count": 2}, "bond": "lacp", "static_routes": routes}})
    fleet, spec = site.ctx.fleet, replace(site.spec, macs=("a", "b"))
    link = media.plan_link(fleet.boot[0], spec, fleet.hosts["n1"].network, "10.5.0.2")
    assert (link.gateway, link.members) == ("10.0.0.253", ("a", "b"))


def test_a_drive_that_other_servers_share_is_left_alone(make_site):
    site = make_site(drives=[Drive(owner=MANAGER, image=OTHER_CD)])
    site.bmc.tree[MANAGER]["Links"] = {"ManagerForServers": [{"@odata.id": SYSTEM}, {"@odata.id": f"{SYSTEM}0"}]}
    with pytest.raises(BmcError, match="has no virtual CD drive for this server"):
        check_install(site.ctx, "n1")
    assert site.leftovers() == [OTHER_CD]


def test_another_cd_that_stays_in_its_drive_is_refused(make_site):
    site = make_site(drives=[Drive("1"), Drive("2", image=OTHER_CD)])
    site.bmc.fault({"match": {"path": "EjectMedia"}, "action": "ignore"})
    with pytest.raises(BmcError, match="does not eject the medium of Systems/1/VirtualMedia/2"):
        check_install(site.ctx, "n1")


@pytest.mark.parametrize(("runs_uefi", "shown"), [(False, "UEFI"), (None, "Legacy")])
def test_a_legacy_server_is_refused_before_the_drain(make_site, runs_uefi, shown):
    site = make_site()
    site.bmc.machine.state, site.bmc.machine.override[MODE], site.ctx.ssh.uefi = "On", shown, runs_uefi
    with pytest.raises(HostError, match="the virtual CD needs UEFI"):
        check_install(site.ctx, "n1")
    site.ctx.ssh.uefi = True
    check_install(site.ctx, "n1")


def test_boot_mode_uefi_switches_a_legacy_server(make_site):
    site = make_site(pool={"boot_mode": "uefi"})
    site.bmc.machine.override[MODE] = "Legacy"
    site.install()
    assert has_started(site)


@pytest.mark.parametrize("vendor", [{}, IDRAC_10], ids=["lasting override", "attributes"])
@pytest.mark.parametrize(("end", "kind"), [("power", BmcError), ("timeout", HostError), ("ctrl-c", Cancelled)])
def test_a_failed_start_leaves_nothing_and_the_next_run_installs(make_site, vendor, end, kind):
    site = make_site(**vendor)
    site.reaches = False
    always_lasting(site.bmc)
    if end == "power":
        site.bmc.fault(NO_POWER)
    elif end == "ctrl-c":
        cancel_at(site, "reset")
    with pytest.raises(kind, match="has not reached the boot service" if end == "timeout" else None):
        site.install()
    assert site.leftovers() == []
    if end != "power":
        assert site.ask_for_task() == 403, "a server that has read the CD erases nothing"
    site.ctx.run.cancel.clear()
    site.reaches = True
    site.start()
    assert (has_started(site), site.leftovers()) == (True, [])


def test_ctrl_c_before_the_power_command_leaves_nothing(make_site):
    site = make_site()
    cancel_at(site, "set_boot")
    with pytest.raises(Cancelled):
        site.install()
    assert (site.leftovers(), site.bmc.machine.executed) == ([], [])


def test_a_cd_that_cannot_be_ejected_is_named_and_does_not_boot_again(make_site):
    site = make_site()
    site.bmc.fault({"match": {"path": "EjectMedia"}, "action": "answer"})
    site.install()
    assert site.leftovers() == [site.booted[0]["cd"]]
    with (site.folder / "logs/n1").open("a") as log:
        log.write('{"time": 0, "event": "installed", "text": "ssh-ed25519 AAAA"}\n')
    assert "virtual CD or its boot override may be left" in await_install(site.ctx, site.spec).warnings[0]


def test_a_failure_names_the_cd_that_cannot_be_ejected(make_site):
    site = make_site()
    site.bmc.fault({"match": {"path": "EjectMedia"}, "action": "answer"})
    site.bmc.fault(NO_POWER)
    with pytest.raises(BmcError, match="virtual CD or its boot override may be left"):
        site.install()


def test_the_run_after_a_killed_one_lets_the_server_install_and_ejects_its_cd(killed):
    url = killed.booted[0]["cd"]
    assert [HTTP.head(each).status_code for each in (url, url[:-5] + "x.iso")] == [200, 404]
    assert (killed.ask_for_task(), HTTP.head(url).status_code) == (200, 404)
    killed.start()
    with pytest.raises(HostError, match="timeout"):
        await_install(killed.ctx, killed.spec)
    assert (killed.leftovers(), killed.bmc.machine.executed) == ([], ["On"])


def test_a_host_that_leaves_after_a_killed_run_keeps_only_other_cds(killed):
    other = Drive("2", image=OTHER_CD)
    killed.bmc.media.drives.append(other)
    killed.bmc.media.add_to(killed.bmc.tree)
    disarm_boot(killed.ctx, killed.spec, killed.records, installed=0, superseded=False)
    assert killed.leftovers() == [OTHER_CD]


@pytest.mark.parametrize("change", ["nothing", "method", "workstation"])
def test_a_killed_installation_that_is_taken_back_cannot_erase_the_server(killed, change):
    ctx, records = killed.ctx, killed.records
    if change == "method":
        ctx = replace(ctx, fleet=replace(ctx.fleet, boot=(replace(ctx.fleet.boot[0], method=BootMethod.PXE),)))
    elif change == "workstation":
        records.forget("n1")
    disarm_boot(ctx, killed.spec, records, installed=0, superseded=True)
    assert (killed.leftovers(), killed.ask_for_task()) == ([], 403)


def test_a_leaver_without_a_license_is_refused_before_the_drain_unless_it_is_dead(make_site, monkeypatch):
    site = make_site(pool={"on_leave": "reinstall"})
    site.bmc.fault({"match": INSERT, **NO_LICENSE})
    old = site.ctx.fleet
    ctx = replace(site.ctx, fleet=replace(old, hosts={}, unmanaged=old.hosts))
    preflight.check_leavers(ctx, old)
    monkeypatch.setattr(preflight, "observe_marker", lambda *_: marker())
    with pytest.raises(BmcError, match="needs a license"):
        preflight.check_leavers(ctx, old)


def test_a_destroy_that_would_reinstall_without_a_license_is_refused_first(make_site, monkeypatch):
    site = make_site(pool={"on_destroy": "reinstall"})
    site.bmc.fault({"match": INSERT, **NO_LICENSE})
    preflight.check_destroyed(site.ctx, [site.spec])
    monkeypatch.setattr(preflight, "observe_marker", lambda *_: marker())
    with pytest.raises(BmcError, match="needs a license"):
        preflight.check_destroyed(site.ctx, [site.spec])


def test_a_leaver_is_reinstalled_from_its_cd(make_site, monkeypatch):
    monkeypatch.setattr(power, "_await_fresh_system", lambda *_: None)
    site = make_site()
    site.bmc.machine.state = "On"
    power.release_power(site.ctx, site.spec, OnLeave.REINSTALL)
    assert (has_started(site), site.leftovers(), site.bmc.machine.executed) == (True, [], ["ForceOff", "On"])


def test_no_message_has_the_secret_url(make_site):
    site = make_site(boot=NOWHERE)
    with pytest.raises(MetalError, match=r"Cannot mount http://127.0.0.1:1/media/\(hidden\).iso") as caught:
        site.install()
    assert not re.search("metalswarm-[0-9a-f]", f"{caught.value}{site.lines}")


def test_a_recording_has_the_drives_without_the_secret_url(killed):
    recording = record_bmc(killed.ctx.bmcs, killed.spec.bmc, killed.ctx.run, ())
    drive = recording["resources"][Drive().path]
    assert (drive["MediaTypes"], drive["Inserted"], drive["Actions"]) == (
        ["CD", "DVD"],
        True,
        Drive().read()["Actions"],
    )
    assert killed.booted[0]["cd"][-20:-4] not in str(recording)


@pytest.mark.parametrize(("drives", "codes"), [([Drive(image=OTHER_CD)], []), ([], ["no-virtual-cd"])])
def test_doctor_looks_for_a_drive_instead_of_the_mailbox_and_changes_nothing(make_site, drives, codes):
    site = make_site(drives=drives)
    seen = examine(site.ctx).hosts["n1"]
    assert [finding.code for finding in seen.findings] == codes
    assert ("has CD drive" in str(seen.checks["boot"])) is bool(drives)
    assert [path for method, path, _ in site.bmc.log if method != "GET" and "Sessions" not in path] == []


def test_a_bmc_reads_any_part_of_a_cd(boot_folder):
    url = f"http://127.0.0.1:{media.PORT}/media/{TEST_MEDIUM}"
    head = HTTP.head(url).headers
    assert (head["Content-Length"], head["Accept-Ranges"]) == (str(len(ISO)), "bytes")
    for asked, status, content in [
        ("32769-32773", 206, b"CD001"),
        ("32769-", 206, ISO[32769:]),
        ("32769-99999999", 206, ISO[32769:]),
        ("-2047", 206, ISO[-2047:]),
        ("0-0", 206, b"\0"),
        (f"{len(ISO)}-", 416, b""),
        ("0-1,5-6", 200, ISO),
    ]:
        answer = HTTP.get(url, headers={"Range": f"bytes={asked}"})
        assert (answer.status_code, answer.content) == (status, content), asked
