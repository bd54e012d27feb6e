"""State of a running cluster, as its clients and its members see it."""

import base64
import json
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import httpx

from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.sections.swarm import Identity
from tests.lab.stack import SEED, ApiRefusedError, LabStack

_PAUSE = 0.4


class SwarmClient:
    """Client of one cluster as a user has it: a certificate, port 2475, and a new connection for each request."""

    def __init__(self, stack: LabStack, cluster: str) -> None:
        self._stack, self._context = stack, stack.tls(cluster)

    def ask(self, host: str, path: str, **request: Any) -> Any:
        with httpx.Client(verify=self._context, timeout=30) as client:
            method = request.pop("method", "GET")
            answer = client.request(method, f"https://{self._stack.address(host)}:2475{path}", **request)
        answer.raise_for_status()
        return answer.json() if answer.content.strip().startswith((b"{", b"[")) else answer.text

    def running_tasks(self, host: str, service: str) -> dict[str, str]:
        """List the running tasks of a service: node id by task id."""
        filters = json.dumps({"service": [service], "desired-state": ["running"]})
        tasks = self.ask(host, "/tasks", params={"filters": filters})
        return {task["ID"]: task["NodeID"] for task in tasks if task["Status"]["State"] == "running"}


@dataclass
class Answers:
    """Answers of one manager.

    :ivar failures: texts of the failed ones.
    :ivar longest: seconds of the slowest answer.
    """

    asked: int = 0
    failures: list[str] = field(default_factory=list)
    longest: float = 0.0


@contextmanager
def asking(stack: LabStack, managers: Mapping[str, str]) -> Iterator[dict[str, Answers]]:
    """Ask each manager for the swarm's nodes, again and again until the block ends.

    :param managers: cluster of each manager, by host.
    """
    clients = {cluster: SwarmClient(stack, cluster) for cluster in set(managers.values())}
    found = {host: Answers() for host in managers}

    def one(host: str) -> None:
        answers, started = found[host], time.monotonic()
        answers.asked += 1
        try:
            assert clients[managers[host]].ask(host, "/nodes")
        except httpx.HTTPStatusError as error:
            answers.failures.append(f"{error.response.status_code} {error.response.text.strip()}")
        except httpx.HTTPError as error:
            answers.failures.append(repr(error))
        answers.longest = max(answers.longest, time.monotonic() - started)

    with _repeating([lambda host=host: one(host) for host in managers]):  # type: ignore[misc]
        yield found


@contextmanager
def counting(client: SwarmClient, managers: list[str], service: str) -> Iterator[list[int]]:
    """Count the service's running tasks until the block ends, through whichever of `managers` answers."""
    found: list[int] = []

    def count() -> None:
        for host in managers:
            try:
                found.append(len(client.running_tasks(host, service)))
                return
            except httpx.HTTPError:
                continue

    with _repeating([count]):
        yield found


@contextmanager
def _repeating(acts: list[Callable[[], None]]) -> Iterator[None]:
    over = threading.Event()
    broken: list[BaseException] = []

    def repeat(act: Callable[[], None]) -> None:
        try:
            while not over.is_set():
                act()
                over.wait(_PAUSE)
        except BaseException as error:
            broken.append(error)

    threads = [threading.Thread(target=repeat, args=(act,), daemon=True) for act in acts]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        over.set()
        for thread in threads:
            thread.join(60)
    if broken:
        raise broken[0]


RUNNING, LEFT = (1, 2), 3
"""States in Consul's gossip. Like autopilot, count `leaving` (2) as running: an agent may keep that state for a member
that has left and joined again (hashicorp/serf#662).
"""


@dataclass(frozen=True)
class Wanted:
    """Wanted members of one cluster, read from the document without the program."""

    name: str
    members: frozenset[str]
    managers: tuple[str, ...]
    servers: tuple[str, ...]
    admins: tuple[str, ...]


def wanted_clusters(document: Mapping[str, Any]) -> dict[str, Wanted]:
    found = {}
    for name, cluster in document["clusters"].items():
        pools = [pool for pool in document["pools"].values() if pool.get("cluster") == name]
        managers = tuple(cluster["managers"])
        controller = cluster.get("manager", {})
        found[name] = Wanted(
            name,
            frozenset(host for pool in pools for host in pool["hosts"]),
            managers,
            tuple(cluster.get("consul", {}).get("servers", managers)),
            () if controller.get("driver") == "none" else tuple(controller.get("nodes", managers)),
        )
    return found


def differences(stack: LabStack, wanted: Wanted) -> list[str]:
    """List everything that is outdated, missing or unhealthy; empty for a cluster as wanted."""
    try:
        return [*_swarm(stack, wanted), *_consul(stack, wanted), *_controller(stack, wanted)]
    except (ApiRefusedError, httpx.HTTPError) as error:
        return [repr(error)]


