"""The data of a service with several replicas. Its file has to say whether they share it, or each host has its own."""

from collections.abc import Collection, Mapping

from metalswarm.compose.services.volumes import SEVERAL_REPLICAS, Consumer, is_pin, pin_of
from metalswarm.model.labels import DISPOSABLE, MIN_REPLICAS, PINNED, SHARED, STAYS_WITH
lazy from metalswarm.compose.checked import CheckedService


def has_undecided_data(service: Consumer, labels: Mapping[str, str]) -> bool:
    """Return True if several replicas write data that may be a database, and no label says how."""
    return _is_undecided(service, labels) and bool(_volumes(service.exclusive) or _directories(service, labels))


def check_replicas(checked: CheckedService, service: Consumer, bound: Collection[str]) -> None:
    """Refuse replicas that would write the same files, or different files on each host, without being asked to.

    The translation has already put the replicas of a shared volume on one host, unless their file spreads them.

    :param bound: the volumes that other services keep on one host.
    """
    labels = checked.labels
    if not _is_undecided(service, labels):
        return
    apart = f'`{STAYS_WITH}: ""` in `deploy.labels` for separate files on each host, without moves and backups'
    if volumes := _volumes(service.exclusive):
        what = f"is too many for the volume {volumes[0]}: the replicas would write the same files, or split them"
        allowed = (
            f'1, as for a database; the label `{SHARED}: "true"` on the volume if they may share it, as with uploads; '
            f'`{DISPOSABLE}: "true"` on the volume of a cache; or {apart}'
        )
    elif directories := _directories(service, labels):
        what = f"is too many for the {directories[0]}: the replicas would write the same files, or split them"
        allowed = (
            f"1, as for a database; `{STAYS_WITH}: {pin_of(service.name)}` in `deploy.labels` if they may share it on "
            f'one host; `{PINNED}: "false"` there if all hosts share it; or {apart}'
        )
    elif service.anonymous:
        path = service.anonymous[0]
        what = f"is too many for the anonymous volume {path}: each new task would start with an empty one"
        allowed = f"1, as for a database; or `{DISPOSABLE}: {path}` in `deploy.labels` if the files may be lost"
    elif service.shared:
        what = f"gives each host different files in the volume {service.shared[0]}, because the replicas are spread"
        allowed = f"`{STAYS_WITH}: {service.shared[0]}` in `deploy.labels` to keep them together; or {apart}"
    elif read := [volume for volume in service.volumes if volume in bound]:
        what = f"gives the replicas on other hosts an empty volume, because {read[0]} is bound to one host"
        allowed = f"`{STAYS_WITH}: {read[0]}` in `deploy.labels` to keep them with it; or {apart}"
    else:
        return
    checked.refuse_update(("deploy", "replicas"), what, allowed, value=checked.deploy["replicas"])


def _is_undecided(service: Consumer, labels: Mapping[str, str]) -> bool:
    return service.obstacle == SEVERAL_REPLICAS and STAYS_WITH not in labels and MIN_REPLICAS not in labels


def _volumes(names: tuple[str, ...]) -> list[str]:
    return [name for name in names if not is_pin(name)]


def _directories(service: Consumer, labels: Mapping[str, str]) -> list[str]:
    """Describe its paths on the hosts. A name like `data-{{.Task.Slot}}` asks for a volume for each replica."""
    described = () if labels.get(PINNED) == "false" else service.other_data
    return [what for what in described if "{{" not in what]
