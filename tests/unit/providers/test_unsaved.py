"""Changes of a killed run: the next one repeats them, takes them back, and then forgets them."""

from collections.abc import Callable
from contextlib import nullcontext
from typing import Any

import pytest

from metalswarm.components.internal.inputs import hook_inputs, host_inputs
from metalswarm.docker.spec import EngineResult, EngineSpec
from metalswarm.errors import ClusterError, HostError, HostFault, PlanRefused, SettingsError
from metalswarm.features.plan import revision_outputs
from metalswarm.machine.boot import BootResult
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.applied_settings import AppliedSettingsProvider
from metalswarm.providers.boot_device import BootDeviceProvider
from metalswarm.providers.docker_engine import DockerEngineProvider
from metalswarm.providers.hook import HookProvider
from metalswarm.providers.swarm_node import SwarmNodeProvider
from metalswarm.runtime.command import cli_process
from metalswarm.runtime.provider import leftovers
from metalswarm.runtime.provider.presence import Presence
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.provider.unsaved import warnings
from metalswarm.runtime.server.unfinished import Unfinished
from metalswarm.settings.spec import Fleet
from metalswarm.stored.host_records import HostRecord
from metalswarm.stored.journal import read_journal
from metalswarm.swarm.spec import NodeSpec
from tests.unit.previewing import preview_of, registered
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document

READY = "n4/g1/ready"
HOOK = {"after": "ready", "run": "install", "delete": "remove"}


