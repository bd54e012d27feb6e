"""Decisions about the floating address."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial

from metalswarm.actions import Step
from metalswarm.cluster.verdict import Difference
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.features.contract import Feature, Plan
from metalswarm.features.floating.answers import Candidate, Survey
from metalswarm.features.floating.files import SCRIPT, UNITS, program_of
from metalswarm.features.floating.spec import ADMIT_VRRP, NAME, FloatingSpec, candidates, is_usable
from metalswarm.host.script import revision_of
from metalswarm.settings.spec import Fleet


class Floating(Feature[FloatingSpec, Candidate]):
    name = NAME
    removable = True
    spec_type = FloatingSpec
    revision = revision_of(SCRIPT.text, *UNITS.values())

    def describe(self, old: FloatingSpec | None, new: FloatingSpec | None, *, first: bool) -> Step | None:
        if new is None:
            return Step("the floating address is removed; it stops answering unless another host can hold it")
        if old and replace(old, peers=new.peers) == new:
            return Step("the floating address's list of hosts is updated")
        checks = ", ".join(("the API" if new.api else "Docker", *(f"port {port}" for port in new.ports)))
        address = f"the floating address {new.address} (checks {checks})"
        if old is None:
            return Step(f"keepalived, nftables, arping and conntrack are installed for {address}")
        if old.address != new.address:
            return Step(f"{old.address} stops answering, and is replaced by {address}")
        return Step(f"{address} is updated")

    def describe_outages(self, fleet: Fleet, updates: Mapping[str, StacksUpdate]) -> Iterator[Step]:
        """Announce the updates of services behind the address. Swarm replaces their tasks without a handover."""
        for cluster, update in updates.items():
            if spec := next(iter(candidates(fleet, cluster).values()), None):
                name = fleet.clusters[cluster].name
                for service, ports in update.restarted_host_ports().items():
                    if closed := ", ".join(f"{spec.address}:{port}" for port in spec.ports if str(port) in ports):
                        yield Step(f"{name}: {closed} may fail for a few seconds while service {service} is updated")

    def plan(self, spec: FloatingSpec | None, seen: Candidate) -> Plan:
        differences = tuple(_differences(spec, seen))
        return Plan(differences, next_step=advise_on_rival(seen) if seen.has_rival else "")


def advise_on_rival(holder: Candidate) -> str:
    return (
        f"{ADMIT_VRRP} the cluster's hosts. If the machine with the MAC {holder.other[0].lower()} is not one of them, "
        f"remove {holder.address} from it"
    )


def _differences(spec: FloatingSpec | None, host: Candidate) -> Iterator[Difference]:
    differs = partial(Difference, "floating address")
    if spec is None:
        if host.installed:
            yield differs("installed", "none")
    elif host.address != spec.address:
        yield differs(host.address or "none", spec.address)
    else:
        yield from map(differs, host.fault)
        if host.files != program_of(spec).digest:
            yield differs("its files differ from the configuration")
        if host.has_rival:
            yield differs("a second machine holds it")


def objection(address: str, survey: Survey, *, ours: bool) -> tuple[str, str] | None:
    """Return why a host must not get an address, and what was seen.

    :param ours: another host of the stack has it as its floating address.
    """
    if not (survey.network and is_usable(address, survey.network)):
        return "is outside its networks", f"the host has {', '.join(survey.has) or 'no IPv4 address'}"
    if survey.holds:
        return "is in use", "the host itself has it"
    if survey.other and not ours:
        return "is in use", f"the machine with the MAC {survey.other[0].lower()} answers"
    return None


FEATURE = Floating()
