"""Backups of a living cluster, and a cluster that has lost two of three managers and Consul servers for good."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from metalswarm.cluster.verdict import Refuse
from metalswarm.commands.cluster_backup.backup import back_up, read_label, unseal
from metalswarm.commands.cluster_backup.plan import Recovery, decide_recovery
from metalswarm.commands.cluster_backup.recover import (
    node_spec,
    observe_recovery,
    recover,
    restore_consul,
    restore_swarm,
)
from metalswarm.consul.connect import leader_api
from metalswarm.consul.join import ensure_member
from metalswarm.context import Context
from metalswarm.docker.engine import ensure_engine
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import MetalError
from metalswarm.swarm.membership.join import ensure_node
from metalswarm.swarm.record import ReachedRecord
from metalswarm.volumes.records.record import Record
from tests.lab.fleets import SEED, Members, reinstall_all, within
from tests.lab.labs import small_lab

pytestmark = [pytest.mark.root, pytest.mark.lab]
COVERS = (
    "metalswarm/commands/cluster_backup",
    "metalswarm/cli/backup.py",
    "metalswarm/cli/recover.py",
    "metalswarm/cli/restore.py",
)

HOSTS = ["n1", "n2", "n3"]
CLUSTER = "blue"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab() as lab:
        yield lab


@pytest.fixture(scope="module")
def members(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Members]:
    reinstall_all(lab, HOSTS)
    members = Members(lab, tmp_path_factory.mktemp("rescue"), HOSTS)
    come_in(members, HOSTS)
    members.ssh("n1").run(["docker", "config", "create", "page", "-"], stdin="hello\n")
    put(members, "metalswarm")
    yield members
    members.ctx.close()


def come_in(members: Members, names: list[str]) -> None:
    """Install Consul, engine and swarm node on managers at the same time."""

    def one(ctx: Context, name: str) -> None:
        ensure_member(ctx, members.consul(name))
        ensure_engine(ctx, EngineSpec(host=name, access=ctx.access(name), authority=CLUSTER))
        spec = node_spec(ctx, CLUSTER, name)
        identity = ctx.fleet.clusters[CLUSTER].identity
        record = ReachedRecord(ctx, CLUSTER, host=name, access=spec.access, identity=identity, timeout=60)
        ensure_node(ctx, spec, record)

    members.together(one, names)


def put(members: Members, value: str) -> None:
    with leader_api(members.ctx, members.consul("n1"), deadline=members.run.deadline(60)) as api:
        api.put("kv/app/owner", value.encode())


def kept(members: Members) -> str:
    with leader_api(members.ctx, members.consul("n1"), deadline=members.run.deadline(60)) as api:
        return str(api.get("kv/app/owner", raw=""))


def listed(members: Members, manager: str) -> list[str]:
    """List the nodes with state and manager status."""
    said = members.ssh(manager).run(
        ["docker", "node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.ManagerStatus}}"]
    )
    return sorted(said.stdout.replace("Leader", "Reachable").splitlines())


def swarm_of(members: Members, manager: str) -> str:
    return str(members.ssh(manager).run(["docker", "info", "--format", "{{.Swarm.Cluster.ID}}"]).stdout.strip())


@pytest.fixture(scope="module")
def files(members: Members) -> tuple[Path, ...]:
    return back_up(members.ctx, CLUSTER, members.folder / "backups")


def test_a_backup_disturbs_nothing_and_shows_nothing(members: Members, files: tuple[Path, ...]) -> None:
    assert listed(members, "n1") == [f"{name} Ready Reachable" for name in HOSTS]
    assert [path.stat().st_mode & 0o777 for path in files] == [0o600, 0o600]
    assert [read_label(path.read_bytes()).kind for path in files] == ["consul", "swarm"]
    for path in files:
        sealed = path.read_bytes()
        assert not [word for word in (b"SWMTKN", b"BEGIN", b"metalswarm/blue") if word in sealed]
        assert len(unseal(SEED, sealed)[1]) > 1000
        with pytest.raises(MetalError, match="was made with another seed"):
            unseal(bytes(32), sealed)
        with pytest.raises(MetalError, match="the file is damaged"):
            unseal(SEED, sealed[:-1])
    (raft,) = [path for path in files if read_label(path.read_bytes()).kind == "swarm"]
    host = read_label(raft.read_bytes()).host
    left = members.ssh(host).run(["find", "/var/lib", "-maxdepth", "1", "-name", "metalswarm-copy*"]).stdout
    assert not left, "no copy stays on the host"


def test_consul_goes_back_to_its_backup(members: Members, files: tuple[Path, ...]) -> None:
    put(members, "somebody else")
    restore_consul(members.ctx, CLUSTER, files[0].read_bytes())
    assert kept(members) == "metalswarm"
    with pytest.raises(MetalError, match="does not fit: it is swarm"):
        restore_consul(members.ctx, CLUSTER, files[1].read_bytes())


def test_a_quorum_lost_for_good_is_recovered_and_grows_back(members: Members, lab: Lab) -> None:
    refused = decide_recovery(observe_recovery(members.ctx, CLUSTER))
    assert isinstance(refused, Refuse)
    assert "both have their quorum" in refused.reason
    swarm = swarm_of(members, "n1")

    for name in ("n2", "n3"):
        lab.host(name).kill()
    sight = observe_recovery(members.ctx, CLUSTER)
    within(60, lambda: not observe_recovery(members.ctx, CLUSTER).consul_leads)
    refused = decide_recovery(sight)
    assert isinstance(refused, Refuse)
    assert "nothing shows that n2, n3 is off" in refused.reason
    plan = decide_recovery(observe_recovery(members.ctx, CLUSTER), given_up=["n2", "n3"])
    assert plan == Recovery((), ("n2", "n3"), ("n1",), "n1", (), "n1")

    report = recover(members.ctx, CLUSTER, plan)
    assert (report.swarm, report.servers, report.managers) == (swarm, ("n1",), ("n1",))
    assert listed(members, "n1") == ["n1 Ready Reachable"]
    assert members.ssh("n1").run(["docker", "config", "ls", "--format", "{{.Name}}"]).stdout == "page\n"
    assert kept(members) == "metalswarm"
    raft = members.ssh("n1").run(["docker", "node", "inspect", "self", "--format", "{{.ManagerStatus.Addr}}"])
    assert raft.stdout.strip() == f"{members.ctx.access('n1').address}:2377", "the address that it had"
    refused = decide_recovery(observe_recovery(members.ctx, CLUSTER), given_up=["n2", "n3"])
    assert isinstance(refused, Refuse)

    # It holds at the next joins, which come at the same time, and nobody of before is left.
    reinstall_all(lab, ["n2", "n3"])
    for name in ("n2", "n3"):
        members.ctx.ssh.forget(name)
    come_in(members, HOSTS)
    assert listed(members, "n1") == [f"{name} Ready Reachable" for name in HOSTS]
    assert swarm_of(members, "n3") == swarm
    with leader_api(members.ctx, members.consul("n1"), deadline=members.run.deadline(60)) as api:
        assert sorted(server["Name"] for server in api.autopilot()["Servers"]) == HOSTS
    assert (
        json.loads(members.ssh("n2").run(["docker", "config", "inspect", "page"]).stdout)[0]["Spec"]["Name"] == "page"
    )


@pytest.mark.full
def test_a_swarm_of_which_nothing_is_left_comes_back_from_its_backup(
    members: Members, lab: Lab, files: tuple[Path, ...]
) -> None:
    sealed = files[1].read_bytes()
    label = read_label(sealed)
    with pytest.raises(MetalError, match="has a leader"):
        restore_swarm(members.ctx, CLUSTER, label.host, sealed)
    for name in HOSTS:
        lab.host(name).kill()
        members.ctx.ssh.forget(name)
    reinstall_all(lab, [label.host])
    # These hosts have no BMC that could show them to be off.
    with pytest.raises(MetalError, match="could create a second swarm"):
        restore_swarm(members.ctx, CLUSTER, label.host, sealed)
    members.want([label.host])
    ctx = members.ctx
    ensure_engine(ctx, EngineSpec(host=label.host, access=ctx.access(label.host), authority=CLUSTER))
    assert restore_swarm(ctx, CLUSTER, label.host, sealed) == label.swarm
    assert listed(members, label.host)[HOSTS.index(label.host)] == f"{label.host} Ready Reachable"
    assert members.ssh(label.host).run(["docker", "config", "ls", "--format", "{{.Name}}"]).stdout == "page\n"
    assert label.host in Record(ctx, CLUSTER, label.swarm).look().unasked
