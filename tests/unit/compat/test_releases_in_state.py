"""An older release warns before it acts on the state of a newer one."""

from __future__ import annotations

import pytest

from metalswarm.compat import releases
from metalswarm.project.stack import Stack


@pytest.mark.parametrize(
    ("written", "warns"),
    [
        ("0.10.0", True),
        ("0.6.0.post1000+g1111111aa", True),
        ("0.6.0.post1000+g2222222b", False),
        ("0.6.0.post99+g1111111aa", False),
        ("0.5.0.post2000+g1111111aa", False),
        ("", False),
    ],
)
def test_only_a_newer_release_causes_a_warning(monkeypatch, written, warns):
    monkeypatch.setattr(releases, "this_release", lambda: "0.6.0.post200+g2222222bb.d20270102")
    assert bool(releases.newer_release_warning({"release": written})) == warns


def test_a_command_warns_once_when_it_reads_the_state(monkeypatch, tmp_path, capsys):
    plan = {"type": "pulumi-python:dynamic/metalswarm:FleetPlan", "inputs": {"release": "98.0.0"}}
    monkeypatch.setattr(Stack, "_ask", lambda *_: {"deployment": {"resources": [plan]}})
    for _ in range(2):
        Stack("dev", tmp_path).state()
    assert capsys.readouterr().err.count("warning: Metalswarm 98.0.0 made the last update") == 1
