"""An older release does not update the state of a newer one without consent, and its commands warn."""

import pytest

from metalswarm.errors import PlanRefused
from metalswarm.project.stack import Stack, open_context
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.stored import versions
from metalswarm.wait import Run
from tests.unit.small_fleet import document, small_fleet


@pytest.mark.parametrize(
    ("written", "is_refused"),
    [
        ("0.10.0", True),
        ("0.6.0.post10000+g1111111aa", True),
        ("0.6.0.post10000+g2222222b", False),
        ("0.6.0.post99+g1111111aa", False),
        ("0.5.0.post20000+g1111111aa", False),
        ("", False),
    ],
)
def test_only_a_newer_release_causes_a_refusal(monkeypatch, written, is_refused):
    monkeypatch.setattr(versions, "this_version", lambda: "0.6.0.post3000+g2222222bb.d20270102")
    assert bool(versions.downgrade_refusal({"release": written}, "")) == is_refused


@pytest.mark.parametrize("running", ["0.6.0", "0.6.0.post1+g2222222bb"])
def test_a_copy_without_its_history_is_compared_only_by_its_release(monkeypatch, running):
    monkeypatch.setattr(versions, "this_version", lambda: running)
    assert not versions.downgrade_refusal({"release": "0.6.0.post2376+g1111111aa"}, "")
    assert versions.downgrade_refusal({"release": "0.7.0.post2500+g1111111aa"}, "")


@pytest.mark.parametrize(
    ("written", "running", "said"),
    [
        ("0.8.0", "0.7.0", ""),
        ("0.7.0", "0.7.0", ""),
        ("0.8.0", "0.8.0", ""),
        ("0.7.0", "0.9.0", ""),
        ("0.9.0", "0.7.0", "set `limits.downgrade: 0.9.0 to 0.7.0` in the stack file instead"),
        ("0.8.0", "0.6.0", "set `limits.downgrade: 0.8.0 to 0.6.0` in the stack file instead"),
        ("0.7.0", "0.8.0", "remove `limits.downgrade` from the stack file"),
    ],
)
def test_a_consent_covers_one_downgrade(monkeypatch, written, running, said):
    monkeypatch.setattr(versions, "this_version", lambda: running)
    refusal = versions.downgrade_refusal({"release": written}, "0.8.0 to 0.7.0")
    assert refusal.endswith(said) if said else not refusal


def test_a_command_that_writes_needs_the_consent_and_the_others_only_warn(monkeypatch, tmp_path, capsys):
    plan = {"type": "pulumi-python:dynamic/metalswarm:FleetPlan", "inputs": {"release": "98.0.0"}}
    monkeypatch.setattr(Stack, "_ask", lambda *_: {"deployment": {"resources": [plan]}})
    consent = f"98.0.0 to {versions.this_version()}"

    def run_command(limits, *, writes):
        fleet = small_fleet(tmp_path, document() | {"limits": limits})
        with open_context(fleet, Credentials.from_config({}), Run(), Stack("dev", tmp_path), writes=writes):
            return capsys.readouterr().err

    assert "warning: Metalswarm 98.0.0 made the last update" in run_command({}, writes=False)
    with pytest.raises(PlanRefused) as refused:
        run_command({}, writes=True)
    assert f"`limits.downgrade: {consent}`" in refused.value.next_step
    assert not run_command({"downgrade": consent}, writes=True)
