"""The API of a host's Docker Engine, and `docker stack deploy`. Source: Docker Engine API reference."""

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from tests.simulator.hosts import DATA, Container, Directory, Host
from tests.simulator.swarm import VERSION, Node, Swarm, date_of

if TYPE_CHECKING:
    from tests.simulator.world import World

ROOT = "/var/lib/docker"
NAMESPACE = "com.docker.stack.namespace"
IMAGE_LABEL = "com.docker.stack.image"
NO_LEADER = "rpc error: code = Unknown desc = The swarm does not have a leader."


@dataclass
class Response:
    """What `DockerApi` uses of a response of httpx."""

    status_code: int
    content: Any = None

    def __post_init__(self) -> None:
        self.is_error, self.is_server_error = self.status_code >= 400, self.status_code >= 500

    def json(self) -> Any:
        return self.content


class Refusal(Exception):
    """Arguments: status and message."""


def answer(world: World, host: Host, method: str, path: str, params: dict[str, Any], body: Any) -> Response:
    try:
        return Response(200, _local(world, host, method, path, params, body))
    except Refusal as refusal:
        return Response(refusal.args[0], {"message": refusal.args[1]})


def _local(world: World, host: Host, method: str, path: str, params: dict[str, Any], body: Any) -> Any:
    match method, *path.split("/")[1:]:
        case "GET", "info":
            now = f"{date_of(int(world.clock.now))}.999Z"
            return {"Name": host.name, "SystemTime": now, "DockerRootDir": ROOT, "Swarm": _membership(world, host)}
        case "GET", "version":
            return {"Version": VERSION}
        case "GET", "containers", "json":
            return [
                {
                    "Id": one.task,
                    "Names": [f"/{one.service}.{one.task}"],
                    "Labels": {"com.docker.swarm.service.name": one.service, "com.docker.swarm.task.id": one.task},
                    "Mounts": _mounts(one),
                    "State": "running",
                    "Status": f"Up 1 second{_health(world, host, one)}",
                    "NetworkSettings": {"Networks": {"default": _endpoint(one)}},
                }
                for one in host.containers.values()
            ]
        case "GET", "containers", id_, "json":
            return _inspected(host, _found(host.containers.get(id_)), world.clock.now)
        case "GET", "containers", id_, "stats":
            network = {"rx_bytes": _found(host.containers.get(id_)).copied(host, world.clock.now), "tx_bytes": 0}
            return {"networks": {"eth0": network}, "blkio_stats": {}, "cpu_stats": {"cpu_usage": {"total_usage": 0}}}
        case "GET", "networks", _:
            listed = [_endpoint(one) for one in host.containers.values() if one.is_listed]
            attached = {id_: _endpoint(one) for id_, one in host.containers.items()}
            return {"Driver": "overlay", "Containers": attached, "Services": {"all": {"Tasks": listed}}}
        case "POST", "containers", id_, "stop":
            if id_ in host.containers:
                world.stop(host, host.containers[id_])
        case "GET", "images", name, "json":
            return _found({"Id": name, "Config": _config(world, name)} if name in host.images else None)
        case "GET", "volumes":
            return {"Volumes": [_volume(host, name) for name in host.volumes]}
        case "GET", "volumes", name:
            return _volume(host, name)
        case "POST", "volumes", "create":
            if (name := body["Name"]) not in host.volumes:
                host.volumes[name] = {DATA: Directory(written=world.clock.now)}
                host.volume_labels[name], host.volume_options[name] = body.get("Labels", {}), body.get("DriverOpts", {})
            return _volume(host, name)
        case "DELETE", "volumes", name:
            _found(host.volumes.get(name))
            if any(name in one.mounts for one in host.containers.values()):
                raise Refusal(409, f"remove {name}: volume is in use")
            for each in (host.volumes, host.volume_labels, host.volume_options):
                each.pop(name, None)
        case "POST", "swarm", "init" | "join" if host.swarm:
            raise Refusal(503, "This node is already part of a swarm.")
        case "POST", "swarm", "init":
            world.swarms.append(Swarm(world))
            return world.swarms[-1].join(host, "manager", body["Availability"]).id
        case "POST", "swarm", "join":
            id_, _, role = body["JoinToken"].partition(" ")
            swarm = next(one for one in world.swarms if one.id == id_)
            if not swarm.leader:
                raise Refusal(503, NO_LEADER)
            swarm.join(host, role, body["Availability"])
        case "POST", "swarm", "leave":
            host.containers.clear()
            host.swarm, host.node, host.manager = None, "", False
        case _:
            return _managed(leading(host), method, path, params, body)
    return None


