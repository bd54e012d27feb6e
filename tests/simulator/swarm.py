"""The managers of a swarm, and the agents of its nodes. Source: swarmkit, design/orchestrators.md and task_model.md.

Specs and the entries that the API returns are never changed in place.
"""

import copy
import hashlib
import re
import time
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import TYPE_CHECKING, Any

from metalswarm.model.labels import OWNER_LABEL
from tests.simulator.hosts import DATA, Container, Directory, Host
from tests.simulator.one_writer import must_wait
from tests.simulator.replicated import CATCH_UP_SECONDS, CLONE_SECONDS, SERVICE, VOLUME
from tests.simulator.site import CRASHING, UNMIGRATABLE, check_change, image_in, run_in, total_of
from tests.simulator.watchdog import retire_removed

if TYPE_CHECKING:
    from tests.simulator.world import World

EPOCH = 1_767_225_600
VERSION = "26.1.5"
ENDED = frozenset({"complete", "failed", "shutdown", "rejected", "orphaned"})
_UPDATING = ("updating", "rollback_started")
_LIVE = ("ready", "running")
_DOWN_SECONDS, _RESTART_SECONDS, _STOP_SECONDS, _START_SECONDS = 15.0, 5.0, 4.0, 1.0
_JOB_SECONDS = 10.0
_HISTORY = 5


@dataclass(eq=False)
class Node:
    id: str
    host: str
    spec: dict[str, Any]
    version: int
    state: str = "ready"
    down_at: float | None = None

    @property
    def is_manager(self) -> bool:
        return self.spec["Role"] == "manager"

    def meets(self, template: dict[str, Any]) -> bool:
        facts = {"node.id": self.id, "node.hostname": self.host, "node.role": self.spec["Role"]}
        for text in template["Placement"].get("Constraints") or ():
            key, operator, value = _constraint(text)
            found = facts.get(key) or self.spec["Labels"].get(key.removeprefix("node.labels."), "")
            if (found.lower() == value.lower()) != (operator == "=="):
                return False
        return True


@lru_cache(maxsize=16)
def date_of(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(EPOCH + seconds))


@cache
def _constraint(text: str) -> list[str]:
    return re.split(r"\s*(==|!=)\s*", text.strip())


@dataclass(eq=False)
class Task:
    """A task.

    :ivar slot: 0 in a global service.
    :ivar after: tasks that have to end before it starts.
    :ivar ends: tasks that are stopped when it runs.
    :ivar updates: an update of its service waits for it.
    :ivar failures: of its predecessors in a row.
    :ivar done_at: when the task of a job ends.
    """

    id: str
    service: str
    slot: int
    template: dict[str, Any]
    created: str
    starts_at: float
    node: str = ""
    state: str = "pending"
    desired: str = "ready"
    error: str = ""
    after: tuple[Task, ...] = ()
    ends: tuple[Task, ...] = ()
    updates: bool = False
    failures: int = 0
    done_at: float = 0.0
    changed: str = ""

    def entry(self) -> dict[str, Any]:
        return {
            "ID": self.id,
            "ServiceID": self.service,
            "Slot": self.slot,
            "NodeID": self.node,
            "CreatedAt": self.created,
            "DesiredState": self.desired,
            "Spec": self.template,
            "Status": {"State": self.state, "Err": self.error, "Timestamp": self.changed or self.created},
        }


def replicas_of(spec: dict[str, Any]) -> int | None:
    """Return None for a global service and for a job."""
    return None if run_in(spec["TaskTemplate"]) else spec["Mode"].get("Replicated", {}).get("Replicas")


