"""Processor time of a lab's hosts by program. perf takes samples, so it also finds processes that end at once."""

import shutil
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from fnmatch import fnmatchcase
from pathlib import Path

from lab.install import install_packages
from lab.process import output
from lab.spec import LabError, LabSpec

_PERIOD_NANOSECONDS = 2_000_000
# Patterns for the names of threads; the first match counts. Until exec, systemd's children are "8" or "(dockerd)".
_FAMILIES = {
    "apt, dpkg": "apt* dpkg* deb-* http store gpgv sqv frontend *.postin* *.prein* ldconfig update-* py3compile",
    "Docker": "docker* containerd* runc* ip*tables*",
    "Consul": "consul",
    "systemd": "systemd* systemctl (* [0-9] dbus* journalctl",
    "Python": "python* mitogen*",
    "sshd, shells": "sshd* sh bash env timeout",
}
_OTHERS = "others"


@contextmanager
def sampling(spec: LabSpec, samples: Path) -> Iterator[None]:
    """Sample the processes in the lab's control group while the block runs. `perf report -i` reads the file."""
    if not shutil.which("perf"):
        install_packages(["linux-perf"])
    event = ["--all-cpus", "--event=cpu-clock", f"--count={_PERIOD_NANOSECONDS}", f"--cgroup={spec.cgroup}"]
    no_symbols = ["--synth=task", "--no-bpf-event", "--no-buildid", "--no-buildid-cache"]
    # perf starts this command when it samples, and stops when the command's input closes.
    command = ["perf", "record", *event, *no_symbols, f"--output={samples}", "--", "sh", "-c", "echo; exec cat"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as perf:
        assert perf.stdout
        if not perf.stdout.readline():
            raise LabError("perf cannot sample the hosts", seen=perf.communicate(timeout=60)[1])
        try:
            yield
        finally:
            said = perf.communicate(timeout=60)[1]
    if perf.returncode:
        raise LabError("perf has failed", seen=said)


def read_samples(samples: Path) -> dict[str, float]:
    """Return the processor seconds of each program."""
    found = parse_samples(output(["perf", "script", f"--input={samples}", "--fields=comm,period"]))
    if not found:
        raise LabError("perf has found no process of the hosts", seen=str(samples))
    return found


def parse_samples(text: str) -> dict[str, float]:
    """Add up lines with a name and nanoseconds. The busiest program comes first."""
    nanoseconds: Counter[str] = Counter()
    for name, period in (line.strip().rsplit(maxsplit=1) for line in text.splitlines()):
        nanoseconds[name] += int(period)
    return {name: total / 1e9 for name, total in nanoseconds.most_common()}


def by_family(programs: dict[str, float]) -> dict[str, float]:
    """Add up the seconds of programs that belong together."""
    seconds = dict.fromkeys((*_FAMILIES, _OTHERS), 0.0)
    for name, used in programs.items():
        families = (family for family, names in _FAMILIES.items() for one in names.split() if fnmatchcase(name, one))
        seconds[next(families, _OTHERS)] += used
    return seconds
