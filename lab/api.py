"""Virtual lab as one object: start, stop, its hosts, and the inventory that describes it."""

import os
import shutil
import signal
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from enum import StrEnum
from pathlib import Path

from lab.bmc.client import BmcLogin, ensure_login
from lab.bmc.service import certificate_of
from lab.host import HostStatus, LabHost
from lab.image import ensure_image, image_path, remove_image
from lab.install import missing
from lab.machine.emulator import identity_of
from lab.machine.modern import is_modern, login_of
from lab.machine.power import prepare_machine
from lab.machine.system import remove_cgroups
from lab.mirror import ensure_mirror, mirror_daemon
from lab.network import ensure_network, remove_network
from lab.own_kernel import ensure_own_kernel
from lab.process import locked, output, put_link, running
from lab.register import add_lab, other_lab, remove_lab
from lab.router import ensure_router, remove_router
from lab.spec import LabError, LabSpec, lab_file, read_lab, refuse_other_lab, write_lab
from lab.switch import ensure_switch, remove_switch
from metalswarm.wait import Run

_PROGRAMS = ("ipmi_sim", "lab.bmc.service", "lab.machine.mainboard", "lab.mirror", "lab.router")
"""Programs and Python modules of a lab's daemons."""


class Part(StrEnum):
    """Part of a lab; `up` builds them in this order, `down` removes them in reverse."""

    IMAGE = "image"
    NETWORK = "network"
    MIRROR = "mirror"
    BMCS = "bmcs"


