"""Swarm's leader does the work of the timers, so a manager keeps them as long as it can lead."""

from unittest.mock import Mock

import pytest

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.features.contract import FeatureChange
from metalswarm.features.host import change_features
from metalswarm.features.notify.tick import SETTINGS
from metalswarm.features.schedules.plan import FEATURE as SCHEDULES
from metalswarm.features.service import finish_demotion
from metalswarm.runtime.provider.process import process
from metalswarm.swarm.spec import NodeSpec
from tests.unit.features import machine as machines
from tests.unit.features.https.test_demotion import ENGINE, ROLE
from tests.unit.previewing import PROVIDERS
from tests.unit.small_fleet import OWNER

TIMER = "/etc/systemd/system/metalswarm-schedules.timer"


@pytest.fixture(autouse=True)
def managing(stack, machine, monkeypatch):
    machine.write(ROLE, "active true")
    monkeypatch.setattr(machines, "_PROGRAMS", machines._PROGRAMS + ENGINE)


def managed_by(host, **more):
    return {"clusters": {"blue": {"managers": [host], "notify": "ops", **more}}}


def change_schedules(old, new):
    ctx = process.ctx(OWNER)
    change_features(ctx, ctx.access("n2"), [FeatureChange(SCHEDULES, old, new)], pytest.fail)


@pytest.mark.parametrize("how", ["is demoted", "leaves"])
def test_the_timers_stay_until_the_node_loses_its_role(stack, machine, monkeypatch, how):
    stack.up(managed_by("n2"))
    change_schedules(None, True)
    manager = host_inputs(NodeSpec, process.ctx(OWNER).fleet, "n2")
    stack.up(managed_by("n1"))
    change_schedules(True, None)
    assert all(machine.read_all(TIMER, SETTINGS))
    for name in (
        "swarm.membership.join.ensure_node",
        "swarm.membership.leave.ensure_removed",
        "volumes.updating.update.ClusterVolumes",
    ):
        monkeypatch.setattr(f"metalswarm.{name}", Mock())
    if how == "leaves":
        PROVIDERS["SwarmNode"].delete_remote(manager)
    else:
        PROVIDERS["SwarmNode"].apply({**manager, "role": "worker"}, manager)
    assert not machine.read(TIMER)
    assert b'"manager": false' in machine.read(SETTINGS), "a worker still reports its certificates"


def test_a_host_that_was_demoted_by_hand_reports_as_a_worker_at_once(stack, machine):
    stack.up(managed_by("n2"))
    machine.write(ROLE, "active false")
    stack.up(managed_by("n1"))
    assert b'"manager": false' in machine.read(SETTINGS)


def test_a_host_with_backups_reports_as_a_manager_until_it_is_a_worker(stack, machine):
    for host in ("n2", "n1"):
        stack.up(managed_by(host, backup={"volumes": {"to": "rest:https://backups.example.net/"}}))
    assert b'"manager": true' in machine.read(SETTINGS)
    ctx = process.ctx(OWNER)
    finish_demotion(ctx, ctx.access("n2"), "blue")
    assert b'"manager": false' in machine.read(SETTINGS)
