"""`backup.volumes`, compared with the volumes and mounts of the Docker stacks."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from difflib import get_close_matches
from typing import Any

from metalswarm.compose.checked import CheckedCluster, CheckedStack
from metalswarm.compose.services.volumes import consumers_in, is_pin, mounts_in
from metalswarm.compose.syntax.objects import object_name
from metalswarm.model.finding import Finding
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import ClusterSpec
from metalswarm.volumes.decisions.coverage import Gap, find_gaps

_TYPO = 0.85


def check_services(checked: CheckedCluster) -> Iterable[Finding]:
    check_backup_names(checked.cluster, {stack.name: stack.normal for stack in checked.stacks}, checked.problems)
    backups = checked.cluster.backup.volumes
    if backups is None or checked.problems.lines:  # the gaps need valid values
        return ()
    return [
        Finding.warning("no-backup", f"service {gap.service}", stack.source.masked(gap.note))
        for stack in checked.stacks
        for gap in _gaps(stack, backups.excluded)
    ]


def _gaps(stack: CheckedStack, exclude: Collection[str]) -> Iterator[Gap]:
    for settings, service in zip(stack.services.values(), consumers_in(stack.name, stack.normal), strict=True):
        bound = () if service.obstacle else service.written
        yield from find_gaps(service, mounts_in(stack.name, stack.normal, settings), bound, exclude)


def check_backup_names(cluster: ClusterSpec, normal: Mapping[str, Mapping[str, Any]], problems: Problems) -> None:
    """Refuse a name that only resembles a volume of the Docker stacks.

    Other names may belong to services that were deployed by hand.

    :param normal: results of `docker stack config` by stack.
    """
    if not (wanted := cluster.backup.volumes):
        return
    declared = [(stack, key) for stack, document in normal.items() for key in document.get("volumes") or ()]
    known = {object_name(stack, "volumes", key, normal[stack]) for stack, key in declared}
    spellings = {*known, *(name for stack, key in declared for name in (key, f"{stack}_{key}"))}
    allowed = f"{', '.join(sorted(known))}, or another volume that a Compose file declares as `external`"
    excluded = [entry for entry in wanted.exclude if "/" not in entry and not is_pin(entry)]
    for key, names in (("exclude", excluded), ("dump", [one.partition("/")[0] for one in wanted.dump])):
        for name in names:
            if name not in known and get_close_matches(name, spellings, cutoff=_TYPO):
                path = ("clusters", cluster.name, "backup", "volumes", key)
                problems.add(path, "is not a volume of the Docker stacks", allowed, value=name)
