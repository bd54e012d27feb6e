"""Rules for starting, restarting and removing Consul servers, and for rotating secrets."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from metalswarm.cluster.quorum import majority, may_remove
from metalswarm.cluster.verdict import Refuse, Wait
from metalswarm.settings.secrets.seeds import describe_number, rotation_number, split_number
from metalswarm.settings.sections.consul_release import version_numbers


@dataclass(frozen=True)
class StartState:
    """Input for the decision how to start a server's agent.

    :ivar wanted: wanted servers that are neither on hold nor lost, including this host.
    :ivar own_formed: this host has Raft data of an existing cluster.
    :ivar others: for each other host that answered, True if it leads, follows, or has Raft data of a cluster.
    :ivar silent: hosts that did not answer or are on hold, if this one was a client of a cluster that is not given up.
    """

    host: str
    wanted: tuple[str, ...]
    own_formed: bool
    others: Mapping[str, bool]
    silent: tuple[str, ...] = ()


@dataclass(frozen=True)
class Birth:
    """Start with `bootstrap_expect`. Consul stops the bootstrap itself if a peer has Raft data."""

    expect: int
    reason: str


@dataclass(frozen=True)
class JoinServers:
    """Start without `bootstrap_expect`, one server at a time, when the others are healthy."""

    reason: str


@dataclass(frozen=True)
class Resume:
    """Start at once without `bootstrap_expect`, because the cluster needs this voter."""

    reason: str


def decide_start(state: StartState) -> Birth | JoinServers | Resume | Refuse:
    """Decide how to start this server's agent."""
    if state.own_formed:
        return Resume("rejoining its Consul cluster")
    formed = sorted(name for name, is_formed in state.others.items() if name != state.host and is_formed)
    if formed:
        return JoinServers(f"joining the Consul cluster of {', '.join(formed)}")
    # With several servers, a bootstrap needs all of them, so a silent one prevents it.
    if state.silent and len(state.wanted) == 1:
        names = ", ".join(state.silent)
        return Refuse(
            f"does not start a new Consul cluster, because its former one may still run on {names}",
            f"run `metalswarm doctor {state.silent[0]}`, which shows why it does not answer, and end its `hold` if "
            f"it has one. If it is dead, set `hosts.{state.silent[0]}.lost: true` in the inventory",
        )
    return Birth(len(state.wanted), f"bootstrapping a new Consul cluster of {len(state.wanted)} servers")


@dataclass(frozen=True)
class Voters:
    """Raft voters from autopilot's health report.

    :ivar all: voters by node name.
    :ivar healthy: healthy voters.
    :ivar settling: servers that are alive and do not vote yet.
    """

    all: frozenset[str]
    healthy: frozenset[str]
    settling: frozenset[str] = frozenset()

    @property
    def ill(self) -> frozenset[str]:
        """Voters that are not healthy."""
        return self.all - self.healthy


@dataclass(frozen=True)
class Proceed:
    """Permission to go on."""

    reason: str


def decide_join(host: str, voters: Voters, *, wanted: frozenset[str]) -> Proceed | Wait:
    """Decide if a new server may join now.

    Wait for unhealthy servers that stay in the settings. Do not wait for other unhealthy servers: they may be dead, and
    can be removed after this server votes.

    :param wanted: servers from the settings that are neither on hold nor lost.
    """
    ill = voters.ill - {host}
    awaited = sorted(ill & wanted)
    if awaited:
        return Wait(f"not healthy: {', '.join(awaited)}")
    healthy, needed = len(voters.healthy - {host}) + 1, majority(len(voters.all | {host}))
    if ill and healthy < needed:
        return Wait(f"not healthy: {', '.join(sorted(ill))}; with it {healthy} would be healthy, {needed} are needed")
    return Proceed(f"{healthy} healthy servers with it")


def decide_restart(host: str, voters: Voters) -> Proceed | Wait:
    """Decide if a server's agent may stop for a moment."""
    if host not in voters.all:
        return Proceed("does not vote")
    if voters.all == {host}:
        return Proceed("is the only server")
    others = voters.healthy - {host}
    needed = majority(len(voters.all))
    if len(others) < needed:
        return Wait(f"without it {len(others)} of {len(voters.all)} servers would be healthy, {needed} are needed")
    return Proceed(f"{len(others)} of {len(voters.all)} servers stay healthy")


def decide_removal(
    host: str, voters: Voters, *, wanted: frozenset[str], dead: bool, waived: bool = False
) -> Proceed | Wait | Refuse:
    """Decide if a server may leave Raft.

    :param wanted: servers from the settings that are neither on hold nor lost. They must vote first.
    :param dead: the server does not answer.
    :param waived: the settings override the rule `quorum`, so the majority may be lost.
    """
    if not wanted - {host}:
        return Refuse("it is the last Consul server, and the cluster still needs one", "add another server first")
    missing = sorted((wanted - {host}) - voters.healthy)
    if waived:
        return Proceed("the quorum rule is overridden")
    if missing and not dead:
        return Wait(f"{', '.join(missing)} must be a healthy voter first")
    alive = voters.healthy - {host} if dead else voters.healthy
    if not may_remove(voters.all, alive, {host}):
        return Wait(f"{len(alive)} of {len(voters.all)} servers are healthy; its removal would lose the quorum")
    return Proceed(f"{len(alive - {host})} healthy voters stay")