def _inspected(host: Host, container: Container, now: float) -> dict[str, Any]:
    """A health check runs every five seconds."""
    log = [
        {
            "End": f"{date_of(int(at))}Z",
            "ExitCode": int(not container.is_healthy(host, at)),
            "Output": host.says.format(copied=container.copied(host, at)),
        }
        for at in (now - age for age in range(20, -1, -5))
        if at > container.started_at
    ]
    health = {"Status": "healthy" if container.is_healthy(host, now) else "starting", "Log": log}
    return {"State": {"Status": "running", "StartedAt": f"{date_of(int(container.started_at))}Z", "Health": health}}


def _mounts(container: Container) -> list[dict[str, Any]]:
    """Docker does not notice that the directory of an anonymous volume belongs to another volume."""
    given = container.template.get("ContainerSpec", {}).get("Mounts", ())
    paths = {mount.get("Source"): mount["Target"] for mount in given} | container.anonymous
    names = [*container.anonymous, *(name for name in container.mounts if name not in container.anonymous)]
    listed = (name for name in names if name in paths or not container.anonymous)
    return [{"Name": name, "Destination": paths.get(name, "/data"), "RW": True} for name in listed]


def _config(world: World, image: str) -> dict[str, Any]:
    return {"Volumes": {path: {} for path in world.declared.get(image, ())} or None}


def _health(world: World, host: Host, container: Container) -> str:
    if container.healthy_at is None:
        return ""
    return " (healthy)" if container.is_healthy(host, world.clock.now) else " (health: starting)"


def _endpoint(container: Container) -> dict[str, str]:
    return {"NetworkID": "default", "EndpointID": container.task, "IPAddress": "10.0.1.2"}


def leading(host: Host) -> Swarm:
    """Return the swarm of a manager that has a leader."""
    if not (host.swarm and host.manager and host.node in host.swarm.nodes):
        raise Refusal(503, "This node is not a swarm manager.")
    if not host.swarm.leader:
        raise Refusal(500, NO_LEADER)
    return host.swarm


def _managed(swarm: Swarm, method: str, path: str, params: dict[str, Any], body: Any) -> Any:
    match method, *path.split("/")[1:]:
        case "GET", "nodes":
            return [_node(swarm, node) for node in swarm.nodes.values()]
        case "GET", "services":
            return [*swarm.services.values()]
        case "GET", "tasks":
            filters, tasks = json.loads(params.get("filters", "{}")), [*swarm.tasks.values()]
            for key, field in (("node", "node"), ("service", "service"), ("desired-state", "desired")):
                if key in filters:
                    tasks = [task for task in tasks if getattr(task, field) in filters[key]]
            return [task.entry() for task in tasks]
        case "GET", "swarm":
            return {**_cluster(swarm), "JoinTokens": {"Worker": f"{swarm.id} worker", "Manager": f"{swarm.id} manager"}}
        case "GET", "networks":
            return [*swarm.networks.values()]
        case "GET", "secrets" | "configs":
            return []
        case "GET", "nodes", id_:
            return _node(swarm, _found(swarm.nodes.get(id_)))
        case "GET", "services", id_:
            return _found(swarm.service(id_))
        case "POST", "swarm", "update":
            _check_version(params, swarm.version)
            swarm.spec, swarm.version = _received(body), swarm.next()
        case "POST", "nodes", id_, "update":
            node = _found(swarm.nodes.get(id_))
            _check_version(params, node.version)
            if body["Role"] == "worker" and [one for one in swarm.nodes.values() if one.is_manager] == [node]:
                raise Refusal(400, "attempting to demote the last manager of the swarm")
            swarm.update_node(node, _received(body))
        case "POST", "services", "create":
            swarm.put_service(_received(body))
        case "POST", "services", id_, "update":
            _check_version(params, _found(swarm.service(id_))["Version"]["Index"])
            swarm.put_service(_received(body))
        case "DELETE", "nodes", id_:
            if _found(swarm.nodes.get(id_)).is_manager:
                raise Refusal(400, f"node {id_} is a cluster manager. It must be demoted to worker before removal")
            swarm.remove_node(swarm.nodes[id_])
        case "DELETE", "services", id_:
            swarm.remove_service(_found(swarm.service(id_))["ID"])
        case "DELETE", "networks", id_:
            _found(swarm.networks.pop(id_, None))
        case _:
            raise NotImplementedError(f"the simulator has no {method} {path}")
    return None


def _received(body: Any) -> Any:
    return json.loads(json.dumps(body))


def _found(found: Any) -> Any:
    if found is None:
        raise Refusal(404, "not found")
    return found


def _check_version(params: dict[str, Any], version: int) -> None:
    if int(params["version"]) != version:
        raise Refusal(500, "rpc error: code = Unknown desc = update out of sequence")


def _volume(host: Host, name: str) -> dict[str, Any]:
    _found(host.volumes.get(name))
    given = {"Labels": host.volume_labels.get(name), "Options": host.volume_options.get(name) or None}
    return {"Name": name, "Driver": "local", **given, "Mountpoint": f"{ROOT}/volumes/{name}/_data"}


