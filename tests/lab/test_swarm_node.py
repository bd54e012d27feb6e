"""Swarm membership on real hosts: first manager, roles, drain, dead nodes, stale nodes, end of a cluster."""

import json
import threading
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import httpx
import pytest

from metalswarm.docker.config import tls_context
from metalswarm.errors import Cancelled, ClusterError, PlanRefused
from metalswarm.model.node import Role
from metalswarm.pki.authority import Authority
from metalswarm.swarm.managers import observe_node
from metalswarm.swarm.membership.gates import wait_formed
from metalswarm.swarm.membership.join import ensure_node
from metalswarm.swarm.membership.leave import remove_node
from metalswarm.swarm.plan import BirthRecord
from metalswarm.swarm.spec import NodeResult, NodeSpec
from metalswarm.wait import Run
from tests.lab.fleets import SEED, MemoryRecord, Rack, reinstall, together
from tests.lab.snapshot import engine_hosts
from tests.lab.stack import busybox_image
from tests.waiting import wait_for

pytestmark = pytest.mark.lab

COVERS = ("metalswarm/swarm", "providers/swarm_node.py")

HOSTS = ("n1", "n2", "n3")


@pytest.fixture(scope="module")
def rack() -> Iterator[Rack]:
    with engine_hosts(*HOSTS) as lab:
        rack = Rack(lab, HOSTS)
        yield rack
        rack.ctx.close()


@pytest.fixture(scope="module")
def record() -> MemoryRecord:
    return MemoryRecord()


def ensure(rack: Rack, record: MemoryRecord, name: str, **changes: object) -> NodeResult:
    return ensure_node(rack.ctx, rack.node_spec(name, **changes), record)


def listed(rack: Rack, manager: str = "n1") -> dict[str, str]:
    """List role and state by host name; fail if a name is listed twice."""
    lines = rack.docker(manager, "node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.ManagerStatus}}").splitlines()
    names = [line.split()[0] for line in lines]
    assert len(set(names)) == len(names), f"ghosts: {lines}"
    return {line.split()[0]: " ".join(line.split()[1:]) for line in lines}


@pytest.fixture(scope="module")
def born(rack: Rack, record: MemoryRecord) -> list[NodeResult]:
    """Start all three hosts at the same time; the record decides which one initialises the swarm."""
    acts = [lambda name=name: ensure(rack, record, name, labels={"rack": name}) for name in HOSTS]
    *reports, missing = together(*acts, lambda: wait_formed(rack.ctx, "blue"))
    assert not missing
    return reports


def test_one_swarm_is_born_whoever_comes_first(rack: Rack, record: MemoryRecord, born: list[NodeResult]) -> None:
    assert {report.swarm for report in born} == {record.value.swarm}
    assert sorted(listed(rack).values()) == ["Ready Leader", "Ready Reachable", "Ready Reachable"]
    pools = json.loads(rack.docker("n1", "info", "--format", "{{json .Swarm.Cluster.DefaultAddrPool}}"))
    assert pools == ["172.30.0.0/16"]
    assert not [line for line in rack.lines if "SWMTKN" in line]


def test_again_changes_nothing(rack: Rack, record: MemoryRecord, born: list[NodeResult]) -> None:
    before = rack.docker("n1", "node", "inspect", "n1", "n2", "n3", "--format", "{{.ID}} {{.Version.Index}}")
    again = together(*(lambda name=name: ensure(rack, record, name, labels={"rack": name}) for name in HOSTS))
    assert again == born
    assert before == rack.docker("n1", "node", "inspect", "n1", "n2", "n3", "--format", "{{.ID}} {{.Version.Index}}")


def test_every_manager_answers_on_the_swarms_port(rack: Rack, born: list[NodeResult]) -> None:
    blue = Authority.of(SEED, "blue")
    for name in HOSTS:
        url = f"https://{rack.access(name).address}:2475/nodes"
        with httpx.Client(verify=tls_context(blue, with_certificate=True), trust_env=False) as http:
            assert len(http.get(url).json()) == 3
        with (
            httpx.Client(verify=tls_context(blue, with_certificate=False), trust_env=False) as http,
            pytest.raises(httpx.TransportError),
        ):
            http.get(url)


@dataclass(frozen=True)
class Parts:
    """Roles in a test: an engine remembers the address that it joined through, until it restarts.

    :ivar stays: host that is always a manager.
    :ivar through: host that `late` joined through.
    """

    stays: str
    through: str
    late: str

    @property
    def others(self) -> tuple[str, str]:
        return self.through, self.late


