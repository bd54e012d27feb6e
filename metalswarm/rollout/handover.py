"""Election of another swarm leader before the leader's engine restarts.

Managers forward requests to their leader. If that engine is back before they have elected another one, it forwards
their requests again, under their identity. A node then receives the tasks of another node, and may start a database
without its volume. Seen with Docker 26.1. Source: swarmkit, ca/forward.go (WithMetadataForwardTLSInfo).
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from metalswarm.cluster.quorum import may_restart
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS
from metalswarm.docker.spec import SOCKET, UNIT
from metalswarm.host.service import forget_failure, observe_units, stop
from metalswarm.rollout.health import NodeHealth
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.state import View
from metalswarm.wait import Pending, wait_until

_TIMER = "metalswarm-engine-start"
# The host starts its engine by itself after this time, in case that the update is killed.
_STOPPED_SECONDS = 90
_RESUME_SECONDS = 20
# An election takes 10 to 20 s. A request that a manager gets meanwhile may still hang after it, so early ones get
# little time. Later ones get the usual time, which a busy manager needs.
_BRIEFLY_SECONDS = 25
# Time for another host to restart its engine and return to service. A reboot is not awaited to its end.
_RETURN_SECONDS = 20
_START = ("systemctl", "start", SOCKET, UNIT)


class Elections(set[str]):
    """The clusters whose leader this run is replacing. The change of their other hosts does not begin meanwhile."""


def must_hand_over(view: View, node: str | None) -> bool:
    """Return True if a node leads its swarm, and the other managers can elect a leader without it."""
    own = view.node(node)
    return bool(own and own.leader and len(view.managers) > 2 and may_restart(view.managers, view.reachable, own.id))


@contextmanager
def keeping_others_in_service(ctx: Context, cluster: str, leader: str) -> Iterator[None]:
    """Let the hosts that are being changed return before an election. A drained host cannot return without a leader."""
    elections = ctx.shared(Elections)
    members = {host.name for host in ctx.fleet.hosts.values() if host.cluster == cluster}
    others = members - {leader, *ctx.slots.reinstalling.copy()}

    def probe() -> bool | Pending:
        away = ctx.slots.changing(others)
        return Pending(f"not yet: {', '.join(away)}", last=False) if away else True

    elections.add(cluster)
    try:
        deadline = ctx.run.deadline(_RETURN_SECONDS)
        wait_until("the other hosts are in service", probe, deadline=deadline, interval=0.5, host=leader)
        yield
    finally:
        elections.discard(cluster)


def hand_over(
    ctx: Context, health: NodeHealth, view: View, *, leave_stopped: bool = False
) -> Callable[[], None] | None:
    """If the drained host leads its swarm and others can, stop its engine until one of them does.

    :param leave_stopped: the change starts the engine within seconds. Call the result after it, also if it fails.
    :raises ClusterError: no other manager was elected in time.
    """
    own = view.node(health.node)
    if not (own and must_hand_over(view, health.node)):
        return None
    ssh, limits = health.ssh(), ctx.fleet.deadlines
    host = ssh.access.host
    voters = [node.host for node in view.nodes if node.reachable and node.id != own.id]

    def elected() -> bool | Pending:
        with health.manager(briefly=() if election.passed else voters) as found:
            leaders = [node for node in found[1].nodes if node.leader] if found else []
        return any(node.id != own.id for node in leaders) or Pending("the election is under way")

    ctx.run.progress(f"{host}: stopping its engine until another manager leads the swarm")
    _cancel_timer(ssh)
    dependents = _dependents(ssh)
    when = (f"--on-active={_STOPPED_SECONDS}", "--timer-property=AccuracySec=1s")
    ssh.run(["systemd-run", "--collect", f"--unit={_TIMER}", *when, *_START, *dependents])
    for unit in (SOCKET, UNIT):
        stop(ssh, unit, deadline=ctx.run.deadline(limits.engine), disable=False)
    election = ctx.run.deadline(_BRIEFLY_SECONDS)
    wait_until(
        "another manager leads the swarm",
        elected,
        deadline=ctx.run.deadline(limits.swarm),
        next_step="run `metalswarm status`, which shows the state of the managers",
        interval=0.5,
        host=host,
        passing=PASSING_ERRORS,
    )
    if leave_stopped:
        return partial(_resume, ctx, ssh, dependents)
    _cancel_timer(ssh)
    # The change may be the repair of a configuration with which the engine does not start. Its health check follows.
    if ssh.run(_START, check=False, timeout=limits.engine).rc:
        forget_failure(ssh, UNIT, SOCKET)
    elif dependents:
        ssh.run(["systemctl", "start", "--no-block", "--", *dependents], check=False)
    return None


def _resume(ctx: Context, ssh: Ssh, dependents: list[str]) -> None:
    """Do now what the timer would do later, also after Ctrl-C. After a failed change, the start may hang."""
    if ctx.run.cancel.is_set():
        calm = replace(ctx.run, cancel=threading.Event())
        ssh = ctx.ssh.connect(ssh.access, deadline=calm.deadline(_RESUME_SECONDS))
    start = ["systemctl", "start", "--no-block", "--", SOCKET, UNIT, *dependents]
    if not ssh.run(start, check=False, timeout=_RESUME_SECONDS).rc:
        _cancel_timer(ssh)


def _cancel_timer(ssh: Ssh) -> None:
    ssh.run(["systemctl", "stop", f"{_TIMER}.timer"], check=False)


def _dependents(ssh: Ssh) -> list[str]:
    """Return the active units that stop with the engine. Unlike a restart, a start does not bring them back."""
    show = ["systemctl", "show", "--value", "--property=RequiredBy,BoundBy,ConsistsOf", "--"]
    found, last = {SOCKET, UNIT}, [SOCKET, UNIT]
    while last and (names := sorted({*ssh.run([*show, *last]).stdout.split()} - found)):
        last = [name for name, state in observe_units(ssh, *names).items() if state.up]
        found.update(last)
    return sorted(found - {SOCKET, UNIT})