def _swarm(stack: LabStack, wanted: Wanted) -> Iterator[str]:
    client = SwarmClient(stack, wanted.name)
    for manager in wanted.managers:
        nodes = client.ask(manager, "/nodes")
        names = [node["Description"]["Hostname"] for node in nodes]
        yield from _compare(f"swarm nodes ({manager})", names, wanted.members)
        well = [n["Description"]["Hostname"] for n in nodes if n["Status"]["State"] == "ready"]
        yield from _compare(f"ready nodes ({manager})", well, wanted.members)
        active = [n["Description"]["Hostname"] for n in nodes if n["Spec"]["Availability"] == "active"]
        yield from _compare(f"active nodes ({manager})", active, wanted.members)
        for word, found in (
            ("wanted as managers", [n for n in nodes if n["Spec"]["Role"] == "manager"]),
            ("in raft", [n for n in nodes if n.get("ManagerStatus")]),
            ("reachable", [n for n in nodes if n.get("ManagerStatus", {}).get("Reachability") == "reachable"]),
        ):
            names = [node["Description"]["Hostname"] for node in found]
            yield from _compare(f"{word} ({manager})", names, wanted.managers)
        info = client.ask(manager, "/info")["Swarm"]
        if (info["Nodes"], info["Managers"]) != (len(wanted.members), len(wanted.managers)):
            yield f"{manager} counts {info['Nodes']} nodes and {info['Managers']} managers"


def _consul(stack: LabStack, wanted: Wanted) -> Iterator[str]:
    secrets = ClusterSecrets.derive(base64.b64decode(SEED), wanted.name, Identity())
    catalogue, gossip, health, raft, service, lines, tokens, policies, *ring = stack.consul_all(
        [
            "/v1/catalog/nodes",
            "/v1/agent/members",
            "/v1/operator/autopilot/health",
            "/v1/operator/raft/configuration",
            "/v1/health/service/docker-swarm?passing",
            "/v1/kv/docker-swarm/docker/swarm/nodes/?keys",
            "/v1/acl/tokens",
            "/v1/acl/policies",
            *([f"/v1/kv/metalswarm/{wanted.name}/ring/?keys"] if wanted.admins else []),
        ],
        host=wanted.servers[0],
        token=secrets.management_token,
    )
    yield from _compare("Consul's catalogue", [node["Node"] for node in catalogue], wanted.members)
    yield from _compare("Consul's gossip, alive", [m["Name"] for m in gossip if m["Status"] in RUNNING], wanted.members)
    failed = [m["Name"] for m in gossip if m["Status"] not in (*RUNNING, LEFT)]
    yield from _compare("Consul's gossip, neither alive nor gone", failed, ())
    if not health["Healthy"]:
        yield "Consul's autopilot is not healthy"
    yield from _compare("Consul's voters", [s["Name"] for s in health["Servers"] if s["Voter"]], wanted.servers)
    yield from _compare("Consul's raft", [server["Node"] for server in raft["Servers"]], wanted.servers)
    yield from _compare("passing in Consul", [entry["Node"]["Node"] for entry in service], wanted.members)
    addresses = [stack.address(host) for host in wanted.members]
    yield from _compare("lines of the node list", [key.rsplit("/", 1)[-1] for key in lines], addresses)
    yield from _compare("the recorded ring", [key.rsplit("/", 1)[-1] for keys in ring for key in keys], wanted.admins)
    told = [token["Description"] for token in tokens]
    for kind in ("Consul agent on ", "registration of the swarm node "):
        holders = [text.removeprefix(kind) for text in told if text.startswith(kind)]
        yield from _compare(f"tokens, {kind}", holders, wanted.members)
    ours = [told["Description"].rsplit(" ", 1)[-1] for told in policies if told["Name"].startswith("swarm-node-")]
    yield from _compare("policies", ours, wanted.members)


def _controller(stack: LabStack, wanted: Wanted) -> Iterator[str]:
    for admin in wanted.admins:
        nodes = stack.stackengine("/api/nodes", host=admin)
        yield from _compare(f"the controller's nodes ({admin})", [node["name"] for node in nodes], wanted.members)
        admins = [node["name"] for node in nodes if node["role"] == "admin"]
        yield from _compare(f"the controller's admins ({admin})", admins, wanted.admins)


def _compare(what: str, found: list[str], wanted: Any) -> Iterator[str]:
    if sorted(found) != sorted(wanted):
        yield f"{what}: {', '.join(sorted(found)) or 'none'}; wanted {', '.join(sorted(wanted)) or 'none'}"
