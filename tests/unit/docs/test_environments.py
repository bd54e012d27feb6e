"""The files of the guide "Staging and production" are valid after each of its edits. A lab test follows the guide."""

import re
from pathlib import Path

import yaml

from metalswarm.settings.load import FLEET_KEY
from metalswarm.settings.reading.parse import merge
from metalswarm.settings.validate import validate_files
from tests.unit.docs.markdown import CHECKOUT, Document

PAGE = CHECKOUT / "docs/operations/environments.md"


def write_block(folder: Path, block: str) -> Path:
    """Write the file that a block's first line names. "in FILE" is an edit, and a stack file keeps its secrets."""
    is_edit, name = re.match(r"# (in )?(\S+)\n", block).groups()
    file = folder / name
    if not name.startswith("Pulumi."):
        file.write_text(block)
        return file
    content, given = yaml.safe_load(file.read_text()) if file.exists() else {"config": {}}, yaml.safe_load(block)
    config = content["config"]
    config[FLEET_KEY] = merge(config[FLEET_KEY], given) if is_edit else given["config"][FLEET_KEY]
    file.write_text(yaml.safe_dump(content))
    return file


def test_both_stacks_are_valid_and_share_no_server_at_each_step(tmp_path: Path) -> None:
    for block in Document(PAGE, PAGE.read_text()).blocks:
        if block.language == "yaml":
            write_block(tmp_path, block.text)
            checked, claimed_twice = validate_files(sorted(tmp_path.glob("Pulumi.*.yaml")))
            assert ([file.error for file in checked if file.error], claimed_twice) == ([], ()), block.text
    assert [sorted(file.fleet.hosts) for file in checked] == [["n1", "n2"], ["n3", "n4"]]
