"""`discover`, `init --setup` and `doctor` choose protocols as an update does."""

import json
import socket
import subprocess
import sys
import time
from dataclasses import replace

import pytest
import yaml
from typer.testing import CliRunner

from lab.redfish.resources import SystemSpec, documents
from metalswarm.bmc.detect import answers_ipmi
from metalswarm.bmc.limits import SessionLimits
from metalswarm.cli.discover import app
from metalswarm.commands.discover import inspect
from metalswarm.commands.discover.scan import sweep
from metalswarm.commands.doctor.codes import in_one_line
from metalswarm.commands.doctor.examine import observe_bmc
from metalswarm.netboot import boot_host
from metalswarm.project.setup.bmcs import check_bmcs
from metalswarm.project.stack import Stack
from metalswarm.settings.access import BmcProtocol, IpmiDriver
from metalswarm.settings.load import load_fleet
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import read_inventory
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.bmc.ipmi.conftest import PASSWORD, USER, address_of
from tests.bmc.redfish.test_auto import auto, dead
from tests.bmc.redfish.test_auto import ipmi as ipmi  # the fixtures
from tests.bmc.redfish.test_first_contact import ENABLED, NO_LICENSE, SERVICE, always_lasting
from tests.bmc.redfish.test_first_contact import ctx as ctx
from tests.bmc.redfish.test_first_contact import service as service
from tests.bmc.test_identify import FIRST, look
from tests.bmc.workstation import OWNER, Workstation
from tests.unit.discover.test_inspect import TEXT
from tests.waiting import wait_for

CREDENTIALS = Credentials.from_config({"metalswarm:bmc-rack": f"{USER}:{PASSWORD}"}, {})


@pytest.mark.parametrize("trusted", [True, False])
def test_discover_writes_auto_for_a_trusted_bmc_with_both_protocols(
    redfish, ipmi, certificate, tmp_path, monkeypatch, trusted
):
    """As in the manual, the directory of the file does not exist yet."""
    responder, file = redfish(tree=documents([FIRST])), "inventory/prod.yaml"
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("METALSWARM_BMC_RACK", f"{USER}:{PASSWORD}")
    command = f"127.0.0.1 --credentials rack --write {file} --port {ipmi.port} --redfish-port {responder.port}"
    assert CliRunner().invoke(app, command + " --trust-shown" * trusted).exit_code == 0
    (host,) = read_inventory([file], tmp_path, Problems()).facts.values()
    expected = auto(responder, ipmi, fingerprint=certificate.fingerprint) if trusted else address_of(ipmi)
    assert replace(host.bmc, host="n1", serial="", uuid="") == expected


@pytest.fixture
def serving(service, monkeypatch):
    monkeypatch.setattr(boot_host, "_folder", lambda *_: str(service))
    for step in ("ensure_service", "remove_service"):
        monkeypatch.setattr(inspect, step, lambda *_: None)


def test_discover_does_not_boot_a_server_with_a_lasting_override(serving, redfish, ipmi):
    responder = always_lasting(redfish(tree=documents([FIRST])))
    discovery = look(responder, ipmi=ipmi, trust_shown=True)
    (match,) = inspect.inspect_machines(discovery, SERVICE, "rack", CREDENTIALS, Run()).matches
    assert "`--redfish-port 0` boots it over IPMI" in match.found.unread
    assert (responder.machine.executed, responder.machine.override[ENABLED]) == ([], "Disabled")


@pytest.mark.parametrize("has_ipmi", [True, False])
def test_discover_boots_a_server_whose_bmc_lists_macs(ctx, service, serving, redfish, ipmi, has_ipmi):
    responder, tasks = redfish(tree=documents([FIRST])), []

    def boot(_: str) -> None:
        responder.machine.state = "On"
        tasks.append(json.loads((service / "tasks/127.0.0.1.json").read_text()))
        (service / "logs/127.0.0.1").write_text(json.dumps({"time": time.time(), "event": "inspected", "text": TEXT}))

    responder.machine.reset = boot
    discovery = look(responder, ipmi=ipmi if has_ipmi else None, trust_shown=True)
    (match,) = inspect.inspect_machines(discovery, SERVICE, "rack", CREDENTIALS, Run()).matches
    assert "2 x nvme" in match.found.machine.hardware
    (task,) = tasks
    assert (bool(task.get("secret")), task.get("macs", [])) == ((True, []) if has_ipmi else (False, FIRST.macs))
    with ctx.bmcs.open(address_of(ipmi), deadline=ctx.run.deadline(60)) as bmc:
        assert not any(bmc.mailbox() or b"")


def test_the_bmc_of_pyghmi_is_found_although_it_ignores_the_ping():
    port = dead(socket.SOCK_DGRAM)
    serve = f"from pyghmi.ipmi.bmc import Bmc; Bmc({{'a': 'b'}}, port={port}, address='127.0.0.1').listen()"
    with subprocess.Popen([sys.executable, "-c", serve]) as bmc:
        try:
            wait_for("the BMC answers", lambda: answers_ipmi("127.0.0.1", port, Run().deadline(2)))
            assert list(sweep(["127.0.0.1"], port, run=Run(), rate=100, timeout=3).pongs) == ["127.0.0.1"]
        finally:
            bmc.kill()


