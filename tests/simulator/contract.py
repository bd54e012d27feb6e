"""What Docker and the scripts for volumes do. These checks run on the simulator and on virtual servers.

A check that nothing happens to a task waits for a later change of the service `witness`, not for a time.
"""

import copy
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from datetime import datetime
from typing import Any

import pytest

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.errors import HostError
from metalswarm.host.connection import connect_quietly
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.volumes.stock.census_spec import DATA, Kind, Marker, Stock
from metalswarm.volumes.stock.copies import Volume, read_stock
from metalswarm.volumes.stock.transfer import Paths, Transfer, end_transfer
from metalswarm.wait import Pending, wait_until
from tests.lab.stack import IMAGE

WORKERS = ("n2", "n3")
_ON_N2, _ON_N3 = (f"node.hostname == {host}" for host in WORKERS)
_LABELLED = "node.labels.contract == yes"
_OLD, _NEW = Marker(("a1",)), Marker(("a1", "b2"), "n3")


class Cluster(ABC):
    """The manager n1 and the workers n2 and n3. A subclass does what the product has no call for.

    :ivar name: of the Docker stack of one check.
    :ivar volume: the volume of its service `db`.
    """

    def __init__(self, ctx: Context, name: str) -> None:
        self.ctx, self.name, self.volume = ctx, name, f"{name}_data"

    @abstractmethod
    def stack_deploy(self, document: dict[str, Any]) -> None:
        """Run `docker stack deploy`."""

    @abstractmethod
    def write(self, host: str, directory: str = DATA) -> None:
        """Add a new row to a copy of the volume."""

    @abstractmethod
    def rows(self, host: str, directory: str = DATA) -> set[Any]:
        """Return the rows in a copy of the volume."""

    @abstractmethod
    def stopped_engine(self, host: str) -> AbstractContextManager[None]:
        """Stop a Docker Engine, and start it after the block."""

    def deploy(self, **services: dict[str, Any]) -> None:
        self.stack_deploy({"version": "3.8", "services": services, "volumes": {"data": {}}})

    def api(self, host: str = "n1") -> DockerApi:
        return DockerApi(connect_quietly(self.ctx, host))

    def get(self, path: str) -> Any:
        with self.api() as api:
            return copy.deepcopy(api.request("GET", path).json())

    def wait(self, what: str, probe: Callable[[], Any]) -> Any:
        """Return the first result that is true."""
        return wait_until(what, lambda: probe() or Pending("no"), deadline=self.ctx.run.deadline(120), interval=0.2)

    def node(self, host: str) -> str:
        return next(f"/nodes/{one['ID']}" for one in self.get("/nodes") if one["Description"]["Hostname"] == host)

    def service(self, name: str) -> str:
        return f"/services/{self.get(f'/services/{self.name}_{name}')['ID']}"

    def edit(self, path: str, change: Callable[[dict[str, Any]], Any]) -> None:
        """Change the spec of a node, a service or the swarm, which the managers may change meanwhile."""

        def attempt() -> bool:
            entry = self.get(path)
            change(entry["Spec"])
            params = {"version": entry["Version"]["Index"]}
            with self.api() as api:
                answer = api.request("POST", f"{path}/update", params=params, json=entry["Spec"])
            assert not answer.is_error or "out of sequence" in answer.json()["message"]
            return not answer.is_error

        self.wait(f"{path} is updated", attempt)

    def set_node(self, host: str, *, labelled: bool = False, availability: str = "active") -> None:
        labels = {"contract": "yes" if labelled else "no"}
        self.edit(self.node(host), lambda spec: spec.update(Availability=availability, Labels=labels))

    def unlabel(self, host: str) -> None:
        self.edit(self.node(host), lambda spec: spec["Labels"].pop("contract"))

    def constrain(self, name: str, *constraints: str) -> None:
        self.edit(self.service(name), lambda spec: spec["TaskTemplate"]["Placement"].update(Constraints=constraints))

    def tasks(self, name: str) -> list[Task]:
        id_ = self.service(name).rpartition("/")[2]
        with self.api() as api:
            return api.service_tasks([id_])

    def containers(self, name: str, host: str) -> list[str]:
        """Return the tasks of the containers that the host itself runs for a service."""
        with self.api(host) as api:
            labels = [one["Labels"] for one in api.containers()]
        own = (one for one in labels if one.get("com.docker.swarm.service.name") == f"{self.name}_{name}")
        return [one["com.docker.swarm.task.id"] for one in own]

    def await_task(self, name: str, host: str, *, after: str = "") -> str:
        """Return the task that runs on a host, once both the host and the managers say so."""

        def probe() -> str:
            running = (task.id for task in self.tasks(name) if task.state == "running")
            return next((one for one in running if one != after and one in self.containers(name, host)), "")

        return self.wait(f"{name} runs on {host}", probe)

    def await_pending(self, name: str) -> None:
        def probe() -> bool:
            return any(task.wanted == "running" and task.is_homeless for task in self.tasks(name))

        self.wait(f"{name} has no suitable node", probe)
        self.wait(f"{name} has stopped", lambda: not any(self.containers(name, host) for host in WORKERS))

    def still_runs(self, name: str, host: str, task: str) -> bool:
        states = [(one.id, one.wanted, one.state) for one in self.tasks(name)]
        return states == [(task, "running", "running")] and self.containers(name, host) == [task]

    def on(self, host: str) -> Volume:
        return Volume(self.ctx, host, self.volume)

    def filled(self, host: str, marker: Marker | None = None) -> Volume:
        """Create the volume with one row."""
        volume = self.on(host)
        volume.create({})
        self.write(host)
        if marker:
            volume.mark(DATA, marker)
        return volume

    def stock(self, host: str) -> Stock:
        return read_stock(self.ctx, self.ctx.access(host))

    def copies(self, host: str) -> dict[str, tuple[bool, Marker | None]]:
        """Return for each directory of the volume whether it is filled, and its marker."""
        return {one.directory: (one.filled, one.marker) for one in self.stock(host).copies if one.volume == self.volume}

    def remove_volume(self, host: str) -> int:
        with self.api(host) as api:
            return api.request("DELETE", f"/volumes/{self.volume}").status_code

    def remove_services(self) -> None:
        with self.api() as api:
            for service in api.services():
                api.service_remove(service.id)

    @contextmanager
    def cleaned_up(self) -> Iterator[Cluster]:
        try:
            yield self
        finally:
            self.remove_services()
            for host in WORKERS:
                self.set_node(host)


