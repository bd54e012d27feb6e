"""The plan that recovers a cluster without quorum from its remaining hosts."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from metalswarm.advice import by_bmc
from metalswarm.cluster.quorum import majority
from metalswarm.cluster.verdict import Refuse
from metalswarm.errors import PlanRefused
from metalswarm.local.manual import manual


@dataclass(frozen=True)
class Voter:
    """A wanted Swarm manager, Consul server, or both.

    :ivar answers: the host answers over SSH.
    :ivar power: `on`, `off`, or empty if unknown.
    :ivar raft: time of the last write to the swarm's raft log (seconds); None without a log.
    :ivar consul: the host has the data of a server in a formed cluster.
    """

    host: str
    manager: bool
    server: bool
    answers: bool
    power: str = ""
    raft: int | None = None
    consul: bool = False


@dataclass(frozen=True)
class RecoveryState:
    """The observed state of a cluster's control plane.

    :ivar swarm: managers in the raft group of a swarm with a leader, the asked one first; empty without a leader.
    :ivar consul_leads: a server knows a leader.
    :ivar cluster: its name in the settings.
    """

    voters: tuple[Voter, ...]
    swarm: tuple[str, ...]
    consul_leads: bool
    cluster: str = ""

    @property
    def alive(self) -> list[Voter]:
        return [voter for voter in self.voters if voter.answers]

    @property
    def silent(self) -> list[Voter]:
        return [voter for voter in self.voters if not voter.answers]

    @property
    def remaining_managers(self) -> list[str]:
        """Hosts that answer and have the swarm's raft log."""
        return [voter.host for voter in self.alive if voter.raft is not None]

    @property
    def remaining_servers(self) -> list[str]:
        """Hosts that answer and have the data of a Consul server."""
        return [voter.host for voter in self.alive if voter.consul]

    @property
    def left_over(self) -> tuple[str, ...]:
        """Running managers with the old raft data, left by an interrupted recovery."""
        return tuple(v.host for v in self.voters if self.swarm and v.raft is not None and v.host not in self.swarm)


@dataclass(frozen=True)
class Recovery:
    """The steps of a recovery, in this order.

    :ivar fence: hosts to power off, because they run but do not answer.
    :ivar dead: hosts to remove for good.
    :ivar servers: Consul servers that form the new cluster; empty if Consul has its quorum.
    :ivar founder: manager that continues the swarm alone; None if the swarm has its quorum.
    :ivar rejoin: running managers that drop their raft data and join the founder's swarm again.
    :ivar through: manager through which they join.
    """

    fence: tuple[str, ...]
    dead: tuple[str, ...]
    servers: tuple[str, ...]
    founder: str | None
    rejoin: tuple[str, ...]
    through: str = ""

    def lines(self) -> tuple[str, ...]:
        """Describe the steps for the operator, who must confirm them."""
        lines = []
        if self.fence:
            lines.append(f"power off, to prevent a second cluster: {', '.join(self.fence)}")
        if self.dead:
            lines.append(f"remove for good, with all data that exists only there: {', '.join(self.dead)}")
        if self.servers:
            lines.append(f"continue Consul with only these servers: {', '.join(self.servers)}")
        if self.founder:
            lines.append(f"continue the swarm with only this manager: {self.founder}")
        if self.rejoin:
            lines.append(f"let these managers join the swarm again: {', '.join(self.rejoin)}")
        return tuple(lines)


def decide_recovery(
    state: RecoveryState, *, given_up: Collection[str] = (), founder: str | None = None
) -> Recovery | Refuse:
    """Return the steps that restore the control plane, or the reason for none.

    :param given_up: hosts that the operator declares dead.
    :param founder: manager that the operator chose; None takes the one with the latest write to its raft log.
    """
    if state.swarm and state.consul_leads:
        return _finish_interrupted_recovery(state)
    refusal = (
        _dead_hosts_must_be_silent(state, given_up)
        or _quorum_must_be_lost(state)
        or _silent_hosts_must_be_fenced(state, given_up)
        or _founder_must_remain(state, founder)
    )
    return refusal or _plan_steps(state, founder)


def _finish_interrupted_recovery(state: RecoveryState) -> Recovery | Refuse:
    if state.left_over:
        return Recovery(fence=(), dead=(), servers=(), founder=None, rejoin=state.left_over, through=state.swarm[0])
    return Refuse(
        "Swarm and Consul both have their quorum",
        "run `pulumi up --refresh`, which repairs single hosts. No recovery is needed",
    )


def _dead_hosts_must_be_silent(state: RecoveryState, given_up: Collection[str]) -> Refuse | None:
    alive = {voter.host for voter in state.alive}
    answering = ", ".join(name for name in given_up if name in alive)
    if not answering:
        return None
    command = _command(state, dead=[name for name in given_up if name not in alive])
    return Refuse(f"{answering} answers over SSH", f"run `{command}`, which keeps the data of {answering}")


