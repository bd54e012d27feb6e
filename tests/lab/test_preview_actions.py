"""Edits whose preview is hard to get right. Each `up` compares its actions with those of its preview."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from metalswarm.actions import Action, Verb
from tests.lab.actions import recorded, report_of
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.two_pools import IDLE, set_services

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/actions.py",
    "metalswarm/rollout",
    "metalswarm/runtime/provider/stack_state.py",
    "metalswarm/runtime/provider/preview.py",
)


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}}
        pool = {"cluster": "blue", "generation": 1, "on_destroy": "off", "on_leave": "off"}
        stack.fleet["pools"] = {
            "core": {**pool, "hosts": ["n1"]},
            "plain": {**pool, "hosts": []},
            "patched": {**pool, "hosts": [], "reboot": "k2"},
            "spare": {"purpose": "free", "hosts": ["n2"], "generation": 1, "power": "off"},
        }
        stack.up().expect()
        yield stack


def update(stack: LabStack) -> set[str]:
    """Return the actions of an update that succeeds."""
    with recorded(stack.project, stack.fleet) as done:
        stack.up().expect()
    return {str(action) for action in done}


def test_a_new_worker_is_powered_on_and_does_not_reboot_for_its_pool(stack: LabStack) -> None:
    stack.move("n2", "patched")
    assert Action(Verb.POWER_ON, "n2") in report_of(stack.preview().expect()).will
    assert update(stack) == {"n2: install", "n2: power on", "n2: join"}


def test_a_host_that_returns_to_a_pool_does_not_reboot_for_the_same_label(stack: LabStack) -> None:
    for pool in ("plain", "patched"):
        stack.move("n2", pool)
        assert update(stack) == set()
    stack.fleet["pools"]["patched"]["reboot"] = "k3"
    assert update(stack) == {"n2: drain", "n2: reboot"}


def test_a_hook_that_has_failed_is_not_undone(stack: LabStack) -> None:
    stack.fleet["pools"]["patched"]["hooks"] = {"agent": {"after": "join", "run": "false", "delete": "true"}}
    stack.up().expect(ok=False)
    del stack.fleet["pools"]["patched"]["hooks"]
    assert update(stack) == set()


def test_a_hook_that_is_removed_with_a_reinstall_does_not_run_again(stack: LabStack) -> None:
    pool = stack.fleet["pools"]["patched"]
    pool["hooks"] = {"agent": {"after": "ready", "run": "true", "delete": "true"}}
    assert update(stack) == {"n2: run hook agent"}
    del pool["hooks"]
    pool |= {"generation": 2, "reboot": "k4"}
    done = update(stack)
    assert {"n2: install", "n2: end hook agent"} <= done
    assert not {"n2: run hook agent", "n2: reboot"} & done


def test_the_revert_of_a_failed_deployment_names_the_service_that_goes(stack: LabStack) -> None:
    set_services(stack, web=IDLE)
    assert update(stack) == {"blue: create service app_web"}
    job = {**IDLE, "command": "false", "deploy": {"mode": "replicated-job", "restart_policy": {"condition": "none"}}}
    set_services(stack, web=IDLE, migrate=job)
    stack.up().expect(ok=False)
    set_services(stack, web=IDLE)
    assert Action(Verb.REMOVE_SERVICE, "blue", "app_migrate") in report_of(stack.preview().expect()).may
    assert update(stack) == {"blue: remove service app_migrate"}


def test_a_removal_that_a_failed_update_has_put_off_is_named_again(stack: LabStack) -> None:
    stack.fleet["pools"]["patched"]["hosts"] = []
    stack.fleet["pools"]["core"]["hooks"] = {"agent": {"after": "join", "run": "false"}}
    stack.project.environment["PULUMI_CONTINUE_ON_ERROR"] = "false"  # Pulumi then deletes nothing
    stack.up().expect(ok=False)
    assert "n2" in stack.swarm_nodes()
    del stack.fleet["pools"]["core"]["hooks"]
    assert update(stack) == {"n2: leave", "n2: stop engine", "n2: power off"}