def _idle(constraint: str, version: int = 1, **deploy: Any) -> dict[str, Any]:
    """Return a service that ignores SIGTERM."""
    return {
        "image": IMAGE,
        "command": ["/bin/busybox", "sleep", "1d"],
        "environment": {"VERSION": str(version)},
        "stop_grace_period": "1s",
        "deploy": {"placement": {"constraints": [constraint]}, "restart_policy": {"delay": "1s"}, **deploy},
    }


def _db(constraint: str, version: int = 1, **deploy: Any) -> dict[str, Any]:
    """Return a service whose containers each write a row."""
    return _idle(constraint, version, **deploy) | {
        "command": ["/bin/busybox", "sh", "-c", "busybox touch /data/$$HOSTNAME; exec busybox sleep 1d"],
        "volumes": [{"type": "volume", "source": "data", "target": "/data"}],
    }


CHECKS: list[Callable[[Cluster], None]] = []


def _check(function: Callable[[Cluster], None]) -> Callable[[Cluster], None]:
    CHECKS.append(function)
    return function


# Swarm


@_check
def a_new_constraint_replaces_a_task_only_if_its_node_does_not_meet_it(cluster: Cluster) -> None:
    cluster.set_node("n2", labelled=True)
    cluster.deploy(db=_db(_ON_N2), witness=_idle(_ON_N3))
    task = cluster.await_task("db", "n2")
    cluster.await_task("witness", "n3")
    cluster.constrain("db", _ON_N2, _LABELLED)
    cluster.constrain("witness", _LABELLED)
    cluster.await_task("witness", "n2")
    assert cluster.still_runs("db", "n2", task)
    # The task has the old spec, but the constraint of its service counts.
    cluster.unlabel("n2")
    cluster.await_pending("db")


@_check
def removing_a_label_stops_a_constrained_task_unless_the_node_is_paused(cluster: Cluster) -> None:
    for host in WORKERS:
        cluster.set_node(host, labelled=True)
    db, witness = _db(_ON_N2), _idle(_ON_N3)
    for service in (db, witness):
        service["deploy"]["placement"]["constraints"].append(_LABELLED)
    cluster.deploy(db=db, witness=witness)
    task = cluster.await_task("db", "n2")
    cluster.await_task("witness", "n3")
    cluster.set_node("n2", labelled=True, availability="pause")
    cluster.unlabel("n2")
    cluster.unlabel("n3")
    cluster.await_pending("witness")
    assert "rejected" in [one.state for one in cluster.tasks("witness")]
    assert cluster.still_runs("db", "n2", task)
    cluster.set_node("n2")
    cluster.await_pending("db")
    cluster.set_node("n2", labelled=True)
    cluster.await_task("db", "n2", after=task)