def _quorum_must_be_lost(state: RecoveryState) -> Refuse | None:
    if not state.swarm:
        managers = sum(voter.manager for voter in state.voters)
        if refusal := _minority_must_remain("Swarm managers", managers, state.remaining_managers):
            return refusal
    if not state.consul_leads:
        servers = sum(voter.server for voter in state.voters)
        return _minority_must_remain("Consul servers", servers, state.remaining_servers)
    return None


def _minority_must_remain(role: str, wanted: int, remaining: Collection[str]) -> Refuse | None:
    if not remaining:
        return Refuse(
            f"none of the {role} is left",
            'start one of them. If all are lost for good, restore a backup, as the section "All managers lost" in '
            f"{manual('failures/lost-cluster.md')} explains",
        )
    if len(remaining) >= majority(wanted):
        return Refuse(
            f"a majority of the {wanted} {role} answers ({', '.join(remaining)}), so the quorum is not lost",
            "run `pulumi up --refresh`, which starts what has stopped on them",
        )
    return None


def _silent_hosts_must_be_fenced(state: RecoveryState, given_up: Collection[str]) -> Refuse | None:
    """Refuse unless each silent host has a BMC that answers, or the operator declares it dead."""
    unproven = sorted(voter.host for voter in state.silent if not voter.power and voter.host not in given_up)
    if not unproven:
        return None
    names, command = ", ".join(unproven), _command(state, dead=sorted({*given_up, *unproven}))
    return Refuse(
        f"nothing shows that {names} is off, and a running host could form a second cluster",
        f"switch {names} off by hand or unplug the network there, and run `{command}`",
    )


def _founder_must_remain(state: RecoveryState, founder: str | None) -> Refuse | None:
    if state.swarm or not founder or founder in state.remaining_managers:
        return None
    return Refuse(
        f"{founder} is not a remaining manager",
        f"run `{_command(state)}`, which keeps {_latest_writer(state)}, the manager with the latest write",
    )


def _plan_steps(state: RecoveryState, founder: str | None) -> Recovery:
    fence = tuple(sorted(voter.host for voter in state.silent if voter.power == "on"))
    dead = tuple(sorted(voter.host for voter in state.silent))
    servers = () if state.consul_leads else tuple(sorted(state.remaining_servers))
    if state.swarm:
        return Recovery(fence, dead, servers, founder=None, rejoin=state.left_over, through=state.swarm[0])
    founder = founder or _latest_writer(state)
    others = tuple(sorted({*state.remaining_managers} - {founder}))
    return Recovery(fence, dead, servers, founder, rejoin=others, through=founder)


def _latest_writer(state: RecoveryState) -> str:
    last_write = {voter.host: voter.raft for voter in state.alive if voter.raft is not None}
    return max(last_write, key=lambda host: last_write[host])


def _command(state: RecoveryState, dead: Iterable[str] = ()) -> str:
    return f"metalswarm recover {state.cluster}" + "".join(f" --dead {name}" for name in dead)


def edits_after(cluster: str, dead: Mapping[str, int], without_bmc: Sequence[str] = ()) -> str:
    """Return the edits and the command that bring removed managers and Consul servers back.

    :param cluster: name in the settings.
    :param dead: generation of each removed host in the settings.
    :param without_bmc: those that no BMC can install.
    """
    names = " and ".join(sorted(dead))
    edits = [f"set `hosts.{host}.generation: {number + 1}` in the stack file" for host, number in sorted(dead.items())]
    override = f"clusters.{cluster}.override"
    if without_bmc:
        page = manual("bare-metal/over-ssh.md")
        rescue = f"start the rescue system of {' and '.join(without_bmc)} for an installation over SSH ({page})"
        edits = [rescue, *(f"set `hosts.{host}.blank: true` in the inventory" for host in without_bmc), *edits]
    return (
        f"{', '.join(edits)}, set `{override}: [tolerance]` in the stack file, run `pulumi up`, which erases the disks "
        f"of {names} and installs them again, and remove `{override}` from the stack file. "
        "If a server was replaced, first write its new serial, macs, address and bmc into the inventory"
    )


def refuse_second_swarm(others: Iterable[Voter]) -> None:
    """Refuse a restore while managers that cannot be asked may still run the swarm.

    :param others: the managers besides the host that gets the backup.
    :raises PlanRefused: naming them.
    """
    if unknown := [voter.host for voter in others if not voter.answers and voter.power != "off"]:
        names = ", ".join(unknown)
        lost = " and ".join(f"`hosts.{name}.lost: true`" for name in unknown)
        raise PlanRefused(
            "it is unknown whether the swarm still has a leader, so a restore could create a second swarm",
            seen=f"{names}: not reachable by SSH, and no BMC reports that the power is off",
            next_step=f"switch off {names}. If no BMC can confirm that, give up the data there: set {lost} in the "
            f"inventory. {by_bmc(unknown[0], console=False, power='off')}",
        )
