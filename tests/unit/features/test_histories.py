"""Features on a host that an earlier update or a person has left in another state than the stored one."""

import shutil
import subprocess
from dataclasses import replace
from unittest.mock import Mock

import pytest

from metalswarm.cluster.rollout_state.disrupt import at_once
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.docker import spec as paths
from metalswarm.docker.ahead import may_change_ahead
from metalswarm.docker.api import EngineSilent
from metalswarm.docker.config import daemon_json
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import HostError, HostFault
from metalswarm.rollout.drain import undrain
from metalswarm.rollout.note import DrainNote, read_drain, write_drain
from metalswarm.runtime.provider import partial
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.server.unfinished import Unfinished
from metalswarm.stored.resource import OURS
from metalswarm.stored.state import State
from tests.unit.features.machine import ZONE
from tests.unit.features.test_contract import pool
from tests.unit.small_fleet import OWNER

GOOD = daemon_json({}, host="n2", in_swarm=True)


@pytest.mark.parametrize("refreshed", [True, False])
def test_a_bios_setting_is_dropped_while_another_one_has_drifted(stack, machine, refreshed):
    stack.up(pool(bios={"BootMode": "Bios", "AssetTag": "ours"}))
    machine.bios["AssetTag"] = "own"
    edit = pool(bios={"AssetTag": "ours"})
    stack.refresh() if refreshed else stack.up(edit)
    stack.up(edit)
    assert machine.bios["AssetTag"] == "ours"


@pytest.mark.parametrize("reverted", [pool(upgrade="march"), {}])
def test_the_revert_of_a_begun_upgrade_waits_for_it_and_warns(stack, machine, told, monkeypatch, reverted):
    stack.up(reverted)
    machine.fails = "upgrade"
    with pytest.raises(Unfinished):
        stack.up(pool(upgrade="april"))
    machine.write(begun := "/var/lib/metalswarm/upgrading", "digest")
    upgrade = "metalswarm.features.upgrade.host"
    monkeypatch.setattr(f"{upgrade}.packages_of", lambda ssh: None)
    monkeypatch.setattr(f"{upgrade}.await_earlier_job", lambda *_: machine.events.append("wait"))
    stack.up(reverted)
    assert (machine.events, machine.read(begun)) == (["wait", "check"], None)
    assert "partly upgraded" in told.warnings[-1]


def test_a_host_that_another_workstation_left_drained_does_not_return_unchecked(stack, machine, monkeypatch):
    broken = Mock(side_effect=HostError("no container starts", fault=HostFault.COMMAND))
    monkeypatch.setattr("metalswarm.rollout.drain.await_container", broken)
    monkeypatch.setattr("metalswarm.rollout.rolling.undrain", undrain)
    monkeypatch.setattr("metalswarm.rollout.node.RolledNode.ask_manager", lambda *_: None)
    write_drain(machine, DrainNote(by="system"))
    machine.fails = "drain"
    with pytest.raises(Unfinished):
        stack.up(pool(upgrade="march"))
    assert read_drain(machine)


@pytest.fixture
def engine(stack, machine, monkeypatch):
    """An engine that does not start with the key `bogus`, and whose version 99 no source offers."""

    def start(*_, **__):
        if b"bogus" in machine.read(paths.DAEMON_JSON):
            raise HostError("docker.service has failed", fault=HostFault.COMMAND)

    def ensure(ctx, spec, *, disrupt=at_once):
        if spec.version == "99.*":
            raise HostError("no such version", fault=HostFault.NOT_READY)
        wanted = daemon_json(spec.daemon, host="n2", in_swarm=True)
        if machine.read(paths.DAEMON_JSON) != wanted.encode():
            with disrupt("engine restart"):
                machine.write(paths.DAEMON_JSON, wanted)
                machine.write(paths.WRITTEN, wanted)
                start()

    machine.write(paths.DAEMON_JSON, GOOD)
    machine.write(paths.WRITTEN, GOOD)
    for path, function in {
        "docker.ahead.ensure_engine": ensure,
        "rollout.system.ensure_engine": ensure,
        "rollout.system.observe_unit": lambda *_: Mock(up=b"bogus" not in machine.read(paths.DAEMON_JSON)),
        "rollout.health.NodeHealth.await_back": start,
        "rollout.comeback._has_left": lambda _: False,
        "rollout.node.RolledNode.ask_manager": lambda *_: None,
        "rollout.rolling.drain": lambda *_: write_drain(machine, DrainNote(by="system")),
    }.items():
        monkeypatch.setattr(f"metalswarm.{path}", function)


