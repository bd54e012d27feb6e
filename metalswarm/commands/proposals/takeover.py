"""Conditions under which other hosts take over from a dead one: it is off, and its services may move. No I/O."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from metalswarm.commands.proposals.backups import volumes_on
from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.status.findings import Code
from metalswarm.commands.status.report import FleetStatus
from metalswarm.compose.syntax.constraints import facts_of
from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.spec import HostSpec
from metalswarm.volumes.decisions.pinning import placement_edit
from metalswarm.volumes.spec import Host


@dataclass(frozen=True)
class Precondition:
    """A step that the operator must take before the update can succeed."""

    reason: str
    step: str

    def __str__(self) -> str:
        return f"{self.reason}. Before `pulumi up`, {self.step}"


def propose_fence(draft: Draft, status: FleetStatus, name: str, *, powered_off: bool) -> Iterator[str | Precondition]:
    """Set `fence` for a host that the draft evicts.

    :param powered_off: the operator's word, which counts only without an answer from the BMC.
    """
    host = draft.fleet.hosts.get(name)
    if host is None or not (host.evict or ("hosts", name, "evict") in draft.more):
        return
    bmc_answers = status.hosts[name].power.code in (Code.ON, Code.OFF)
    # The status of a host on hold does not show whether its BMC answers.
    bmc_may_answer = bool(host.hold and host.bmc and not host.fence)
    if powered_off and not bmc_answers:
        draft.more["hosts", name, "fence"] = Fence.CONFIRMED.value
        yield f"{name}: counts as powered off, on your word"
    elif bmc_answers or bmc_may_answer:
        draft.more["hosts", name, "fence"] = Fence.BMC.value
        yield f"{name}: WILL BE POWERED OFF through its BMC before it is replaced"
    elif _is_restored(draft, name) and not host.fence:
        yield Precondition(
            f"{name}: MAY STILL RUN, and no BMC can tell",
            f"disconnect the power of {name}, and run `metalswarm heal {name} --powered-off`",
        )


def name_constraints(draft: Draft, status: FleetStatus, name: str) -> Iterator[Precondition]:
    """Name the placement constraints that would keep the restored services from all other hosts."""
    dead = draft.fleet.hosts.get(name)
    if dead is None or dead.cluster is None or not _is_restored(draft, name):
        return
    members = [host for host in draft.fleet.members(dead.cluster) if host is not dead and not host.given_up]
    hosts = [Host(host.name, facts=facts_of(host)) for host in (*members, *_successors(draft, dead))]
    consumers = [consumer for volume in volumes_on(status, name) for consumer in volume.consumers]
    if edit := placement_edit(draft.fleet.clusters[dead.cluster], consumers, hosts):
        yield Precondition(f"no other host fits the services of {name}", edit)


def _is_restored(draft: Draft, name: str) -> bool:
    return any(entry.startswith(f"{name}/") for entry in draft.more.get(("limits", "restore"), ()))


def _successors(draft: Draft, dead: HostSpec) -> list[HostSpec]:
    """Return the spares that join the pool of a dead host, with the labels of that pool."""
    own = draft.intent.hosts.get(dead.name)
    labels = draft.pool(dead.pool).labels if own and own.labels else dead.labels
    joining = [name for name in draft.pools[dead.pool] if draft.fleet.hosts[name].pool != dead.pool]
    return [replace(dead, name=name, labels=labels) for name in joining]
