"""The plan that recovers a cluster without quorum from its remaining hosts."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from metalswarm.advice import by_bmc
from metalswarm.cluster.quorum import majority
from metalswarm.cluster.verdict import Refuse
from metalswarm.errors import PlanRefused
from metalswarm.manual import manual

__all__ = [
    "Recovery",
    "RecoveryState",
    "Voter",
    "decide_recovery",
    "edits_after",
    "refuse_second_swarm",
]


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
    leads = bool(state.swarm)
    if leads and state.consul_leads:
        if state.left_over:
            return Recovery((), (), (), None, state.left_over, state.swarm[0])
        return Refuse(
            "Swarm and Consul both have their quorum",
            "run `pulumi up --refresh`, which repairs single hosts. No recovery is needed",
        )
    dead = tuple(voter for voter in state.voters if not voter.answers)
    alive = tuple(voter for voter in state.voters if voter.answers)
    answering = [name for name in given_up if any(voter.host == name for voter in alive)]
    command = f"metalswarm recover {state.cluster}"
    if answering:
        others = "".join(f" --dead {name}" for name in given_up if name not in answering)
        return Refuse(
            f"{', '.join(answering)} answers over SSH",
            f"run `{command}{others}`, which keeps the data of {', '.join(answering)}",
        )
    for what, has_leader, wanted, left in (
        ("Swarm managers", leads, _named(state, "manager"), [v.host for v in alive if v.raft is not None]),
        ("Consul servers", state.consul_leads, _named(state, "server"), [v.host for v in alive if v.consul]),
    ):
        if has_leader:
            continue
        if not left:
            return Refuse(
                f"none of the {what} is left",
                'start one of them. If all are lost for good, restore a backup, as the section "All managers lost" in '
                f"{manual('failures/lost-cluster.md')} explains",
            )
        if len(left) >= majority(len(wanted)):
            return Refuse(
                f"a majority of the {len(wanted)} {what} answers ({', '.join(left)}), so the quorum is not lost",
                "run `pulumi up --refresh`, which starts what has stopped on them",
            )
    unproven = sorted(voter.host for voter in dead if not voter.power and voter.host not in given_up)
    if unproven:
        return Refuse(
            f"nothing shows that {', '.join(unproven)} is off, and a running host could form a second cluster",
            f"switch {', '.join(unproven)} off by hand or unplug the network there, and run "
            f"`{command}{''.join(f' --dead {name}' for name in sorted({*given_up, *unproven}))}`",
        )
    managers = [voter for voter in alive if voter.raft is not None]
    best = max(managers, key=lambda voter: (voter.raft or 0, voter.host == founder), default=None)
    chosen = founder or (best.host if best else None)
    if not leads and chosen not in {voter.host for voter in managers}:
        return Refuse(
            f"{chosen} is not a remaining manager",
            f"run `{command}`, which keeps {best.host}, the manager with the latest write" if best else "",
        )
    return Recovery(
        fence=tuple(sorted(voter.host for voter in dead if voter.power == "on")),
        dead=tuple(sorted(voter.host for voter in dead)),
        servers=() if state.consul_leads else tuple(sorted(voter.host for voter in alive if voter.consul)),
        founder=None if leads else chosen,
        rejoin=state.left_over if leads else tuple(sorted(v.host for v in managers if v.host != chosen)),
        through=state.swarm[0] if leads else chosen or "",
    )


def _named(state: RecoveryState, what: str) -> list[str]:
    return [voter.host for voter in state.voters if getattr(voter, what)]


def edits_after(cluster: str, dead: Mapping[str, int]) -> str:
    """Return the edits and the command that bring removed managers and Consul servers back.

    :param cluster: name in the settings.
    :param dead: generation of each removed host in the settings.
    """
    names = " and ".join(sorted(dead))
    edits = [f"set `hosts.{host}.generation: {number + 1}` in the stack file" for host, number in sorted(dead.items())]
    override = f"clusters.{cluster}.override"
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
