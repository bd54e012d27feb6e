"""The shape that all resources share, on the real engine: lives, holds, and why a link is taken down."""

import json

import pytest

pytestmark = pytest.mark.engine

PARTS = """
import json, os
from contextlib import nullcontext
from pathlib import Path
from pulumi.dynamic import Resource
from metalswarm.errors import ClusterError
from metalswarm.runtime.provider.process import process
from metalswarm.providers.resource import HostResource

LOG = Path(os.environ["LINK_LOG"])


def note(**what):
    with LOG.open("a") as out:
        out.write(json.dumps(what) + "\\n")


class BaseLink(HostResource):
    def _hold(self, props):
        return ""

    def _refuse_destroy(self, seen):
        pass

    def _changing(self, *_):
        return nullcontext({})

    def identity(self, props):
        return f"{props['host']}/{props['incarnation']}/{type(self).__name__}"

    def apply(self, props, before):
        note(act=type(self).__name__, host=props["host"], incarnation=props["incarnation"], size=props["size"])
        if f"{type(self).__name__} {props['host']} {props['size']}" in os.environ.get("LINK_FAILS", "").split(", "):
            raise ClusterError("half of it is done", host=props["host"])
        return {"made": props["incarnation"]}

    def delete_remote(self, props):
        note(undo=type(self).__name__, host=props["host"], why=process.leaving(props["host"]).name)


class FirstLink(BaseLink):
    replaces = ("incarnation",)


class NextLink(BaseLink):
    evicts = True


class First(Resource, module="probe", name="First"):
    def __init__(self, name, props, opts=None):
        super().__init__(FirstLink(), name, {**props, "made": None}, opts)


class Next(Resource, module="probe", name="Next"):
    def __init__(self, name, props, opts=None):
        super().__init__(NextLink(), name, {**props, "made": None}, opts)
"""

PROGRAM = """
import pulumi
from parts import First, Next

for name, host in pulumi.Config().require_object("hosts").items():
    inputs = {"host": name, "owner": "probe/dev", "incarnation": host["incarnation"], "size": host["size"]}
    inputs["hold"] = host.get("hold", "")
    first = First(name, dict(inputs))
    if host.get("next", True):
        Next(name, {**inputs, "parent_id": first.id})
"""


@pytest.fixture
def chain(project, tmp_path):
    project.environment["LINK_LOG"] = str(tmp_path / "log")
    project.create(PROGRAM, modules={"parts.py": PARTS})

    def up(hosts, **kw):
        project.config({"hosts": json.dumps(hosts)})
        (tmp_path / "log").write_text("")
        outcome = project.up(**kw)
        return outcome, [json.loads(line) for line in (tmp_path / "log").read_text().splitlines()]

    def preview(hosts):
        project.config({"hosts": json.dumps(hosts)})
        return project.preview()

    project.log = tmp_path / "log"
    project.preview_with = preview
    project.up_with = up
    return project


HOST = {"incarnation": "g1", "size": 1}


