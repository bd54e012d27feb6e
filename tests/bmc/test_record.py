"""`doctor --record` turns a BMC into a file that can be published and served again."""

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from lab.redfish.resources import BMC_MAC, SystemSpec, documents
from metalswarm.bmc.interface import BootTarget, Power
from metalswarm.bmc.ipmi.commands import decode_device_id
from metalswarm.cli.doctor import app
from metalswarm.commands.doctor.anonymize import anonymize
from metalswarm.wait import Run
from tests.bmc.ipmi.conftest import PASSWORD, USER
from tests.bmc.ipmi.test_quirks import RECORDED
from tests.bmc.redfish.conftest import at as at  # the fixtures
from tests.bmc.redfish.conftest import certificate as certificate
from tests.bmc.redfish.conftest import make_pool as make_pool
from tests.bmc.redfish.conftest import redfish as redfish
from tests.bmc.redfish.test_auto import ipmi as ipmi
from tests.bmc.workstation import Workstation

SERVER = SystemSpec(id="7XK2PQ1", serial="7XK2PQ1", macs=["00:25:b5:aa:01:01", "00:25:b5:aa:01:02"])
SYSTEM = "/redfish/v1/Systems/7XK2PQ1"


@pytest.fixture
def file(tmp_path, monkeypatch) -> Path:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("METALSWARM_BMC_DEFAULT", f"{USER}:{PASSWORD}")
    return tmp_path / "bmc.json"


def record(file: Path, *options: str):
    return CliRunner().invoke(app, ["--record", str(file), "127.0.0.1", "--port=1", *options])


def recording_of(responder, file: Path) -> dict:
    done = record(file, f"--redfish-port={responder.port}", f"--fingerprint={responder.certificate.fingerprint}")
    assert done.exit_code == 0, done.exception
    return json.loads(file.read_text())


def test_a_recording_has_no_private_value_and_works_as_a_bmc(redfish, at, make_pool, file):
    tree = documents([SERVER], settings=True, action_info=True)
    tree[SYSTEM] |= {
        "HostName": "payroll",
        "AssetTag": "Storage",
        "LangKey": "boot",
        "LicenseKey": "918273645-A",
        "Name": f"Payroll 0025B5AA0101 {PASSWORD}",
        "Oem": {"Acme": {"Contact": "ops@example.net", "BoardSerial": 918273645, "7xk2pq1": ["10.9.1.11"]}},
        "Storage": {"@odata.id": f"{SYSTEM}/Storage"},
    }
    responder = redfish(tree=tree, page=1)
    responder.fault({"match": {"path": "Storage"}, "action": "answer", "status": 403, "text": f"not for {USER}"})
    recording = recording_of(responder, file)
    private = (PASSWORD, USER, SERVER.serial, SERVER.uuid, *SERVER.macs, BMC_MAC, "0025B5AA0101", "payroll", "ops@")
    assert [text for text in (*private, "918273645", "10.9.1.11") if text.lower() in file.read_text().lower()] == []
    assert [answer["status"] for path, answer in recording["refused"].items() if "Storage" in path] == [403]
    assert [path for method, path, _ in responder.log if method != "GET" and "Sessions" not in path] == []
    assert (responder.asked("GET", "Account"), responder.open_sessions) == (0, 0)
    with make_pool().open(at(redfish(tree=recording["resources"])), deadline=Run().deadline(60)) as bmc:
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=True)
        bmc.power_on()
        assert (bmc.power(), len(bmc.identifiers().macs), bmc.guid()[:5]) == (Power.ON, 2, "uuid:")


@pytest.mark.parametrize("source", sorted(RECORDED.glob("redfish/*.json")), ids=lambda path: path.stem)
def test_each_recorded_bmc_is_read_and_keeps_its_model_in_a_new_recording(redfish, at, make_pool, file, source):
    def read(responder) -> tuple:
        with make_pool().open(at(responder), deadline=Run().deadline(60)) as bmc:
            return bmc.power(), bmc.boot_device(), bmc.identity(), bmc.health()

    original = redfish(tree=json.loads(source.read_text())["resources"])
    assert read(redfish(tree=recording_of(original, file)["resources"])) == read(original)


