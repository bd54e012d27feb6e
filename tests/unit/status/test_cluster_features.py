"""The features of a cluster in `metalswarm status`."""

import threading

import pytest

from metalswarm.commands.status import observe
from metalswarm.commands.status.ask_host import HostAnswers, with_features
from metalswarm.context import Context
from metalswarm.features.contract import HostStep
from metalswarm.features.floating.answers import Candidate
from metalswarm.features.host import observe_features
from metalswarm.features.plan import configured
from metalswarm.host.script import HostScript
from metalswarm.host.spec import ReadyStatus
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Pending, Run, wait_until
from tests.unit.features.test_floating import fleet


@pytest.fixture
def ctx(tmp_path):
    with Context.open(fleet(tmp_path), Credentials.from_config({}, {}), Run(), folder=tmp_path) as opened:
        yield opened


def test_features_are_asked_at_once_and_named_if_they_hang(ctx, monkeypatch):
    both = threading.Barrier(2, timeout=30)

    def hang(ctx, view):
        both.wait()
        wait_until("it answers", lambda: Pending("no answer"), deadline=ctx.run.deadline(30))

    for feature in ("backups", "floating"):
        monkeypatch.setattr(f"metalswarm.features.{feature}.status.observe", hang)
    monkeypatch.setattr(observe, "ask_host", lambda ctx, host: HostAnswers())
    monkeypatch.setattr(observe, "complete_health", lambda *_: {})
    monkeypatch.setattr(observe, "_FEATURES_SECONDS", 0.01)
    status = observe.observe_fleet(ctx)
    assert len(status.to_dict()["unexamined"]) == 2
    assert all("did not finish in time" in str(feature.problems()) for feature in status.features)
    assert "none of its hosts answers" in status.hosts["n1"].swarm.detail


def test_status_leaves_the_arp_probe_to_the_cluster_but_a_refresh_sends_it(ctx, monkeypatch):
    calls, access = [], ctx.fleet.hosts["n1"].access
    floating = [change for change in configured(ctx.fleet, "n1") if change.feature.name == "floating"]
    monkeypatch.setattr("metalswarm.commands.status.ask_host.configured", lambda *_: floating)
    monkeypatch.setattr(HostStep, "ssh", None)
    monkeypatch.setattr(HostScript, "ask", lambda script, ssh, kind, *words: calls.append(words) or Candidate())
    with_features(ctx, access, ReadyStatus(None, "ready"), bmc_answers=lambda: False)
    observe_features(ctx, access, floating)
    assert calls == [("observe",), ("observe", "rival")]
