"""Runs of a whole fleet on an engine with few places, where operations wait for those of other hosts."""

import asyncio
import json
from collections import defaultdict
from collections.abc import Callable
from types import SimpleNamespace

import pulumi
import pytest

from metalswarm.cluster.parallel import hosts_at_once, needed_operations
from metalswarm.runtime.program.turns import _Turns
from metalswarm.settings.load import load_fleet
from metalswarm.settings.spec import Fleet
from tests.unit.small_fleet import OWNER, document

SECONDS = 20


class Engine:
    """Engine that registers the resources of a fleet; each operation keeps a place until its wait has ended.

    :param turns: None for a program that registers all hosts at once.
    """

    def __init__(self, fleet: Fleet, parallel: int, turns: _Turns | None) -> None:
        self._fleet, self._turns = fleet, turns
        self._places = asyncio.Semaphore(parallel)
        self._begun: set[tuple[str, str]] = set()
        self._ended: defaultdict[tuple[str, str], asyncio.Event] = defaultdict(asyncio.Event)

    async def run(self) -> None:
        await asyncio.gather(*map(self._host, self._fleet.hosts), *map(self._cluster, self._fleet.clusters))

    async def _host(self, name: str) -> None:
        host = self._fleet.hosts[name]
        cluster = self._fleet.clusters[host.cluster or ""]
        # The first servers elect a leader together.
        servers = cluster.consul_servers if host.is_consul_server else ()
        peers = {("ConsulMember", server) for server in servers}
        ready = self._register("BootDevice", name), self._register("HostReady", name, ("BootDevice", name))
        engine = self._register("DockerEngine", name, ("HostReady", name))
        formed = () if host.is_consul_server else (("ConsulFormed", cluster.id),)
        member = self._register("ConsulMember", name, ("HostReady", name), *formed, waits=lambda: peers <= self._begun)
        formed = () if host.is_manager else (("SwarmFormed", cluster.id),)
        node = self._register("SwarmNode", name, ("DockerEngine", name), ("ConsulMember", name), *formed)
        await asyncio.gather(*ready, engine, member, node)

    async def _cluster(self, name: str) -> None:
        cluster = self._fleet.clusters[name]
        servers = [("ConsulMember", host) for host in cluster.consul_servers]
        managers, workers = ([("SwarmNode", host) for host in hosts] for hosts in (cluster.managers, cluster.workers))
        await asyncio.gather(
            self._register("ConsulFormed", name, waits=lambda: self._have_ended(servers)),
            self._register("SwarmFormed", name, ("ConsulFormed", name), waits=lambda: self._have_ended(managers)),
            self._register("DockerStacks", name, ("SwarmFormed", name), waits=lambda: self._have_ended(workers)),
        )

    def _have_ended(self, resources: list[tuple[str, str]]) -> bool:
        return all(self._ended[each].is_set() for each in resources)

    async def _register(
        self, kind: str, name: str, *after: tuple[str, str], waits: Callable[[], bool] = lambda: True
    ) -> None:
        ended = self._ended[kind, name]
        resource = SimpleNamespace(urn=SimpleNamespace(future=ended.wait))
        type_ = f"pulumi-python:dynamic/metalswarm:{kind}"
        given = pulumi.ResourceTransformationArgs(resource, type_, name, {"owner": "x"}, pulumi.ResourceOptions())
        changed = self._turns.delay(given) if self._turns else None
        for each in after:
            await self._ended[each].wait()
        if changed:
            assert await changed.props["owner"] == "x"
        async with self._places:
            self._begun.add((kind, name))
            while not waits():
                await asyncio.sleep(0.001)
        ended.set()


@pytest.fixture
def fleet(tmp_path) -> Fleet:
    """Give four clusters with three managers and two workers each."""
    wanted = document()
    blue = wanted["clusters"]["blue"]
    del blue["manager"]
    wanted["clusters"], wanted["pools"], facts = {}, {}, {}
    for number, name in enumerate(("a", "b", "c", "d"), 1):
        hosts = [f"{name}{host}" for host in range(1, 6)]
        services = {"services": {"web": {"image": "web:1"}}}
        # The workers come first, as their names may do.
        more = {"managers": hosts[2:], "consul": {"datacenter": name}, "workloads": services}
        wanted["clusters"][name] = {**blue, **more}
        wanted["pools"][name] = {"purpose": "swarm", "cluster": name, "hosts": hosts}
        facts |= {host: {"address": f"10.0.{number}.{at}", "bmc": "none"} for at, host in enumerate(hosts, 1)}
    (tmp_path / "inventory.yaml").write_text(json.dumps({"defaults": {"ssh": {"user": "root"}}, "hosts": facts}))
    return load_fleet(wanted, root=tmp_path, owner=OWNER)


@pytest.mark.parametrize("parallel", [4, 8])
def test_a_fleet_ends_on_an_engine_with_few_places(fleet: Fleet, parallel: int) -> None:
    async def run() -> None:
        await asyncio.wait_for(Engine(fleet, parallel, _Turns(fleet, hosts_at_once(fleet, parallel))).run(), SECONDS)

    assert parallel < needed_operations(fleet)
    asyncio.run(run())


def test_without_turns_the_same_fleet_blocks_itself(fleet: Fleet) -> None:
    async def run() -> None:
        await asyncio.wait_for(Engine(fleet, 4, None).run(), 3)

    with pytest.raises(TimeoutError):
        asyncio.run(run())
