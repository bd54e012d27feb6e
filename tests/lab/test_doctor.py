"""`metalswarm doctor` on a host that really runs."""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
import yaml

from lab.api import Lab
from lab.bmc.client import PowerAct
from metalswarm.commands.doctor import examine as examine_module
from metalswarm.commands.doctor.report import Examination
from metalswarm.context import Context
from metalswarm.host.facts import measure_skew
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.lab.fleets import reinstall_all
from tests.lab.labs import small_lab, ssh
from tests.waiting import wait_for

pytestmark = pytest.mark.lab
COVERS = ("metalswarm/commands/doctor", "metalswarm/cli/doctor.py")

OTHER_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBYWDaj73lhUnC/S10CIBX0xbcPUJ04nxiSPfw2JH+xg"


def counted(found: Examination) -> dict[str, str]:
    """Return the texts of the findings that are not ignored, by code."""
    return {finding.code: finding.text for finding in found.findings if finding.code not in found.ignored}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=1) as lab:
        reinstall_all(lab, ["n1"])
        yield lab


class Doctor:
    """Fleet of one host to examine."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        machine = lab.spec.machine("n1")
        login = lab.bmc_login
        self._folder = folder
        self._host: dict[str, object] = {
            "address": str(machine.address),
            "bmc": {"address": str(machine.bmc), "port": machine.bmc_port, "credentials": "default"},
        }
        self._config = {
            "metalswarm:ssh-default": lab.ssh_key.read_text(),
            "metalswarm:bmc-default": f"{login.user}:{login.password}",
        }

    def ctx(self, **facts: object) -> Context:
        inventory = {"hosts": {"n1": self._host | facts}}
        (self._folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
        document = {"inventory": ["inventory.yaml"], "pools": {"web": {"purpose": "ready", "hosts": ["n1"]}}}
        fleet = load_fleet(document, root=self._folder, owner="doctor/lab")
        return Context.open(fleet, Credentials.from_config(self._config, {}), Run())

    def __call__(self, **facts: object) -> Examination:
        with self.ctx(**facts) as ctx:
            return examine_module.examine(ctx).hosts["n1"]


@pytest.fixture
def doctor(lab: Lab, tmp_path: Path) -> Doctor:
    return Doctor(lab, tmp_path)


def test_a_running_host(lab: Lab, doctor: Doctor, monkeypatch: pytest.MonkeyPatch) -> None:
    well = doctor()
    states = {check: word.state for check, word in well.checks.items()}
    assert well.good, well.findings
    assert (states["power"], states["ssh"], states["lock"], states["boot"]) == ("on", "ok", "free", "default")
    assert well.checks["clock"].good
    assert lab.host("n1").status().boot == "default"

    other = doctor(host_key=OTHER_KEY)
    assert [*counted(other)] == ["ssh-host-key"]
    assert other.checks["clock"].state == "-", "nothing is asked of a host that is not known to be the one"

    monkeypatch.setattr(examine_module, "measure_skew", partial(measure_skew, clock=lambda: time.time() - 60))
    late = doctor()
    assert [*counted(late)] == ["clock-skew"]
    assert late.checks["clock"].state.startswith(("+59", "+60"))


def test_a_full_disk_is_named(lab: Lab, doctor: Doctor) -> None:
    lab.host("n1").fault("disk-full")
    found = doctor()
    lab.host("n1").clear_faults("disk-full")
    assert [finding.code for finding in found.findings] == ["disk-low"]
    assert found.findings[0].text == "free space on /var/lib/consul: 0 bytes; required: at least 1 GiB"
    assert doctor().good


def test_a_held_package_manager_and_a_read_only_disk_are_named(lab: Lab, doctor: Doctor) -> None:
    host = lab.host("n1")
    host.fault("dpkg-locked", seconds=600)
    host.fault("disk-read-only")
    wait_for("the lock is held", lambda: ssh(lab, "n1", "pgrep -f '[F]_SETLKW' || true") != "")
    found = counted(doctor())
    host.clear_faults("disk-read-only")
    host.clear_faults("dpkg-locked")
    assert set(found) == {"packages-locked", "disk-read-only"}
    assert "perl" in found["packages-locked"]
    assert "/var" in found["disk-read-only"]
    assert doctor().good


def test_a_host_that_is_off_and_one_whose_bmc_is_unplugged(lab: Lab, doctor: Doctor) -> None:
    host = lab.host("n1")
    host.unplug()
    dead = doctor()
    host.plug()
    assert [*counted(dead)] == ["bmc-unreachable"]
    assert dead.checks["ssh"].state == "ok", "the host is looked at all the same"
    host.power(PowerAct.OFF)
    wait_for("the host is off", lambda: not host.power_is_on())
    off = doctor()
    assert off.good, off.findings
    assert (off.checks["power"].state, off.checks["ssh"].state) == ("off", "is off")
