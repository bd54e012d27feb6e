"""Labs for tests: names and networks that no other lab has, a clean state, and what a failed test leaves."""

import fcntl
import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

import psutil
import pytest

from lab.api import Lab
from lab.host import SSH_OPTIONS
from lab.install import missing
from lab.machine.modern import is_modern
from lab.modern import make_modern
from lab.process import output
from lab.spec import LabSpec, System, read_lab
from tests.engine.project import CHECKOUT

STANDING: list[LabSpec] = []
"""The labs that this test run has up."""


def current_test() -> tuple[str, str]:
    """Name the test that runs now: its module, and itself as a file name."""
    path, _, test = os.environ.get("PYTEST_CURRENT_TEST", "bench::run (call)").rpartition(" ")[0].partition("::")
    return Path(path).stem, re.sub(r"[^\w.-]+", "-", test)


def kept_logs() -> Path:
    """Name the folder for the logs of the test that runs now."""
    return CHECKOUT.joinpath(".metalswarm", "failed", *current_test())


def keep_logs() -> None:
    """Copy the logs of all running labs; each host's journal becomes text."""
    for lab in STANDING:
        folder = kept_logs() / lab.name
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        for log in (*lab.directory.glob("*/*.log"), *lab.directory.glob("hosts/*/*/*.log")):
            if log.stat().st_size:
                shutil.copy(log, folder / "-".join(log.relative_to(lab.directory).parts))
        for host in lab.machines:
            journal = host.machine_directory / "disk" / "upper" / "var" / "log" / "journal"
            if journal.exists():
                with (folder / f"{host.name}-journal.log").open("wb") as text:
                    command = ["journalctl", "--quiet", "--no-pager", "--directory", str(journal)]
                    subprocess.run(command, stdout=text, stderr=subprocess.STDOUT, check=False)


_SLOTS = Path("/run/lock")


