"""Engines, Consul, swarms and a ring in the world's file; how to join and to leave, the real plans decide."""

import os
from collections.abc import Callable, Collection, Iterable
from dataclasses import asdict
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.cluster.verdict import Keep, Wait
from metalswarm.deployment.deploy import ObservedServices
from metalswarm.errors import ClusterError
from metalswarm.model.node import Node, Role
from metalswarm.swarm.plan import (
    Adopt,
    BirthRecord,
    Demote,
    Initialise,
    Join,
    JoinState,
    LeaveAct,
    LeaveState,
    LeaveThenJoin,
    LocalState,
    Promote,
    decide_join,
    plan_leave,
)
from metalswarm.swarm.spec import NodeResult, NodeSpec
from metalswarm.wait import Pending, Run, wait_until
from tests.engine.fakemetal.chassis import system
from tests.engine.fakemetal.world import change, refresh, step

_LATER = "2100-01-01T00:00:00+00:00"


def ensure_engine(ctx: Any, spec: Any, *, disrupt: object) -> SimpleNamespace:
    system(spec.host)
    with change(spec.host) as (_, host):
        host["disk"]["engine"] = spec.ca
    step(spec.host, "engine runs")
    endpoint = f"tcp://{spec.host}:2376"
    return SimpleNamespace(version="20.10", endpoint=endpoint, certificate="c", not_after=_LATER)


def remove_engine(ctx: Any, spec: Any) -> None:
    if system(spec.host)["node"]:
        raise ClusterError("its engine is still in a swarm", host=spec.host)
    with change(spec.host) as (_, host):
        host["disk"]["engine"] = None
    step(spec.host, "engine is stopped")


def ensure_member(ctx: Any, spec: Any, *, disrupt: object) -> SimpleNamespace:
    if not system(spec.host)["marker"]:
        raise ClusterError("Consul on a host that nobody claimed", host=spec.host)
    with change(spec.host) as (world, _):
        world["consul"][spec.host] = {"server": spec.server, **asdict(spec.identity)}
    step(spec.host, "is in Consul")
    if spec.server:
        await_consul(ctx, spec.cluster)
    return SimpleNamespace(node_id=f"consul-{spec.host}", not_after=_LATER, unfinished="")


def await_consul(ctx: Any, cluster: str) -> None:
    """Wait as a new Consul server does, which votes only with all others."""
    servers = ctx.fleet.clusters[cluster].consul_servers
    _await_all(ctx, servers, lambda world: world["consul"])


def await_managers(ctx: Any, cluster: str) -> None:
    def there(world: dict[str, Any]) -> list[str]:
        return [node["host"] for node in world["nodes"].values() if node["role"] == "manager"]

    _await_all(ctx, ctx.fleet.clusters[cluster].managers, there)


def await_ring(ctx: Any, cluster: str) -> None:
    _await_all(ctx, ctx.fleet.clusters[cluster].container_managers, lambda world: world["ring"])


def _await_all(ctx: Any, hosts: Iterable[str], there: Callable[[dict[str, Any]], Collection[str]]) -> None:
    wanted = {host for host in hosts if not (ctx.fleet.facts(host).hold or ctx.fleet.facts(host).lost)}
    _wait(ctx, f"{wanted} are there", lambda: wanted <= set(there(refresh())))


def _wait(ctx: Any, what: str, holds: Callable[[], bool]) -> None:
    """Wait as the real operations do: an interrupted engine cancels the wait."""
    deadline = Run(cancel=ctx.run.cancel).deadline(240)
    wait_until(what, lambda: holds() or Pending("no"), deadline=deadline, interval=0.1)


def remove_member(ctx: Any, spec: Any, *, destroying_cluster: bool, leave: Callable[[], None]) -> None:
    leave()
    with change(spec.host) as (world, _):
        world["consul"].pop(spec.host, None)
    step(spec.host, "is out of Consul")


def ensure_manager_node(ctx: Any, spec: Any) -> None:
    if not system(spec.host)["node"]:
        raise ClusterError("registered before it is in the swarm", host=spec.host)
    with change(spec.host) as (world, _):
        world["ring"] = sorted({*world["ring"], spec.host})
    step(spec.host, "is in the ring")


