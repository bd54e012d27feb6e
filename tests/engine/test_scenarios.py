"""Scenario files that touch no host: refused edits, and a pool with another name."""

import json
from pathlib import Path

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.lab.scenario import Sequence, base, layout, patched, scenarios, write_inventory

pytestmark = pytest.mark.engine


def test_no_host_is_touched(pulumi_bin: Path, tmp_path: Path) -> None:
    """All begin alike, so that one stack serves them; each edit is laid over that beginning."""
    project = create_stack(tmp_path / "project", pulumi_bin)
    write_inventory(project.folder)
    found = [scenario for scenario in scenarios() if scenario.on_paper]
    start = layout(base(), found[0].start)
    assert all(layout(base(), scenario.start) == start for scenario in found)
    project.config({"metalswarm:fleet": json.dumps(start)})
    project.up().expect()
    for step in [step for scenario in found for step in scenario.steps]:
        project.config({"metalswarm:fleet": json.dumps(layout(base(), patched(start, step.edit)))})
        outcome = project.up().expect(ok=not step.refused)
        assert "Traceback" not in outcome.output
        assert [text for text in (*step.refused, *step.says) if text not in outcome.output] == [], outcome.output
        assert Sequence.of(outcome).touched == {}, step.edit
