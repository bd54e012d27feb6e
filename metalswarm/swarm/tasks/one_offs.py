"""The temporary services of `metalswarm run` that a workstation has left behind. No I/O."""

from collections.abc import Iterable

from metalswarm.cluster.timer_records import ENDED, Entry

ONE_OFF_LABEL = "metalswarm.run"


def is_one_off(service: Entry) -> bool:
    return ONE_OFF_LABEL in (service["Spec"].get("Labels") or {})


def has_ended(service: Entry, tasks: Iterable[Entry]) -> bool:
    """Return True if its task has ended, or if Swarm has given it up. A new service has no task yet."""
    own = [task for task in tasks if task.get("ServiceID") == service["ID"]]
    return bool(own) and all(
        task["Status"]["State"] in ENDED or task["DesiredState"] in ("shutdown", "remove") for task in own
    )
