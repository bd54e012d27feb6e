"""Looks at the living clusters: before `pulumi destroy` deletes them, and at the end of any other run."""

from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from metalswarm.errors import ClusterError, HostError, SettingsError
from metalswarm.rollout.destroying import Destruction, refuse_unannounced
from metalswarm.runtime.command import saved_state
from metalswarm.runtime.command.cli_process import may_update
from metalswarm.runtime.provider.partial import check_destroy
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.provider.stack_state import may_reinstall, read_resources
from metalswarm.settings.codec import encode
from metalswarm.stored.versions import refuse_newer_state
from metalswarm.stored.volume_records import read_known

if TYPE_CHECKING:
    from metalswarm.context import Context


def prepare_destroy(owner: str) -> None:
    """Back up the living clusters and name their contents, before a destroy deletes the first resource.

    The engine deletes many resources at once, so all of them wait for this, and fail with it.
    """
    if process.is_destroy():
        process.prepare_once(owner, _prepare)


def _prepare(owner: str) -> None:
    from metalswarm.commands.cluster_backup.backup import back_up_destroyed
    from metalswarm.machine.preflight import check_destroyed
    from metalswarm.swarm.contents import observe_contents

    ctx = process.ctx(owner)
    with suppress(SettingsError):  # the guards below decide about an unreadable state
        refuse_newer_state(saved_state.load_state(owner), ctx.fleet.limits.downgrade)
    parts = check_destroy(owner)
    built = read_resources(owner, process.unsaved.earlier(owner).values())
    volumes = {cluster: read_known(ctx.fleet, cluster, Path.cwd()) for cluster in ctx.fleet.clusters}
    destruction = Destruction(ctx.fleet, ctx.fleet, built, parts, volumes)
    leavers = destruction.leavers
    if not process.preview.is_reported():
        refuse_unannounced(leavers.erased, is_unknown=built.stored is None and may_reinstall(owner))
    check_destroyed(ctx, [leavers.machines[host] for host in leavers.erased])
    kept = {one.cluster for one in parts if one.kind == "SwarmNode" and not one.selected}
    living = observe_contents(ctx)
    for cluster, spec in ctx.fleet.clusters.items():
        if cluster in living:
            for line in back_up_destroyed(ctx, cluster, root=Path.cwd()):
                process.warn(line)
        elif spec.backup.automatic:
            process.warn(f"{spec.name}: no backup: none of its managers answers")
    for cluster, found in living.items():
        if cluster not in kept:
            process.warn(f"{ctx.fleet.clusters[cluster].name}: {destruction.describe_deletion(cluster, found)}")


def look_at_clusters(owner: str) -> dict[str, Any]:
    """Return the contents of the clusters that answer, by id. After an update, they also get its used consents."""
    process.load_clients("metalswarm.swarm.contents")
    from metalswarm.swarm.contents import observe_contents

    ctx = process.ctx(owner)
    # Without the workers, a dead cluster delays the end of the run by seconds, not by minutes.
    managers = {name: replace(cluster, workers=()) for name, cluster in ctx.fleet.clusters.items()}
    found = observe_contents(replace(ctx, fleet=replace(ctx.fleet, clusters=managers)))
    if may_update():
        copy_consents(replace(ctx, fleet=replace(ctx.fleet, clusters={name: managers[name] for name in found})))
    return {name: encode(contents) for name, contents in found.items()}


def copy_consents(ctx: Context) -> None:
    """Give the swarms their copy of the used consents. The update has succeeded also without it."""
    try:
        process.consents.store(ctx)
    except (ClusterError, HostError) as error:
        process.warn(f"the used consents were not copied to the swarm: {error.brief}. The next update repeats it")
