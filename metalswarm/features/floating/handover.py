"""The planned move of the address away from a host, and the host's return as a candidate."""

from metalswarm.advice import on_host
from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.features.floating.answers import Candidate, Connections
from metalswarm.features.floating.files import AWAY, SCRIPT, UNIT
from metalswarm.features.floating.peers import ask_hosts
from metalswarm.features.floating.plan import advise_on_rival
from metalswarm.features.floating.spec import NAME
from metalswarm.host.connection import connect
from metalswarm.host.service import ensure_active
from metalswarm.locks import cluster_lock
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, wait_until

# A host that has just returned needs a moment to open its ports.
_SUCCESSOR_SECONDS = 15.0
_REQUEST_SECONDS = 10.0
_ELECTION_SECONDS = 60.0
# Hosts that start together can both hold the address until the next advertisement.
_AGREEMENT_SECONDS = 5.0


def hand_over(ctx: Context, ssh: Ssh, patience: float = _SUCCESSOR_SECONDS) -> None:
    """Stop the host's keepalived until :func:`resume`, unless no other host can hold the address.

    :param patience: seconds for which a holder waits for such a host.
    """
    host, address = ssh.access.host, SCRIPT.ask(ssh, Candidate, "observe").address
    hosts = ctx.fleet.hosts.values()
    others = [one.name for one in hosts if one.name != host and one.features.get(NAME, {}).get("address") == address]
    if not others:
        return

    def attempt() -> bool | Pending:
        # One at a time, because two hosts could each count on the other one.
        with cluster_lock("floating address", address, host=host, deadline=ctx.run.deadline(ctx.fleet.deadlines.job)):
            found = ask_hosts(ctx, others, "observe")
            running = {name: seen for name, seen in found.items() if seen.address == address and seen.running}
            own = SCRIPT.ask(ssh, Candidate, "observe")
            if not any(seen.ready for seen in running.values()):
                return Pending(f"not ready: {', '.join(others)}", last=False) if own.holds else True
            if own.holds:
                _move(ctx, ssh, own, running)
            else:
                SCRIPT.run(ssh, "suspend")
            return True

    if not wait_until(f"another host can hold {address}", attempt, deadline=ctx.run.deadline(patience), host=host):
        ctx.run.progress(f"{host}: {address} is not handed over, because no other host is ready; requests may fail")


def _move(ctx: Context, ssh: Ssh, own: Candidate, running: dict[str, Candidate]) -> None:
    host, address, old = ssh.access.host, own.address, own.own
    successor = min((name for name in running if running[name].ready), key=ctx.slots.holds)
    if old:  # else it has lost its network, and its connections too
        SCRIPT.run(connect(ctx, successor), "expect", old)
    SCRIPT.run(ssh, "suspend", running[successor].own)

    def moved() -> str | Pending:
        found = ask_hosts(ctx, running, "observe")
        return ", ".join(name for name in found if found[name].holds) or Pending("no host has it")

    def finished() -> bool | Pending:
        count = SCRIPT.ask(ssh, Connections, "connections").open
        return count == 0 or Pending(f"{count} connections are open", last=False)

    deadline = ctx.run.deadline(_ELECTION_SECONDS)
    holder = wait_until(f"another host holds {address}", moved, deadline=deadline, next_step=_log(successor), host=host)
    ctx.run.progress(f"{host}: handed {address} over to {holder}")
    wait_until("open requests have finished", finished, deadline=ctx.run.deadline(_REQUEST_SECONDS), host=host)


def resume(ctx: Context, ssh: Ssh) -> None:
    """Start the host's keepalived, unless it is drained. If it can hold the address, prove that one host does."""
    before = SCRIPT.ask(ssh, Candidate, "observe")
    if not before.address or ssh.read(DRAINED_NOTE) is not None:
        return
    if before.fault:
        ssh.remove(AWAY)
        ensure_active(ssh, UNIT, deadline=ctx.run.deadline(ctx.fleet.deadlines.ready), restarted=not before.running)
    if before.running:
        SCRIPT.run(ssh, "translate")  # a start of the unit has done this
    if _await_election(ctx, ssh, before.address).has_rival:
        _refuse_second_holder(ctx, ssh, before)


def _await_election(ctx: Context, ssh: Ssh, address: str) -> Candidate:
    """Wait until the host holds the address, hears its holder, or is unfit for it."""

    def decided() -> Candidate | Pending:
        now = SCRIPT.ask(ssh, Candidate, "observe", "network")
        if not (now.ready or now.unfit):  # keepalived goes on without a check that it distrusts
            return Pending("keepalived has not run its check")
        if now.holds or (now.other and now.hears) or SCRIPT.ask(ssh, Candidate, "recheck").unfit:
            return now
        return Pending("its holder's advertisements do not arrive" if now.other else "no host has it")

    host, deadline = ssh.access.host, ctx.run.deadline(_ELECTION_SECONDS)
    return wait_until(f"{address} is in service", decided, deadline=deadline, next_step=_log(host), host=host)


def _refuse_second_holder(ctx: Context, ssh: Ssh, before: Candidate) -> None:
    """Fail, unless the holders agree in time. A keepalived that this update has started is stopped again."""
    host, address = ssh.access.host, before.address

    def agreed() -> Candidate | Pending:
        now = SCRIPT.ask(ssh, Candidate, "observe", "network")
        return Pending("a second machine holds it", last=now) if now.has_rival else now

    # One at a time, so that the last holder keeps the address.
    with cluster_lock("floating address", address, host=host, deadline=ctx.run.deadline(ctx.fleet.deadlines.job)):
        now = wait_until(f"{address} has one holder", agreed, deadline=ctx.run.deadline(_AGREEMENT_SECONDS), host=host)
        if not now.has_rival:
            return
        if not before.running:
            SCRIPT.run(ssh, "suspend")
    raise HostError(
        f"a second machine holds the floating address {address}",
        fault=HostFault.NOT_READY,
        host=host,
        seen=f"the MAC {now.other[0].lower()} answers too",
        next_step=advise_on_rival(now),
    )


def _log(host: str) -> str:
    return f"run {on_host(host, f'journalctl -u {UNIT} -n 30')}, which shows the errors of keepalived"
