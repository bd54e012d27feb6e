"""What an update has reported as done survives a power cut, on a host with its own kernel."""

from pathlib import Path

import pytest

from lab.bmc.client import PowerAct
from tests.lab.labs import small_lab
from tests.lab.quick_start import first_stack
from tests.lab.stack import LabStack, marker

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.emulated]
COVERS = ("metalswarm/ssh", "metalswarm/host/job.py", "metalswarm/host/marker.py", "metalswarm/rollout/hooks.py")

SETTING = "net.ipv4.tcp_slow_start_after_idle"
SETTING_FILE = f"/proc/sys/{SETTING.replace('.', '/')}"
# Otherwise the kernel writes all changes within 35 seconds, and a slow test would pass without any sync.
WRITE_ONLY_FOR_A_SYNC = "mount -o remount,commit=1800 / && echo 0 >/proc/sys/vm/dirty_writeback_centisecs && sync"


def update_and_cut_power(stack: LabStack) -> None:
    host = stack.lab.host("n1")
    stack.ssh("n1", WRITE_ONLY_FOR_A_SYNC)
    stack.up().expect()
    assert host.kill()
    host.power(PowerAct.ON)
    host.wait_for_ssh()
    stack.ssh("n1", "systemctl is-system-running --wait", check=False)


def test_the_marker_a_hook_and_a_tuning_profile_survive(pulumi_bin: Path, tmp_path: Path) -> None:
    with small_lab(hosts=1, own_kernel=True) as lab:
        stack = first_stack(lab, tmp_path / "project", pulumi_bin)
        pools = {"new": {"purpose": "ready", "hosts": ["n1"]}}
        stack.fleet = {"inventory": ["inventory.yaml"], "pools": pools}
        stack.ssh("n1", "systemctl disable --now docker.socket docker containerd")  # the lab's image has them
        # The marker gets its own cut, because the sync after a hook would save it too.
        update_and_cut_power(stack)
        assert (marker(stack, "n1")["owner"], marker(stack, "n1")["state"]) == ("metalswarm/dev", "claimed")

        stack.fleet["hooks"] = {"agent": {"after": "ready", "run": "echo setting=1 >>/etc/agent.conf"}}
        stack.fleet["tuning"] = {"busy": {"sysctl": {SETTING: 0}}}
        stack.fleet["pools"]["new"]["tuning"] = "busy"
        update_and_cut_power(stack)
        assert stack.ssh("n1", "cat /etc/agent.conf") == "setting=1"
        assert stack.ssh("n1", "cat /etc/sysctl.d/90-metalswarm.conf") == f"{SETTING} = 0"
        assert stack.ssh("n1", "cat /var/lib/metalswarm/tuning") == f"{SETTING_FILE} 1"
        assert stack.ssh("n1", f"cat {SETTING_FILE}") == "0"
        assert stack.ssh("n1", "find /var/lib/metalswarm -name '.metalswarm.*'") == ""

        status = stack.metalswarm("status", "--stack", "dev", timeout=300)
        assert status.returncode == 0, status.stdout + status.stderr
        # A hook whose record was lost would run again.
        assert set(stack.up("--refresh").expect().changes) == {"same"}
        assert stack.ssh("n1", "cat /etc/agent.conf") == "setting=1"