@contextmanager
def free_slot(keeper: str = "") -> Iterator[LabSpec]:
    """Reserve a name, a folder, a subnet and BMC addresses that no other lab of tests has.

    The kernel frees them when this process dies. The lab of a run that was killed is removed first.

    :param keeper: test module whose kept lab is wanted, if there is one; see :func:`keep_lab`.
    """
    specs = [_spec(number) for number in range(1, 100)]
    kept = [spec for spec in specs if keeper and _keeper(spec.directory) == keeper]
    for spec in (*kept, *specs):
        with (_SLOTS / f"metalswarm-{spec.name}.slot").open("a+") as slot:
            try:
                fcntl.flock(slot, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            slot.seek(0)
            last = Path(slot.read() or spec.directory)
            if spec not in kept:
                if _keeper(last):
                    continue
                Lab.from_spec(read_lab(last) or replace(spec, directory=last)).down()
                slot.truncate(0)
                slot.write(str(spec.directory))
                slot.flush()
            yield spec
            return
    raise RuntimeError("99 labs of tests at once on one machine")


def keep_lab(spec: LabSpec, keeper: str) -> None:
    """Keep a lab for the next run of a test module, until `metalswarm lab --name <name> down`."""
    _keeper_file(spec.directory).write_text(keeper)


def _spec(number: int) -> LabSpec:
    name = f"test{number:02}"
    return LabSpec(
        name=name,
        subnet=IPv4Network(f"10.76.{number}.0/24"),
        bmc_base=IPv4Address(f"127.76.{number}.10"),  # a BMC's address ends like its host's
        directory=CHECKOUT / ".metalswarm" / name,
    )


def _keeper_file(directory: Path) -> Path:
    return directory / "kept-for"


def _keeper(directory: Path) -> str:
    """Name the module that a lab is kept for; empty for a lab that may go."""
    file = _keeper_file(directory)
    return file.read_text() if file.exists() else ""


@contextmanager
def small_lab(
    *,
    hosts: int = 3,
    bmc_port: int = LabSpec.bmc_port,
    redfish_port: int = 0,
    bios: int = 0,
    uefi: int = 0,
    redundant: bool = False,
    own_kernel: bool = False,
    routed: bool = False,
    system: System = LabSpec.system,
    modern: Sequence[str] = (),
) -> Iterator[Lab]:
    """Start a lab with networks of its own, all hosts off, and remove it at the end.

    With METALSWARM_TEST_LAB=keep it stays, and the next such run of the test module continues with it.

    :param own_kernel: the hosts run User-mode Linux, so that ingress ports and virtual addresses work.
    :param routed: the hosts have public addresses in different subnets; see :mod:`lab.router`.
    :param modern: hosts of the lab's second kind. With METALSWARM_TEST_MODERN=no, they are ordinary hosts.
    """
    if os.geteuid() != 0:
        pytest.skip("a lab needs root")
    if lacking := missing(emulated=bios + uefi > 0):
        pytest.skip(f"a lab needs the Debian packages {' '.join(lacking)}: metalswarm lab --uefi 1 install")
    keeper = current_test()[0] if os.environ.get("METALSWARM_TEST_LAB") == "keep" else ""
    with free_slot(keeper) as slot:
        ports = {"bmc_port": bmc_port, "redfish_port": redfish_port}
        kinds = {"bios": bios, "uefi": uefi, "redundant": redundant, "own_kernel": own_kernel, "routed": routed}
        lab = Lab.from_spec(replace(slot, hosts=hosts, **ports, **kinds, system=system))
        STANDING.append(lab.spec)
        try:
            lab.up()
            if modern and os.environ.get("METALSWARM_TEST_MODERN") != "no":
                make_modern(lab.spec, modern)
            with no_answers_to_containers(lab.spec):
                yield lab
            _check_modern_engines(lab.spec)
        except BaseException:
            keep_logs()
            raise
        finally:
            if keeper:
                keep_lab(lab.spec, keeper)
            else:
                STANDING.remove(lab.spec)
                lab.down()


@contextmanager
def no_answers_to_containers(spec: LabSpec) -> Iterator[None]:
    """Keep this machine from answering a container's own address, to which only its default route leads.

    While Docker Engine restarts, the replies of a published port may keep that address.
    """
    rule = ["from", str(spec.mirror_address), "to", "172.16.0.0/12", "prohibit"]
    output(["ip", "rule", "add", *rule])
    try:
        yield
    finally:
        output(["ip", "rule", "delete", *rule])


def _check_modern_engines(spec: LabSpec) -> None:
    """Fail if `docker.version` has given a modern host Debian's engine, with which its test proves too little."""
    for directory in filter(is_modern, (host.machine_directory for host in spec.machines)):
        data = directory / "disk" / "docker"
        if (data / "volumes").exists():
            assert (data / "containerd-root").exists(), f"{directory} did not get containerd's image store"


def fresh_hosts(lab: Lab) -> Lab:
    """Switch all hosts off, empty their disks, start their BMCs, and clear faults, counters and boot devices."""
    for host in lab.hosts:
        host.kill()
        shutil.rmtree(host.spec.machine_directory / "disk", ignore_errors=True)
        (host.spec.machine_directory / "installs.json").unlink(missing_ok=True)
        host.plug()
        host.clear_faults()
        host.set_boot("none")
    return lab


def _lines(*argv: str) -> set[str]:
    return set(subprocess.run(argv, check=True, capture_output=True, text=True).stdout.splitlines())


def traces(mark: str) -> dict[str, set[str]]:
    """List everything on this machine that a lab may have made, by kind.

    :param mark: text in the lab's names and paths.
    """
    processes = {
        arguments
        for arguments in command_lines()
        if mark in arguments and ("ipmi_sim" in arguments or "nspawn" in arguments or "-m lab." in arguments)
    }
    return {
        "namespaces": {line for line in _lines("ip", "netns", "list") if mark in line},
        "links": {line for line in _lines("ip", "-brief", "link") if mark in line},
        "mounts": {line for line in Path("/proc/mounts").read_text().splitlines() if mark in line},
        "control groups": _paths_named("/sys/fs/cgroup", mark),
        "nspawn": _paths_named("/run/systemd", mark),
        "processes": processes,
        "packet filter": {line for line in _lines("iptables-save") if not line.startswith(("#", ":"))},
        "forwarding": _lines("sysctl", "net.ipv4.ip_forward", "fs.inotify.max_user_instances"),
    }


def command_lines() -> list[str]:
    """Return the arguments of each process that does not end meanwhile."""
    found = []
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            found.append(" ".join(process.cmdline()))
    return found


def _paths_named(root: str, mark: str) -> set[str]:
    """Unlike `Path.glob`, `os.walk` passes over the directories that another lab removes meanwhile."""
    return {f"{at}/{name}" for at, folders, files in os.walk(root) for name in (*folders, *files) if mark in name}


def ssh(lab: Lab, name: str, command: str, *, seconds: float = 30) -> str:
    """Run a command on a host as root and return its output."""
    options = ["ConnectTimeout=30", *SSH_OPTIONS]
    address = str(lab.spec.machine(name).address)
    return subprocess.run(
        ["ssh", "-i", str(lab.ssh_key), *(f"-o{option}" for option in options), f"root@{address}", command],
        check=True,
        capture_output=True,
        text=True,
        timeout=max(seconds, 240) if lab.spec.own_kernel else seconds,
    ).stdout.strip()


def host_identity(lab: Lab, name: str) -> dict[str, str]:
    """Read what a new installation changes (machine id, host key) and what a boot changes (boot id)."""
    return {
        "machine id": ssh(lab, name, "cat /etc/machine-id"),
        "host key": ssh(lab, name, "cat /etc/ssh/ssh_host_ed25519_key.pub"),
        "boot id": ssh(lab, name, "cat /proc/sys/kernel/random/boot_id"),
    }
