"""Tasks that Swarm replaces after a restart of their engine."""

from unittest.mock import MagicMock

import pytest

from metalswarm.docker.api import EngineSilent
from metalswarm.model.restarts import is_returning
from metalswarm.model.task import Task
from metalswarm.swarm.membership import join
from metalswarm.wait import Run

GONE = "No such container: shop_data.1.8349nest7ffpl0obu1yt2us6j"


@pytest.mark.parametrize(
    ("node", "error", "state", "wanted", "message", "expected"),
    [
        ("n5", GONE, "ready", "ready", "", True),
        ("n5", GONE, "starting", "running", "", True),
        ("n5", GONE, "running", "running", "", False),
        ("n5", GONE, "rejected", "ready", "No such image", False),
        ("n5", GONE, "ready", "remove", "", False),
        ("n5", GONE, "pending", "running", "no suitable node (scheduling constraints not satisfied)", False),
        ("n5", "task: non-zero exit (1)", "ready", "ready", "", False),
        ("n4", GONE, "ready", "ready", "", False),
    ],
)
def test_only_a_starting_successor_is_awaited(node, error, state, wanted, message, expected):
    old = Task("old", "data", 1, node, "failed", "shutdown", "2027-01-01T00:00:00", error)
    new = Task("new", "data", 1, "n3", state, wanted, "2027-01-01T00:01:00", message)
    assert is_returning([new, old], "n5") is expected
    assert not is_returning([new], "n5")


@pytest.mark.parametrize(
    ("answers", "patience", "said"),
    [
        ([["shop_data"], []], 30, "Swarm is replacing tasks of shop_data"),
        ([["shop_data"]], 0, "going on while tasks of shop_data still start"),
        ([EngineSilent("no answer")], 30, "going on without a look at its tasks: no answer"),
    ],
)
def test_a_node_waits_for_its_tasks_but_never_fails_for_them(monkeypatch, answers, patience, said):
    read, lines = MagicMock(side_effect=answers), []
    monkeypatch.setattr(join, "read_returning", read)
    monkeypatch.setattr(join, "_RETURN_SECONDS", patience)
    member = MagicMock(host="n5", ctx=MagicMock(run=Run(progress=lines.append)))
    member.ctx.fleet.deadlines.swarm = 30
    join._Member._await_returning(member, MagicMock(), "id-n5")
    assert read.call_count == len(answers)
    assert said in "\n".join(lines)
