"""New tasks for a service whose settings stay the same."""

from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.model.service import Service


def replace_tasks(api: DockerApi, service: Service) -> bool:
    """Replace all tasks of a service, as `docker service update --force` does.

    Return False if another update is under way, which places the tasks again too.
    """
    try:
        api.service_update(service.restarted())
    except EngineRefused as error:
        if error.status != 404 and not error.is_outdated:
            raise
        return False
    return True
