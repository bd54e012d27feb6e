"""A wait has the whole of its deadline, however long the work took that came before it."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

import pytest

from metalswarm.cluster.rollout_state.disrupt import at_once
from metalswarm.commands.cluster_backup import recover as consul_servers
from metalswarm.commands.cluster_backup import recover as restore
from metalswarm.commands.doctor import examine as doctor
from metalswarm.consul import install
from metalswarm.consul import join as member
from metalswarm.consul import rotate as certificate
from metalswarm.consul.plan import CaPhase, CaStep
from metalswarm.consul.rotate import Reached
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.locks import timeout
from metalswarm.model.node import Role
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.artifact import Artifact
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.stackengine import api as controller
from metalswarm.stackengine import node as deregistration
from metalswarm.stackengine import node as manager
from metalswarm.stackengine import ring
from metalswarm.stackengine.driver import NodeSettings, Start
from metalswarm.stackengine.spec import ManagerNodeSpec
from metalswarm.swarm.membership import join as node
from metalswarm.swarm.membership import leave
from metalswarm.swarm.membership import leave as left
from metalswarm.swarm.spec import NodeSpec
from metalswarm.swarm.supervision import maintain as rotate
from metalswarm.wait import LOOK_SECONDS, Deadline, Run
from tests.unit.small_fleet import small_fleet

SECRETS = {"metalswarm:manager-default": "key", "metalswarm:seed": "REVG" * 10 + "REU="}
LONG = 100_000.0
LIMITS = Deadlines()


class Begun(Exception):
    """The wait that a test is about; its deadline leaves it `left` seconds."""

    def __init__(self, left: float) -> None:
        super().__init__(f"{left:.0f} s are left")
        self.left = left


class Stage:
    """A site on which time passes only in the work that a test names."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.now = 0.0
        self.put = monkeypatch.setattr
        fleet = small_fleet(folder)
        self.ctx = Context.open(fleet, Credentials.from_config(SECRETS, {}), Run(clock=lambda: self.now))
        self.ssh = SimpleNamespace(
            access=self.ctx.access("n1"), script=lambda *a: None, write=lambda *a, **k: True, read=lambda path: None
        )
        self.put(Context, "ssh", SimpleNamespace(connect=lambda *a, **k: self.ssh))

    def long(self, answer: Any = None) -> Callable[..., Any]:
        """Work that outlasts every deadline made before it."""

        def work(*args: Any, **how: Any) -> Any:
            self.now += LONG
            return answer

        return work

    def does(self, place: Any, **answers: Any) -> None:
        """Replace functions of a module or a class by what they return."""
        for name, answer in answers.items():
            self.put(place, name, lambda *a, answer=answer, **k: answer)


def begins(*args: Any, **how: Any) -> Any:
    raise Begun(next(one for one in (*args, *how.values()) if isinstance(one, Deadline)).remaining)


@contextmanager
def given(seconds: float) -> Iterator[None]:
    with pytest.raises(Begun) as begun:
        yield
    assert begun.value.left == seconds


@pytest.fixture
def stage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Stage:
    return Stage(tmp_path, monkeypatch)


def test_openssl_after_the_download_of_consul(stage: Stage) -> None:
    stage.does(install, ensure_download_tools=None)
    stage.put(install, "install_binary", stage.long())
    stage.put(install, "ensure_certificate", begins)
    spec = MemberSpec.of(stage.ctx.fleet, "n1")
    with given(LIMITS.packages):
        install.install(stage.ctx, stage.ssh, spec, None, Reached(1, ""), expect=1, in_service=False)


