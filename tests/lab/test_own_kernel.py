"""Life of a host with its own kernel: power cut, reboot, shutdown and a new installation."""

import pytest

from lab.bmc.client import PowerAct
from tests.lab.fleets import reinstall
from tests.lab.labs import command_lines, host_identity, small_lab, ssh
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.full, pytest.mark.emulated]
COVERS = ("lab/own_kernel.py", "lab/machine/user_mode.py")


def test_a_power_cut_loses_what_was_not_synced_and_a_reboot_does_not() -> None:
    with small_lab(hosts=1, own_kernel=True) as lab:
        host = lab.host("n1")
        reinstall(lab, "n1")
        first = host_identity(lab, "n1")
        assert ssh(lab, "n1", "systemd-run -qP -p OOMScoreAdjust=-500 cat /proc/self/oom_score_adj") == "-500"
        ssh(lab, "n1", "echo synced >/synced; sync; echo cached >/cached")
        host.kill()
        host.power(PowerAct.ON)
        host.wait_for_ssh()
        assert ssh(lab, "n1", "cat /synced; cat /cached || true") == "synced"

        second = host_identity(lab, "n1")
        ssh(lab, "n1", "echo cached >/cached; systemd-run --on-active=1 systemctl reboot")
        wait_for("the host goes down", lambda: not host.ssh_answers(greeting=20), seconds=180, interval=0.5)
        host.wait_for_ssh()
        assert ssh(lab, "n1", "cat /cached") == "cached"
        third = host_identity(lab, "n1")
        assert len({boot["boot id"] for boot in (first, second, third)}) == 3
        assert third["host key"] == first["host key"]

        host.power(PowerAct.SOFT)
        wait_for("the host is off", lambda: not host.power_is_on(), seconds=180, interval=0.5)
        reinstall(lab, "n1")
        assert host_identity(lab, "n1")["machine id"] != first["machine id"]
        assert ssh(lab, "n1", "ls /synced || true") == ""
    assert not [line for line in command_lines() if str(lab.spec.directory) in line]
