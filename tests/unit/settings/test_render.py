"""Text of settings files: every value reads as it was, with our parser and with one of YAML 1.1."""

from pathlib import Path

import pytest
import yaml
from hypothesis import example, given
from hypothesis import strategies as st

from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.yaml_files import read_yaml
from metalswarm.settings.writing.render import scalar, schema_comment, settings_text


@pytest.mark.parametrize("text", ["r1-01", "10.77.1.11", "172.30.0.0/16", "1.15.4", "20.10.24+dfsg1", "docker.io"])
def test_usual_values_have_no_quotes(text: str) -> None:
    assert scalar(text) == text


@pytest.mark.parametrize(
    "text", ["0123", "7e3", "1.5", "on", "No", "", "a: b", "a #b", "0x1f", "12:30:45", "2026-12-18"]
)
def test_what_a_parser_could_read_as_something_else_is_quoted(text: str) -> None:
    assert scalar(text) == f'"{text}"'


@given(st.dictionaries(st.text(max_size=8), st.text(max_size=8) | st.integers() | st.booleans(), max_size=4))
@example({"y": "~", "~": "y"})
def test_a_host_reads_as_it_was(tmp_path_factory: pytest.TempPathFactory, entry: dict) -> None:
    file = tmp_path_factory.getbasetemp() / "file.yaml"
    text = settings_text("inventory", {"hosts": {"n1": entry}}, file, [])
    file.write_text(text, encoding="utf-8")
    assert read_yaml(file, "file", Problems()) == yaml.safe_load(text) == {"hosts": {"n1": entry}}


def test_the_schema_is_found_from_the_place_of_the_file(tmp_path: Path) -> None:
    assert schema_comment("stack", tmp_path / "Pulumi.dev.yaml") == ""
    (tmp_path / "schema").mkdir()
    (tmp_path / "schema" / "stack.json").touch()
    assert schema_comment("stack", tmp_path / "Pulumi.dev.yaml").endswith("$schema=schema/stack.json\n")
    assert schema_comment("stack", tmp_path / "a" / "b" / "x.yaml").endswith("$schema=../../schema/stack.json\n")


def test_a_project_finds_the_schema_in_its_environment(tmp_path: Path) -> None:
    schemas = tmp_path / ".venv" / "share" / "metalswarm"
    schemas.mkdir(parents=True)
    (schemas / "inventory.json").touch()
    comment = schema_comment("inventory", tmp_path / "inventory" / "prod.yaml")
    assert comment.endswith("$schema=../.venv/share/metalswarm/inventory.json\n")