def remove_manager_node(ctx: Any, spec: Any, *, destroying_cluster: bool) -> None:
    with change(spec.host) as (world, _):
        world["ring"] = [name for name in world["ring"] if name != spec.host]
    step(spec.host, "is out of the ring")


def ensure_node(ctx: Any, spec: NodeSpec, record: object, *, disrupt: object, before_edit: object) -> NodeResult:
    for _ in range(20):
        if not system(spec.host)["engine"]:
            raise ClusterError("no engine runs", host=spec.host)
        move = decide_join(_sight(ctx, spec))
        if isinstance(move, Keep):
            node = system(spec.host)["node"]
            return NodeResult(_swarm(spec.cluster), node, spec.role, "10.0.0.1", "")
        if isinstance(move, Join | LeaveThenJoin):
            _forget(spec.host, move.prune)
            _enter(spec)
        elif isinstance(move, Promote | Demote):
            with change(spec.host) as (world, host):
                world["nodes"][host["disk"]["node"]]["role"] = spec.role.value
            step(spec.host, f"swarm: is {spec.role}")
        elif isinstance(move, Initialise):
            with change(spec.host) as (world, _):
                if world["records"].get(spec.cluster) != (asdict(move.replacing) if move.replacing else None):
                    continue  # another manager was faster
                world["records"][spec.cluster] = {"founder": spec.host, "swarm": None}
            step(spec.host, "birth is claimed")
            with change(spec.host) as (world, _):
                world["births"] += 1
            _enter(spec)
        elif isinstance(move, Adopt):
            with change(spec.host) as (world, _):
                world["records"][spec.cluster] = {"founder": spec.host, "swarm": move.swarm}
            step(spec.host, "birth is recorded")
        elif isinstance(move, Wait):
            _wait(ctx, move.reason, lambda: not isinstance(decide_join(_sight(ctx, spec)), Wait))
        else:
            raise ClusterError(f"{type(move).__name__}: {move.reason}", host=spec.host)
    raise ClusterError("comes to no end", host=spec.host)


def rotate_swarm(ctx: Any, name: str, *, join: int, ca: int) -> str:
    with change(ctx.fleet.clusters[name].managers[0]) as (world, _):
        world["swarm"] = {"join": join, "ca": ca}
    step(name, "swarm is rotated")
    return ""


def ensure_removed(
    ctx: Any,
    spec: NodeSpec,
    record: object,
    *,
    destroying_cluster: bool,
    dead: bool,
    abandon_data: bool,
    vacate: object,
) -> None:
    if Path(os.environ["FAKE_METAL"], "stuck").exists():
        raise ClusterError("is not empty", host=spec.host)
    for _ in range(20):
        world = refresh()
        local = system(spec.host)["node"]
        managers, reachable = _managers(world, spec.cluster)
        listed = [(key, node) for key, node in world["nodes"].items() if node["host"] == spec.host]
        planned = plan_leave(
            LeaveState(
                dead=dead,
                destroying_cluster=destroying_cluster,
                state=LocalState.ACTIVE if local else LocalState.INACTIVE,
                node_id=local,
                in_cluster=bool(local),
                listed=tuple(
                    Node(
                        key,
                        spec.host,
                        state="ready" if _is_up(world, key) else "down",
                        availability="drain" if node["drained"] else "active",
                        voter=node["role"] == Role.MANAGER.value,
                    )
                    for key, node in listed
                ),
                managers=managers,
                reachable=reachable,
                emptied=any(node["drained"] for key, node in listed if key == local),
                abandon_data=abandon_data,
            )
        )
        if isinstance(planned, Wait):
            raise ClusterError(planned.reason, host=spec.host)
        if not planned:
            return
        _leave_by(spec.host, planned[0].act, planned[0].node)