class Swarm:
    """The store of the managers.

    :ivar index: grows with each change.
    :ivar services, networks: entries of the API by ID.
    :ivar migrated: images with which a job has completed.
    """

    def __init__(self, world: World) -> None:
        self.world, self.id = world, world.new_id("swarm")
        self.index = self.version = 1
        self.spec: dict[str, Any] = {"Name": "default", "Labels": {}}
        self.removed: set[str] = set()
        self.nodes: dict[str, Node] = {}
        self.services: dict[str, dict[str, Any]] = {}
        self.networks: dict[str, dict[str, Any]] = {}
        self.tasks: dict[str, Task] = {}
        self._completed_runs: set[str] = set()
        self.migrated: set[str] = set()
        self.leader = ""

    def next(self) -> int:
        self.index += 1
        return self.index

    def stamp(self) -> str:
        return f"{date_of(int(self.world.clock.now))}.{self.next():09}Z"

    def is_connected(self, node: Node) -> bool:
        host = self.world.hosts[node.host]
        return host.running and not host.cut and host.node == node.id

    def service(self, name: str) -> dict[str, Any] | None:
        """Return a service by its ID or name."""
        return self.services.get(name) or next((s for s in self.services.values() if s["Spec"]["Name"] == name), None)

    def join(self, host: Host, role: str, availability: str) -> Node:
        spec = {"Labels": {}, "Role": role, "Availability": availability}
        node = Node(self.world.new_id(f"node-{host.name}"), host.name, spec, self.next())
        self.nodes[node.id] = node
        host.swarm, host.node, host.manager = self, node.id, node.is_manager
        return node

    def update_node(self, node: Node, spec: dict[str, Any]) -> None:
        self.world.ledger.check_node(node, spec)
        node.spec, node.version = {"Labels": {}, **spec}, self.next()
        self._enforce(node)

    def remove_node(self, node: Node) -> None:
        del self.nodes[node.id]
        self.removed.add(node.id)
        self.next()

    def put_service(self, spec: dict[str, Any]) -> None:
        """Create a service, or update the one with this name."""
        check_change(self, spec)
        old, now = self.service(spec["Name"]), self.stamp()
        entry = {"Version": {"Index": self.index}, "UpdatedAt": now, "Spec": spec}
        if old:
            entry |= {"ID": old["ID"], "CreatedAt": old["CreatedAt"], "PreviousSpec": old["Spec"]}
        else:
            entry |= {"ID": self.world.new_id("service"), "CreatedAt": now}
        self.services[entry["ID"]] = entry

    def roll_back(self, entry: dict[str, Any]) -> dict[str, Any]:
        before = {key: value for key, value in entry.items() if key != "PreviousSpec"} | {"Spec": entry["PreviousSpec"]}
        return self._note_update(before, "rollback_started", "update rolled back")

    def has_running_job(self) -> bool:
        return any(task.done_at and task.state == "running" for task in self.tasks.values())

    def remove_service(self, id_: str) -> None:
        del self.services[id_]
        self.next()

    def back_up(self) -> Any:
        return copy.deepcopy((self.spec, self.nodes, self.services, self.networks, self.tasks))

    def restore(self, backup: Any) -> None:
        """Go back to a backup. The present managers stay members; workers that have joined since are unknown."""
        managers = {id_: node for id_, node in self.nodes.items() if node.is_manager}
        self.spec, nodes, self.services, self.networks, self.tasks = copy.deepcopy(backup)
        self.nodes = {id_: node for id_, node in nodes.items() if id_ in managers or not node.is_manager}
        for id_, node in managers.items():
            labels = {key: value for key, value in node.spec["Labels"].items() if ".volume." not in key}
            node.spec = {
                **(self.nodes[id_].spec if id_ in nodes else {**node.spec, "Labels": labels}),
                "Role": "manager",
            }
            self.nodes[id_] = node
        known = {entry["Spec"]["Name"] for entry in self.services.values()}
        for container in (one for host in self.world.hosts.values() for one in host.containers.values()):
            container.is_listed &= container.service in known  # the DNS has no service that the swarm lacks
        self.version = self.next()

    def hurry(self) -> None:
        """Retry failed tasks soon, because the cause may be over."""
        for task in self.tasks.values():
            if task.starts_at > self.world.clock.now + _RESTART_SECONDS:
                task.starts_at = self.world.clock.alarm(_RESTART_SECONDS)

    def act(self) -> None:
        """Do everything that is due."""
        managers = [node for node in self.nodes.values() if node.is_manager]
        present = [node.id for node in managers if self.is_connected(node)]
        leader = "" if 2 * len(present) <= len(managers) else self.leader if self.leader in present else present[0]
        if leader != self.leader:
            self.leader = leader
            self.next()
            for task in self.tasks.values():
                if self._awaits_health(task):  # its agent does not wait for the health check again: moby, issue 35508
                    self._set(task, state="running", updates=False)
        if self.leader and self.removed:
            retire_removed(self)
        before = 0
        while self.leader and before != self.index:
            before = self.index
            for node in self.nodes.values():
                self._watch(node)
            for entry in [*self.services.values()]:
                if run_in(entry["Spec"]["TaskTemplate"]):
                    self._orchestrate_job(entry)
                else:
                    self._orchestrate(entry)
            for task in [*self.tasks.values()]:
                self._advance(task)

    def _set(self, task: Task, **values: Any) -> None:
        now = self.stamp()
        vars(task).update(values, changed=now if "state" in values else task.changed)

    def _watch(self, node: Node) -> None:
        clock, host = self.world.clock, self.world.hosts[node.host]
        if self.is_connected(node):
            node.down_at, host.manager = None, node.is_manager
            if node.state != "ready":
                node.state, node.version = "ready", self.next()
                self._enforce(node)
            for container in host.containers.values():
                task = self.tasks.get(container.task)
                if container.stops_at is None and (task is None or task.desired != "running" or task.state in ENDED):
                    container.stops_at = clock.alarm(_STOP_SECONDS)
        elif node.down_at is None:
            node.down_at = clock.alarm(_DOWN_SECONDS)
        elif node.down_at <= clock.now and node.state != "down":
            node.state, node.version = "down", self.next()

    def _enforce(self, node: Node) -> None:
        """Reject the tasks whose constraints an active node no longer meets."""
        for task in self.tasks.values() if node.spec["Availability"] == "active" else ():
            counts = task.state == "complete" or (task.desired in _LIVE and task.state not in ENDED)
            if task.node == node.id and counts:
                entry = self.services.get(task.service)
                if entry and not node.meets(entry["Spec"]["TaskTemplate"]):
                    self._set(task, state="rejected", error="assigned node no longer meets constraints")

    def _is_evicted(self, task: Task) -> bool:
        node = self.nodes.get(task.node)
        return bool(task.node) and (node is None or node.state == "down" or node.spec["Availability"] == "drain")

    def _orchestrate_job(self, entry: dict[str, Any]) -> None:
        """Run one task for each new template, and another if a completed one is rejected or deleted."""
        tasks = [task for task in self.tasks.values() if task.service == entry["ID"]]
        run = run_in(entry["Spec"]["TaskTemplate"])
        latest = [task for task in tasks if run_in(task.template) == run and total_of(entry["Spec"])]
        for task in tasks:
            if task.desired in _LIVE and task.state not in ENDED and (task not in latest or self._is_evicted(task)):
                self._set(task, desired="shutdown")
        run = f"{entry['ID']} {run}"
        if any(task.state == "complete" for task in latest):
            self._completed_runs.add(run)
        elif total_of(entry["Spec"]) and all(task.desired == "complete" for task in latest):
            if run in self._completed_runs and self.world.ledger.command and OWNER_LABEL in entry["Spec"]["Labels"]:
                self.world.ledger.report("a completed job runs again", entry["Spec"]["Name"])
            self._add(entry, 1)

    def _fail_update(self, entry: dict[str, Any]) -> dict[str, Any]:
        if _update_state(entry) == "rollback_started":
            return self._note_update(entry, "rollback_paused", "rollback paused due to failure of a task")
        if entry["Spec"].get("UpdateConfig", {}).get("FailureAction") == "rollback" and "PreviousSpec" in entry:
            return self.roll_back(entry)
        return self._note_update(entry, "paused", "update paused due to failure of a task")

    def _orchestrate(self, entry: dict[str, Any]) -> None:
        replicas, template = replicas_of(entry["Spec"]), entry["Spec"]["TaskTemplate"]
        places: dict[int | str, list[Task]] = {}
        for task in self.tasks.values():
            if task.service == entry["ID"] and task.desired in _LIVE:
                places.setdefault(task.slot or task.node, []).append(task)
        for place, tasks in places.items():
            for task in [one for one in tasks if one.state in ENDED or self._is_evicted(one)]:
                tasks.remove(task)
                self._set(task, desired="shutdown")
                if task.updates and task.state in ENDED and _update_state(entry) in _UPDATING:
                    entry = self._fail_update(entry)
                if not tasks and (task.slot or not self._is_evicted(task)):
                    tasks.append(self._restart(entry, place, task))
        places = {place: tasks for place, tasks in places.items() if tasks}
        wanted: list[int | str]
        if replicas is None:
            nodes = (node for node in self.nodes.values() if node.state == "ready" and node.meets(template))
            wanted = [node.id for node in nodes if node.spec["Availability"] == "active" or node.id in places]
        else:
            kept = sorted(places, key=lambda slot: (all(task.state != "running" for task in places[slot]), slot))
            wanted = [*kept, *(slot for slot in range(1, replicas + 1) if slot not in places)][:replicas]
        for place in [place for place in places if place not in wanted]:
            for task in places.pop(place):
                self._set(task, desired="shutdown" if replicas is None else "remove")
        for place in wanted:
            if place not in places:
                places[place] = [self._add(entry, place)]
        if not _update_state(entry).endswith("paused"):
            self._update(entry, places)

    def _restart(self, entry: dict[str, Any], place: int | str, old: Task) -> Task:
        failures = old.failures + 1 if old.state in ENDED else 0
        # Swarm's delay is constant. A longer one after many failures saves time, and `hurry` ends it.
        delay = _RESTART_SECONDS * 4 ** max(0, min(failures, 8) - 4) if failures else _START_SECONDS
        return self._add(entry, place, delay, after=(old,), failures=failures)

    def _update(self, entry: dict[str, Any], places: dict[int | str, list[Task]]) -> None:
        """Replace outdated tasks, one at a time."""
        template = entry["Spec"]["TaskTemplate"]
        outdated = [place for place, tasks in places.items() if self._is_outdated(tasks[-1], template)]
        if any(tasks[-1].updates for place, tasks in places.items() if place not in outdated):
            return
        if outdated:
            if _update_state(entry) not in _UPDATING:
                entry = self._note_update(entry, "updating", "update in progress")
            old = tuple(places[outdated[0]])
            config = "RollbackConfig" if _update_state(entry) == "rollback_started" else "UpdateConfig"
            if entry["Spec"].get(config, {}).get("Order") == "start-first":
                self._add(entry, outdated[0], updates=True, ends=old)
            else:
                for task in old:
                    self._set(task, desired="shutdown")
                self._add(entry, outdated[0], updates=True, after=(*old, *(one for task in old for one in task.after)))
        elif _update_state(entry) == "updating":
            self._note_update(entry, "completed", "update completed")
        elif _update_state(entry) == "rollback_started":
            self._note_update(entry, "rollback_completed", "rollback completed")

    def _is_outdated(self, task: Task, template: dict[str, Any]) -> bool:
        """Return True unless only the placement differs, and the task's node meets the new one."""
        if task.template is template or task.template == template:
            return False
        node = self.nodes.get(task.node)
        return not (node and {**task.template, "Placement": template["Placement"]} == template and node.meets(template))

    def _note_update(self, entry: dict[str, Any], state: str, message: str) -> dict[str, Any]:
        now = self.stamp()
        status = {"StartedAt": now, **entry.get("UpdateStatus", {}), "State": state, "Message": message}
        entry = {**entry, "UpdateStatus": status, "UpdatedAt": now, "Version": {"Index": self.index}}
        self.services[entry["ID"]] = entry
        return entry

    def _add(self, entry: dict[str, Any], place: int | str, delay: float = _START_SECONDS, **more: Any) -> Task:
        slot, node = (place, "") if isinstance(place, int) else (0, place)
        same = [one for one in self.tasks.values() if one.service == entry["ID"] and (one.slot or one.node) == place]
        for old in same[: 1 - _HISTORY]:
            if old.desired not in _LIVE and (old.state in ENDED or not old.node):
                del self.tasks[old.id]
        template, starts = entry["Spec"]["TaskTemplate"], self.world.clock.alarm(delay)
        task = Task(self.world.new_id("task"), entry["ID"], slot, template, self.stamp(), starts, node, **more)
        task.state = "assigned" if node else "pending"
        self.tasks[task.id] = task
        return task

    def _advance(self, task: Task) -> None:
        node = self.nodes.get(task.node)
        if task.service not in self.services and task.desired != "remove":
            self._set(task, desired="remove")
        is_over = task.state in ENDED or not task.node
        if (task.desired == "remove" and is_over) or (task.node and not node and task.desired not in _LIVE):
            del self.tasks[task.id]
            self.index += 1
            return
        if task.state in ENDED:
            return
        if task.desired == "ready" and task.starts_at <= self.world.clock.now and all(map(self._is_over, task.after)):
            self._set(task, desired="running", after=())
        if not task.node:
            if task.desired in _LIVE:
                self._schedule(task)
        elif node and self.is_connected(node):
            self._execute(task, self.world.hosts[node.host])

    def _awaits_health(self, task: Task) -> bool:
        if task.state != "starting" or task.node not in self.nodes:
            return False
        host = self.world.hosts[self.nodes[task.node].host]
        return task.id in host.containers and not host.containers[task.id].is_healthy(host, self.world.clock.now)

    def _is_over(self, task: Task) -> bool:
        return task.state in ENDED or task.node not in self.nodes or self.nodes[task.node].state == "down"

    def _schedule(self, task: Task) -> None:
        open_ = [
            node for node in self.nodes.values() if node.state == "ready" and node.spec["Availability"] == "active"
        ]
        fitting = [node for node in open_ if node.meets(task.template)]
        if not fitting:
            closed = f"{len(self.nodes) - len(open_)} nodes not available for new tasks; " * (
                len(open_) < len(self.nodes)
            )
            error = f"no suitable node ({closed}scheduling constraints not satisfied on {len(open_)} nodes)"
            if task.error != error:
                self._set(task, error=error)
            return

        def load(node: Node) -> tuple[int, int, float]:
            own = [one for one in self.tasks.values() if one.node == node.id and one.desired in _LIVE]
            return sum(one.service == task.service for one in own), len(own), self.world.clock.random.random()

        self._set(task, node=min(fitting, key=load).id, state="assigned", error="")

    def _execute(self, task: Task, host: Host) -> None:
        """Do what the node's agent does."""
        image = task.template["ContainerSpec"]["Image"]
        if task.id in host.containers:
            if task.state == "starting":
                if host.containers[task.id].is_healthy(host, self.world.clock.now):
                    self._note_running(task)
            elif task.state != "running":  # the managers were restored
                self._set(task, state="running")
        elif task.desired not in _LIVE:
            self._set(task, state="shutdown")
        elif task.done_at:
            self._finish_job(task)
        elif task.state in ("starting", "running"):
            self._set(task, state="failed", error="task: non-zero exit (255)", failures=0)
        elif task.desired == "ready":
            if task.state != "ready":
                self._set(task, state="ready")
        elif image not in host.images and not self.world.registry:
            self._set(task, state="rejected", error=f"No such image: {image}")
            self.world.ledger.check_rejected(host, self.services[task.service]["Spec"]["Name"], image)
        elif run_in(task.template):
            self._set(task, state="running", done_at=self.world.clock.alarm(_JOB_SECONDS))
        elif image.endswith(CRASHING):
            self._set(task, state="failed", error="task: non-zero exit (1)")
        elif must_wait(host, self.services[task.service]["Spec"]["Name"], task):
            return
        elif error := self._start(task, host):
            self._set(task, state="failed", error=f"starting container failed: {error}")
        elif host.containers[task.id].healthy_at is not None:
            self._set(task, state="starting")
        else:
            self._note_running(task)

    def _note_running(self, task: Task) -> None:
        self.world.hosts[self.nodes[task.node].host].containers[task.id].is_listed = True
        self._set(task, state="running", updates=False, failures=0)
        for old in task.ends:
            self._set(old, desired="shutdown")
        task.ends = ()

    def _finish_job(self, task: Task) -> None:
        if task.done_at > self.world.clock.now:
            return
        if image_in(task.template).endswith(UNMIGRATABLE):
            self._set(task, state="failed", desired="shutdown", error="task: non-zero exit (1)")
        else:
            self._set(task, state="complete", desired="complete")
            self.migrated.add(image_in(task.template))

    def _start(self, task: Task, host: Host) -> str:
        """Start a container. Return Docker's error, or an empty string."""
        spec, mounts = self.services[task.service]["Spec"], {}
        host.images.add(task.template["ContainerSpec"]["Image"])
        if host.broken:
            return host.broken
        for mount in task.template["ContainerSpec"]["Mounts"]:
            if mount["Type"] == "volume" and mount.get("Source"):
                name = mount["Source"]
                if name not in host.volumes:
                    host.volumes[name], host.volume_labels[name] = {DATA: Directory()}, mount["VolumeOptions"]["Labels"]
                if DATA not in host.volumes[name]:
                    return f"open /var/lib/docker/volumes/{name}/_data: no such file or directory"
                if not mount.get("ReadOnly"):
                    mounts[name] = host.volumes[name][DATA]
        container = Container(task.id, spec["Name"], task.template, mounts, replicas_of(spec) == 1, task.slot)
        self._add_anonymous(container, host)
        if spec["Name"] == SERVICE:
            container.healthy_at = self.world.clock.alarm(CATCH_UP_SECONDS if host.rows(VOLUME) else CLONE_SECONDS)
        self.world.start(host, container)
        return ""

    def _add_anonymous(self, container: Container, host: Host) -> None:
        """Only a mount at the same path takes the place of an image's volume."""
        given = container.template["ContainerSpec"]["Mounts"]
        covered = {mount["Target"].rstrip("/") for mount in given if mount["Type"] != "volume" or mount.get("Source")}
        paths = {
            *self.world.declared.get(image_in(container.template), ()),
            *(one["Target"].rstrip("/") for one in given),
        }
        for path in sorted(paths - covered):
            id_ = hashlib.sha256(f"{container.task}{path}".encode()).hexdigest()
            container.anonymous[id_], container.mounts[id_] = path, Directory()
            host.volumes[id_] = {DATA: container.mounts[id_]}


def _update_state(entry: dict[str, Any]) -> str:
    return entry.get("UpdateStatus", {}).get("State", "")
