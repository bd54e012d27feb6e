"""Membership of a cluster, and the rules that refuse an unsafe change of it."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, fields
from enum import StrEnum

from metalswarm.settings.spec import EngineRule, Fleet

# More voters slow every write and add no safety worth it (Swarm administration guide, Consul reference architecture).
SIZES = (1, 3, 5, 7)


def majority(members: int) -> int:
    """Return the number of voters that must agree."""
    return members // 2 + 1


def tolerance(members: int) -> int:
    """Return the number of voters that may fail without losing the majority."""
    return max(0, (members - 1) // 2)


def may_remove(members: Collection[str], alive: Collection[str], removing: Collection[str]) -> bool:
    """Return True if `removing` can be removed one at a time, failed voters first, with a majority at every step.

    :param members: current voters, by name or id.
    :param alive: voters that answer.
    :param removing: voters to remove, running or not; other names are ignored.
    """
    now, up, out = set(members), set(alive) & set(members), set(removing) & set(members)
    if not out:
        return True
    left = now - out
    # Each removal of a running voter lowers the margin, so checking the first and the last step is enough.
    return bool(left) and len(up) >= majority(len(now)) and len(up & left) >= majority(len(left))


def may_restart(members: Collection[str], alive: Collection[str], restarting: str) -> bool:
    """Return True if a voter can restart while the others keep the majority.

    Fewer than three voters tolerate no failure. Their restart always interrupts the cluster, and is allowed.

    :param members: current voters, by name or id.
    :param alive: voters that answer.
    """
    up = set(alive) & set(members)
    if len(members) < 3 or restarting not in up:
        return True
    return len(up - {restarting}) >= majority(len(members))


@dataclass(frozen=True)
class Member:
    """One host of a cluster.

    :ivar generation: an increase reinstalls the host.
    :ivar down: on hold or lost; counts as failed.
    :ivar kept: its Docker Engine keeps the configuration that it has.
    :ivar evicted: on hold, and removed from the cluster until the hold ends.
    :ivar held: on hold; Metalswarm changes nothing on it.
    :ivar rack: its failure domain, or empty.
    """

    address: str
    generation: int
    manager: bool
    consul_server: bool
    container_manager: bool
    down: bool
    kept: bool = False
    evicted: bool = False
    held: bool = False
    rack: str = ""


@dataclass(frozen=True)
class Birth:
    """Settings that are fixed when the cluster is created."""

    address_pool: str
    subnet_size: int
    data_path_port: int
    interface: str | None
    datacenter: str
    private_network: str = ""


@dataclass(frozen=True)
class Membership:
    """The hosts of a cluster and their roles."""

    cluster: str
    birth: Birth
    members: Mapping[str, Member]

    @property
    def managers(self) -> frozenset[str]:
        return frozenset(name for name, member in self.members.items() if member.manager)

    @property
    def consul_servers(self) -> frozenset[str]:
        return frozenset(name for name, member in self.members.items() if member.consul_server)

    def up(self, names: Collection[str]) -> frozenset[str]:
        """Return the members among `names` that are neither on hold nor lost."""
        return frozenset(name for name in names if name in self.members and not self.members[name].down)


class Rule(StrEnum):
    """Rules for a change of membership. The `override` of a cluster names them."""

    VOTERS = "voters"
    TOLERANCE = "tolerance"
    QUORUM = "quorum"
    LAST = "last"
    BIRTH = "birth"
    ADDRESS = "address"
    # Checked elsewhere: different hardware under a host's name, the removal of workers that services need, and networks
    # of Docker that would cut off hosts.
    IDENTITY = "identity"
    NEEDED = "needed"
    NETWORKS = "networks"


@dataclass(frozen=True)
class Refusal:
    """The reason why a change is refused, and what to do instead.

    :ivar final: no override waives it.
    """

    rule: Rule
    reason: str
    next_step: str
    final: bool = False


def membership(fleet: Fleet, cluster: str) -> Membership:
    """Return the membership that the settings ask for."""
    spec = fleet.clusters[cluster]
    tunnels = spec.private_network
    return Membership(
        cluster=cluster,
        birth=Birth(
            spec.swarm.address_pool,
            spec.swarm.subnet_size,
            spec.swarm.data_path_port,
            spec.swarm.interface,
            spec.consul.datacenter,
            f"{tunnels.range} on port {tunnels.port}" if tunnels else "",
        ),
        members={
            host.name: Member(
                address=host.access.address,
                generation=host.generation,
                manager=host.is_manager,
                consul_server=host.is_consul_server,
                container_manager=host.is_container_manager,
                down=host.hold is not None or host.lost,
                kept=host.engine is EngineRule.KEEP,
                evicted=host.evict,
                held=host.hold is not None,
                rack=host.rack or "",
            )
            for host in fleet.members(cluster)
        },
    )


def refusals(old: Membership | None, new: Membership) -> tuple[Refusal, ...]:
    """List the reasons why a change would cost the cluster its quorum, its data or its addresses.

    :param old: None for a cluster that does not exist yet.
    """
    found = _voters(old, new, "managers", "Swarm managers")
    found += _voters(old, new, "consul_servers", "Consul servers")
    if old is not None:
        found += _birth(old, new)
        found += _private_network(old, new) or _addresses(old, new)
    return tuple(found)


def _voters(old: Membership | None, new: Membership, which: str, words: str) -> list[Refusal]:
    """Apply the Raft rules to the Swarm managers or to the Consul servers."""
    wanted: frozenset[str] = getattr(new, which)
    found = []
    if len(wanted) not in SIZES:
        found.append(
            Refusal(
                Rule.VOTERS,
                f"{len(wanted)} {words} are configured",
                "use 1, 3, 5 or 7",
            )
        )
        if not wanted:
            return found
    up = new.up(wanted)
    if len(up) < majority(len(wanted)):
        found.append(
            Refusal(
                Rule.QUORUM,
                f"only {len(up)} of {len(wanted)} {words} would run ({_names(wanted - up)} on hold or lost), "
                f"and {majority(len(wanted))} are needed",
                "bring these hosts back, or replace one of them per update",
            )
        )
    before: frozenset[str] = getattr(old, which) if old else frozenset()
    if old is None or not before:
        return found
    going = frozenset(name for name in before if name not in wanted or _is_reinstalled(old, new, name))
    gone = frozenset(name for name in wanted - before if new.members[name].down and not new.members[name].held)
    if gone:
        found.append(
            Refusal(
                Rule.QUORUM,
                f"{_names(gone)} is declared lost and cannot join the {words}",
                "choose another host",
            )
        )
    # A host whose hold begins or ends with this change counts as failed.
    alive = frozenset(name for name in old.up(before) if name not in new.members or not new.members[name].down)
    # A host on hold keeps its vote, because nothing is changed on it.
    kept = frozenset(name for name in going if _is_put_off(new, name))
    # A new host would not find the only voter's cluster, and form one of its own.
    strangers = up - {name for name in old.up(old.members) if not _is_reinstalled(old, new, name)}
    departures = _departures(before, alive, going, kept, wanted, up - before, strangers - before, words)
    if not departures and wanted != before and len(alive) < majority(len(before)):
        found.append(
            Refusal(
                Rule.QUORUM,
                f"only {len(alive)} of {len(before)} {words} run ({_names(before - alive)} on hold or lost), "
                f"and {majority(len(before))} are needed to add others",
                f"bring these hosts back first, and change the {words} in a later update",
            )
        )
    return found + departures


def _departures(
    before: frozenset[str],
    alive: frozenset[str],
    going: frozenset[str],
    kept: frozenset[str],
    wanted: frozenset[str],
    successors: frozenset[str],
    strangers: frozenset[str],
    words: str,
) -> list[Refusal]:
    """Check the voters that are removed or reinstalled.

    :param successors: new voters that can join.
    :param strangers: those of them that are no members yet.
    :param alive: voters in `before` that run before and after the change.
    :param kept: hosts in `going` that keep their vote for now.
    """
    if not going:
        return []
    named = _names(going)
    if going == before and len(before) == 1 and alive and successors:
        if not strangers:
            return []  # the successor joins before the only voter leaves
        return [
            Refusal(
                Rule.LAST,
                f"{named} is the only one of the {words}, and {_names(strangers)} would not find its cluster",
                f"make {_names(strangers)} a worker first, and replace {named} in a later update. A cluster "
                "that was never formed has nothing to lose",
            )
        ]
    if going == before:
        return [
            Refusal(
                Rule.LAST,
                f"all {words} would be removed or reinstalled in one update ({named}), and their data would be lost",
                "keep a majority of them unchanged, and change the others in a later update"
                if len(before) > 1
                else f"add 2 others first, and remove or reinstall {named} in a later update",
            )
        ]
    # Two voters are never configured, so a change from 3 to 1 removes 2, one at a time.
    is_next_smaller = wanted < before and len(wanted) == len(before) - 2
    allowed = max(tolerance(len(before)), 2 if is_next_smaller and going == before - wanted else 0)
    if len(going) > allowed:
        return [
            Refusal(
                Rule.TOLERANCE,
                f"{len(going)} of {len(before)} {words} would be removed or reinstalled in one update ({named}), "
                f"and {len(before)} tolerate {tolerance(len(before)) or 'no'} "
                f"{'failures' if tolerance(len(before)) > 1 else 'failure'}",
                f"change at most {allowed} of them per update" if allowed else "add others first, so that there are 3",
            )
        ]
    down = _names(before - alive)
    if not may_remove(before, alive, going - kept):
        return [
            Refusal(
                Rule.QUORUM,
                f"without {named} the {words} lose their quorum (on hold or lost: {down})",
                f"bring {down} back first, or remove only {down} in this update",
            )
        ]
    return []


def _is_reinstalled(old: Membership, new: Membership, name: str) -> bool:
    return name in new.members and new.members[name].generation > old.members[name].generation


def _is_put_off(new: Membership, name: str) -> bool:
    return name in new.members and new.members[name].held and not new.members[name].evicted


def _birth(old: Membership, new: Membership) -> list[Refusal]:
    return [
        Refusal(
            Rule.BIRTH,
            f"{field.name} is fixed when a cluster is created "
            f"(is {getattr(old.birth, field.name)}, wanted {getattr(new.birth, field.name)})",
            "restore the old value, or create a new cluster and move the hosts to it",
        )
        for field in fields(Birth)
        if field.name != "private_network" and getattr(old.birth, field.name) != getattr(new.birth, field.name)
    ]


def _private_network(old: Membership, new: Membership) -> list[Refusal]:
    was, wanted = old.birth.private_network, new.birth.private_network
    if was == wanted:
        return []
    reason = (
        f"private_network is fixed when a cluster is created (is {was or 'off'}, wanted {wanted or 'off'}), because "
        "Swarm managers and Consul servers cannot change their addresses"
    )
    # The default depends on the hosts' addresses, so the stack file may have no old value.
    switch = f"give the cluster `private_network: {'true' if was else 'false'}`"
    keep = "restore the old value" if was and wanted else switch
    way = (
        f"{keep}. To change it, create a new cluster with the new value, deploy the services and restore "
        "their volumes there, and then move the hosts to it"
    )
    return [Refusal(Rule.BIRTH, reason, way, final=True)]


def _addresses(old: Membership, new: Membership) -> list[Refusal]:
    """Refuse a new address for a voter: the other voters keep its old address (moby#41043, swarmkit#642)."""
    fixed = (old.managers | old.consul_servers) & (new.managers | new.consul_servers)
    return [
        Refusal(
            Rule.ADDRESS,
            f"{name} is a Swarm manager or Consul server, so its address cannot change "
            f"({old.members[name].address} to {new.members[name].address})",
            "increase its generation in the same update, which reinstalls it; or remove it from the cluster first",
        )
        for name in sorted(fixed)
        if old.members[name].address != new.members[name].address and not _is_reinstalled(old, new, name)
    ]


def _names(names: Collection[str]) -> str:
    return ", ".join(sorted(names)) or "none"


# Rules that other checks apply, so an unused override of them is not noticed here.
_CHECKED_ELSEWHERE = (Rule.IDENTITY, Rule.NEEDED, Rule.NETWORKS)


@dataclass(frozen=True)
class Judgement:
    """The result of checking a change of membership.

    :ivar refused: reasons to refuse the change.
    :ivar waived: reasons that an override permits.
    :ivar idle: overrides without effect on this change, sorted.
    """

    refused: tuple[Refusal, ...]
    waived: tuple[Refusal, ...]
    idle: tuple[str, ...]


def judge(old: Membership | None, new: Membership, overrides: Collection[str] = ()) -> Judgement:
    """Check a change of membership.

    :param old: None for a cluster that does not exist yet.
    :param overrides: names of rules to waive.
    """
    found = refusals(old, new)
    used = {refusal.rule for refusal in found}
    idle = sorted(name for name in set(overrides) - set(_CHECKED_ELSEWHERE) if name not in used)
    return Judgement(
        refused=tuple(refusal for refusal in found if refusal.final or refusal.rule not in overrides),
        waived=tuple(refusal for refusal in found if refusal.rule in overrides and not refusal.final),
        idle=tuple(idle),
    )


def abandons_data(overrides: Collection[str], wanted: Collection[str], host: str) -> bool:
    """Return True if `host` is the only wanted voter and the rule `last` is waived: its data is then abandoned."""
    return waives(overrides, Rule.LAST) and set(wanted) == {host}


def waives(overrides: Collection[str], rule: Rule) -> bool:
    """Return True if the overrides name this rule."""
    return rule.value in overrides


def risks(old: Membership, new: Membership) -> tuple[str, ...]:
    """List the managers and Consul servers that a change removes, reinstalls or demotes."""
    found = []
    for name, was in sorted(old.members.items()):
        if not (was.manager or was.consul_server):
            continue
        now = new.members.get(name)
        if now is None:
            found.append(f"{name} leaves")
        elif now.generation > was.generation:
            found.append(f"{name} is reinstalled")
        elif was.manager and not now.manager:
            found.append(f"{name} is no longer a Swarm manager")
        elif was.consul_server and not now.consul_server:
            found.append(f"{name} is no longer a Consul server")
    return tuple(found)