def test_a_life_a_change_a_removal_and_a_destroy(chain):
    outcome, done = chain.up_with({"a": HOST, "b": HOST, "c": HOST})
    outcome.expect()
    assert len(done) == 6

    outcome, done = chain.up_with({"a": HOST, "b": HOST, "c": HOST})
    assert (outcome.expect().changes, done) == ({"same": 7}, [])

    outcome, done = chain.up_with({"a": {**HOST, "size": 2}, "b": HOST, "c": HOST})
    outcome.expect()
    assert [(entry["act"], entry["host"]) for entry in done] == [("FirstLink", "a"), ("NextLink", "a")]

    # A new incarnation takes the chain down from its end and builds it again; a removed host is told that it is one.
    outcome, done = chain.up_with({"a": {"incarnation": "g2", "size": 2}, "b": HOST})
    outcome.expect()
    of_a = [entry for entry in done if entry["host"] == "a"]
    assert [entry.get("undo") or entry.get("act") for entry in of_a] == [
        "NextLink",
        "FirstLink",
        "FirstLink",
        "NextLink",
    ]
    assert {entry["why"] for entry in of_a if "undo" in entry} == {"REPLACED"}
    assert [(entry["undo"], entry["why"]) for entry in done if entry["host"] == "c"] == [
        ("NextLink", "REMOVED"),
        ("FirstLink", "REMOVED"),
    ]

    # A link that is not wanted any more goes before the one under it is replaced.
    outcome, done = chain.up_with({"a": {"incarnation": "g2-off", "size": 2, "next": False}, "b": HOST})
    outcome.expect()
    assert [(entry.get("undo"), entry.get("act")) for entry in done] == [
        ("NextLink", None),
        ("FirstLink", None),
        (None, "FirstLink"),
    ]
    assert done[0]["why"] == "REPLACED"

    chain.log.write_text("")
    chain.destroy().expect()
    done = [json.loads(line) for line in chain.log.read_text().splitlines()]
    assert {entry["why"] for entry in done} == {"DESTROYED"}
    assert chain.resources() == {} or set(chain.resources()) <= {"probe-dev"}


def test_a_host_on_hold_changes_nothing_until_the_hold_is_lifted(chain):
    chain.up_with({"a": HOST})[0].expect()
    held = {"incarnation": "g2", "size": 3, "hold": "RMA 4711"}
    outcome, done = chain.up_with({"a": held, "b": {**HOST, "hold": "not racked yet"}})
    outcome.expect()
    assert done == [], "neither the host with an incarnation nor the new one is touched"
    assert chain.refresh().expect().changes.get("update", 0) == 0

    outcome, done = chain.up_with({"a": {"incarnation": "g2", "size": 3}, "b": HOST})
    outcome.expect()
    assert [entry.get("undo") or entry.get("act") for entry in done if entry["host"] == "a"] == [
        "NextLink",
        "FirstLink",
        "FirstLink",
        "NextLink",
    ]
    assert [entry.get("act") for entry in done if entry["host"] == "b"] == ["FirstLink", "NextLink"]
    outcome, done = chain.up_with({"a": {"incarnation": "g2", "size": 3}, "b": HOST})
    assert (set(outcome.expect().changes), done) == ({"same"}, [])

    chain.log.write_text("")
    chain.destroy("--run-program").expect()
    done = [json.loads(line) for line in chain.log.read_text().splitlines()]
    assert {entry["why"] for entry in done} == {"DESTROYED"}, "a destroy that runs the program is one too"


SETTLING = """
import pulumi
from metalswarm.runtime.program.registration import skip_dependents
from metalswarm.runtime.program.exiting import exit_cleanly
from metalswarm.runtime.program.settle import settle
from parts import First, Next


async def main():
    skip_dependents()
    for name, host in pulumi.Config().require_object("hosts").items():
        inputs = {"host": name, "owner": "probe/dev", "incarnation": host["incarnation"], "size": host["size"]}
        inputs["hold"] = ""
        first = First(name, dict(inputs))
        last = Next(name, {**inputs, "parent_id": first.id})
        Next(name + "-last", {**inputs, "parent_id": last.id})
    exit_cleanly()
    await settle("probe/dev")
    return {"whole": True}


pulumi.run(main)
"""

FAULT = """
from metalswarm.errors import HostError, HostFault
from metalswarm.runtime.provider.process import process
import threading


def fail_or_wait(props):
    if props["host"] == "bad" and props["size"] == 13:
        raise HostError("no answer on port 22", fault=HostFault.TIMEOUT, host="bad", tried=["ssh ops@bad"],
                        seen="connection refused", next_step="look at its console")
    if props["host"] == "slow":
        threading.Event().wait(0.5)  # long enough for the other one to have failed before


"""


