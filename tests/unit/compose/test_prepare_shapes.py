"""Compose files in the shapes that teams have, from the file to the plan."""

import json
from pathlib import Path

import pytest
import yaml

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.errors import SettingsError
from tests.unit.compose.test_prepare import SEED, with_docker
from tests.unit.small_fleet import document, small_fleet

SHAPES = yaml.safe_load((Path(__file__).parents[2] / "golden/shapes.yaml").read_text(encoding="utf-8"))


@with_docker
@pytest.mark.parametrize("name", SHAPES)
def test_a_file_is_taken_or_refused_with_reasons(tmp_path, name) -> None:
    row = SHAPES[name]
    for file, text in {"a.yml": row["file"], "key.txt": "secret", "page.html": "secret"}.items():
        (tmp_path / file).write_text(text)
    wanted = document()
    wanted["pools"]["core"]["labels"] = {"tier": "web"}
    wanted["clusters"]["blue"] |= {
        "stacks": {"a": {"files": "a.yml", **row.get("stack", {})}},
        "manager": {"driver": "none"},
    }
    fleet = small_fleet(tmp_path, wanted)
    if "refused" in row:
        with pytest.raises(SettingsError) as refused:
            prepare_stacks(fleet, "blue", tmp_path, {}, normalise=normalise_here)
        assert list(refused.value.problems) == row["refused"]
        return
    prepared = prepare_stacks(fleet, "blue", tmp_path, {}, normalise=normalise_here)
    assert list(prepared.notes) == row.get("notes", [])
    assert "secret" not in json.dumps(prepared.plan(SEED)["a"]).replace('"secrets', "")
