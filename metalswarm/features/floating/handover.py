"""The planned move of the address away from a host, and the host's return as a candidate."""

from __future__ import annotations

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.features.floating.control import ask_hosts, connect, control
from metalswarm.features.floating.files import AWAY, UNIT
from metalswarm.features.floating.plan import Seen
from metalswarm.features.floating.spec import NAME
from metalswarm.host.service import ensure_active
from metalswarm.locks import cluster_lock
from metalswarm.rollout.state.disrupt import DRAINED_NOTE
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, wait_until

# A host that has just returned needs a moment to open its ports.
_SUCCESSOR_SECONDS = 15.0
_REQUEST_SECONDS = 10.0
_ELECTION_SECONDS = 60.0


def hand_over(ctx: Context, ssh: Ssh, patience: float = _SUCCESSOR_SECONDS) -> None:
    """Stop the host's keepalived until :func:`resume`, unless no other host can hold the address.

    :param patience: seconds for which a holder waits for such a host.
    """
    host, address = ssh.access.host, "".join(control(ssh, "observe")["address"])
    hosts = ctx.fleet.hosts.values()
    others = [one.name for one in hosts if one.name != host and one.features.get(NAME, {}).get("address") == address]
    if not others:
        return

    def attempt() -> bool | Pending:
        # One at a time, because two hosts could each count on the other one.
        with cluster_lock("floating address", address, host=host, deadline=ctx.run.deadline(ctx.fleet.deadlines.job)):
            found = ask_hosts(ctx, others, "observe")
            running = {name: seen for name, seen in found.items() if seen["address"] == [address] and seen["running"]}
            own = control(ssh, "observe")
            if not any(seen["ready"] for seen in running.values()):
                return Pending(f"not ready: {', '.join(others)}", last=False) if own["holds"] else True
            if own["holds"]:
                _move(ctx, ssh, own, running)
            else:
                control(ssh, "suspend")
            return True

    if not wait_until(f"another host can hold {address}", attempt, deadline=ctx.run.deadline(patience), host=host):
        ctx.run.progress(f"{host}: {address} is not handed over, because no other host is ready; requests may fail")


def _move(ctx: Context, ssh: Ssh, own: Seen, running: dict[str, Seen]) -> None:
    host, address, old = ssh.access.host, own["address"][0], "".join(own["own"])
    successor = min((name for name in running if running[name]["ready"]), key=ctx.slots.holds)
    if old:  # else it has lost its network, and its connections too
        control(connect(ctx, successor), "expect", old)
    control(ssh, "suspend", *running[successor]["own"])

    def moved() -> str | Pending:
        found = ask_hosts(ctx, running, "observe")
        return ", ".join(name for name in found if found[name]["holds"]) or Pending("no host has it")

    def finished() -> bool | Pending:
        (count,) = control(ssh, "connections")["open"]
        return count == "0" or Pending(f"{count} connections are open", last=False)

    deadline = ctx.run.deadline(_ELECTION_SECONDS)
    holder = wait_until(f"another host holds {address}", moved, deadline=deadline, next_step=_log(successor), host=host)
    ctx.run.progress(f"{host}: handed {address} over to {holder}")
    wait_until("open requests have finished", finished, deadline=ctx.run.deadline(_REQUEST_SECONDS), host=host)


def resume(ctx: Context, ssh: Ssh) -> None:
    """Start the host's keepalived, unless it is drained. If it can hold the address, wait until a host does."""
    host, seen = ssh.access.host, control(ssh, "observe")
    if not seen["address"] or ssh.read(DRAINED_NOTE) is not None:
        return
    if seen["fault"]:
        ssh.remove(AWAY)
        ensure_active(ssh, UNIT, deadline=ctx.run.deadline(ctx.fleet.deadlines.ready), restarted=not seen["running"])

    def held() -> bool | Pending:
        now = control(ssh, "observe", "network")
        if not (now["ready"] or now["unfit"]):  # keepalived goes on without a check that it distrusts
            return Pending("keepalived has not run its check")
        return bool(now["holds"] or now["other"] or control(ssh, "recheck")["unfit"]) or Pending("no host has it")

    deadline = ctx.run.deadline(_ELECTION_SECONDS)
    wait_until(f"{seen['address'][0]} is in service", held, deadline=deadline, next_step=_log(host), host=host)


def _log(host: str) -> str:
    return f"run {on_host(host, f'journalctl -u {UNIT} -n 30')}, which shows the errors of keepalived"