def _cluster(swarm: Swarm) -> dict[str, Any]:
    return {"ID": swarm.id, "Version": {"Index": swarm.version}, "Spec": swarm.spec}


def _membership(world: World, host: Host) -> dict[str, Any]:
    if host.swarm is None:
        return {"LocalNodeState": "inactive"}
    managers = (world.hosts[node.host] for node in host.swarm.nodes.values() if node.is_manager)
    found = {
        "LocalNodeState": "active",
        "NodeID": host.node,
        "NodeAddr": host.address,
        "ControlAvailable": host.manager,
        "RemoteManagers": [{"Addr": f"{one.address}:2377"} for one in managers],
    }
    return {**found, "Cluster": _cluster(host.swarm)} if host.manager and host.swarm.leader else found


def _node(swarm: Swarm, node: Node) -> dict[str, Any]:
    address = swarm.world.hosts[node.host].address
    entry = {
        "ID": node.id,
        "Version": {"Index": node.version},
        "Spec": node.spec,
        "Description": {
            "Hostname": node.host,
            "Platform": {"OS": "linux", "Architecture": "x86_64"},
            "Resources": {"NanoCPUs": 2 * 10**9, "MemoryBytes": 2**32},
            "Engine": {"EngineVersion": VERSION},
        },
        "Status": {"State": node.state, "Addr": address},
    }
    if node.is_manager:
        state = "reachable" if swarm.is_connected(node) else "unreachable"
        entry["ManagerStatus"] = {"Leader": swarm.leader == node.id, "Reachability": state, "Addr": f"{address}:2377"}
    return entry


def deploy_stack(swarm: Swarm, stack: str, document: dict[str, Any]) -> None:
    """Run `docker stack deploy` for a document in the long syntax. Source: docker/cli, cli/compose/convert."""
    document, own = _received(document), {NAMESPACE: stack}
    network = f"{stack}_default"
    if network not in swarm.networks:
        labels = {**((document.get("networks") or {}).get("default") or {}).get("labels", {}), **own}
        swarm.networks[network] = {"Id": network, "Name": network, "Scope": "swarm", "Labels": labels}
    specs = {f"{stack}_{name}": service for name, service in document["services"].items()}
    for name, service in specs.items():
        deploy, old = service.get("deploy") or {}, swarm.service(name)
        container = {
            "Image": _image(service["image"], old),
            "Labels": {**service.get("labels", {}), **own},
            "Env": [f"{key}={value}" for key, value in sorted(service.get("environment", {}).items())],
            "Mounts": [_mount(stack, document, mount) for mount in service.get("volumes") or ()],
        }
        spec = {
            "Name": name,
            "Labels": {**deploy.get("labels", {}), **own, IMAGE_LABEL: service["image"]},
            "Mode": _mode(deploy),
            "TaskTemplate": {
                "ContainerSpec": container,
                "Placement": {"Constraints": (deploy.get("placement") or {}).get("constraints") or []},
                "Networks": [{"Target": network}],
                "ForceUpdate": old["Spec"]["TaskTemplate"]["ForceUpdate"] if old else 0,
            },
        }
        if condition := deploy.get("restart_policy", {}).get("condition"):
            spec["TaskTemplate"]["RestartPolicy"] = {"Condition": condition}
        for key, field in (("update_config", "UpdateConfig"), ("rollback_config", "RollbackConfig")):
            if config := deploy.get(key):
                order, action = config.get("order", "stop-first"), config.get("failure_action", "pause")
                spec[field] = {"Parallelism": 1, "Order": order, "FailureAction": action}
        swarm.put_service(spec)


def _image(written: str, old: dict[str, Any] | None) -> str:
    """The command keeps the image of a service, with its digest, until the file names another one."""
    if old and old["Spec"]["Labels"].get(IMAGE_LABEL) == written:
        return old["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
    return written


def _mode(deploy: dict[str, Any]) -> dict[str, Any]:
    modes = {"global": {"Global": {}}, "replicated": {"Replicated": {"Replicas": deploy.get("replicas", 1)}}}
    return modes[deploy.get("mode", "replicated")]


def _mount(stack: str, document: dict[str, Any], given: dict[str, Any]) -> dict[str, Any]:
    mount = {"Type": given["type"], "Source": given.get("source", ""), "Target": given["target"]}
    if given["type"] == "volume" and mount["Source"]:
        entry = document["volumes"][given["source"]] or {}
        mount["Source"] = entry.get("name") or f"{stack}_{given['source']}"
        mount["VolumeOptions"] = {"Labels": {**entry.get("labels", {}), NAMESPACE: stack}}
    return {**mount, "ReadOnly": True} if given.get("read_only") else mount
