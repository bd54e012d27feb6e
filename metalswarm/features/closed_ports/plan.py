"""Decisions about the closed ports of a host."""

from collections.abc import Collection, Iterator, Mapping

from metalswarm.actions import Step
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.features.closed_ports.files import Installed, program_of
from metalswarm.features.closed_ports.spec import NAME, ClosedPorts, addresses_in, bmc_entries, member_entries
from metalswarm.features.contract import Member, Plan
from metalswarm.features.program_plan import ProgramFeature
from metalswarm.host.program import ProgramState
from metalswarm.settings.spec import Fleet

# It gets each kind of rule, so any change of their text gives a new revision.
_SAMPLE = ClosedPorts(True, ("2377/tcp", "1/udp"), ("8501/tcp", "9443/tcp"), ("3/tcp",), (), ("::1",), ("::2",))


class ClosedPortsFeature(ProgramFeature[ClosedPorts]):
    name = NAME
    subject = "closed ports"
    spec_type = ClosedPorts
    revision = program_of(_SAMPLE).revision

    def describe(self, old: ClosedPorts | None, new: ClosedPorts | None, *, first: bool) -> Step | None:
        """Leave the default to the lines of a join or departure. Other features name the ports that they add."""
        if new is None:
            return None
        if not new.enabled:
            return Step("the cluster's ports are open to everyone (`closed_ports.enabled: false`)")
        exceptions = _exceptions(new)
        if old and old.enabled and _exceptions(old) == exceptions:
            is_same = (old.apis, old.interface) == (new.apis, new.interface)
            return None if is_same else Step("the closed ports follow the new settings of the cluster")
        if first and not exceptions:
            return None
        closed = "containers" if new.has_firewall else "strangers and containers"
        kept = "; the APIs and consoles stay open only to this workstation, and `metalswarm context` adds one"
        apis = "" if new.has_firewall else kept
        return Step(f"the cluster's ports are closed to {closed} (no service restarts){apis}{exceptions}")

    def describe_services(self, old: Fleet, new: Fleet, updates: Mapping[str, StacksUpdate]) -> Iterator[Step]:
        if bmc_entries(old) != bmc_entries(new):
            for id_, cluster in new.clusters.items():
                if id_ in old.clusters and {*old.clusters[id_].hosts} == {*cluster.hosts}:
                    yield Step(f"{cluster.name}: its hosts get the new list of BMCs that containers must not reach")

    def plan(self, spec: ClosedPorts | None, seen: ProgramState) -> Plan:
        return super().plan(spec if spec and spec.enabled else None, seen)


def _exceptions(spec: ClosedPorts) -> str:
    parts = {"the APIs are open to": spec.admins, "all are open to": spec.members, "containers reach": spec.containers}
    return "".join(f"; {text} {', '.join(values)}" for text, values in parts.items() if values)


def compare(spec: ClosedPorts, found: Installed) -> Iterator[str]:
    """Yield the differences between the files and rules of a host and its spec."""
    yield from found.fault
    if found.files != program_of(spec).digest or found.interface != spec.interface:
        yield "their rules, script or units differ from the configuration"


def compare_list(fleet: Fleet, cluster: str, saved: Mapping[str, Member], found: Installed) -> Iterator[str]:
    """Yield the changes of members that a host has missed. The next update sends those that are not in the state yet.

    :param saved: the members of all clusters in the state.
    """
    wanted = {host.name: (cluster, host.access.address) for host in fleet.members(cluster)}
    stay = {name: one.address for name, one in saved.items() if (one.cluster, one.address) == wanted.get(name)}
    has = {*found.entry, *member_entries(found.learned)}
    if lacking := member_entries(stay.values()) - has:
        yield f"they are closed to the members at {_addresses(lacking)}"
    elif reached := bmc_entries(fleet, stay) - has:
        yield f"containers reach the BMCs at {_addresses(reached)}"
    known = member_entries(addresses_in(fleet, fleet.clusters).union(*(one.addresses for one in saved.values())))
    if gone := {entry for entry in found.entry if entry.startswith("member ")} - known:
        yield f"they are open to the former members at {_addresses(gone)}"


def _addresses(entries: Collection[str]) -> str:
    return ", ".join(sorted({entry.split()[1] for entry in entries}))


FEATURE = ClosedPortsFeature()
