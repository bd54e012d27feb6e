"""New tasks for a service whose settings stay the same."""

from collections.abc import Mapping
from typing import Any

from metalswarm.docker.api import DockerApi, EngineRefused


def replace_tasks(api: DockerApi, entry: Mapping[str, Any]) -> bool:
    """Replace all tasks of a service, as `docker service update --force` does.

    Return False if another update is under way, which places the tasks again too.
    """
    template = dict(entry["Spec"]["TaskTemplate"])
    template["ForceUpdate"] = int(template.get("ForceUpdate") or 0) + 1
    try:
        api.service_update(entry["ID"], int(entry["Version"]["Index"]), {**entry["Spec"], "TaskTemplate": template})
    except EngineRefused as error:
        if error.status != 404 and not error.is_outdated:
            raise
        return False
    return True