@pytest.fixture(scope="module")
def parts(rack: Rack, record: MemoryRecord, born: list[NodeResult]) -> Parts:
    late = next(name for name in HOSTS if name != record.value.founder)
    state = json.loads(rack.ssh(late).read("/var/lib/docker/swarm/docker-state.json"))
    address = state["RemoteAddr"].partition(":")[0]
    through = next(name for name in HOSTS if rack.access(name).address == address)
    return Parts(next(name for name in HOSTS if name not in (late, through)), through, late)


def test_managers_become_workers_in_place(rack: Rack, record: MemoryRecord, parts: Parts) -> None:
    before = {name: observe_node(rack.ctx, rack.node_spec(name)).node for name in parts.others}
    rack.want([parts.stays], parts.others)
    together(*(lambda name=name: ensure(rack, record, name, labels={"tier": "web"}) for name in parts.others))
    assert listed(rack, parts.stays) == {parts.stays: "Ready Leader", parts.through: "Ready", parts.late: "Ready"}
    for name in parts.others:
        seen = observe_node(rack.ctx, rack.node_spec(name))
        assert (seen.role, seen.state, seen.availability) == (Role.WORKER, "ready", "active")
        assert seen.labels["tier"] == "web"
        assert "rack" not in seen.labels, "a label that was taken out of the settings stays"
        assert "2475" not in rack.ssh(name).run(["ss", "-ltn"]).stdout
        # SwarmKit may lose a manager on this way; then it has joined anew, and said so.
        assert seen.node == before[name] or any(f"{name}: its engine is in error" in line for line in rack.lines)


def test_a_worker_whose_address_changed_joins_again(rack: Rack, record: MemoryRecord, parts: Parts) -> None:
    name, ssh, old = parts.through, rack.ssh(parts.through), rack.access(parts.through)
    new = replace(old, address=f"{old.address.rpartition('.')[0]}.99")
    moved = replace(rack.node_spec(name), access=new)
    ssh.run(["ip", "address", "add", f"{new.address}/24", "dev", "eth0"])
    try:
        before = observe_node(rack.ctx, moved)
        assert before.moved == f"advertises {old.address}, wanted {new.address}"
        assert ensure_node(rack.ctx, moved, record).node != before.node
        assert observe_node(rack.ctx, moved).moved == ""
        assert rack.docker(name, "info", "--format", "{{.Swarm.NodeAddr}}") == new.address
        assert set(listed(rack, parts.stays)) == set(HOSTS)
    finally:
        ensure(rack, record, name)
        ssh.run(["ip", "address", "delete", f"{new.address}/24", "dev", "eth0"])


def test_a_worker_is_removed_also_if_consul_has_lost_the_record(rack: Rack, record: MemoryRecord, parts: Parts) -> None:
    try:
        remove_node(rack.ctx, rack.node_spec(parts.through), MemoryRecord())
        assert set(listed(rack, parts.stays)) == set(HOSTS) - {parts.through}
    finally:
        ensure(rack, record, parts.through)


def test_last_manager_is_not_demoted(rack: Rack, record: MemoryRecord, parts: Parts) -> None:
    rack.want([parts.stays], parts.others)
    limits = replace(rack.ctx.fleet.deadlines, boot=1, ssh=2, ready=0, packages=0, engine=0, consul=0, swarm=2)
    short = replace(rack.ctx, fleet=replace(rack.ctx.fleet, deadlines=limits))
    with pytest.raises(ClusterError, match="is a worker of the swarm") as refused:
        ensure_node(short, rack.node_spec(parts.stays, role=Role.WORKER), record)
    assert "quorum" in str(refused.value)
    assert listed(rack, parts.stays)[parts.stays] == "Ready Leader"


