"""Requests of the engine for a state that Pulumi's own commands have changed. tests/engine runs those commands."""

from functools import cache

import pytest
from pulumi.runtime.proto import provider_pb2 as proto

from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.runtime.command import cli_process, saved_state
from metalswarm.runtime.command.selected import RUN
from metalswarm.runtime.provider import state_guards
from metalswarm.stored.resource import OURS


def resource(kind, name, *, stack="prod", owner="shop/prod", inputs=None, **flags):
    """Return an entry of the state."""
    type_ = kind if ":" in kind else f"{OURS}{kind}"
    urn = f"urn:pulumi:{stack}::shop::metalswarm:index:Host${type_}::{name}"
    names = ({} if kind == "FleetPlan" else {"host": name}) if inputs is None else inputs
    return {"urn": urn, "type": type_, "id": name, "inputs": ({"owner": owner} if owner else {}) | names, **flags}


PLAN, N1, N2 = resource("FleetPlan", "plan"), resource("Power", "n1"), resource("Power", "n2")
MOVED = resource("Power", "n3", owner="shop/staging")
# After `pulumi stack rename` from shop/first to shop/prod.
RENAMED_PLAN, RENAMED = resource("FleetPlan", "plan", owner="shop/first"), resource("Power", "n1", owner="shop/first")


class Engine:
    """One run of the stack shop/prod. Each request returns True if it has reached the provider.

    :ivar state: its resources; None if it cannot be read.
    :ivar arguments: of the Pulumi CLI.
    """

    def __init__(self):
        self.state, self.arguments, self._guards = [], ["up"], state_guards.StateGuards()

    def export(self, _):
        if self.state is None:
            raise SettingsError(["pulumi stack export: incorrect passphrase"])
        return {"deployment": {"resources": self.state}}

    def _ask(self, method, request, response=None):
        handled = []

        def handle(*arguments):
            handled.append(arguments)
            return response

        self._guards.around(f"/pulumirpc.ResourceProvider/{method}", handle)(request, "context")
        return handled == [(request, "context")]

    def check(self, one, *, anew=False):
        olds = {} if anew else one["inputs"]
        return self._ask("Check", proto.CheckRequest(urn=one["urn"], olds=olds, news=one["inputs"]))

    def diff(self, one, *replaces):
        return self._ask("Diff", proto.DiffRequest(urn=one["urn"], id=one["id"]), proto.DiffResponse(replaces=replaces))

    def create(self, one):
        return self._ask("Create", proto.CreateRequest(urn=one["urn"]), proto.CreateResponse(id=one["id"]))

    def update(self, one):
        return self._ask("Update", proto.UpdateRequest(urn=one["urn"], id=one["id"]))

    def read(self, one):
        return self._ask("Read", proto.ReadRequest(urn=one["urn"], id=one["id"], properties=one["inputs"]))

    def delete(self, one):
        return self._ask("Delete", proto.DeleteRequest(urn=one["urn"], id=one["id"], properties=one["inputs"]))


@pytest.fixture
def engine(monkeypatch):
    engine = Engine()
    monkeypatch.setattr(RUN, "stack", "prod")
    monkeypatch.setattr(saved_state, "read_state", engine.export)
    monkeypatch.setattr(state_guards, "_stored", cache(state_guards._stored.__wrapped__))
    monkeypatch.setattr(
        cli_process, "find_cli", lambda: engine.arguments and cli_process.CliProcess("pulumi", engine.arguments)
    )
    return engine


@pytest.mark.parametrize("ask", [Engine.read, Engine.delete])
@pytest.mark.parametrize(
    ("state", "words"),
    [
        ([PLAN, MOVED], "has resources of shop/staging"),
        ([MOVED], "has resources of shop/staging"),
        ([RENAMED_PLAN, PLAN, RENAMED], "has resources of shop/first"),
        ([resource("Power", "n1", stack="staging", owner="shop/staging")], "is a copy of the state of shop/staging"),
        ([resource("Power", "n1", stack="live")], "is a copy of the state of shop/live"),
    ],
    ids=["moved", "moved into an empty stack", "two plans", "copied", "copied from a stack that had this name"],
)
def test_a_refresh_or_deletion_leaves_the_host_of_another_stack_alone(engine, ask, state, words):
    engine.state = state
    with pytest.raises(PlanRefused, match=words):
        ask(engine, state[-1])


@pytest.mark.parametrize("ask", [Engine.read, Engine.delete])
def test_without_the_program_a_renamed_stack_is_known_by_its_plan(engine, ask):
    engine.state = [RENAMED_PLAN, RENAMED]
    assert ask(engine, RENAMED)