def test_an_unknown_certificate_gets_no_password_and_a_wrong_password_is_tried_once(redfish, certificate, file):
    responder = redfish()
    assert f"add `--fingerprint {certificate.fingerprint}`" in str(
        record(file, f"--redfish-port={responder.port}").exception
    )
    assert {login for _, _, login in responder.log} == {""}
    responder.password = "another"
    done = record(file, f"--redfish-port={responder.port}", f"--fingerprint={certificate.fingerprint}")
    assert "set METALSWARM_BMC_DEFAULT" in str(done.exception)
    assert (responder.bad_logins, file.exists()) == (1, False)


@pytest.mark.parametrize(
    ("resource", "private"),
    [
        ({"Name": "db7", "HostName": "db7.example.net"}, "db7"),
        ({"Name": "idrac-7XK2Q53", "SerialNumber": ".7XK2Q53.CNFCP0012."}, "7XK2Q53"),
        ({"Name": "BMC 10.9.4.4"}, "10.9"),
        ({"Name": "BMC 2001:db8::4"}, "db8"),
        ({"Name": "payroll", "@odata.id": f"{SYSTEM}/Storage/1/Volumes/0"}, "payroll"),
    ],
)
def test_a_name_reveals_nothing(resource, private):
    assert private not in json.dumps(anonymize({"resource": resource}, ()))


def test_the_model_and_a_vendors_placeholders_stay():
    kept = {"Model": "X12DPi", "SerialNumber": "To be filled by O.E.M.", "UUID": "00000000-0000-0000-0000-000000000000"}
    assert anonymize(kept | {"SKU": "X12DPi"}, ()).items() >= kept.items()


def test_a_fingerprint_may_be_written_as_in_the_inventory(redfish, certificate, file):
    port, pairs = f"--redfish-port={redfish().port}", bytes.fromhex(certificate.fingerprint[7:]).hex(":").upper()
    assert "is not a certificate's fingerprint" in str(record(file, port, "--fingerprint=AB:CD").exception)
    assert record(file, port, f"--fingerprint=sha256 Fingerprint={pairs}").exit_code == 0
    assert record(file, port, f"--fingerprint={pairs}").exit_code == 0


@pytest.mark.parametrize("targets", [[], ["https://127.0.0.1"], ["n1", "n2"]])
def test_a_wrong_target_gets_an_example(file, targets):
    assert "`--record bmc.json 10.9.1.11`" in str(CliRunner().invoke(app, ["--record", str(file), *targets]).exception)


def test_only_a_recording_is_overwritten(redfish, file):
    responder = redfish()
    assert recording_of(responder, file).keys() == recording_of(responder, file).keys()
    file.write_text("hosts: {}")
    assert "would be overwritten" in str(record(file, f"--redfish-port={responder.port}").exception)
    assert file.read_text() == "hosts: {}"


def test_ipmi_is_recorded_by_address_or_by_host(ipmi, file, tmp_path):
    assert record(file, f"--port={ipmi.port}", "--redfish-port=0").exit_code == 0
    (answer,) = json.loads(file.read_text())["get_device_id"]
    assert decode_device_id(bytes.fromhex(answer)).firmware
    project = Workstation(tmp_path / "project")
    project.secrets["bmc-default"] = f"{USER}:{PASSWORD}"
    project.inventory["hosts"]["n1"] = {"address": "127.0.9.1", "bmc": {"address": "127.0.0.1", "port": ipmi.port}}
    project.run("doctor", "--record", "n1.json", "n1")
    assert (project.folder / "n1.json").read_text() == file.read_text()


def test_the_origin_of_every_file_is_stated():
    statement = (RECORDED / "README.md").read_text()
    assert [path for path in RECORDED.glob("*/*.json") if f"`{path.relative_to(RECORDED)}`" not in statement] == []
