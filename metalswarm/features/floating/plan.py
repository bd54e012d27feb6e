"""Decisions about the floating address."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from metalswarm.actions import Line
from metalswarm.compose.changes import StacksUpdate
from metalswarm.features.contract import Feature, Plan
from metalswarm.features.floating.files import digest
from metalswarm.features.floating.spec import NAME, FloatingSpec, candidates, is_usable
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet

Seen = Mapping[str, list[str]]
"""The lines that `floating.sh` prints, by their first word. Any other word has an empty list."""


class Floating(Feature[FloatingSpec, Seen]):
    name = NAME
    removable = True

    def stored(self, props: Mapping[str, Any]) -> FloatingSpec | None:
        value = props.get(self.key, {}).get(NAME)
        return decode(FloatingSpec, value) if value else None

    def describe(self, old: FloatingSpec | None, new: FloatingSpec | None, *, first: bool) -> Line | None:
        if new is None:
            return Line("the floating address is removed; it stops answering unless another host can hold it")
        if old and replace(old, peers=new.peers) == new:
            return Line("the floating address's list of hosts is updated")
        checks = ", ".join(("the API" if new.api else "Docker", *(f"port {port}" for port in new.ports)))
        address = f"the floating address {new.address} (checks {checks})"
        if old is None:
            return Line(f"keepalived, nftables, arping and conntrack are installed for {address}")
        if old.address != new.address:
            return Line(f"{old.address} stops answering, and is replaced by {address}")
        return Line(f"{address} is updated")

    def describe_outages(self, fleet: Fleet, updates: Mapping[str, StacksUpdate]) -> Iterator[Line]:
        """Announce the updates of services behind the address. Swarm replaces their tasks without a handover."""
        for cluster, update in updates.items():
            if spec := next(iter(candidates(fleet, cluster).values()), None):
                name = fleet.clusters[cluster].name
                for service, ports in update.restarted_host_ports().items():
                    if closed := ", ".join(f"{spec.address}:{port}" for port in spec.ports if str(port) in ports):
                        yield Line(f"{name}: {closed} may fail for a few seconds while service {service} is updated")

    def plan(self, spec: FloatingSpec | None, seen: Seen) -> Plan:
        if spec is None:
            lines = ["installed; wanted: none"] if seen.get("installed") else []
        elif seen["address"] != [spec.address]:
            lines = [f"{''.join(seen['address']) or 'none'}; wanted: {spec.address}"]
        else:
            same = seen["files"] == [digest(spec)]
            lines = [*seen["fault"], *([] if same else ["its files differ from the configuration"])]
        return Plan(tuple(f"floating address: {line}" for line in lines))


def objection(address: str, survey: Seen, *, ours: bool) -> tuple[str, str] | None:
    """Return why a host must not get an address, and what was seen.

    :param ours: another host of the stack has it as its floating address.
    """
    if not any(is_usable(address, network) for network in survey["network"]):
        return "is outside its networks", f"the host has {', '.join(survey['has']) or 'no IPv4 address'}"
    if survey["holds"]:
        return "is in use", "the host itself has it"
    if survey["other"] and not ours:
        return "is in use", f"the machine with the MAC {survey['other'][0].lower()} answers"
    return None


FEATURE = Floating()