@pytest.mark.parametrize("how", ["_join", "_restart"])
def test_the_start_of_an_agent_after_the_wait_for_the_other_servers(stage: Stage, how: str) -> None:
    server = SimpleNamespace(host="n1")
    stage.does(member, leader_api=nullcontext(server), find_leader="n2", ensure_tokens=True, write_config=True)
    stage.put(member._Ensuring, "_await_healthy", stage.long())
    stage.put(member._Ensuring, "_await_gate", stage.long())
    stage.put(member, "ensure_active", begins)
    stage.does(member, discard_stale_keyring=False)
    with given(LIMITS.consul):
        getattr(ensuring(stage), how)()


def test_the_vote_of_a_server_after_the_wait_for_a_leader(stage: Stage) -> None:
    def wait(self: Any, what: str, probe: Any, deadline: Deadline) -> None:
        if what == "Consul has a leader":
            stage.now += LONG
        elif what.endswith("is a healthy voter"):
            begins(deadline)

    stage.put(member._Ensuring, "_wait", wait)
    with given(LIMITS.consul):
        ensuring(stage)._settle()


def ensuring(stage: Stage) -> Any:
    spec = MemberSpec.of(stage.ctx.fleet, "n1")
    secrets: Any = SimpleNamespace(gossip_key="")
    return member._Ensuring(stage.ctx, spec, stage.ssh, secrets, None, at_once, rotated=True)


def test_the_health_of_consul_after_a_new_authority_went_to_many_hosts(stage: Stage) -> None:
    stage.does(certificate, _alive=set(), ca_step=CaStep(CaPhase.TRUST, ("n1",)))
    stage.put(certificate._Rotation, "_each", stage.long())
    stage.put(certificate, "_await_health", begins)
    run = stage.ctx.run
    with given(LIMITS.consul):
        certificate.rotate_authority(
            stage.ctx, MemberSpec.of(stage.ctx.fleet, "n1"), None, deadline=run.deadline(LIMITS.consul)
        )


@pytest.mark.parametrize("late", ["start", "registration"])
def test_a_container_manager_after_the_wait_for_its_ring_and_after_its_start(stage: Stage, late: str) -> None:
    stage.put(manager, "_await_decision", stage.long((Start("10.0.0.2", "joins"), False)))
    stage.put(manager, "_await_registration", begins)
    stage.put(manager, "install_node", begins if late == "start" else stage.long())
    spec = ManagerNodeSpec.of(stage.ctx.fleet, "n1")
    with given(LIMITS.manager):
        manager._bring(stage.ctx, stage.ssh, spec, "key", None)


def test_the_start_of_a_container_manager_after_its_download(stage: Stage) -> None:
    stage.does(controller, digest_of="0" * 64, ensure_units=True, observe_unit=SimpleNamespace(up=False))
    stage.put(controller, "fetch", stage.long())
    stage.put(controller, "ensure_active", begins)
    settings = NodeSettings("key", True, None, "10.0.0.1", Artifact("1", "https://mirror.example.net/it", "0" * 64))
    with given(LIMITS.manager):
        controller.install_node(stage.ssh, settings, deadline=stage.ctx.run.deadline(LIMITS.manager))


def test_the_end_of_a_registration_after_the_wait_for_consul(stage: Stage) -> None:
    stage.put(deregistration, "open_ring_record", stage.long(nullcontext(SimpleNamespace(read=frozenset))))
    stage.does(deregistration, _others=[])
    stage.put(deregistration, "_await_permission", begins)
    with given(LIMITS.manager):
        deregistration._deregister(stage.ctx, None, ManagerNodeSpec.of(stage.ctx.fleet, "n1"), None)


def test_a_look_at_a_ring_member_after_a_silent_one(stage: Stage) -> None:
    def api(ctx: Context, name: str, key: str, *, deadline: Deadline) -> None:
        if name == "n2":
            begins(deadline)
        stage.now += deadline.remaining
        raise HostError("does not answer", fault=HostFault.UNREACHABLE, host=name)

    stage.does(ring, wanted_admins=["n1", "n2"])
    stage.put(ring, "node_api", api)
    with given(LOOK_SECONDS), pytest.raises(HostError, match="does not answer"):
        ring.read_nodes(stage.ctx, "blue")


