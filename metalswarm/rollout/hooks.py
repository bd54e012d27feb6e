"""Commands of hooks: run once in each installed system, and undone when the hook or the host goes."""

from collections.abc import Sequence
from dataclasses import replace

from metalswarm.actions import Action, Verb
from metalswarm.cluster.hooks import RECORDS, fingerprint
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.context import Context
from metalswarm.host.job import Job, run_job, run_local_job
from metalswarm.machine.fencing import reach_leaver
from metalswarm.rollout.health import NodeHealth
from metalswarm.rollout.note import read_drain, write_drain
from metalswarm.rollout.plan import choose_command, drained_hooks
from metalswarm.rollout.rolling import rolling
from metalswarm.settings.access import Access
from metalswarm.settings.spec import HookSpec, Moment
from metalswarm.ssh.session import Ssh


def ensure_hook(ctx: Context, access: Access, name: str, spec: HookSpec) -> None:
    """Run the hook, unless a record on the host shows that this system has run it.

    A hook with `drain` takes the following ones along, so that the host is drained and checked once.

    :param access: with the host key.
    :raises HostError: the command failed or did not end in time.
    :raises WaveStopped: `drain` is set, and an earlier host is not healthy.
    """
    if spec.moment is Moment.LEAVE:
        return
    if not spec.drain:
        _ensure(ctx, access, name, spec)
        return
    with rolling(ctx, access.host, access, Layer.HOOK) as disrupt:
        resume_hooks(ctx, access)
        health = NodeHealth(ctx, access.host, access)
        health.learn()
        if not health.in_swarm:
            # Hosts outside a swarm need no rollout slot: a rack of new hosts is tested at once.
            _ensure(ctx, access, name, spec)
        elif due := due_hooks(ctx, access, [spec.moment]):
            with disrupt(f"hook {', '.join(due)}"):
                run_drained(ctx, access, due)


def due_hooks(ctx: Context, access: Access, moments: Sequence[Moment]) -> list[str]:
    """Return the hooks of these moments that the host has to run in one drain."""
    hooks = ctx.fleet.hosts[access.host].hooks
    if not any(spec.drain for spec in hooks.values()):
        return []
    health = NodeHealth(ctx, access.host, access)
    if health.cluster and Moment.JOIN in moments and not (health.learn() and health.in_swarm):
        moments = [moment for moment in moments if moment is not Moment.JOIN]
    return drained_hooks(hooks, _read_records(ctx, access), moments)


def waiting_hooks(ctx: Context, access: Access) -> set[str]:
    """Return the hooks that the host has to run before its engine is changed."""
    hooks, ran = ctx.fleet.hosts[access.host].hooks, _read_records(ctx, access)
    return {name for name, spec in hooks.items() if spec.moment is Moment.READY and choose_command(spec, ran[name])}


def _read_records(ctx: Context, access: Access) -> dict[str, str]:
    hooks = ctx.fleet.hosts[access.host].hooks
    records = _connect(ctx, access).read_all(*(f"{RECORDS}/{name}" for name in hooks)) if hooks else []
    return {name: (record or b"").decode().strip() for name, record in zip(hooks, records, strict=True)}


def run_drained(ctx: Context, access: Access, names: Sequence[str]) -> None:
    """Run hooks on a host that is out of service. Their own resources then find the records, and run nothing."""
    for name in names:
        spec, ssh = ctx.fleet.hosts[access.host].hooks[name], _connect(ctx, access)
        if note := read_drain(ssh):
            write_drain(ssh, replace(note, hooks={**note.hooks, name: spec}))
        _ensure(ctx, access, name, spec)


def resume_hooks(ctx: Context, access: Access) -> list[str]:
    """Undo the hooks of a failed change that the settings no longer have. Return the other hooks of that change."""
    note = read_drain(_connect(ctx, access))
    if note is None:
        return []
    wanted = ctx.fleet.hosts[access.host].hooks
    for name, spec in reversed(list(note.hooks.items())):
        if name not in wanted:
            end_hook(ctx, access, name, spec, leaves=False)
    return [name for name in note.hooks if name in wanted]


def revert_hook(ctx: Context, access: Access) -> None:
    """Check and reactivate a host that a removed hook has left out of service.

    :raises ClusterError: the host is still not healthy.
    """
    with rolling(ctx, access.host, access, Layer.HOOK) as disrupt:
        if resume_hooks(ctx, access) and (due := due_hooks(ctx, access, [Moment.READY, Moment.JOIN])):
            with disrupt(f"hook {', '.join(due)}"):
                run_drained(ctx, access, due)


def _ensure(ctx: Context, access: Access, name: str, spec: HookSpec) -> None:
    record = f"{RECORDS}/{name}"
    if command := choose_command(spec, (_connect(ctx, access).read(record) or b"").decode().strip()):
        ctx.run.record(Action(Verb.RUN_HOOK, access.host, name))
        _run(ctx, access, name, spec, command)
        _connect(ctx, access).write(record, fingerprint(spec) + "\n", mode=0o644)


def end_hook(ctx: Context, access: Access, name: str, spec: HookSpec, *, leaves: bool) -> None:
    """Run the hook's last command, and remove its record.

    :param leaves: the host leaves its cluster or its pool. If it does not answer, it is fenced, and its command is left
        out. A hook that ran after ready and has no last command stays valid in this system.
    :raises HostError: the command failed, or a host that stays does not answer.
    """
    if leaves and not spec.last and spec.moment is not Moment.JOIN:
        return
    if spec.moment is Moment.LEAVE and not leaves:
        return
    ssh = reach_leaver(ctx, access, instead=f"hook {name} does not run on it") if leaves else _connect(ctx, access)
    record = f"{RECORDS}/{name}"
    if ssh and spec.moment is not Moment.LEAVE and ssh.read(record) is None:
        ctx.run.progress(f"{access.host}: hook {name} was already undone")
        return
    if spec.last and (ssh or spec.here):
        ctx.run.record(Action(Verb.END_HOOK, access.host, name))
        # The host removes the record itself, so that a run after a killed one does not repeat the command.
        _run(ctx, access, name, spec, spec.last if spec.here else f"{spec.last}\nsync\nrm -f {record}")
    if ssh:
        ssh.remove(record)


def _connect(ctx: Context, access: Access) -> Ssh:
    return ctx.ssh.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))


def _run(ctx: Context, access: Access, name: str, spec: HookSpec, command: str) -> None:
    stdin = ctx.credentials.hook_input(spec.stdin) if spec.stdin else ""
    variables = {"METALSWARM_HOST": access.host, "METALSWARM_ADDRESS": access.own_address}
    job = Job(f"hook-{name}", command, spec.deadline, stdin, variables, fingerprint(spec))
    ctx.run.progress(f"{access.host}: running hook {name}{' on this machine' if spec.here else ''}")
    if spec.here:
        run_local_job(ctx, access.host, job)
    else:
        run_job(ctx, access, job)
    ctx.run.progress(f"{access.host}: hook {name} has run")