def test_setup_stores_unique_identifiers_and_names_a_missing_license(
    redfish, ipmi, certificate, tmp_path, monkeypatch, capsys
):
    project, shared = Workstation(tmp_path / "project"), "52:54:00:11:22:33"
    second = SystemSpec(serial="7XK2PQ2", uuid=FIRST.uuid.replace("3132", "3133"), macs=[shared])
    bmcs = [redfish(tree=documents([system])) for system in (replace(FIRST, macs=[*FIRST.macs, shared]), second, FIRST)]
    bmcs[2].fault({"match": {"path": "/Systems"}, **NO_LICENSE})
    defaults = {"protocol": "auto", "credentials": "rack"}
    for number, (bmc, port) in enumerate(zip(bmcs, (1, 2, ipmi.port), strict=True), 1):
        entry = {"address": "127.0.0.1", "port": port, "redfish_port": bmc.port, "fingerprint": certificate.fingerprint}
        project.inventory["hosts"][f"n{number}"] = {"address": f"127.0.9.{number}", "bmc": defaults | entry}
    project.inventory["hosts"]["n2"]["serial"] = "OWN4711"
    project.fleet["pools"]["web"]["hosts"] = ["n1", "n2", "n3"]
    project.command()
    (project.folder / "Pulumi.prod.yaml").write_text(yaml.safe_dump({"config": {"metalswarm:fleet": project.fleet}}))
    monkeypatch.chdir(project.folder)
    monkeypatch.setenv("PATH", project.environment["PATH"])
    assert check_bmcs(Stack("prod"), load_fleet(project.fleet, root=project.folder, owner=OWNER), CREDENTIALS) == []
    n1, n2, _ = load_fleet(project.fleet, root=project.folder, owner=OWNER).hosts.values()
    assert (n1.serial, n1.uuid, list(n1.macs)) == (FIRST.serial, FIRST.uuid, FIRST.macs)
    assert (n2.serial, n2.uuid, n2.macs) == ("OWN4711", second.uuid, ())
    said = capsys.readouterr().out
    assert "n3: logged in to its BMC with ipmi" in said
    assert "DCMS is needed" in said


def examine(pool, address):
    budget = SessionLimits(sessions=1, per_subnet=1)
    return observe_bmc(address, credentials=CREDENTIALS, budget=budget, pool=pool, run=Run(), timeout=30, mailbox=True)


@pytest.mark.parametrize("licensed", [True, False])
def test_doctor_uses_both_protocols_of_a_bmc(make_pool, redfish, ipmi, certificate, licensed):
    responder = redfish()
    with make_pool().open(address_of(ipmi), deadline=Run().deadline(60)) as bmc:
        bmc.set_mailbox(bytes(16))  # This BMC shows only parameters that were written.
    if not licensed:
        responder.fault({"match": {"path": "/Systems"}, **NO_LICENSE})
    status = examine(make_pool(), auto(responder, ipmi, fingerprint=certificate.fingerprint))
    assert (status.protocol, status.mailbox) == (BmcProtocol.REDFISH if licensed else BmcProtocol.IPMI, True)
    assert ("DCMS is needed" in status.unlicensed) is not licensed


def test_doctor_reads_the_event_log_after_a_forbidden_part(make_pool, redfish, at):
    tree, system = documents([SystemSpec()]), "/redfish/v1/Systems/1"
    tree[system] |= {name: {"@odata.id": f"{system}/{name}"} for name in ("Storage", "Memory", "LogServices")}
    tree[f"{system}/Memory"] = {"Members": [{"Name": "DIMM 1", "Status": {"Health": "Critical"}}]}
    tree[f"{system}/LogServices"] = {"Members": [{"@odata.id": f"{system}/Log"}]}
    tree[f"{system}/Log"] = {"Entries": {"@odata.id": f"{system}/Entries"}}
    tree[f"{system}/Entries"] = {"Members": [{"Message": "ECC error"}]}
    responder = redfish(tree=tree)
    responder.fault({"match": {"path": "/Storage"}, **NO_LICENSE})
    hardware = examine(make_pool(), at(responder)).hardware
    assert (hardware.health, hardware.parts[0].name, hardware.events[0].text) == ("critical", "DIMM 1", "ECC error")
    assert "Storage: it needs a license" in in_one_line(hardware.trouble)


def test_doctor_logs_in_with_the_driver_of_the_inventory(make_pool, ipmi):
    """Only the built-in client has the right password."""
    assert examine(make_pool(password="wrong"), address_of(ipmi)).opened
    status = examine(make_pool(password="wrong"), address_of(ipmi, IpmiDriver.PYGHMI))
    assert (status.opened, status.pong is not None) == ((), True)