def test_a_rotation_of_a_swarm_after_its_turn(stage: Stage) -> None:
    stage.put(rotate, "cluster_lock", stage.long(nullcontext()))
    stage.put(rotate, "_update", begins)
    with given(LIMITS.swarm):
        rotate.rotate_swarm(stage.ctx, "blue", join=2)


@pytest.mark.parametrize("waits", [leave, left])
def test_the_end_of_a_membership_has_time_for_the_drain_too(stage: Stage, waits: ModuleType) -> None:
    ctx = replace(stage.ctx, fleet=replace(stage.ctx.fleet, deadlines=Deadlines(drain=LONG)))
    stage.put(waits, "wait_until", begins)
    spec = NodeSpec("n2", ctx.access("n2"), "blue", Role.WORKER, SwarmSpec())
    with given(timeout(ctx, "blue") + LONG):
        if waits is leave:
            leave._Leaver(ctx, spec, None, False, False).leave()
        else:
            left.ensure_removed(ctx, spec, None, destroying_cluster=False, dead=False, abandon_data=False, others=True)


@pytest.mark.parametrize("role", [Role.MANAGER, Role.WORKER])
def test_the_port_of_a_swarm_after_a_slow_join(stage: Stage, role: Role) -> None:
    seen: Any = SimpleNamespace(id="id", labels={}, swarm="s", node="id")
    stage.does(node, _stale=(), copy_recorded=None, fit_ingress=None, merged_labels={}, has_tls=True)
    stage.put(node, "change", stage.long())
    stage.does(node._Member, _await_healthy=seen)
    stage.put(node, "ensure_swarm_port", begins)
    stage.put(node, "remove_swarm_port", begins)
    spec = NodeSpec("n1", stage.ctx.access("n1"), "blue", role, SwarmSpec())
    record: Any = SimpleNamespace(images=dict)
    joining = node._Member(stage.ctx, spec, record)
    with given(LIMITS.engine):
        joining._settle(seen, (None, None), stage.ctx.run.deadline(LIMITS.swarm))


def test_the_start_of_an_engine_after_its_backup_was_sent(stage: Stage) -> None:
    stage.does(restore, open_backup=b"", _key_file=b"", stop=True, data_folder=SimpleNamespace(path="/var/lib/docker"))
    stage.does(restore.ReachableManagers, open=nullcontext())
    stage.put(restore, "put_raft", stage.long())
    stage.put(restore, "start", begins)
    with given(LIMITS.engine):
        restore.restore_swarm(stage.ctx, "blue", "n1", b"")


@pytest.mark.parametrize("late", ["start", "wait_until"])
def test_an_election_after_the_servers_were_restarted(stage: Stage, late: str) -> None:
    stage.put(consul_servers, "stop", stage.long())
    stage.put(consul_servers, "start", stage.long())
    stage.put(consul_servers, late, begins)
    with given(LIMITS.consul):
        consul_servers.shrink_consul(stage.ctx, "blue", ["n1"], gone=[])


def test_the_doctor_waits_for_the_turn_of_a_bmc_before_it_looks_over_redfish(stage: Stage) -> None:
    address = BmcAddress("n1", "127.0.0.1", 443, BmcProtocol.REDFISH, "default")
    pool: Any = SimpleNamespace(used=lambda *a, **k: nullcontext(address), stands_in=lambda address: False)
    budget: Any = SimpleNamespace(hold=stage.long(nullcontext()))
    asked: list[float] = []
    stage.put(doctor, "_log_in_as_update", lambda *a: asked.append(stage.now) or doctor.BmcStatus("redfish"))
    doctor.observe_bmc(
        address,
        credentials=stage.ctx.credentials,
        budget=budget,
        pool=pool,
        run=stage.ctx.run,
        timeout=LIMITS.bmc,
    )
    assert asked == [LONG]
