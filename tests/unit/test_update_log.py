"""Log of an update, written and read back."""

from pathlib import Path

import pytest

from metalswarm.stored.update_logs import UpdateLog, read_log, read_logs

N4 = "urn:pulumi:dev::shop::metalswarm:index:ReadyHost$pulumi-python:dynamic/metalswarm:Power::n4"


def test_each_operation_has_its_progress_and_its_error(tmp_path: Path) -> None:
    log = UpdateLog()
    log.progress(N4, "before the first operation")
    with log.operation(tmp_path, N4, "n4", "delete"):
        log.progress(N4, "n4: is switched off")
    with pytest.raises(ValueError, match="no answer"), log.operation(tmp_path, N4, "n4", "create"):
        raise ValueError("no answer\n  next: look")
    (found,) = read_logs(tmp_path)
    assert [(one.resource, one.subject, one.action, one.error) for one in found] == [
        ("Power", "n4", "delete", ""),
        ("Power", "n4", "create", "no answer"),
    ]
    assert [text for _, text in found[0].progress] == ["n4: is switched off"]
    assert found[0].ended is not None
    assert found[0].began <= found[0].progress[0][0] <= found[0].ended <= found[1].began


def test_a_log_that_is_being_written_shows_what_runs(tmp_path: Path) -> None:
    with UpdateLog().operation(tmp_path, N4, "n4", "create"):
        (written,) = tmp_path.iterdir()
        (running,) = read_log([*written.read_text().splitlines(), '{"at": 17'])
    assert running.ended is None


def test_only_the_newest_logs_are_kept(tmp_path: Path) -> None:
    for number in range(30):
        with UpdateLog().operation(tmp_path, N4, f"n{number}", "create"):
            pass
    assert [found[0].subject for found in read_logs(tmp_path)] == [f"n{number}" for number in range(29, 9, -1)]