class Lab:
    """Lab of virtual hosts, described by its spec."""

    def __init__(self, spec: LabSpec, run: Run) -> None:
        self.spec = spec
        self._run = run
        # Hosts start many programs that take a moment each; their progress is not shown.
        self._quiet = replace(run, progress=lambda line: None)

    @classmethod
    def from_spec(cls, spec: LabSpec | None = None, *, run: Run | None = None) -> Lab:
        return cls(spec or LabSpec(), run or Run())

    @property
    def ssh_key(self) -> Path:
        return self.spec.key

    @property
    def bmc_login(self) -> BmcLogin:
        return ensure_login(self.spec.bmc_login)

    def host(self, name: str) -> LabHost:
        return LabHost(self.spec, self.spec.machine(name), self._quiet)

    @property
    def hosts(self) -> tuple[LabHost, ...]:
        return tuple(LabHost(self.spec, machine, self._quiet) for machine in self.spec.machines)

    def status(self) -> tuple[HostStatus, ...]:
        """Read the state of all hosts at the same time."""
        with ThreadPoolExecutor(max_workers=16) as pool:
            return tuple(pool.map(LabHost.status, self.hosts))

    def up(self, parts: Iterable[Part] = tuple(Part)) -> list[Part]:
        """Build what is missing, and return the parts that were changed. New hosts are off; others keep their power.

        :raises LabError: a part cannot be built, or the folder belongs to a lab with another description.
        """
        wanted = set(parts)
        changed = []
        self._refuse_without_root()
        self._refuse_without_packages()
        with self._locked():
            if stands := read_lab(self.spec.directory):
                refuse_other_lab(stands, self.spec, next_step="describe it as it was made, or take it down first")
            if wanted != {Part.IMAGE}:
                add_lab(self.spec)
            write_lab(self.spec)
            for part in (part for part in Part if part in wanted):
                self._run.progress(f"lab {self.spec.name}: {part}")
                if self._part_up(part):
                    changed.append(part)
        return changed

    def down(self, parts: Iterable[Part] = tuple(Part), *, keep: bool = False) -> list[Part]:
        """Remove parts in whatever state they are, and return those that existed.

        Hosts need NETWORK and BMCS, so removing one of them switches all hosts off. When all parts but the image are
        removed, the lab's folder is removed too. Other labs may use the image. A lab of the same name in another
        folder stays up; then nothing of this one is.

        :param keep: keep disks, keys and counters for the next `up`.
        """
        wanted = set(parts)
        changed: list[Part] = []
        self._refuse_without_root()
        with self._locked():
            foreign = other_lab(self.spec) is not None
            for part in (part for part in reversed(Part) if part in wanted and part is not Part.IMAGE and not foreign):
                self._run.progress(f"lab {self.spec.name}: {part} down")
                if self._part_down(part):
                    changed.append(part)
            if wanted >= {Part.NETWORK, Part.MIRROR, Part.BMCS}:
                if not foreign:
                    self._kill_unrecorded()
                    remove_cgroups(self.spec.cgroup)
                    remove_lab(self.spec)
                if not keep and lab_file(self.spec.directory).exists():
                    shutil.rmtree(self.spec.directory)
                if not self.spec.directory.exists():
                    self._lock.unlink()
            if wanted == {Part.IMAGE} and remove_image(self.spec.cache, self.spec.system):
                changed.append(Part.IMAGE)
        return changed

    def _part_up(self, part: Part) -> bool:
        if part is Part.IMAGE:
            known = image_path(self.spec.cache, self.spec.system).exists()
            ensure_image(self.spec.cache, self.spec.system, self._run)
            return not known
        if part is Part.NETWORK:
            return ensure_network(self.spec) | ensure_switch(self.spec, self._run) | ensure_router(self.spec, self._run)
        if part is Part.MIRROR:
            return ensure_mirror(self.spec, self._run)
        _ensure_key(self.spec.key, f"metalswarm-{self.spec.name}")
        ensure_login(self.spec.bmc_login)
        self._link_system()
        started = False
        for host in self.hosts:
            prepare_machine(self.spec, host.spec)
            started |= host.plug()
        return started

    def _link_system(self) -> None:
        """Link to the base system of the next network installs, and to the kernel of hosts that have their own."""
        image = ensure_image(self.spec.cache, self.spec.system, self._run)
        if self.spec.own_kernel:
            kernel, image = ensure_own_kernel(self.spec, self._run)
            put_link(self.spec.directory / "kernel", kernel)
        put_link(self.spec.directory / "image", image)

    def _part_down(self, part: Part) -> bool:
        changed = False
        if part in (Part.NETWORK, Part.BMCS):
            for host in self.hosts:
                # The BMC first: it could switch the host on again.
                changed |= part is Part.BMCS and host.unplug()
                changed |= host.kill()
        if part is Part.NETWORK:
            remove_switch(self.spec, self._quiet)
            remove_router(self.spec, self._quiet)
            return remove_network(self.spec) or changed
        if part is Part.MIRROR:
            return mirror_daemon(self.spec).stop(self._quiet)
        return changed

    def _kill_unrecorded(self) -> None:
        """Kill daemons that an interrupted `up` has not recorded; the lab's folder is among their arguments."""
        for process in running(self.spec.directory, _PROGRAMS):
            process.signal(signal.SIGKILL)

    @property
    def _lock(self) -> Path:
        return self.spec.directory.with_name(self.spec.directory.name + ".lock")

    @staticmethod
    def _refuse_without_root() -> None:
        if os.geteuid() != 0:
            raise LabError("a lab needs root", next_step="it makes namespaces, links and mounts; run this as root")

    def _refuse_without_packages(self) -> None:
        if lacking := missing(emulated=self.spec.emulated):
            install = f"metalswarm lab{' --uefi 1' if self.spec.emulated else ''} install"
            raise LabError(f"Debian packages are missing: {' '.join(lacking)}", next_step=install)

    @contextmanager
    def _locked(self) -> Iterator[None]:
        with locked(self._lock, on_wait=lambda: self._run.progress("waiting for another lab command to end")):
            yield

    def redfish(self, name: str, *, protocol: str = "redfish") -> dict[str, object]:
        """Describe a host's Redfish BMC as an inventory file does, with the fingerprint of its certificate.

        :param protocol: redfish, or auto.
        """
        host = self.spec.machine(name)
        ports = {"port": host.redfish_port}
        if protocol == "auto":
            ports = {"port": host.bmc_port, "redfish_port": host.redfish_port}
        pin = certificate_of(host).fingerprint
        return {"address": str(host.bmc), "protocol": protocol, **ports, "fingerprint": pin}

    def inventory(self, *, profile: str = "default") -> dict[str, object]:
        """Describe the lab as an inventory file does.

        :param profile: credential profile of SSH key and BMC login.
        """
        return {
            "defaults": {
                "ssh": {"user": "root", "port": 22, "key": profile},
                "bmc": {"protocol": "ipmi", "port": self.spec.bmc_port, "credentials": profile},
                "blank": True,
            },
            "hosts": {
                host.name: {
                    "address": str(host.address),
                    "bmc": str(host.bmc),
                    "macs": list(host.macs),
                    **(identity_of(host) if host.firmware else {}),
                    **({"ssh": {"user": login_of(host), "sudo": True}} if is_modern(host.machine_directory) else {}),
                }
                for host in self.spec.machines
            },
        }


def _ensure_key(path: Path, comment: str) -> None:
    """Make the SSH key pair for root on every host, unless it exists."""
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        new = path.with_name(path.name + ".new")
        for leftover in (new, new.with_suffix(".new.pub")):
            leftover.unlink(missing_ok=True)
        output(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", comment, "-f", str(new)])
        Path(f"{new}.pub").rename(path.with_suffix(".pub"))
        new.rename(path)
