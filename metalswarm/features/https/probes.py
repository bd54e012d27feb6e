"""Connections from a proxy to tasks, and looks into their containers."""

from collections.abc import Collection, Sequence

from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.https.containers import Container
from metalswarm.features.https.managers import usable_managers
from metalswarm.features.https.program.routes import PROXY_SERVICE, proxy_address
from metalswarm.host.connection import connect
from metalswarm.host.script import HostScript
from metalswarm.model.task import Task
from metalswarm.swarm.managers import any_manager

_CONNECT = HostScript.load(__package__, "connect.sh")
_LISTENERS = HostScript.load(__package__, "listeners.sh")


class Probes:
    def __init__(self, ctx: Context, cluster: str) -> None:
        self._ctx, self._cluster = ctx, cluster
        self.managers = any_manager(ctx, cluster)
        self._last_proxy = ""

    def serving_tasks(self, service: str) -> list[Task]:
        with self.managers() as api:
            return [task for task in api.running_tasks(service) if task.is_serving]

    def open_ports(self, tasks: Sequence[Task], ports: Collection[int]) -> set[int] | None:
        """Return the ports on which a proxy reaches any of the tasks; None if no proxy can be asked."""
        targets = {f"{address}:{port}": port for address in filter(None, map(proxy_address, tasks)) for port in ports}
        hosts = usable_managers(self._ctx, self._ctx.fleet.clusters[self._cluster])
        for host in sorted(hosts, key=lambda host: host != self._last_proxy):
            try:
                lines = _CONNECT.run(connect(self._ctx, host), PROXY_SERVICE, *targets).split()
            except HostError:
                continue
            if lines:
                self._last_proxy = host
                return {targets[target] for target in lines[1:]}
        return None

    def container(self, task: Task) -> Container | None:
        """Return None if the task's host cannot be asked."""
        with self.managers() as api:
            node = api.node(task.node)
        facts = self._ctx.fleet.facts(node.host) if node else None
        if node is None or facts is None or facts.hold:
            return None
        try:
            return Container.parse(_LISTENERS.run(connect(self._ctx, node.host), task.id))
        except HostError:
            return None
