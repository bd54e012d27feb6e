"""The rolling change of a host: prepare, check the quorum, drain, apply, reboot if needed, verify, return."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial

from metalswarm.actions import Action, Verb
from metalswarm.cluster.rollout_state.disrupt import Disrupt, Repair, at_once
from metalswarm.cluster.rollout_state.plan import slot_of
from metalswarm.cluster.rollout_state.trials import Edit, Layer
from metalswarm.consul.renew import renew_expired
from metalswarm.context import Context
from metalswarm.errors import Cancelled, MetalError
from metalswarm.features.contract import HostStep
from metalswarm.host.reboot import reboot
from metalswarm.machine.console_log import showing_console
from metalswarm.rollout.comeback import admit, check_and_return, finish
from metalswarm.rollout.drain import drain, prepare_drain, undrain
from metalswarm.rollout.node import RolledNode
from metalswarm.rollout.plan import edits_of
from metalswarm.rollout.quorum import Quorum
from metalswarm.rollout.slots import await_slot
from metalswarm.rollout.unchecked import sync_marks
from metalswarm.settings.access import Access


@contextmanager
def roll(node: RolledNode, why: str, steps: Sequence[HostStep] = (), edits: Sequence[Edit] = ()) -> Iterator[None]:
    """Take a host out of service once, for the block and all steps.

    :param edits: identify the change; by default, the layer's settings and `why` do.
    :raises WaveStopped: an earlier host is not healthy; nothing was changed.
    :raises ClusterError: the host was not drained, or not healthy afterwards, within the deadlines.
    """
    ctx, host, slots = node.ctx, node.host, node.ctx.slots
    slot = slot_of(ctx.fleet, host)
    assert slot

    # 1. Prepare, on all hosts at once and while they serve.
    for step in steps:
        step.prepare()
    node.recall_marks()
    had_engine = node.learn()
    if node.health.cluster:
        renew_expired(ctx, node.health.cluster, host)

    # 2. Check the quorum, and wait for the host's turn. One host tries each edit for those with the same checks.
    checks = "services" if node.health.in_swarm else "container" if had_engine else ""
    edits = tuple(edit._replace(checks=checks) for edit in edits or edits_of(ctx.fleet, host, node.layer, why))
    untried = [edit.layer for edit in edits if not slots.trials.is_unchecked(host, edit.layer)]
    quorum = Quorum(node, repairs=isinstance(why, Repair))
    await_slot(ctx, replace(slot, edits=edits), quorum.look)
    served = node.health.in_swarm

    with _stopping_others_on_failure(node):
        # 3. Drain. Only now is it known which services the host has, so their images are fetched here.
        with slots.guard(host), _returning_on_failure(node, untried):
            sync_marks(ctx, host)
            if served and not quorum.leaderless:
                prepare_drain(node)
                drain(node, why)

        # 4. Apply.
        with _returning_if_untouched(node, untried):
            with _resuming_engine(node):
                yield
            reboots = [step.apply() for step in steps[:1]]
        reboots += [step.apply() for step in steps[1:]]

        # 5. Reboot if needed.
        if any(reboots):
            _reboot(node, " and ".join(filter(None, reboots)))

        # 6. Verify.
        for step in steps:
            step.verify()

        # 7. Return to service, with the health check.
        check_and_return(node, served=served, had_engine=had_engine)


@contextmanager
def rolling(ctx: Context, host: str, access: Access, layer: Layer) -> Iterator[Disrupt]:
    """Yield :func:`roll` for an operation that finds out on its way whether it interrupts the host.

    At the end, a host that was reinstalled or that an earlier run left drained is checked and reactivated.
    """
    node = RolledNode(ctx, host, access, layer)
    yield partial(roll, node) if host in ctx.fleet.hosts else at_once
    if layer is Layer.INSTALL:
        admit(node)
    else:
        finish(node)


@contextmanager
def _stopping_others_on_failure(node: RolledNode) -> Iterator[None]:
    try:
        yield
    except Cancelled as error:
        if node.drained_here:
            error.next_step = f"run `pulumi up` again, which continues. Until then, {node.host} may stay drained"
        raise
    except MetalError as error:
        node.ctx.slots.stop(node.host, error.brief, error.next_step)
        raise
    finally:
        node.ctx.slots.done(node.host)


@contextmanager
def _returning_on_failure(node: RolledNode, untried: Sequence[Layer]) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        # The failure says nothing about the edit, so a host of another pool may try it.
        node.ctx.slots.trials.end(node.host, untried, proven=False)
        if isinstance(error, MetalError) and not isinstance(error, Cancelled):
            undrain(node)
            sync_marks(node.ctx, node.host)
        raise


@contextmanager
def _resuming_engine(node: RolledNode) -> Iterator[None]:
    try:
        yield
    except MetalError:
        with suppress(MetalError):  # then the host's timer starts the engine
            node.resume_engine()
        raise
    node.resume_engine()


@contextmanager
def _returning_if_untouched(node: RolledNode, untried: Sequence[Layer]) -> Iterator[None]:
    try:
        yield
    except MetalError as error:
        if error.untouched:
            node.ctx.slots.trials.end_with_run(node.host, untried)
            with node.ctx.slots.guard(node.host):
                undrain(node)
            sync_marks(node.ctx, node.host)
        raise


def _reboot(node: RolledNode, why: str) -> None:
    ctx = node.ctx
    ctx.run.progress(f"{node.host}: rebooting, because {why}")
    ctx.run.record(Action(Verb.REBOOT, node.host))
    with showing_console(ctx, ctx.fleet.hosts[node.host].bmc):
        reboot(ctx.ssh, node.access, deadline=ctx.run.deadline(ctx.fleet.deadlines.boot))
