"""Order of the hosts in a run with few parallel operations.

Operations wait for those of other hosts: managers for each other, reinstalled hosts for their rollout slot, services
for workers. If such waits took all places of the engine, the awaited operation could never start. So each host waits in
the program until it has a place, and hosts begin in an order in which none waits for a later one.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterable
from contextlib import suppress
from typing import Any

import pulumi
from pulumi.runtime.settings import SETTINGS

from metalswarm.cluster.fleet_plan import last_resource
from metalswarm.cluster.parallel import hosts_at_once, needed_operations, order_of_hosts
from metalswarm.settings.spec import ClusterSpec, Fleet


def take_turns(fleet: Fleet) -> pulumi.ResourceOptions:
    """Let the hosts of this program begin one after the other, if the engine has too few places for all of them.

    :returns: options for components whose parent exists already, which does not pass this on.
    """
    parallel = SETTINGS.parallel
    if not parallel or parallel >= needed_operations(fleet) or pulumi.runtime.is_dry_run():
        return pulumi.ResourceOptions()
    delay = _Turns(fleet, hosts_at_once(fleet, parallel)).delay
    pulumi.runtime.register_stack_transformation(delay)
    return pulumi.ResourceOptions(transformations=[delay])


class _Turns:
    """Turns of the hosts, and of the resources that wait for several hosts.

    :param places: number of hosts that may have begun and not ended.
    """

    def __init__(self, fleet: Fleet, places: int) -> None:
        self._fleet = fleet
        self._places = asyncio.Semaphore(places)
        self._stacks = asyncio.Lock()
        self._begun: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)
        self._ended: defaultdict[tuple[str, str], asyncio.Event] = defaultdict(asyncio.Event)
        self._tasks: set[asyncio.Task[None]] = set()
        self._order = order_of_hosts(fleet)
        self._before = dict(zip(self._order[1:], self._order, strict=False))
        self._waits: dict[str, Callable[[str], Awaitable[None]]] = {
            "BootDevice": self._take_place,
            "ConsulFormed": lambda name: self._await("ConsulMember", self._cluster(name).consul_servers),
            "SwarmFormed": lambda name: self._await("SwarmNode", self._cluster(name).managers),
            "RingFormed": lambda name: self._await("ManagerNode", self._cluster(name).container_managers),
            "DockerStacks": self._take_turn,
        }

    def delay(self, given: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        """Make an input of the resource wait. Pulumi asks for inputs after the resources that this one depends on."""
        package, _, kind = given.type_.rpartition(":")
        if package != "pulumi-python:dynamic/metalswarm":
            return None
        self._start(self._follow(kind, given.name, given.resource))
        if kind not in self._waits:
            return None
        owner = _Later(given.props["owner"], lambda: self._waits[kind](given.name))
        return pulumi.ResourceTransformationResult({**given.props, "owner": owner}, given.opts)

    def _cluster(self, name: str) -> ClusterSpec:
        return self._fleet.clusters[name]

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        # The event loop itself keeps no task alive.
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _follow(self, kind: str, name: str, resource: pulumi.Resource) -> None:
        """Note the end of a registration, also if it has failed or was skipped."""
        with suppress(Exception):
            await resource.urn.future()
        self._ended[kind, name].set()
        if kind == "BootDevice":
            # A skipped host never took a place.
            await self._await_earlier(name)
            self._begun[name].set()

    async def _await(self, kind: str, names: Iterable[str]) -> None:
        for name in names:
            await self._ended[kind, name].wait()

    async def _await_earlier(self, host: str) -> None:
        if earlier := self._before.get(host):
            await self._begun[earlier].wait()

    async def _take_place(self, host: str) -> None:
        """Wait for a place, and keep it until the last resource of the host has ended."""
        if host not in self._order:
            return
        await self._await_earlier(host)
        await self._places.acquire()
        self._begun[host].set()
        self._start(self._leave_place(host))

    async def _leave_place(self, host: str) -> None:
        await self._ended[last_resource(self._fleet, self._fleet.hosts[host]), host].wait()
        # Other hosts may wait for its health check, which follows its hooks.
        spec = self._fleet.hosts[host]
        if spec.purpose.has_docker:
            await self._await("Hook", (f"{host}.{name}" for name in spec.hooks))
        self._places.release()

    async def _take_turn(self, cluster: str) -> None:
        """Let one cluster at a time deploy its Docker stacks, which wait for workers."""
        await self._stacks.acquire()
        self._start(self._end_turn(cluster))

    async def _end_turn(self, cluster: str) -> None:
        await self._ended["DockerStacks", cluster].wait()
        self._stacks.release()


class _Later:
    """Value of an input that is known after a wait, which begins when somebody asks for the value."""

    def __init__(self, value: Any, wait: Callable[[], Awaitable[None]]) -> None:
        self._value, self._wait = value, wait

    def __await__(self) -> Generator[Any, None, Any]:
        yield from self._wait().__await__()
        return self._value