@_check
def a_drain_starts_a_free_task_elsewhere_without_its_data_and_a_constrained_one_waits(cluster: Cluster) -> None:
    cluster.set_node("n2", labelled=True)
    cluster.set_node("n3", availability="pause")
    cluster.deploy(db=_db("node.role == worker"), tied=_idle(_LABELLED))
    cluster.await_task("db", "n2")
    tied = cluster.await_task("tied", "n2")
    rows = cluster.wait("db has written", lambda: cluster.rows("n2"))
    cluster.set_node("n3")
    cluster.set_node("n2", labelled=True, availability="drain")
    moved = cluster.await_task("db", "n3")
    assert rows.isdisjoint(cluster.wait("db has written again", lambda: cluster.rows("n3")))
    assert rows <= cluster.rows("n2")
    assert cluster.copies("n2") == cluster.copies("n3") == {DATA: (True, None)}
    cluster.await_pending("tied")
    cluster.set_node("n2", labelled=True)
    cluster.await_task("tied", "n2", after=tied)
    assert cluster.containers("db", "n3") == [moved]


@_check
def a_deployment_by_hand_drops_added_constraints_and_labels_and_keeps_the_task(cluster: Cluster) -> None:
    cluster.set_node("n2", labelled=True)
    cluster.deploy(db=_db(_ON_N2), witness=_idle(_ON_N3))
    task, witness = cluster.await_task("db", "n2"), cluster.await_task("witness", "n3")
    cluster.constrain("db", _ON_N2, _LABELLED)
    cluster.edit(cluster.service("db"), lambda spec: spec["Labels"].update(added="yes"))
    cluster.deploy(db=_db(_ON_N2), witness=_idle(_ON_N3, 2))
    spec = cluster.get(cluster.service("db"))["Spec"]
    assert spec["TaskTemplate"]["Placement"]["Constraints"] == [_ON_N2]
    assert "added" not in spec["Labels"]
    assert cluster.get(cluster.node("n2"))["Spec"]["Labels"] == {"contract": "yes"}
    cluster.await_task("witness", "n3", after=witness)
    assert cluster.still_runs("db", "n2", task)


def _writers_when_the_new_container_runs(cluster: Cluster, order: str, grace: str) -> int:
    def deploy(version: int) -> None:
        cluster.deploy(db=_db(_ON_N2, version, update_config={"order": order}) | {"stop_grace_period": grace})

    deploy(1)
    cluster.await_task("db", "n2")
    (old,) = cluster.on("n2").writers()
    deploy(2)
    return len(cluster.wait("a new container runs", lambda: (now := {*cluster.on("n2").writers()}) - {old} and now))


@_check
def with_start_first_two_containers_write_one_volume(cluster: Cluster) -> None:
    assert _writers_when_the_new_container_runs(cluster, "start-first", "30s") == 2


@_check
def with_stop_first_the_old_container_ends_before_the_new_one_starts(cluster: Cluster) -> None:
    assert _writers_when_the_new_container_runs(cluster, "stop-first", "5s") == 1


@_check
def an_update_with_an_outdated_version_is_refused(cluster: Cluster) -> None:
    cluster.deploy(idle=_idle(_ON_N2, replicas=0))
    updates = {
        cluster.node("n2"): lambda api, old: api.node_update(Node.of(old), old["Spec"]),
        cluster.service("idle"): lambda api, old: api.service_update(Service.of(old)),
        "/swarm": lambda api, old: api.swarm_update(old["Version"]["Index"], old["Spec"]),
    }
    for path, update in updates.items():
        old = cluster.get(path)
        cluster.edit(path, lambda spec: spec.update(Labels={**(spec.get("Labels") or {}), "newer": cluster.name}))
        with cluster.api() as api, pytest.raises(EngineRefused) as refused:
            update(api, old)
        assert refused.value.is_outdated
        assert cluster.get(path)["Spec"]["Labels"]["newer"] == cluster.name


