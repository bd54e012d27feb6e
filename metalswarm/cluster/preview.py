"""The lines of a preview that describe a change of cluster membership."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum

from metalswarm.actions import Step, Verb, on_hosts
from metalswarm.cluster.quorum import Member, Membership, majority, tolerance


class Vote(StrEnum):
    """Raft groups of a cluster."""

    SWARM = "Swarm"
    CONSUL = "Consul"


class Kind(StrEnum):
    JOIN = "join"
    RISE = "rise"  # gains a vote without a reinstall
    REINSTALL = "reinstall"
    FALL = "fall"  # loses a vote without a reinstall
    LEAVE = "leave"
    WAIT = "wait"  # on hold: its change is put off


@dataclass(frozen=True)
class Voters:
    """Voters of one raft group at one moment.

    :ivar up: voters that are neither on hold nor lost.
    """

    count: int
    up: int

    @property
    def needed(self) -> int:
        return majority(self.count)

    @property
    def spare(self) -> int:
        """Number of voters that may still fail; negative without a majority."""
        return self.up - self.needed


@dataclass(frozen=True)
class MembershipStep:
    """One membership change. Steps that change voters run one after the other.

    :ivar hosts: sorted names; several only where no voter changes.
    :ivar votes: raft groups whose voters change.
    :ivar swarm, consul: voters after the step; for a reinstall, voters while the host is away.
    """

    kind: Kind
    hosts: tuple[str, ...]
    votes: frozenset[Vote]
    swarm: Voters
    consul: Voters


@dataclass(frozen=True)
class RackLoss:
    """Voters that remain in a raft group after a rack fails.

    :ivar remain: running voters in other racks.
    """

    vote: Vote
    rack: str
    remain: int
    voters: int

    @property
    def needed(self) -> int:
        return majority(self.voters)


def steps(old: Membership | None, new: Membership) -> tuple[MembershipStep, ...]:
    """List every change of membership in the order of the run.

    Voters are added first, then removed, one at a time. A demotion, a removal and a reinstall of a voter wait until all
    other voters are healthy. So promotions and joins come first. A failed voter is removed before a running one, which
    keeps the majority larger. Hosts without a vote may change in any order.

    :param old: None for a cluster that does not exist yet.
    """
    return tuple(_Walk(old, new).steps())


def rack_losses(membership: Membership) -> tuple[RackLoss, ...]:
    """Find, for each raft group, the rack whose failure leaves the fewest voters. Voters without a rack are ignored."""
    found = []
    for vote in Vote:
        names = _voting(membership, vote)
        racks = sorted({membership.members[name].rack for name in names} - {""})
        left = {rack: _up(membership, names, but=rack) for rack in racks}
        if left:
            worst = min(racks, key=lambda rack: left[rack])
            found.append(RackLoss(vote, worst, left[worst], len(names)))
    return tuple(found)


@dataclass
class _Walk:
    old: Membership | None
    new: Membership
    voting: dict[Vote, set[str]] = field(init=False)
    renewed: set[str] = field(init=False, default_factory=set)

    def __post_init__(self) -> None:
        self.voting = {vote: set(_voting(self.old, vote)) if self.old else set() for vote in Vote}

    @property
    def before(self) -> Mapping[str, Member]:
        return self.old.members if self.old else {}

    def steps(self) -> Iterator[MembershipStep]:
        before, after = self.before, self.new.members
        waiting = {name for name, member in after.items() if member.held and self._changes(name)}
        joiners = after.keys() - before.keys() - waiting
        leavers = before.keys() - after.keys()
        staying = (after.keys() & before.keys()) - waiting
        reinstalled = {name for name in staying if after[name].generation > before[name].generation}
        promoted = set(filter(self._gained, staying - reinstalled))
        demoted = set(filter(self._lost, staying - reinstalled))
        old_voters = set(filter(self._votes_before, before))
        new_voters = set(filter(self._votes_after, after))

        # A promotion takes seconds, a join waits for an installation.
        yield from self._one_by_one(Kind.RISE, promoted)
        yield from self._one_by_one(Kind.JOIN, joiners & new_voters)
        yield from self._one_by_one(Kind.REINSTALL, (reinstalled - old_voters) & new_voters)
        yield from self._together(Kind.JOIN, joiners - new_voters)

        # Only now, because a host that has gained a vote runs.
        failed = set(filter(self._down, before))
        yield from self._one_by_one(Kind.LEAVE, leavers & old_voters & failed)
        yield from self._one_by_one(Kind.FALL, demoted & failed)
        yield from self._one_by_one(Kind.REINSTALL, reinstalled & old_voters)
        yield from self._one_by_one(Kind.FALL, demoted - failed)
        yield from self._one_by_one(Kind.LEAVE, (leavers & old_voters) - failed)

        yield from self._together(Kind.REINSTALL, reinstalled - old_voters - new_voters)
        yield from self._together(Kind.LEAVE, leavers - old_voters)
        yield from self._together(Kind.WAIT, waiting)

    def _one_by_one(self, kind: Kind, names: Collection[str]) -> Iterator[MembershipStep]:
        # Removing a failed voter costs no working vote, so failed voters are removed first and added last.
        adds = kind in (Kind.JOIN, Kind.RISE)
        for name in sorted(names, key=lambda name: (self._down(name) is adds, name)):
            touched = self._move(kind, name)
            narrow = self._now()
            if kind is Kind.REINSTALL:
                self.renewed.add(name)
                touched |= self._gain(name, self._votes_after(name))
            yield MembershipStep(kind, (name,), frozenset(touched), narrow[Vote.SWARM], narrow[Vote.CONSUL])

    def _together(self, kind: Kind, names: Collection[str]) -> Iterator[MembershipStep]:
        if names:
            # Hosts without a vote wait until the cluster is formed. Voters whose hold ends now run by then.
            members = {**self.before, **self.new.members}
            swarm, consul = (
                Voters(len(voting), sum(not members[name].down for name in voting)) for voting in self.voting.values()
            )
            yield MembershipStep(kind, tuple(sorted(names)), frozenset(), swarm, consul)

    def _move(self, kind: Kind, name: str) -> set[Vote]:
        """Apply the step up to the moment with the fewest voters, and return the raft groups that changed."""
        if kind in (Kind.JOIN, Kind.RISE):
            # A host gets a vote only when it runs, so it no longer counts as failed.
            self.renewed.add(name)
            return self._gain(name, self._votes_after(name))
        going = self._lost(name) if kind is Kind.FALL else self._votes_before(name)
        for vote in going:
            self.voting[vote].discard(name)
        if kind is Kind.REINSTALL and not going:
            self.renewed.add(name)
            return self._gain(name, self._votes_after(name))
        return set(going)

    def _gain(self, name: str, votes: Collection[Vote]) -> set[Vote]:
        gained = {vote for vote in votes if name not in self.voting[vote]}
        for vote in gained:
            self.voting[vote].add(name)
        return gained

    def _now(self) -> dict[Vote, Voters]:
        return {
            vote: Voters(len(names), sum(not self._down(name) for name in names)) for vote, names in self.voting.items()
        }

    def _down(self, name: str) -> bool:
        """Return True for a host that is on hold or lost before or after the change.

        A host whose hold ends with this change does not run yet.
        """
        was, will = self.before.get(name), self.new.members.get(name)
        return bool((will and will.down) or (was and was.down and name not in self.renewed))

    def _votes_before(self, name: str) -> frozenset[Vote]:
        return _votes_of(self.before.get(name))

    def _votes_after(self, name: str) -> frozenset[Vote]:
        return _votes_of(self.new.members.get(name))

    def _gained(self, name: str) -> frozenset[Vote]:
        return self._votes_after(name) - self._votes_before(name)

    def _lost(self, name: str) -> frozenset[Vote]:
        return self._votes_before(name) - self._votes_after(name)

    def _changes(self, name: str) -> bool:
        was, will = self.before.get(name), self.new.members[name]
        if was is None:
            return True
        return will.generation > was.generation or _votes_of(was) != _votes_of(will)


def _votes_of(member: Member | None) -> frozenset[Vote]:
    if member is None:
        return frozenset()
    has = {Vote.SWARM: member.manager, Vote.CONSUL: member.consul_server}
    return frozenset(vote for vote, given in has.items() if given)


def _voting(membership: Membership, vote: Vote) -> frozenset[str]:
    return membership.managers if vote is Vote.SWARM else membership.consul_servers


def _up(membership: Membership, names: Collection[str], *, but: str) -> int:
    members = [membership.members[name] for name in names]
    return sum(not member.down and member.rack != but for member in members)


_SHOWN = 6
_PLURAL = {
    "joins": "join",
    "is": "are",
    "may": "may",
    "leaves": "leave",
    "becomes": "become",
    "counts": "count",
    "keeps": "keep",
    "has": "have",
    "continues": "continue",
}


def summarise(old: Membership | None, new: Membership) -> tuple[Step, ...]:
    """Describe a membership change in a few lines; several steps that change voters are numbered in their order.

    Warnings come first, because Pulumi shows the last line longest.

    :param old: None for a cluster that does not exist yet.
    """
    planned = steps(old, new)
    voting = [step for step in planned if step.votes]
    alike = old is None or old.managers == old.consul_servers
    words = _Wording(old, new, alike and new.managers == new.consul_servers)
    lines = [Step(text) for text in _racks(new, alike=words.alike)] if voting else []
    ordered = words.voting_steps(voting, born=old is None)
    for number, line in enumerate(ordered, start=1):
        lines.append(Step(f"{number}. {line}", line.will, line.may) if len(ordered) > 1 else line)
    for step in planned:
        # An evicted host has a line of its own.
        hosts = tuple(name for name in step.hosts if step.kind is not Kind.WAIT or not new.members[name].evicted)
        if hosts and not step.votes:
            lines.append(_announce(words.of(replace(step, hosts=hosts)), [step]))
    lines += _other(old, new)
    return tuple(lines)


def joining(hosts: Collection[str], text: str) -> Step:
    """Return a line about hosts that join. An engine or an agent that runs there already gets its new settings."""
    return Step(text, on_hosts(hosts, Verb.JOIN), on_hosts(hosts, Verb.RESTART_ENGINE, Verb.RESTART_CONSUL))


def leaving(hosts: Collection[str], text: str) -> Step:
    """Return a line about hosts that leave. Their engines stop, except kept ones."""
    return Step(text, on_hosts(hosts, Verb.LEAVE), on_hosts(hosts, Verb.STOP_ENGINE))


def _announce(text: str, planned: Sequence[MembershipStep]) -> Step:
    """Return a line with the actions of steps of one kind."""
    hosts, first = [host for step in planned for host in step.hosts], planned[0]
    if first.kind in (Kind.RISE, Kind.FALL):
        verb = Verb.PROMOTE if first.kind is Kind.RISE else Verb.DEMOTE
        verbs = {Vote.SWARM: verb, Vote.CONSUL: Verb.RESTART_CONSUL}
        return Step(text, on_hosts(hosts, *(verbs[vote] for vote in first.votes)))
    joins = joining(hosts if first.kind in (Kind.JOIN, Kind.REINSTALL) else (), text)
    leaves = leaving(hosts if first.kind in (Kind.LEAVE, Kind.REINSTALL) else (), text)
    return Step(text, joins.will | leaves.will, joins.may | leaves.may)


def names_in_short(names: Sequence[str]) -> str:
    """Join names, and count those after the first six."""
    if len(names) <= _SHOWN + 1:
        return ", ".join(names)
    return f"{', '.join(names[:_SHOWN])} and {len(names) - _SHOWN} more"


class _Wording:
    """Wording of the steps.

    :ivar alike: all managers are Consul servers and no other host is, before and after. Then one count is enough.
    """

    def __init__(self, old: Membership | None, new: Membership, alike: bool) -> None:
        self.old, self.new, self.alike = old, new, alike

    def voting_steps(self, voting: Sequence[MembershipStep], *, born: bool) -> list[Step]:
        if not born:
            return [_announce(f"{self.of(step)} ({self._counts(step)})", [step]) for step in voting]
        # A new cluster has no quorum to lose, so one line for each role is enough.
        lines: dict[str, list[MembershipStep]] = {}
        for step in voting:
            lines.setdefault(self._predicate(step), []).append(step)
        return [
            _announce(f"{sentence([step.hosts[0] for step in group], what)} ({self._counts(group[-1])})", group)
            for what, group in lines.items()
        ]

    def of(self, step: MembershipStep) -> str:
        return sentence(step.hosts, self._predicate(step))

    def _predicate(self, step: MembershipStep) -> str:
        name = step.hosts[0]
        was = self.old.members.get(name) if self.old else None
        will = self.new.members.get(name)
        if step.kind is Kind.LEAVE or will is None:
            return "leaves"
        if step.kind is Kind.WAIT:
            return "is on hold and not changed"
        if step.kind is Kind.JOIN or was is None:
            return f"joins as {self._role(will)}"
        if step.kind is Kind.REINSTALL:
            same = (was.manager, was.consul_server) == (will.manager, will.consul_server)
            return "is reinstalled and joins again" + ("" if same else f" as {self._role(will)}")
        return self._in_place(step, was, will)

    def _role(self, member: Member) -> str:
        role = "manager" if member.manager else "worker"
        return f"{role} and Consul server" if member.consul_server and not self.alike else role

    def _in_place(self, step: MembershipStep, was: Member, will: Member) -> str:
        rises = step.kind is Kind.RISE
        lines = []
        if was.manager is not rises and will.manager is rises:
            lines.append("is promoted to manager" if rises else "is demoted to worker")
        if was.consul_server is not rises and will.consul_server is rises and not (self.alike and lines):
            lines.append("becomes Consul server" if rises else "becomes Consul client")
        return " and ".join(lines)

    def _counts(self, step: MembershipStep) -> str:
        away = step.kind is Kind.REINSTALL and self._is_voter(self.old, step) and self._is_voter(self.new, step)
        meanwhile = "meanwhile " if away else ""
        if self.alike:
            return meanwhile + _count(step.swarm)
        groups = ((Vote.SWARM, step.swarm), (Vote.CONSUL, step.consul))
        return meanwhile + "; ".join(f"{vote}: {_count(voters)}" for vote, voters in groups if vote in step.votes)

    @staticmethod
    def _is_voter(membership: Membership | None, step: MembershipStep) -> bool:
        member = membership.members.get(step.hosts[0]) if membership else None
        return member is not None and (member.manager or member.consul_server)


def _other(old: Membership | None, new: Membership) -> list[Step]:
    """Describe changes that affect neither votes nor membership."""
    before, after = (old.members if old else {}), new.members
    both = sorted(before.keys() & after.keys())
    failed = [name for name in both if after[name].down and not before[name].down]
    lines = {
        "now runs the container manager": [
            n for n in both if after[n].container_manager and not before[n].container_manager
        ],
        "no longer runs the container manager": [
            n for n in both if before[n].container_manager and not after[n].container_manager
        ],
        "is now on hold and counts as failed": [n for n in failed if after[n].held],
        "is declared lost and counts as failed": [n for n in failed if not after[n].held],
        "counts as working again": [n for n in both if before[n].down and not after[n].down],
        "keeps the existing Docker Engine configuration; no Docker API on port 2475": [
            n for n in sorted(after) if after[n].kept and not (n in before and before[n].kept)
        ],
    }
    found = [Step(sentence(names, what)) for what, names in lines.items() if names]
    if taken := [n for n in both if before[n].kept and not after[n].kept]:
        text = sentence(taken, "has Docker Engine reconfigured and restarted")
        found.append(Step(text, on_hosts(taken, Verb.RESTART_ENGINE), on_hosts(taken, Verb.DRAIN)))
    return found + _evicted(old, new)


def sentence(names: Sequence[str], what: str) -> str:
    """Join names and a predicate, whose verb is in the singular."""
    if what.startswith(("now runs ", "no longer runs ")) and len(names) > 1:
        return f"{names_in_short(names)} {what.replace('runs', 'run', 1)}"
    verb, _, rest = what.partition(" ")
    if len(names) > 1:
        verb, rest = _PLURAL[verb], rest.replace("and joins", "and join")
    return f"{names_in_short(names)} {verb} {rest}".rstrip()


def _count(voters: Voters) -> str:
    up = f"{voters.up} up, " if voters.up != voters.count else ""
    spare = f"{voters.spare} may fail" if voters.spare > 0 else "none may fail" if not voters.spare else "NO QUORUM"
    return f"{voters.count} {'voter' if voters.count == 1 else 'voters'}, {up}{voters.needed} needed, {spare}"


def _racks(membership: Membership, *, alike: bool) -> list[str]:
    """Warn of a rack whose failure would cost the quorum, if the cluster has hosts in several racks."""
    if len({member.rack for member in membership.members.values()} - {""}) < 2:
        return []
    losses = rack_losses(membership)
    return [
        f"if rack {loss.rack} fails, the cluster loses its quorum: {loss.remain} of {loss.voters} "
        f"{'voters' if alike else f'{loss.vote} voters'} left, {loss.needed} needed"
        for loss in (losses[:1] if alike else losses)
        if loss.remain < loss.needed
    ]


def _evicted(old: Membership | None, new: Membership) -> list[Step]:
    """Describe the voters that remain while hosts on hold are evicted."""
    out = {name for name, member in new.members.items() if member.evicted}
    before = {name for name, member in (old.members if old else {}).items() if member.evicted}
    if not out or out == before:
        return []
    lines = [f"{', '.join(sorted(out))} {'are' if len(out) > 1 else 'is'} evicted while on hold"]
    for words, wanted in (("managers", new.managers), ("Consul servers", new.consul_servers)):
        left = wanted - out
        if left != wanted:
            lines.append(f"{len(left)} of {len(wanted)} {words} remain, {_failures(len(left))}")
    return [leaving(out - before, "; ".join(lines))]


def _failures(voters: int) -> str:
    count = tolerance(voters)
    return f"{count} may fail" if count else "none may fail"