@pytest.fixture
def end(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Give a function that ends the provider process, because its engine was killed or not."""
    monkeypatch.setattr(process.session, "_cleanups", [])
    monkeypatch.setattr(process.session, "_first_cleanups", [])
    monkeypatch.setattr(process, "presence", Presence(process.session))

    def end(*, killed: bool) -> None:
        monkeypatch.setattr(process.session, "is_orphaned", lambda: killed)
        journal = process.unsaved
        for callback in process.session.take_cleanups():
            callback()
        if journal._file is not None:
            journal._file.close()
        if process.presence._held is not None:
            process.presence._held.close()  # the kernel does it for a process that ends
        monkeypatch.setattr(process, "presence", Presence(process.session))

    return end


@pytest.fixture
def update(begin) -> Callable[..., Fleet]:
    """Give a function that begins an update, in which the engine has compared the plan."""

    def update(wanted: dict[str, Any] | None = None) -> Fleet:
        fleet = begin(wanted)
        process.remember("plan", fleet.owner)
        return fleet

    return update


def joined(*, pooled: bool = True) -> dict[str, Any]:
    """Return settings with n4 in the swarm, or in no pool."""
    wanted = document()
    wanted["pools"]["spare"]["hosts"] = []
    if pooled:
        wanted["pools"]["core"]["hosts"].append("n4")
    return wanted


@pytest.fixture
def killed_join(begin, act, end) -> None:
    """Kill a run after n4 has its engine, and while it joins the swarm."""
    fleet = begin(joined())
    act(
        "metalswarm.docker.engine.ensure_engine",
        EngineResult("20.10", "20.10", "c", "2100-01-01", "a", "tcp://n4:2376"),
    )
    act("metalswarm.swarm.membership.join.ensure_node", ClusterError("still joining", host="n4"))
    engine = DockerEngineProvider().create(arriving(host_inputs(EngineSpec, fleet, "n4", parent_id=READY)))
    node = arriving(host_inputs(NodeSpec, fleet, "n4", parent_id=engine.id, consul="c"))
    with pytest.raises(Exception, match="still joining"):
        SwarmNodeProvider().create(node)
    end(killed=True)


def settings(fleet: Fleet) -> bool:
    """Compare the settings as the engine does, and update them if it would."""
    props, provider = {"owner": fleet.owner}, AppliedSettingsProvider()
    changes = bool(provider.diff("settings", props, props).changes)
    if changes:
        provider.update("settings", props, props)
    return changes


@pytest.fixture
def removals(act) -> dict[str, Any]:
    return {
        "swarm": act("metalswarm.swarm.membership.leave.ensure_removed"),
        "docker": act("metalswarm.docker.engine.remove_engine"),
    }


def test_a_host_that_joined_in_a_killed_run_leaves_when_the_settings_have_it_in_no_pool(
    killed_join, update, end, removals
) -> None:
    fleet = update(joined(pooled=False))
    assert warnings(fleet) == [
        "the last run was killed while it changed n4; `pulumi up` brings it to the present configuration"
    ]
    assert settings(fleet)
    assert "n4: what a killed run has created there is removed" in process.preview.report().lines
    assert removals["swarm"].call_args.args[1].host == "n4"
    assert removals["docker"].call_args.args[1].host == "n4"
    end(killed=False)

    fleet = update(joined(pooled=False))
    assert (warnings(fleet), settings(fleet)) == ([], False)


def test_a_repeated_run_removes_nothing(killed_join, update, end, removals) -> None:
    fleet = update(joined())
    assert leftovers.find(fleet.owner, "n4") == []
    assert settings(fleet)
    assert not any(removal.called for removal in removals.values())


def test_the_first_resource_of_a_spare_host_removes_what_a_killed_run_has_left(killed_join, update, removals) -> None:
    fleet = update()
    assert [change.kind for change in leftovers.find(fleet.owner, "n4")] == ["SwarmNode", "DockerEngine"]
    assert BootDeviceProvider().drift(
        {"device": "default"}, {"boot_device": "default", "owner": fleet.owner, "host": "n4"}
    )
    leftovers.remove(fleet.owner, "n4")
    assert all(removal.call_count == 1 for removal in removals.values())
    assert leftovers.find(fleet.owner, "n4") == []


def test_what_fails_to_leave_is_tried_again_by_the_next_run(killed_join, update, end, act, removals) -> None:
    fleet = update(joined(pooled=False))
    act("metalswarm.swarm.membership.leave.ensure_removed", ClusterError("does not answer", host="n4"))
    with pytest.raises(ClusterError, match="does not answer"):
        settings(fleet)
    end(killed=False)
    fleet = update(joined(pooled=False))
    assert "killed while it changed n4" in warnings(fleet)[0]
    assert [change.kind for change in leftovers.find(fleet.owner, "n4")] == ["SwarmNode", "DockerEngine"]


def hooked(begin: Any) -> tuple[Fleet, dict[str, Any]]:
    fleet = begin({**document(), "hooks": {"agent": HOOK}})
    return fleet, arriving(hook_inputs(fleet, "n1", "agent", parent_id="n1/g1/ready", host_key="ssh-ed25519 A"))


def test_a_repeated_destroy_does_not_repeat_the_last_command_of_a_hook(begin, end, act, told) -> None:
    command = act("metalswarm.rollout.hooks.end_hook")
    _, props = hooked(begin)
    HookProvider().delete("n1/g1/ready/hook/agent", props)
    end(killed=True)
    hooked(begin)
    HookProvider().delete("n1/g1/ready/hook/agent", props)
    assert command.call_count == 1
    assert told.warnings == ["n1: hook agent has run its last command in the killed run"]


def test_half_a_line_of_a_killed_run_hides_no_later_change(killed_join, begin, end, act) -> None:
    act("metalswarm.rollout.hooks.end_hook", HostError("hook-agent failed", fault=HostFault.COMMAND, host="n1"))
    fleet, props = hooked(begin)
    with process.data(fleet.owner).journal.open("a") as journal:
        journal.write('{"id": "n4/g1')
    with pytest.raises(HostError):
        HookProvider().delete("n1/g1/ready/hook/agent", props)
    end(killed=True)
    found = read_journal(process.data(fleet.owner)).values()
    assert [change.kind for change in found] == ["DockerEngine", "SwarmNode", "Hook"]


def test_an_update_after_a_killed_destroy_creates_the_deleted_resource_again(begin, end, act) -> None:
    act("metalswarm.rollout.hooks.end_hook")
    _, props = hooked(begin)
    HookProvider().delete("n1/g1/ready/hook/agent", props)
    end(killed=True)
    hooked(begin)
    assert HookProvider().diff("n1/g1/ready/hook/agent", props, props).replaces == ["begun"]


def test_a_refused_deletion_replaces_nothing_even_if_its_run_is_killed(begin, end, monkeypatch) -> None:
    _, props = hooked(begin)
    monkeypatch.setattr(cli_process, "find_cli", lambda: cli_process.CliProcess("pulumi", ("up",)))
    with pytest.raises(PlanRefused, match="nothing was touched"):
        HookProvider().delete("n1/g1/ready/hook/agent", props)
    end(killed=True)
    hooked(begin)
    assert not HookProvider().diff("n1/g1/ready/hook/agent", props, props).changes


def test_a_destroy_passes_over_a_failing_hook_that_was_removed_from_the_settings(begin, act, told) -> None:
    failing = HostError("hook-agent failed", fault=HostFault.COMMAND, host="n1")
    command = act("metalswarm.rollout.hooks.end_hook", failing)
    _, props = hooked(begin)
    with pytest.raises(HostError) as raised:
        HookProvider().delete("id", props)
    assert raised.value.next_step.startswith("remove `hooks.agent` from the stack file")
    begin()
    HookProvider().delete("id", props)
    assert command.call_count == 1
    assert told.warnings == ["n1: hook agent is no longer in the configuration, so its last command does not run"]


@pytest.mark.parametrize(
    ("change", "what"),
    [({"daemon": {"mtu": 1400}}, "daemon.json: mtu"), ({"version": "26.1*"}, "version: 26.1* to 20.10.24*")],
)
def test_a_preview_names_the_engines_that_restart_because_a_killed_change_is_taken_back(
    begin, end, act, change, what
) -> None:
    before, wanted = document(), document()
    wanted["docker"] |= change
    old, new = begin(before), begin(wanted)
    for host, result in (("n1", EngineResult("26.1.5", "26.1", "c", "2100-01-01", "a", "")), ("n2", ValueError())):
        act("metalswarm.docker.engine.ensure_engine", result)
        name = next(name for name in registered(new) if name.startswith(f"DockerEngine {host}"))
        olds = {**arriving(registered(old)[name].inputs), "engine_version": "20.10.24+dfsg1", "refuses_hosts": True}
        olds |= revision_outputs("DockerEngine", olds)
        with nullcontext() if host == "n1" else pytest.raises(Unfinished):
            DockerEngineProvider().update(name, olds, arriving(registered(new)[name].inputs))
    end(killed=True)

    fleet = begin(before)
    assert preview_of(fleet, fleet).lines[:4] == (
        f"Docker Engine restarts ({what}); drained first: n1",
        f"Docker Engine restarts ({what}) if the killed update has changed it; drained first: n2",
        "n1, n2: the last update did not finish, so Docker Engine may restart",
        "2 other hosts are not touched",
    )


def test_a_file_in_place_of_the_folder_of_the_journal_is_named_with_its_cure(begin, tmp_path) -> None:
    fleet, file = begin(), tmp_path / ".metalswarm"
    file.write_text("")
    assert read_journal(fleet.data(tmp_path)) == {}, "`status` gets as far as its own check of the folder"
    with pytest.raises(SettingsError, match="is not a directory") as raised:
        warnings(fleet)
    assert raised.value.next_step == f"`mv {file} {file}.old`"


def reinstalled(generation: int) -> dict[str, Any]:
    return {**document(), "hosts": {"n1": {"generation": generation}}}


@pytest.mark.parametrize("started", [True, False])
def test_a_reinstallation_that_has_erased_the_host_cannot_be_taken_back(update, end, act, started) -> None:
    provider, done = BootDeviceProvider(), BootResult("default", 2, "", None)
    fleet = update(reinstalled(2))
    act("metalswarm.machine.boot.arm_boot", done)
    provider.create(arriving(host_inputs(MachineSpec, fleet, "n1")))
    process.records(fleet.owner).write("n1", HostRecord(1, armed="g2", started=started))
    end(killed=True)

    fleet = update(reinstalled(1))
    assert len(warnings(fleet)) == (0 if started else 1), "the error below says what to do"
    inputs = arriving(host_inputs(MachineSpec, fleet, "n1"))
    before = {**inputs, "installed": 1, "device": "default"}
    if not started:
        assert provider.diff("n1/g1", before, inputs).changes
        return
    with pytest.raises(PlanRefused) as refused:
        provider.diff("n1/g1", before, inputs)
    assert refused.value.next_step.startswith("set `hosts.n1.generation: 2` in the stack file")