def test_one_failing_host_stops_nobody_else_and_loses_nothing(chain):
    faulty = PARTS.replace("class BaseLink", FAULT + "class BaseLink").replace(
        "        note(act=", "        fail_or_wait(props)\n        note(act="
    )
    chain.environment["PULUMI_CONTINUE_ON_ERROR"] = "true"
    chain.write(SETTLING, modules={"parts.py": faulty})
    chain.up_with({"bad": HOST, "slow": HOST})[0].expect()
    assert chain.resources()["probe-dev"]["outputs"] == {"whole": True}

    broken = {"incarnation": "g1", "size": 13}
    outcome, done = chain.up_with({"bad": broken, "slow": {"incarnation": "g1", "size": 2}, "new": HOST})
    outcome.expect(ok=False)
    assert [entry["act"] for entry in done if entry["host"] == "slow"] == ["FirstLink", "NextLink", "NextLink"]
    assert [entry["act"] for entry in done if entry["host"] == "new"] == ["FirstLink", "NextLink", "NextLink"]
    assert not [entry for entry in done if "undo" in entry], "what could not be registered is not deleted"
    assert {"bad", "bad-last"} <= set(chain.resources())
    assert "Traceback" not in outcome.output
    said = [event for event in outcome.diagnostics("error") if "bad: stopped at First; its other" in event["message"]]
    assert len(said) == 1, outcome.output
    assert "Fix the errors under Diagnostics" in said[0]["message"]
    for line in ("bad: no answer on port 22", "tried: ssh ops@bad", "last seen: connection refused", "next: look at"):
        assert line in outcome.output

    outcome, done = chain.up_with(
        {"bad": {"incarnation": "g1", "size": 2}, "slow": {"incarnation": "g1", "size": 2}, "new": HOST}
    )
    outcome.expect()
    assert {entry["host"] for entry in done} == {"bad"}, "the next run does only what is missing"


def test_what_failed_half_way_is_taken_back_or_finished(chain):
    """Changes of `back` and `held` fail, and the creation of `member` and `bare`."""
    bigger = {**HOST, "size": 2}
    chain.environment["PULUMI_CONTINUE_ON_ERROR"] = "true"
    chain.up_with({"back": HOST, "held": HOST})[0].expect()
    chain.environment["LINK_FAILS"] = "FirstLink back 2, FirstLink held 2, NextLink member 1, FirstLink bare 1"
    outcome, done = chain.up_with({"back": bigger, "held": bigger, "member": HOST, "bare": HOST})
    outcome.expect(ok=False)
    assert "half of it is done" in outcome.output
    assert [entry["act"] for entry in done if entry["host"] == "member"] == ["FirstLink", "NextLink"]
    assert "bare" not in chain.resources(), "nobody but the host itself has anything of it"

    # The state has what was before, so nothing differs; all the same something was begun.
    del chain.environment["LINK_FAILS"]
    wanted = {"back": HOST, "held": {**HOST, "hold": "RMA"}, "member": HOST}
    steps = chain.preview_with(wanted).expect().steps()
    assert {"back", "member"} <= {urn.split("::")[-1] for operation, urn in steps if operation == "update"}

    # A membership that is not wanted any more leaves something to take down; a host on hold has to wait.
    wanted["member"] = {**HOST, "next": False}
    outcome, done = chain.up_with(wanted)
    outcome.expect()
    assert [entry for entry in done if entry["host"] == "held"] == []
    assert [(entry.get("act"), entry["size"]) for entry in done if entry["host"] == "back"] == [("FirstLink", 1)]
    assert [entry.get("undo") for entry in done if entry["host"] == "member"] == ["NextLink"]

    wanted["held"] = HOST
    outcome, done = chain.up_with(wanted)
    outcome.expect()
    assert [(entry["host"], entry["act"]) for entry in done if entry["act"] == "FirstLink"] == [("held", "FirstLink")]
    outcome, done = chain.up_with(wanted)
    assert (set(outcome.expect().changes), done) == ({"same"}, [])
