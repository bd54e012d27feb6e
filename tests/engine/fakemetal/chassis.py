"""A BMC that remembers, and what a host's system shows after each boot."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict
from typing import Any

from metalswarm.bmc.interface import BootDevice, BootTarget, Power
from metalswarm.errors import HostError, HostFault
from metalswarm.host.marker import Marker, MarkerState
from metalswarm.host.spec import ReadyResult, ReadySpec
from metalswarm.machine.plan import MissingMarker
from metalswarm.settings.access import Access, BmcAddress
from tests.engine.fakemetal.world import change, refresh, step


class Bmcs:
    """Stands in for the pool of BMC sessions."""

    @contextmanager
    def open(self, address: BmcAddress, *, deadline: object) -> Iterator[_Session]:
        yield _Session(address.host)


class _Session:
    def __init__(self, host: str) -> None:
        self._host = host

    def guid(self) -> str:
        return f"guid of {self._host}"

    def power(self) -> Power:
        return Power(refresh()["hosts"].get(self._host, {}).get("power", "off"))

    def power_on(self) -> None:
        if self.power() is Power.OFF:
            self._boot("on")

    def power_off(self, *, soft: float) -> None:
        with change(self._host) as (_, host):
            if host["power"] == "on":
                host["acts"].append("off")
            host["power"] = "off"
        step(self._host, "power is off")

    def power_cycle(self) -> None:
        self._boot("cycle")

    def boot_device(self) -> BootDevice:
        host = refresh()["hosts"].get(self._host, {})
        return BootDevice(BootTarget(host.get("target", "default")), bool(host.get("once")), False)

    def set_boot_device(self, target: BootTarget, *, once: bool, efi: bool | None) -> None:
        with change(self._host) as (_, host):
            host["target"], host["once"] = target.value, once
        step(self._host, f"boot device is {target.value}")

    def _boot(self, apply: str) -> None:
        with change(self._host) as (_, host):
            host["acts"].append(apply)
            host["power"] = "on"
            if host["target"] == "pxe":
                host["installs"] += 1
                host["disk"] = {"machine_id": f"m{host['installs']}", "marker": None, "engine": None, "node": None}
            if host["once"]:
                host["target"], host["once"] = "default", False
        step(self._host, f"power was {apply}")


def system(host: str) -> dict[str, Any]:
    """What runs on the host.

    :raises HostError: nothing does.
    """
    found = refresh()["hosts"].get(host, {})
    if found.get("power") != "on" or not found.get("disk"):
        raise HostError("does not answer", fault=HostFault.UNREACHABLE, host=host)
    disk: dict[str, Any] = found["disk"]
    return disk


def observe_marker(ctx: object, access: Access, **_: object) -> Marker | MissingMarker:
    try:
        text = system(access.host)["marker"]
    except HostError:
        return MissingMarker.UNREACHABLE
    return Marker(**{**text, "state": MarkerState(text["state"])}) if text else MissingMarker.ABSENT


def make_ready(
    ctx: object, access: Access, spec: ReadySpec, *, prove: Callable[[ReadyResult], None] | None = None
) -> ReadyResult:
    disk = system(spec.host)
    seen = observe_marker(ctx, access)
    if isinstance(seen, Marker) and seen.generation < spec.generation:
        raise HostError("the old system answers", fault=HostFault.OLD_SYSTEM, host=spec.host)
    machine = disk["machine_id"]
    report = ReadyResult(
        host_key=f"ssh-ed25519 {machine}",
        machine_id=machine,
        os="debian-12",
        family="debian",
        kernel="6.1",
        arch="x86_64",
        cpus=2,
        memory=1024,
        serial=None,
        uuid=None,
        generation=spec.generation,
        incarnation=spec.incarnation,
    )
    if prove is not None:
        prove(report)
    mark = Marker(spec.owner, spec.host, spec.generation, spec.incarnation, MarkerState.CLAIMED, False, machine)
    with change(spec.host) as (_, host):
        host["disk"]["marker"] = asdict(mark)
    step(spec.host, "marker is claimed")
    return report


def release_host(ctx: object, access: Access, spec: ReadySpec, *, wipe: bool) -> bool:
    system(spec.host)
    if os.environ.get("BROKEN_RELEASE") == spec.host:
        raise HostError("its disk is read-only", fault=HostFault.NOT_READY, host=spec.host)
    with change(spec.host) as (_, host):
        host["disk"]["marker"] |= {"state": "released", "wipe": wipe}
    step(spec.host, "marker is released")
    return True