def test_drain_waits_until_the_tasks_are_elsewhere(
    rack: Rack, record: MemoryRecord, parts: Parts, tmp_path: Path
) -> None:
    image = busybox_image(tmp_path).read_bytes()
    for name in parts.others:
        rack.ssh(name).run(["docker", "import", "-", "probe:1"], stdin=image)
    command = ["--", "probe:1", "/bin/busybox", "sleep", "3600"]
    options = ["--detach", "--no-resolve-image", "--constraint", "node.role==worker", "--stop-grace-period", "1s"]
    manager = rack.ssh(parts.stays)
    manager.run(["docker", "service", "create", "--name", "probe", "--replicas", "2", *options, *command])
    for name in parts.others:
        wait_for(f"a replica on {name}", lambda name=name: bool(rack.docker(name, "ps", "-q")))
    remove_node(rack.ctx, rack.node_spec(parts.through), record)
    # The replica takes a second to stop, and that was waited for.
    assert any(f"{parts.through}: waiting until the node is empty" in line and "probe (" in line for line in rack.lines)
    assert rack.docker(parts.through, "ps", "-q") == ""
    assert rack.docker(parts.through, "info", "--format", "{{.Swarm.LocalNodeState}}") == "inactive"
    assert set(listed(rack, parts.stays)) == {parts.stays, parts.late}
    wait_for("both replicas on the other", lambda: len(rack.docker(parts.late, "ps", "-q").splitlines()) == 2)
    remove_node(rack.ctx, rack.node_spec(parts.through), record)
    rack.docker(parts.stays, "service", "rm", "probe")


def test_an_interrupted_join_is_finished_by_the_next_run(rack: Rack, record: MemoryRecord, parts: Parts) -> None:
    cancel = threading.Event()

    def stop_at_the_join(line: str) -> None:
        if "joining the swarm" in line:
            cancel.set()

    interrupted = rack.ctx.with_run(Run(cancel=cancel, progress=stop_at_the_join))
    with pytest.raises(Cancelled):
        ensure_node(interrupted, rack.node_spec(parts.through), record)
    half = observe_node(rack.ctx, rack.node_spec(parts.through))
    assert half.local in ("pending", "active")
    assert half.availability != "active"
    ensure(rack, record, parts.through)
    assert observe_node(rack.ctx, rack.node_spec(parts.through)).availability == "active"
    assert listed(rack, parts.stays) == {parts.stays: "Ready Leader", parts.through: "Ready", parts.late: "Ready"}


def test_a_join_that_does_not_come_through_names_the_closed_ports(
    rack: Rack, record: MemoryRecord, parts: Parts
) -> None:
    remove_node(rack.ctx, rack.node_spec(parts.through), record)
    limits = replace(rack.ctx.fleet.deadlines, swarm=4)
    short = replace(rack.ctx, fleet=replace(rack.ctx.fleet, deadlines=limits))
    fence = ["INPUT", "-s", rack.access(parts.through).address, "-p", "tcp", "--dport", "2377"]
    rack.ssh(parts.stays).run(["iptables", "-I", *fence, "-j", "DROP"])
    try:
        with pytest.raises(ClusterError, match="is in the swarm") as refused:
            ensure_node(short, rack.node_spec(parts.through), record)
    finally:
        rack.ssh(parts.stays).run(["iptables", "-D", *fence, "-j", "DROP"])
    told = f"connect from here: {rack.access(parts.stays).address}:2377/tcp does not answer"
    assert refused.value.tried == (told,), "the closed port, and no other"
    ensure(rack, record, parts.through)
    assert listed(rack, parts.stays) == {parts.stays: "Ready Leader", parts.through: "Ready", parts.late: "Ready"}


def test_a_promotion_that_fails_at_first_is_finished(rack: Rack, record: MemoryRecord, parts: Parts) -> None:
    # The engine first asks the address that it joined through, where no manager is any more.
    rack.want([parts.stays, parts.late], [parts.through])
    ensure(rack, record, parts.late)
    assert listed(rack, parts.stays)[parts.late] == "Ready Reachable"
    assert observe_node(rack.ctx, rack.node_spec(parts.late)).local == "active"


def test_a_worker_becomes_manager_in_place(rack: Rack, record: MemoryRecord, parts: Parts) -> None:
    rack.want(HOSTS)
    before = observe_node(rack.ctx, rack.node_spec(parts.through)).node
    assert ensure(rack, record, parts.through).node == before
    assert sorted(listed(rack).values()) == ["Ready Leader", "Ready Reachable", "Ready Reachable"]