# Volumes and containers


@_check
def no_container_starts_on_a_volume_without_data_until_it_is_reopened(cluster: Cluster) -> None:
    volume = cluster.filled("n2")
    rows = cluster.rows("n2")
    volume.rename(DATA, Kind.STALE)
    cluster.deploy(db=_db(_ON_N2))
    failed = cluster.wait("a task fails", lambda: [one for one in cluster.tasks("db") if one.message])
    assert failed[0].state == "failed"
    assert f"{cluster.volume}/_data: no such file or directory" in failed[0].message
    assert volume.writers() == {}
    assert cluster.copies("n2") == {Kind.STALE: (True, None)}
    volume.reopen()
    cluster.await_task("db", "n2")
    cluster.wait("db has written", lambda: cluster.rows("n2"))
    assert cluster.rows("n2", Kind.STALE) == rows


@_check
def a_volume_in_use_has_writers_and_cannot_be_removed(cluster: Cluster) -> None:
    reader = _idle(_ON_N2) | {"volumes": [{"type": "volume", "source": "data", "target": "/data", "read_only": True}]}
    cluster.deploy(db=_db(_ON_N2), reader=reader)
    for name in ("db", "reader"):
        cluster.await_task(name, "n2")
    volume = cluster.on("n2")
    assert [*volume.writers().values()] == [f"{cluster.name}_db"]
    assert cluster.on("n3").writers() == {}
    assert volume.inspect()["Labels"] == {"com.docker.stack.namespace": cluster.name}
    assert (cluster.remove_volume("n2"), cluster.remove_volume("n3")) == (409, 404)
    volume.create({}, Kind.STALE)
    cluster.remove_services()
    cluster.wait("the volume is removed", lambda: cluster.remove_volume("n2") < 300)
    assert cluster.copies("n2") == {}


# Copies


@_check
def create_adds_only_what_is_missing(cluster: Cluster) -> None:
    volume = cluster.on("n2")
    volume.reopen()
    assert cluster.copies("n2") == {}
    path = volume.create({"owner": "a=b c"}, Kind.INCOMING)
    assert path == volume.inspect()["Mountpoint"].removesuffix(DATA) + Kind.INCOMING
    assert cluster.copies("n2") == {DATA: (False, None), Kind.INCOMING: (False, None)}
    cluster.write("n2", Kind.INCOMING)
    volume.mark(Kind.INCOMING, _OLD)
    volume.rename(DATA, Kind.STALE)
    assert volume.create({"owner": "other"}, Kind.INCOMING) == path
    assert volume.inspect()["Labels"] == {"owner": "a=b c"}
    assert cluster.copies("n2") == {Kind.STALE: (False, None), Kind.INCOMING: (True, _OLD)}
    assert cluster.volume in cluster.stock("n2").closed


@_check
def a_marker_is_replaced_and_removed_and_is_no_data(cluster: Cluster) -> None:
    volume = cluster.on("n2")
    with pytest.raises(HostError):
        volume.mark(DATA, _OLD)
    volume.create({})
    for marker in (_OLD, _NEW, None):
        volume.mark(DATA, marker)
        assert cluster.copies("n2") == {DATA: (False, marker)}
    volume.mark(Kind.INCOMING, _OLD)
    volume.create({}, Kind.INCOMING)
    assert cluster.copies("n2")[Kind.INCOMING] == (False, None)


@_check
def rename_takes_the_marker_along_and_replaces_only_an_empty_copy(cluster: Cluster) -> None:
    volume = cluster.filled("n2", _OLD)
    rows = cluster.rows("n2")
    for _ in range(2):
        volume.rename(DATA, Kind.STALE)
        assert cluster.copies("n2") == {Kind.STALE: (True, _OLD)}
    volume.reopen()
    cluster.write("n2")
    with pytest.raises(HostError):
        volume.rename(DATA, Kind.STALE)
    assert cluster.copies("n2") == {DATA: (True, None), Kind.STALE: (True, _OLD)}
    volume.create({}, Kind.INCOMING)
    volume.mark(Kind.INCOMING, _NEW)
    volume.rename(DATA, Kind.INCOMING)
    assert cluster.copies("n2") == {Kind.INCOMING: (True, None), Kind.STALE: (True, _OLD)}
    assert cluster.rows("n2", Kind.STALE) == rows


