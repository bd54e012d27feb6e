"""Pending BIOS settings of a lab's host become current at each kind of boot."""

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.host import run_script
from metalswarm.context import Context
from metalswarm.machine.bios import read_bios, stage_bios
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.lab.fleets import reinstall_all
from tests.lab.labs import small_lab
from tests.waiting import wait_for

pytestmark = pytest.mark.lab
COVERS = ("metalswarm/machine/bios.py", "metalswarm/bmc/redfish", "lab/redfish", "lab/machine")

ON, OFF = {"LogicalProc": "Enabled"}, {"LogicalProc": "Disabled"}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=1, redfish_port=6443) as lab:
        reinstall_all(lab, ["n1"])
        yield lab


@pytest.fixture
def ctx(lab: Lab, tmp_path: Path) -> Iterator[Context]:
    host, login = lab.host("n1"), lab.bmc_login
    host.bios.set_by_hand(**ON)
    facts = {"address": str(host.spec.address), "bmc": {**lab.redfish("n1"), "credentials": "default"}}
    (tmp_path / "inventory.yaml").write_text(yaml.safe_dump({"hosts": {"n1": facts}}))
    document = {"inventory": ["inventory.yaml"], "pools": {"web": {"purpose": "ready", "hosts": ["n1"]}}}
    credentials = Credentials.from_config({"metalswarm:bmc-default": f"{login.user}:{login.password}"}, {})
    fleet = load_fleet(document, root=tmp_path, owner="bios/lab")
    with Context.open(fleet, credentials, Run(), folder=tmp_path) as opened:
        yield opened


def test_a_reboot_from_inside_applies_them_and_a_change_by_hand_is_seen(lab: Lab, ctx: Context) -> None:
    host, bmc = lab.host("n1"), ctx.fleet.hosts["n1"].bmc
    assert (stage_bios(ctx, bmc, OFF), read_bios(ctx, bmc, OFF)) == (("LogicalProc",), ON)
    run_script(lab.spec, host.spec, "systemd-run --on-active=1 --timer-property=AccuracySec=1ms systemctl reboot")
    wait_for("the host has booted", lambda: not host.bios.pending())
    assert read_bios(ctx, bmc, OFF) == OFF
    host.bios.set_by_hand(**ON)
    assert read_bios(ctx, bmc, OFF) == ON


def test_a_faulty_bios_drops_them(lab: Lab, ctx: Context) -> None:
    host, bmc = lab.host("n1"), ctx.fleet.hosts["n1"].bmc
    host.fault("bios-ignored", count=1)
    for after in (ON, OFF):
        assert stage_bios(ctx, bmc, OFF) == ("LogicalProc",)
        host.power(PowerAct.RESET)
        wait_for("the host has booted", lambda: not host.bios.pending())
        assert read_bios(ctx, bmc, OFF) == after