def test_managers_that_got_fewer_since_the_preview_keep_the_one_that_was_to_go(
    rack: Rack, record: MemoryRecord, parts: Parts
) -> None:
    # One manager's engine has stopped since the preview, so the update checks again.
    leaver = rack.node_spec(parts.through)
    rack.want([parts.stays, parts.late])
    limits = replace(rack.ctx.fleet.deadlines, boot=1, ssh=2, ready=0, packages=0, engine=0, consul=0, swarm=3)
    rack.ssh(parts.late).run(["systemctl", "stop", "docker.socket", "docker.service"])
    reachable = ["node", "ls", "--format", "{{.ManagerStatus}}"]
    wait_for("one manager is missed", lambda: "Unreachable" in rack.docker(parts.stays, *reachable))
    # Raft's own rule is not the user's to waive.
    clusters = {"blue": replace(rack.ctx.fleet.clusters["blue"], override=("quorum",))}
    worse = replace(rack.ctx, fleet=replace(rack.ctx.fleet, deadlines=limits, clusters=clusters))
    with pytest.raises(ClusterError, match="has left the swarm") as refused:
        remove_node(worse, leaver, record)
    assert "its demotion would lose the quorum (2 of 3 managers reachable)" in str(refused.value)
    rack.ssh(parts.late).run(["systemctl", "start", "docker.service"])
    wait_for("all are back", lambda: sorted(rack.docker(parts.stays, *reachable).split())[1:] == ["Reachable"] * 2)
    assert set(listed(rack, parts.stays)) == set(HOSTS), "nothing was lost"
    rack.want(HOSTS)


def test_a_manager_that_died_is_evicted_and_a_foreign_swarm_in_its_place_refused(
    rack: Rack, record: MemoryRecord, parts: Parts
) -> None:
    dead = parts.late
    rack.lab.host(dead).kill()
    rack.ctx.ssh.forget(dead)
    remove_node(rack.ctx, rack.node_spec(dead), record, dead=True)
    assert set(listed(rack, parts.stays)) == {parts.stays, parts.through}
    reinstall(rack.lab, dead)
    rack.engine(dead)
    rack.docker(dead, "swarm", "init", "--advertise-addr", rack.access(dead).address)
    with pytest.raises(PlanRefused, match="another swarm") as refused:
        ensure(rack, record, dead)
    assert "docker swarm leave" in str(refused.value)
    rack.docker(dead, "swarm", "leave", "--force")
    ensure(rack, record, dead)
    assert sorted(listed(rack, parts.stays).values()) == ["Ready Leader", "Ready Reachable", "Ready Reachable"]


def test_a_manager_reinstalled_behind_our_back_leaves_no_ghost(rack: Rack, record: MemoryRecord, parts: Parts) -> None:
    rack.ctx.ssh.forget(parts.through)
    reinstall(rack.lab, parts.through)
    rack.engine(parts.through)
    ensure(rack, record, parts.through)
    assert sorted(listed(rack, parts.stays).values()) == ["Ready Leader", "Ready Reachable", "Ready Reachable"]


@pytest.mark.parametrize("evicted", [True, False], ids=["evicted", "reinstalled"])
def test_a_dead_leader_is_replaced_also_with_a_short_deadline_for_eviction(rack, record, born, evicted):
    (dead,) = (name for name, state in listed(rack).items() if state == "Ready Leader")
    stays = next(name for name in HOSTS if name != dead)
    before = rack.docker(dead, "info", "--format", "{{.Swarm.NodeID}}").strip()
    lines = []
    fleet = replace(rack.ctx.fleet, deadlines=replace(rack.ctx.fleet.deadlines, evict=5, swarm=120))
    hasty = replace(rack.ctx, fleet=fleet, run=Run(progress=lines.append))
    rack.lab.host(dead).kill()
    rack.ctx.ssh.forget(dead)
    if evicted:
        remove_node(hasty, rack.node_spec(dead), record, dead=True)
        assert set(listed(rack, stays)) == set(HOSTS) - {dead}
        assert any(f"node {before} is down (it is unknown" in line for line in lines), lines
    reinstall(rack.lab, dead)
    rack.engine(dead)
    assert ensure_node(hasty, rack.node_spec(dead), record).node != before
    assert sorted(listed(rack, stays).values()) == ["Ready Leader", "Ready Reachable", "Ready Reachable"]


def test_a_cluster_ends_without_drain_and_without_record(
    rack: Rack, record: MemoryRecord, born: list[NodeResult]
) -> None:
    specs: list[NodeSpec] = [rack.node_spec(name) for name in HOSTS]
    for _ in range(2):
        together(*(lambda spec=spec: remove_node(rack.ctx, spec, record, destroying_cluster=True) for spec in specs))
    assert record.value is None
    for name in HOSTS:
        assert observe_node(rack.ctx, rack.node_spec(name)).local == "inactive"
        assert "2475" not in rack.ssh(name).run(["ss", "-ltn"]).stdout
    # The name can be used again.
    record.value = BirthRecord("n9")
    rack.want(["n1"])
    assert ensure(rack, record, "n1").role is Role.MANAGER
    assert record.value.founder == "n1"
