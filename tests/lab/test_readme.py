"""The README's edit of the dev stack, on virtual servers: its preview is the one shown, and `up` carries it out."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from tests.engine.project import CHECKOUT
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.unit.docs.markdown import Document

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("README.md", "Pulumi.dev.yaml", "components")


def test_the_edit_does_what_is_shown(pulumi_bin: Path, tmp_path: Path) -> None:
    readme = Document(CHECKOUT / "README.md", (CHECKOUT / "README.md").read_text(encoding="utf-8"))
    (shown,) = [block.text for block in readme.blocks if block.text.startswith("$ metalswarm scale ")]
    scale, first, *expected = [line for line in shown.splitlines() if line and line != "..."]
    with small_lab(hosts=6) as lab:
        stack = LabStack(tmp_path / "project", pulumi_bin, lab)
        stack.add_demo_services()
        stack.up().expect()
        scaled = stack.metalswarm(*scale.split()[2:], "--stack", "dev")
        assert scaled.returncode == 0, scaled.stderr
        edited = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text(encoding="utf-8"))
        stack.fleet["pools"] = edited["config"]["metalswarm:fleet"]["pools"]
        preview = stack.preview().expect()
        assert first == "$ pulumi preview"
        assert len(expected) > 3
        printed = [line.rstrip() for line in preview.output.splitlines()]
        assert [line for line in expected if line not in printed] == [], preview.output
        assert preview.changes == {"create": 6, "update": 1, "replace": 2, "same": 57}
        stack.up().expect()
        assert set(stack.up().expect().changes) == {"same"}
