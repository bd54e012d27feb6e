"""Comparison of the actions that a preview announces with those that its update records."""

import json
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Any

from metalswarm.actions import Action, Verb
from metalswarm.commands.review.events import read_preview
from metalswarm.commands.review.report import Report
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.update_logs import read_log
from tests.engine.project import Outcome, Project


def report_of(preview: Outcome) -> Report:
    found = read_preview(preview.events)
    assert found, preview.output
    return found.report


@contextmanager
def recorded(project: Project, fleet: dict[str, Any]) -> Iterator[list[Action]]:
    """Yield a list that has the actions of the block's updates afterwards."""
    folder = DataFolder.of_config(project.folder, f"{project.name}/{project.stack}", json.dumps(fleet)).updates
    before = {*folder.glob("*.jsonl")}
    done: list[Action] = []
    yield done
    for log in sorted({*folder.glob("*.jsonl")} - before):
        done += (action for operation in read_log(log.read_text().splitlines()) for action in operation.actions)


def differences(report: Report, done: Collection[Action], *, complete: bool) -> set[str]:
    """Describe the actions that were not announced and, after a complete update, those that were not done."""
    announced = (*report.will, *report.may)
    found = {f"not announced: {action}" for action in done if not any(one.covers(action) for one in announced)}
    promised = [action for action in report.will if complete and action.verb is not Verb.OUTAGE]
    return found | {f"not done: {action}" for action in promised if not any(map(action.covers, done))}


def check_actions(
    preview: Outcome, done: Collection[Action], *, complete: bool, unforeseen: Collection[str] = ()
) -> None:
    if preview.ok or complete:  # a refused preview has no summary
        report = report_of(preview.expect())
        found = sorted(differences(report, done, complete=complete) - {*unforeseen})
        assert not found, "\n".join(["the update differs from its preview", *found, "preview:", *report.lines])
