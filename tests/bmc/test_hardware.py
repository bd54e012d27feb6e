"""Failing hardware in `status`, `report`, `doctor`, `scale` and `heal`, on servers that are off."""

import json
import re
import shlex
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from typer.testing import CliRunner, Result

from lab.bmc.responder import Responder
from lab.faults.kinds import kind_named
from lab.faults.rules import Action, ActiveFaults, Rule
from lab.redfish.http import make_certificate
from lab.redfish.responder import Responder as RedfishResponder
from metalswarm.cli.main import app
from metalswarm.commands.doctor import bmc as doctor_bmc
from metalswarm.commands.status import hardware
from metalswarm.errors import InputError, SettingsError
from metalswarm.project import locks
from metalswarm.project.stack import Stack
from metalswarm.stored.state import State
from tests.bmc.ipmi.conftest import PASSWORD, USER
from tests.lab.advice import advice_of, parts_of
from tests.waiting import wait_for

BOTH = pytest.mark.parametrize("project", ["ipmi", "redfish"], indirect=True)


class Project:
    """Project with an empty pool `web`, and the free servers n1 to n4."""

    def __init__(self, folder: Path, protocol: str) -> None:
        self.file = folder / "Pulumi.dev.yaml"
        self.faults = {f"n{number}": ActiveFaults() for number in range(1, 5)}
        certificate = make_certificate(folder / "bmc.pem", "127.0.0.1")
        self.bmcs: dict[str, Any] = {
            name: Responder(USER, PASSWORD, faults=faults)
            if protocol == "ipmi"
            else RedfishResponder(USER, PASSWORD, certificate=certificate, faults=faults)
            for name, faults in self.faults.items()
        }
        bmc = {"address": "127.0.0.1", "protocol": protocol, "credentials": "default"}
        bmc |= {"fingerprint": certificate.fingerprint} if protocol == "redfish" else {}
        hosts = {
            name: {"address": f"127.0.131.{name[1]}", "bmc": {**bmc, "port": each.port}}
            for name, each in self.bmcs.items()
        }
        pools = {
            "web": {"purpose": "ready", "hosts": []},
            "spare": {"purpose": "free", "hosts": [*hosts], "power": "off"},
        }
        (folder / "Pulumi.yaml").write_text("name: shop\nruntime: python\n")
        (folder / "inventory.yaml").write_text(yaml.safe_dump({"hosts": hosts}))
        fleet = {"inventory": ["inventory.yaml"], "pools": pools}
        self.file.write_text(yaml.safe_dump({"config": {"metalswarm:fleet": fleet}}))

    @property
    def fleet(self) -> dict[str, Any]:
        return yaml.safe_load(self.file.read_text())["config"]["metalswarm:fleet"]

    def config(self) -> dict[str, str]:
        return {"metalswarm:fleet": json.dumps(self.fleet), "metalswarm:bmc-default": f"{USER}:{PASSWORD}"}

    def fault(self, host: str, kind: str, **how: float) -> None:
        self.faults[host].set(*kind_named(kind).rules(**how))

    def repair(self, host: str) -> None:
        self.faults[host].set()


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> Iterator[Project]:
    made = Project(tmp_path, getattr(request, "param", "ipmi"))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Stack, "name", "dev")
    monkeypatch.setattr(Stack, "state", lambda self: State())
    monkeypatch.setattr(Stack, "config", lambda self: made.config())
    monkeypatch.setattr(locks, "is_held_by_killed_run", lambda folder, name: False)
    monkeypatch.setattr(doctor_bmc, "SLOW_LOGIN", 600.0)  # a busy machine must add no finding
    before = signal.getsignal(signal.SIGINT)
    yield made
    signal.signal(signal.SIGINT, before)
    for bmc in made.bmcs.values():
        bmc.close()


def run(command: str) -> Result:
    return CliRunner().invoke(app, shlex.split(command)[1:], catch_exceptions=False)


def column(output: str) -> dict[str, str]:
    """Return the last column of the table, by its first."""
    return {words[0]: words[-1] for words in map(str.split, output.splitlines()[:5])}


@BOTH
@pytest.mark.parametrize(
    ("kind", "health", "part"), [("power-supply-failed", "critical", "PSU 2"), ("disk-failing", "warning", "Disk 1")]
)
def test_the_advice_leads_from_status_to_the_failing_part(project: Project, kind: str, health: str, part: str) -> None:
    project.fault("n2", kind)
    status = run("metalswarm status")
    assert status.exit_code == 0, "the hosts match the configuration"
    assert column(status.stdout) == {"host": "hardware", "n1": "ok", "n2": health, "n3": "ok", "n4": "ok"}
    assert f"n2: hardware: the BMC reports the health as {health}\n" in status.stdout
    ((command,),) = parts_of(advice_of(status.stdout))
    doctor = run(command)
    assert doctor.exit_code == 1
    assert re.search(rf"n2: its hardware health is {health}: {part}\b[^;]*\[hardware-{health}\]", doctor.stdout)
    assert re.search(rf"\n  event log: 20\d\d-\S+  {part}\b.*fail.*\n  next: ", doctor.stdout, re.IGNORECASE)
    advice = advice_of(doctor.stdout)
    assert advice.startswith(f"repair or replace the failing hardware of n2: {part}. ")
    assert run(re.findall(r"`(.*?)`", advice)[-1] + " n2").exit_code == 0, "the fault can be accepted"
    project.repair("n2")
    assert run(command).exit_code == 0
    assert "next:" not in run("metalswarm status").stdout


