"""State, journal and data directory name their format, and a newer one is refused."""

import json
from pathlib import Path

import pytest

from metalswarm.commands.environments.states import read_environments
from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.data_directory import check_data
from metalswarm.stored.formats import FORMAT
from metalswarm.stored.journal import UnsavedChange, append_change, keep_changes, open_journal, read_journal
from metalswarm.stored.plan import read_plan
from metalswarm.stored.resource import OURS
from metalswarm.stored.state import State

CHANGE = UnsavedChange("n1/g1/power", "metalswarm.providers.power:PowerProvider", "create", True, {"host": "n1"})
NEWER = f"has format {FORMAT + 1}, but this version of Metalswarm reads only formats up to {FORMAT}"


@pytest.fixture
def data(tmp_path: Path) -> DataFolder:
    """Give a data directory after a killed update."""
    data = DataFolder.of(tmp_path, "shop/prod")
    with open_journal(data) as journal:
        append_change(journal, CHANGE)
    return data


def export(number: int) -> dict:
    return {"deployment": {"resources": [{"type": f"{OURS}FleetPlan", "inputs": {"format": number}}]}}


def test_a_state_of_a_newer_format_is_refused() -> None:
    assert State(export(FORMAT)).was_updated
    for read in (lambda: State(export(FORMAT + 1)), lambda: read_plan({"format": FORMAT + 1.0})):
        with pytest.raises(PlanRefused, match=NEWER) as refused:
            read()
        assert "pip install" in refused.value.next_step


def test_another_stack_of_a_newer_format_only_counts_as_unreadable() -> None:
    answers = {"ls": [{"name": "staging"}], "export": export(FORMAT + 1)}
    (staging,) = read_environments(lambda _, command, *options: json.dumps(answers[command]))
    assert NEWER in staging.unreadable


def test_the_journal_keeps_its_format_when_it_shrinks(data: DataFolder) -> None:
    with open_journal(data) as journal:
        keep_changes(journal, lambda change: True)
    assert json.loads(data.journal.read_text().splitlines()[0]) == {"format": FORMAT}
    assert read_journal(data) == {CHANGE.id: CHANGE}


def test_a_journal_is_refused_if_any_of_its_runs_had_a_newer_format(data: DataFolder) -> None:
    with data.journal.open("a") as journal:
        journal.write(json.dumps({"format": FORMAT + 1}) + "\n")
    with pytest.raises(PlanRefused, match=f"the journal .* {NEWER}"):
        read_journal(data)


def test_a_data_directory_of_a_newer_format_is_refused_only_for_its_stack(data: DataFolder, tmp_path: Path) -> None:
    assert data.format_file.read_text() == f"{FORMAT}\n"
    check_data(data, tmp_path)
    data.format_file.write_text(f"{FORMAT + 1}\n")
    open_journal(data).close()
    for read in (lambda: check_data(data, tmp_path), lambda: read_journal(data)):
        with pytest.raises(PlanRefused, match=f"the data directory .* {NEWER}"):
            read()
    check_data(DataFolder.of(tmp_path, "shop/test"), tmp_path)


def test_a_damaged_number_is_refused(data: DataFolder, tmp_path: Path) -> None:
    data.format_file.write_text("")
    with pytest.raises(SettingsError, match="is damaged"):
        check_data(data, tmp_path)
