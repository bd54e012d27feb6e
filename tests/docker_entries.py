"""Services and managers for tests, from Docker's JSON."""

from typing import Any

from metalswarm.docker.api import DockerApi
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task


def plain_service(id_: str, name: str, replicas: int | None, *constraints: str, **fields: Any) -> Service:
    """Return a replicated service, or a global one without `replicas`."""
    mode = {"Global": {}} if replicas is None else {"Replicated": {"Replicas": replicas}}
    return Service(id_, {"Name": name, "Mode": mode}, **fields).with_constraints(constraints)


class ManagerOf(DockerApi):
    """The client of a fake manager, whose methods take and return Docker's JSON."""

    def __init__(self, fake: Any) -> None:
        self._fake = fake

    def __getattr__(self, name: str) -> Any:
        return getattr(self._fake, name)

    def __getattribute__(self, name: str) -> Any:
        """Let the fake answer all calls for which this class has no conversion."""
        is_inherited = name in vars(DockerApi) and name not in vars(ManagerOf)
        if is_inherited and not name.startswith("__") and hasattr(self._fake, name):
            return getattr(self._fake, name)
        return super().__getattribute__(name)

    def nodes(self) -> list[Node]:
        return [*map(Node.of, self._fake.nodes())]

    def node(self, node: str) -> Node | None:
        return (entry := self._fake.node(node)) and Node.of(entry)

    def services(self) -> list[Service]:
        return [*map(Service.of, self._fake.services())]

    def service(self, service: str) -> Service | None:
        return (entry := self._fake.service(service)) and Service.of(entry)

    def tasks(self, node: str) -> list[Task]:
        return [*map(Task.of, self._fake.tasks(node))]

    def all_tasks(self) -> list[Task]:
        return [*map(Task.of, self._fake.all_tasks())]

    def service_tasks(self, services: Any) -> list[Task]:
        return [*map(Task.of, self._fake.service_tasks(sorted(services)))]

    def running_tasks(self, service: str) -> list[Task]:
        return [*map(Task.of, self._fake.running_tasks(service))]

    def service_update(self, service: Service, **options: bool) -> None:
        self._fake.service_update(service.id, service.version, service.spec, **options)