@BOTH
def test_json_prometheus_and_the_page_show_the_health(project: Project) -> None:
    project.fault("n3", "power-supply-failed")
    hosts = json.loads(run("metalswarm status --json").stdout)["hosts"]
    assert [host["hardware"]["state"] for host in hosts.values()] == ["ok", "ok", "critical", "ok"]
    metrics = run("metalswarm status --prometheus").stdout.splitlines()
    assert 'metalswarm_host_hardware_health{stack="dev",host="n3",cluster="",state="critical"} 1' in metrics
    assert 'metalswarm_host_hardware_health{stack="dev",host="n3",cluster="",state="ok"} 0' in metrics
    run("metalswarm report")
    page = Path("dev.html").read_text()
    assert "1 of 4 servers needs attention" in page
    assert "n3: hardware: the BMC reports the health as critical" in page
    assert '<td class="bad">critical</td>' in page


def test_metrics_are_printed_with_exit_code_0_when_a_host_has_a_fault(project: Project) -> None:
    project.bmcs["n2"].power = 1
    done = run("metalswarm status --prometheus")
    assert done.exit_code == 0
    assert 'metalswarm_host_check_good{stack="dev",host="n2",cluster="",check="power"} 0\n' in done.stdout
    with pytest.raises(InputError, match="--prometheus: conflicts with --json"):
        run("metalswarm status --prometheus --json")


@BOTH
def test_doctor_names_the_server_with_other_firmware(project: Project) -> None:
    project.fault("n3", "firmware-outdated")
    done = run("metalswarm doctor --json")
    found = {name: host["findings"] for name, host in json.loads(done.stdout)["hosts"].items() if host["findings"]}
    assert (done.exit_code, list(found)) == (1, ["n3"]), found
    is_ipmi = isinstance(project.bmcs["n3"], Responder)
    assert [each["code"] for each in found["n3"]] == (["bmc-version"] if is_ipmi else ["bios-version", "bmc-version"])
    assert found["n3"][-1]["what"].endswith(f"{'9.08' if is_ipmi else '1.2.3'} on n1, n2, n4")
    assert found["n3"][-1]["next_step"].startswith("install the same BMC version on n3")
    project.repair("n3")
    assert run("metalswarm doctor").exit_code == 0


def test_a_bmc_without_sensors_is_no_fault(project: Project) -> None:
    for faults in project.faults.values():
        faults.set(Rule("ask:10/*", Action.REFUSE, code=0xC1))
    status, doctor = run("metalswarm status"), run("metalswarm doctor")
    assert (status.exit_code, doctor.exit_code) == (0, 0)
    assert "hardware" not in status.stdout
    assert doctor.stdout.count("no sensors") == 4


def test_status_asks_a_slow_bmc_for_no_sensors(project: Project) -> None:
    project.fault("n2", "slow", seconds=0.4)
    done = run("metalswarm status")
    assert (done.exit_code, column(done.stdout)["n1"], column(done.stdout)["n2"]) == (0, "ok", "unknown")
    assert "n2: hardware health is unknown: the BMC is too slow to report it within 10 s" in done.stdout
    assert (0x0A, 0x20) not in [command for _, command in project.bmcs["n2"].log]


def test_one_late_answer_does_not_hide_a_failed_part(project: Project) -> None:
    late = Rule("ask:status", Action.FREEZE, latency=0.5, count=1)
    project.faults["n2"].set(late, *kind_named("power-supply-failed").rules())
    assert column(run("metalswarm status").stdout)["n2"] == "critical"


def test_sensors_that_never_answer_do_not_hold_up_status(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hardware, "QUICK_SECONDS", 4.0)
    project.faults["n2"].set(Rule("ask:4/0x2d", Action.REFUSE, code=0xC0))
    done = run("metalswarm status --json")
    seen = json.loads(done.stdout)["hosts"]["n2"]["hardware"]
    assert (done.exit_code, seen["state"]) == (0, "unknown")
    assert seen["detail"] == "the BMC is too slow to report it within 4 s"
    assert (0x04, 0x2D) in [command for _, command in project.bmcs["n2"].log]
    wait_for("the session is closed", lambda: project.bmcs["n2"].open_sessions == 0, seconds=10)


@BOTH
def test_scale_takes_a_spare_with_a_warning_last_and_a_critical_one_never(project: Project) -> None:
    project.fault("n2", "power-supply-failed")
    project.fault("n3", "disk-failing")
    assert "web: n1, n4 join" in run("metalswarm scale web +2").stdout
    assert "web: n3 joins\nn3: has a hardware warning" in run("metalswarm scale web +1").stdout
    with pytest.raises(InputError, match="0 free ones fit; n2: its hardware health is critical"):
        run("metalswarm scale web +1")
    assert project.fleet["pools"]["spare"]["hosts"] == ["n2"]


def test_scale_without_secrets_says_that_the_health_is_unknown(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(self: Stack) -> None:
        raise SettingsError(["incorrect passphrase"])

    monkeypatch.setattr(Stack, "config", refuse)
    done = run("metalswarm scale web +1")
    assert "web: n1 joins" in done.stdout
    assert "n1, n2, n3, n4: hardware health is unknown: incorrect passphrase" in done.stderr


@BOTH
def test_heal_takes_a_healthy_spare(project: Project) -> None:
    for host, kind in (("n2", "power-supply-failed"), ("n3", "disk-failing")):
        project.fault(host, kind)
    done = run("metalswarm heal")
    assert (done.exit_code, done.stdout.splitlines()[0]) == (0, "nothing to heal")
    assert advice_of(done.stdout).startswith("run `metalswarm doctor n2 n3`")
    assert "web: n1 joins" in run("metalswarm scale web +1").stdout
    assert "web: n4 joins" in run("metalswarm heal n1").stdout
