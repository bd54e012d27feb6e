"""Processor time of this machine, divided between the hosts of a lab and everything else."""

import os
from dataclasses import dataclass
from pathlib import Path

from lab.machine.system import cgroups_of
from lab.spec import LabError, LabSpec


@dataclass(frozen=True)
class Used:
    """Processor seconds.

    :ivar rest: mostly those of the tool; also of the mirror, the BMCs and the delay.
    """

    hosts: float
    rest: float

    def __str__(self) -> str:
        return f"processor time {self.hosts:.1f} s on the hosts, {self.rest:.1f} s elsewhere"

    def __sub__(self, before: Used) -> Used:
        return Used(self.hosts - before.hosts, self.rest - before.rest)


def read_used(spec: LabSpec) -> Used:
    """Read the counters. Only their difference means something, and only while no host is switched off."""
    hosts = sum(_seconds(cgroups_of(spec.cgroup, machine.name)) for machine in spec.machines)
    user, nice, system, _, _, interrupts, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    return Used(hosts, (user + nice + system + interrupts + soft) / os.sysconf("SC_CLK_TCK") - hosts)


def _seconds(groups: list[Path]) -> float:
    for group in groups:
        if (group / "cpuacct.usage").exists():
            return int((group / "cpuacct.usage").read_text()) / 1e9
        if (group / "cgroup.controllers").exists():
            return int(dict(map(str.split, (group / "cpu.stat").read_text().splitlines()))["usage_usec"]) / 1e6
    raise LabError("no control group counts the processor time of a host", seen=", ".join(map(str, groups)))