def _leave_by(name: str, act: LeaveAct, node: str | None) -> None:
    with change(name) as (world, host):
        if act is LeaveAct.LEAVE:
            host["disk"]["node"] = None
        elif act is LeaveAct.REMOVE:
            del world["nodes"][node]
        elif act is LeaveAct.DEMOTE:
            world["nodes"][node]["role"] = Role.WORKER.value
        elif act is LeaveAct.DRAIN:
            world["nodes"][node]["drained"] = True
        elif act is LeaveAct.AWAIT_EMPTY:
            world["nodes"][node]["drained"] = True
            host["disk"]["node"] = None  # the steps after a wait follow it in one plan, as in the real one
        elif act not in (LeaveAct.AWAIT_DOWN, LeaveAct.AWAIT_WORKER):
            raise AssertionError(act)
    step(name, f"swarm: {act.value}")


def _enter(spec: NodeSpec) -> None:
    with change(spec.host) as (world, host):
        host["joins"] += 1
        node = f"{spec.host}-{host['installs']}-{host['joins']}"
        world["nodes"][node] = {
            "host": spec.host,
            "cluster": spec.cluster,
            "role": spec.role.value,
            "drained": False,
        }
        host["disk"]["node"] = node
    step(spec.host, "is in the swarm")


def _forget(host: str, nodes: tuple[str, ...]) -> None:
    for node in nodes:
        with change(host) as (world, _):
            del world["nodes"][node]
        step(host, "former node is removed")


def _sight(ctx: Any, spec: NodeSpec) -> JoinState:
    world, local = refresh(), system(spec.host)["node"]
    managers, reachable = _managers(world, spec.cluster)
    record = world["records"].get(spec.cluster)
    return JoinState(
        host=spec.host,
        wanted=spec.role,
        wanted_managers=ctx.fleet.clusters[spec.cluster].managers,
        state=LocalState.ACTIVE if local else LocalState.INACTIVE,
        cluster_id=_swarm(spec.cluster) if local else None,
        node_id=local,
        role=Role(world["nodes"][local]["role"]) if local in world["nodes"] else None,
        record=BirthRecord(record["founder"], record["swarm"]) if record else None,
        managers=managers,
        reachable=reachable,
        listed=local in world["nodes"] if local else None,
        stale=tuple(key for key, node in world["nodes"].items() if node["host"] == spec.host and key != local),
    )


def _swarm(cluster: str) -> str:
    return f"swarm-{cluster}"


def _managers(world: dict[str, Any], cluster: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    managers = tuple(
        key for key, node in world["nodes"].items() if (node["cluster"], node["role"]) == (cluster, "manager")
    )
    return managers, tuple(key for key in managers if _is_up(world, key))


def _is_up(world: dict[str, Any], node: str) -> bool:
    host = world["hosts"][world["nodes"][node]["host"]]
    return host["power"] == "on" and bool(host["disk"]) and host["disk"]["node"] == node


def check_stacks(ctx: Any, clusters: object, root: Path) -> dict[str, Any]:
    """Machines of tests have the docker command or need none."""
    return {}


def read_plans(ctx: Any, cluster: str, root: Path) -> dict[str, Any]:
    return {}


def deploy_stacks(ctx: Any, name: str, root: Path, results: Any, extensions: object) -> dict[str, str]:
    digests = results.digests
    step(name, f"stacks are deployed: {', '.join(sorted(digests))}")
    if Path(os.environ["FAKE_METAL"], "no-image").exists():
        raise ClusterError("service shop_web: No such image", next_step="push it")
    return dict.fromkeys(digests, "as deployed")


def observe_contents(ctx: Any) -> dict[str, SwarmContents]:
    """Return one service, or those that a test has written to the file `services`."""
    written = Path(os.environ["FAKE_METAL"], "services")
    names = tuple(written.read_text().split()) if written.exists() else ("web",)
    return dict.fromkeys(ctx.fleet.clusters, SwarmContents("2026-01-02 03:04 UTC", {"service": names}))


def observe_services(ctx: Any, name: str, stacks: object) -> ObservedServices:
    return ObservedServices(dict.fromkeys(stacks, "as deployed"), own=set())


def remove_stacks(ctx: Any, name: str, deployed: object = ()) -> None:
    step(name, "stacks are removed")