def test_a_bad_daemon_json_is_reverted_from_another_workstation(stack, machine, engine):
    with pytest.raises(Unfinished):
        stack.up({**pool(upgrade="march"), "docker": {"daemon": {"bogus": 1}}})
    shutil.rmtree(process.data(OWNER).records)
    stack.up({}, foreseen=False)
    assert (b"bogus" in machine.read(paths.DAEMON_JSON), read_drain(machine)) == (False, None)


def test_the_old_engine_does_not_get_the_daemon_json_of_a_new_version(stack, machine, engine):
    stack.up({**pool(upgrade="march"), "docker": {"version": "99.*", "daemon": {"bogus": 1}}}, foreseen=False)
    assert "upgrade" in machine.events
    assert machine.read(paths.DAEMON_JSON) == GOOD.encode()


DAEMON = {"docker": {"daemon": {"log-level": "warn"}}}


def test_a_host_whose_engine_hangs_can_be_rebooted(stack, machine, engine, monkeypatch):
    monkeypatch.setattr("metalswarm.docker.ahead.ensure_engine", Mock(side_effect=EngineSilent("no answer")))
    stack.up(pool(reboot="march") | {"hosts": {"n2": {"on_stuck": "force"}}})
    assert "reboot" in machine.events


def test_a_host_returns_to_service_if_its_new_engine_fails_before_it_has_changed_anything(
    stack, machine, engine, monkeypatch
):
    refresh = Mock(side_effect=HostError("E: Failed to fetch InRelease", fault=HostFault.COMMAND))
    monkeypatch.setattr("metalswarm.rollout.system.ensure_engine", refresh)
    stack.up(pool(upgrade="march") | DAEMON, foreseen=False)
    assert (refresh.call_count, machine.events[-2:], read_drain(machine)) == (1, ["upgrade", "reboot"], None)
    assert {edit.layer for edit in process.ctx(OWNER).slots.trials._proven} == {Layer.SYSTEM}


@pytest.mark.parametrize(
    ("flag", "changed"),
    [("--target=**:HostReady::n2", []), ("--exclude=**:DockerEngine::*", ["hook"]), ("--target=**::n2", ["engine"]),
     ("--exclude=**::n1", ["hook", "engine"])],
)  # fmt: skip
def test_a_partial_run_changes_no_engine_and_runs_no_hook_that_it_leaves_out(
    stack, machine, engine, monkeypatch, flag, changed
):
    urn, done = "urn:pulumi:dev::p::{0}::n2".format, []
    state = [{"urn": urn(OURS + kind), "type": OURS + kind} for kind in ("HostReady", "DockerEngine")]
    monkeypatch.setattr(partial, "_selection", lambda: partial.Selection.of(["up", flag], {}))
    monkeypatch.setattr(partial, "_state", lambda *_: State({"deployment": {"resources": state}}))
    monkeypatch.setattr(partial, "_parts", partial._parts.__wrapped__)
    monkeypatch.setattr("metalswarm.rollout.system.due_hooks", lambda *_: ["agent"])
    monkeypatch.setattr("metalswarm.rollout.system.run_drained", lambda *_: done.append("hook"))
    monkeypatch.setattr("metalswarm.rollout.system.ensure_engine", lambda *_, **__: done.append("engine"))
    monkeypatch.setattr("tests.unit.features.conftest.Stack._differs", lambda self, kind, news: kind == "HostReady")
    monkeypatch.setattr("tests.unit.features.conftest.hook_inputs", lambda *_: {})
    hooks = {"agent": {"after": "join", "run": "true", "drain": True}}
    stack.up(pool(upgrade="march", hooks=hooks) | DAEMON, foreseen=False)
    assert done == changed


def test_an_update_without_a_preview_does_not_move_the_data_of_the_engine(stack, machine, engine):
    spec = EngineSpec.of(process.ctx(OWNER).fleet, "n2")
    assert may_change_ahead(machine, replace(spec, daemon={"log-level": "warn"}))
    assert not may_change_ahead(machine, replace(spec, daemon={"data-root": "/srv/docker"}))


def test_a_reboot_after_a_lost_state_is_announced(stack, machine):
    stack.up(pool(reboot="march"))
    stack.state = {}
    stack.up(pool(reboot="april"))
    assert "reboot" in machine.events


def test_a_time_zone_that_cannot_be_read_is_not_an_empty_one(stack, machine):
    stack.up({"settings": {"timezone": "Europe/Oslo"}})
    machine.remove(ZONE)
    with pytest.raises(subprocess.CalledProcessError):  # stands for the error of a real connection
        stack.status()
