"""Power of a machine without its BMC: preparation, state, and a pulled plug."""

import signal
import sys

from lab.machine.system import remove_cgroups, thaw_cgroups
from lab.process import ProcessId, namespaced, output, replace_file
from lab.spec import CHECKOUT, HostSpec, LabError, LabSpec
from metalswarm.wait import Pending, Run, wait_until

_OFF_SECONDS = 30.0


def prepare_machine(lab: LabSpec, host: HostSpec) -> None:
    """Write the programs with which the BMC starts the machine, and silences it before a power cut or a reset."""
    host.machine_directory.mkdir(parents=True, exist_ok=True)
    command = [sys.executable, "-m", "lab.machine.mainboard", str(lab.directory), host.name]
    script = f"#!/bin/sh\ncd /\nPYTHONPATH={CHECKOUT} exec {' '.join(namespaced(command))}\n"
    replace_file(host.machine_directory / "mainboard", script, 0o755)
    replace_file(host.machine_directory / "disconnect", f"#!/bin/sh\n{_disconnect(lab, host)}\n", 0o755)


def _disconnect(lab: LabSpec, host: HostSpec) -> str:
    """Return a shell command. A shared kernel outlives the machine, and would close its connections in good order."""
    return f"ip -netns {lab.switch} link delete {host.name} 2>/dev/null || true"


def is_on(host: HostSpec) -> bool:
    return _power(host) is not None


def pull_power(lab: LabSpec, host: HostSpec, run: Run) -> bool:
    """Kill the machine and remove its control groups; True when it was on."""
    power = _power(host)
    if power:
        output(["sh", "-c", _disconnect(lab, host)])
        leader = _leader(host)
        if not (leader and leader.signal(signal.SIGKILL)):
            power.signal(signal.SIGKILL)
        thaw_cgroups(lab.cgroup, host.name)
        wait_until(
            "power is off",
            lambda: Pending(f"process {power.pid} runs") if power.alive else True,
            deadline=run.deadline(_OFF_SECONDS),
            fail=lambda what, seen: LabError("the machine does not end", seen=seen),
            interval=0.02,
            host=host.name,
        )
    remove_cgroups(lab.cgroup, host.name)
    return power is not None


def _power(host: HostSpec) -> ProcessId | None:
    """Find the process that is the machine's power; see lab/bmc/chassis.sh."""
    return ProcessId.read(host.machine_directory / "power")


def _leader(host: HostSpec) -> ProcessId | None:
    """Find the first process of the machine's namespaces."""
    try:
        return ProcessId.of(int((host.machine_directory / "leader").read_text()))
    except FileNotFoundError, ValueError:
        return None