@_check
def set_aside_keeps_each_filled_copy_under_a_new_name(cluster: Cluster) -> None:
    rows = {}
    for marker in (_OLD, _NEW):
        volume = cluster.filled("n2", marker)
        rows[marker] = cluster.rows("n2")
        volume.set_aside(DATA, Kind.KEPT)
    volume.set_aside(DATA, Kind.KEPT)
    volume.reopen()
    volume.set_aside(DATA, Kind.KEPT)
    copies = cluster.copies("n2")
    assert [name.startswith("kept-") for name in copies] == [True, True]
    assert {marker: cluster.rows("n2", name) for name, (_, marker) in copies.items()} == rows
    assert cluster.volume in cluster.stock("n2").closed


@_check
def delete_leaves_an_empty_volume_after_the_last_copy(cluster: Cluster) -> None:
    volume = cluster.filled("n2", _OLD)
    volume.rename(DATA, Kind.STALE)
    cluster.filled("n2", _NEW)
    for _ in range(2):
        volume.delete(DATA)
        assert cluster.copies("n2") == {Kind.STALE: (True, _OLD)}
    volume.delete(Kind.STALE)
    assert cluster.copies("n2") == {DATA: (False, None)}
    assert cluster.volume not in cluster.stock("n2").closed


@_check
def measure_gives_the_size_and_the_last_write_of_one_copy(cluster: Cluster) -> None:
    def now() -> int:
        with cluster.api("n2") as api:
            return int(datetime.fromisoformat(api.info()["SystemTime"]).timestamp())

    volume = cluster.on("n2")
    volume.create({}, Kind.INCOMING)
    empty, before = volume.measure(), now()
    cluster.write("n2", Kind.INCOMING)
    usage = volume.measure(Kind.INCOMING)
    assert volume.measure() == empty
    assert empty.size < usage.size < volume.free()
    assert before - 1 <= usage.written <= now()  # the time of a file comes from a coarser clock
    with pytest.raises(HostError):
        volume.measure(Kind.STALE)


@_check
def a_transfer_makes_the_target_equal_to_the_source(cluster: Cluster) -> None:
    source, target = cluster.filled("n2", _OLD), cluster.on("n3")
    paths = Paths(source.inspect()["Mountpoint"], target.create({}, Kind.INCOMING))
    cluster.write("n3", Kind.INCOMING)
    transfer = Transfer(cluster.ctx, source.ssh, target.ssh, {cluster.volume: paths})
    try:
        transfer.open()
        transfer.copy_live()
        assert cluster.rows("n3", Kind.INCOMING) == cluster.rows("n2")
        cluster.write("n2")
        transfer.copy_rest()
        assert cluster.rows("n3", Kind.INCOMING) == cluster.rows("n2")
        assert len(cluster.rows("n2")) == 2
        assert cluster.copies("n3") == {DATA: (False, None), Kind.INCOMING: (True, None)}
        assert target.measure(Kind.INCOMING).written == source.measure().written
        source.rename(DATA, Kind.STALE)
        with pytest.raises(HostError):
            transfer.copy_live()
        assert cluster.rows("n3", Kind.INCOMING) == cluster.rows("n2", Kind.STALE)
    finally:
        for volume in (source, target):
            end_transfer(volume.ssh)


@_check
def a_stopped_engine_changes_nothing_and_its_host_still_lists_the_copies(cluster: Cluster) -> None:
    volume, remote = cluster.filled("n3", _OLD), f"{cluster.name}_remote"
    volume.rename(DATA, Kind.STALE)
    with cluster.api("n3") as api:
        body = {"Name": remote, "DriverOpts": {"type": "tmpfs", "device": "tmpfs"}}
        assert not api.request("POST", "/volumes/create", json=body).is_error

    def check_stock(*, running: bool) -> None:
        stock = cluster.stock("n3")
        assert (stock.running, stock.in_swarm) == (running, True)
        assert stock.remote & {remote, cluster.volume} == {remote}
        assert stock.closed & {remote, cluster.volume} == {cluster.volume}
        assert remote not in [one.volume for one in stock.copies]
        assert cluster.copies("n3") == {Kind.STALE: (True, _OLD)}

    check_stock(running=True)
    usage = volume.measure(Kind.STALE)
    with cluster.stopped_engine("n3"):
        with pytest.raises(HostError):
            volume.rename(Kind.STALE, DATA)
        check_stock(running=False)
        assert volume.measure(Kind.STALE) == usage
    check_stock(running=True)