def servers_behind(version: str, servers: Mapping[str, str]) -> tuple[str, ...]:
    """Return the names of the servers with an older version, sorted. Versions without three numbers are ignored.

    :param servers: version by name, as the agents report it ("1.15.4", "1.16.0-dev").
    """
    wanted = version_numbers(version)
    if wanted is None:
        return ()
    numbers = {name: version_numbers(text) for name, text in servers.items()}
    return tuple(sorted(name for name, found in numbers.items() if found and found < wanted))


def candidates(wanted: int, *known: int) -> tuple[int, ...]:
    """Return every rotation number that may still be in use: the wanted one, the known ones, then all others."""
    numbers, seeds = (range(max(each), 0, -1) for each in zip(*map(split_number, (wanted, *known)), strict=True))
    return tuple(dict.fromkeys((wanted, *known, *(rotation_number(one, seed) for seed in seeds for one in numbers))))


def raised(old: Mapping[str, int], new: Mapping[str, int]) -> tuple[str, ...]:
    """Return one line for each kind of secret that a change rotates. A missing number is 1."""
    kinds = sorted(kind for kind in {*old, *new} if new.get(kind, 1) > old.get(kind, 1))
    return tuple(
        f"rotates {kind}: {describe_number(old.get(kind, 1))} -> {describe_number(new.get(kind, 1))}" for kind in kinds
    )


def lowered(old: Mapping[str, int], new: Mapping[str, int]) -> tuple[str, ...]:
    """Return the kinds with a lower number than before. Such a change would make old secrets valid again."""
    return tuple(
        sorted(kind for kind in {*old, *new} if split_number(new.get(kind, 1))[0] < split_number(old.get(kind, 1))[0])
    )


def is_behind(noted: str | None, wanted: int) -> bool:
    """Return True if the recorded rotation number is lower than the wanted one. Without a record it is 1."""
    return wanted > (int(noted) if noted is not None and noted.isdigit() else 1)


class KeyringVerb(StrEnum):
    """Operation on the gossip keyring."""

    INSTALL = "install"
    USE = "use"
    REMOVE = "remove"


@dataclass(frozen=True)
class Keyring:
    """Keyrings of all members that gossip sees.

    :ivar members: number of members.
    :ivar keys: number of members that have each key.
    :ivar primary: number of members that encrypt with each key.
    """

    members: int
    keys: Mapping[str, int] = field(repr=False)
    primary: Mapping[str, int] = field(repr=False)


@dataclass(frozen=True)
class KeyringStep:
    """Next operation on the gossip keyring."""

    verb: KeyringVerb
    key: str = field(repr=False)


def keyring_step(wanted: str, seen: Keyring) -> KeyringStep | None:
    """Return the next step of a gossip key rotation, or None if all members have only `wanted`.

    The order is: install everywhere, use everywhere, remove the old keys. Offline members get the key in their own next
    update.
    """
    if seen.keys.get(wanted, 0) < seen.members:
        return KeyringStep(KeyringVerb.INSTALL, wanted)
    if seen.primary.get(wanted, 0) < seen.members:
        return KeyringStep(KeyringVerb.USE, wanted)
    old = sorted(key for key in seen.keys if key != wanted)
    return KeyringStep(KeyringVerb.REMOVE, old[0]) if old else None


@dataclass(frozen=True)
class CaMember:
    """Certificates of one member.

    :ivar trusts: rotation numbers of the trusted CAs.
    :ivar leaf: rotation number of the CA that signed its certificate; None for a foreign CA.
    """

    trusts: frozenset[int]
    leaf: int | None


class CaPhase(StrEnum):
    """Phase of a CA rotation."""

    TRUST = "trust"
    LEAF = "leaf"
    DROP = "drop"
    DONE = "done"
    BLOCKED = "blocked"


@dataclass(frozen=True)
class CaStep:
    """Next step of a CA rotation.

    :ivar hosts: hosts that need the step, sorted; for `blocked`, hosts that prevent it.
    """

    phase: CaPhase
    hosts: tuple[str, ...] = ()


def ca_step(wanted: int, members: Mapping[str, CaMember], silent: Collection[str] = ()) -> CaStep:
    """Return the next step of a CA rotation: trust both CAs, renew all certificates, then remove the old CA.

    The next CA is always trusted in advance. So an agent needs only one restart for a new certificate.

    :param silent: members that run but cannot be reached. They may not trust the new CA, so they block the later steps.
    """
    lacking = sorted(name for name, seen in members.items() if wanted not in seen.trusts)
    if lacking:
        return CaStep(CaPhase.TRUST, tuple(lacking))
    unsigned = sorted(name for name, seen in members.items() if seen.leaf != wanted)
    final = frozenset({wanted, wanted + 1})
    behind = sorted(name for name, seen in members.items() if seen.trusts != final)
    if silent and (unsigned or behind):
        return CaStep(CaPhase.BLOCKED, tuple(sorted(silent)))
    if unsigned:
        return CaStep(CaPhase.LEAF, tuple(unsigned))
    return CaStep(CaPhase.DROP, tuple(behind)) if behind else CaStep(CaPhase.DONE)
