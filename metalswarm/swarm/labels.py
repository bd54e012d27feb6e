"""Changes of the swarm's own labels. Docker replaces them as a whole, and refuses a write after any other one."""

from collections.abc import Callable, Mapping

from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.wait import Deadline, Pending, wait_until

Labels = Mapping[str, str]
# New values by key. None removes a label.
Changes = Mapping[str, str | None]


def change_labels(manager: DockerApi, changes_for: Callable[[Labels], Changes], deadline: Deadline) -> Labels:
    """Change some labels in one write, and return all labels. Without changes, nothing is written.

    :param changes_for: gets the present labels. It is called again if another writer was faster.
    """

    def attempt() -> Labels | Pending:
        swarm = manager.swarm()
        present: Labels = swarm["Spec"].get("Labels") or {}
        changes = changes_for(present)
        if not changes:
            return present
        labels = {key: value for key, value in {**present, **changes}.items() if value is not None}
        try:
            manager.swarm_update(int(swarm["Version"]["Index"]), {**swarm["Spec"], "Labels": labels})
        except EngineRefused as error:
            if error.is_outdated:
                return Pending("the swarm was changed at the same time")
            raise
        return labels

    return wait_until("the swarm has stored its labels", attempt, deadline=deadline)