def test_with_the_program_a_renamed_stack_needs_the_setting(engine):
    engine.state = [RENAMED_PLAN, RENAMED]
    with pytest.raises(PlanRefused, match="this stack was renamed"):
        engine.check(PLAN)
    with pytest.raises(PlanRefused, match="this stack was renamed"):
        engine.delete(RENAMED)


def test_with_an_unreadable_state_only_resources_with_a_name_of_this_stack_are_deleted(engine):
    engine.state = None
    assert engine.delete(N1)
    with pytest.raises(PlanRefused, match="unknown whether n1 of shop/first belongs to this stack"):
        engine.delete(RENAMED)
    assert engine.check(RENAMED_PLAN, anew=True)
    assert engine.delete(RENAMED)


def test_only_the_first_resource_with_an_owner_tells_the_name_of_the_stack(engine):
    engine.state = None
    for one in (resource("Hook", "n1", owner=""), RENAMED_PLAN, MOVED):
        engine.check(one)
    assert engine.delete(RENAMED)
    with pytest.raises(PlanRefused, match="unknown whether n3 of shop/staging"):
        engine.delete(MOVED)


@pytest.mark.parametrize(
    ("last", "arguments", "words"),
    [
        (MOVED, ["up"], "has resources of shop/staging"),
        (N2 | {"taint": True}, None, "Power n2 cannot be replaced by force"),
        (N2 | {"taint": True}, ["up"], "Power n2 cannot be replaced by force"),
        (N2, ["up", "--replace", N2["urn"]], "Power n2 cannot be replaced by force"),
    ],
    ids=["moved", "tainted, unknown command", "tainted", "replaced"],
)
def test_an_update_is_refused_at_its_first_resource_for_a_later_one(engine, last, arguments, words):
    engine.state, engine.arguments = [PLAN, N1, last], arguments
    with pytest.raises(PlanRefused, match=words):
        engine.check(PLAN)


@pytest.mark.parametrize("deployment", [None, {}, {"resources": [{"urn": N2["urn"], "type": N2["type"]}]}])
def test_a_state_without_resources_or_inputs_does_not_stop_an_update(engine, monkeypatch, deployment):
    monkeypatch.setattr(saved_state, "read_state", lambda _: {"deployment": deployment})
    assert engine.check(PLAN, anew=True)


def test_an_existing_resource_is_created_again_only_if_its_diff_asks_for_that(engine):
    engine.state = [PLAN, N1]
    assert all([engine.check(N1), engine.diff(N1), engine.update(N1), engine.check(N2, anew=True)])
    with pytest.raises(PlanRefused, match="Power n1 cannot be replaced by force"):
        engine.check(N1, anew=True)
    engine.diff(N1, "generation")
    assert engine.check(N1, anew=True)


@pytest.mark.parametrize("flag", ["delete", "pendingReplacement"])
def test_a_resource_that_an_interrupted_replacement_has_left_is_created_again(engine, flag):
    engine.state = [PLAN, N1 | {flag: True}]
    assert engine.check(N1, anew=True)


@pytest.mark.parametrize("inputs", [{"host": "n1"}, {"host": "n1", "hook": "agent"}, {"cluster": "blue"}])
def test_a_thing_that_the_state_has_under_another_name_is_not_created_again(engine, inputs):
    engine.state = [PLAN, resource("Hook", "old", inputs=inputs)]
    with pytest.raises(PlanRefused, match="under the name old"):
        engine.check(resource("Hook", "new", inputs=inputs), anew=True)


def test_a_deletion_never_undoes_what_this_run_has_created(engine):
    engine.create(N1 | {"urn": f"{N1['urn']}-renamed"})
    assert not engine.delete(N1)
    assert engine.delete(N1 | {"id": "an earlier incarnation"})
    assert engine.delete(resource("HostReady", "n1"))


def test_a_deletion_that_an_earlier_run_has_left_does_not_undo_what_the_program_keeps(engine):
    engine.check(N1)
    engine.diff(N1)
    assert not engine.delete(N1)
    engine.diff(N1, "generation")
    assert engine.delete(N1)


def test_the_diff_of_a_refresh_does_not_keep_a_resource(engine):
    engine.diff(N1)
    assert engine.delete(N1)


def test_nothing_is_imported(engine):
    with pytest.raises(PlanRefused, match="cannot be imported"):
        engine.read(N1 | {"inputs": {}})


def test_resources_of_other_programs_are_not_guarded(engine):
    other = resource("pulumi-python:dynamic:Resource", "repository", owner="somebody")
    engine.state = [PLAN, other]
    assert all([engine.check(PLAN), engine.check(other, anew=True), engine.create(other), engine.delete(other)])
    assert engine.read(other | {"urn": ""})
