"""The backup that `limits.restore` names."""

import pytest

from metalswarm.errors import PlanRefused
from metalswarm.model.volume import Binding
from metalswarm.settings.sections.limits import Limits
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.restoring.takeover import _consented_backup

OLDER, NEWEST = (Snapshot(taken, "data", "abc", "n1", f"id{taken}") for taken in (1000, 2000))


def chosen(*entries: str) -> list[Snapshot]:
    return _consented_backup(Limits(restore=entries), Catalog((OLDER, NEWEST)), "data", Binding("n2", copy="abc"))


def test_an_older_backup_is_restored_only_on_purpose():
    assert chosen(f"n2/data@{OLDER.time}!") == [OLDER]
    other = f"n2/files@{OLDER.time}"
    with pytest.raises(PlanRefused) as refusal:
        chosen(f"n2/data@{OLDER.time}", other)
    assert refusal.value.next_step.startswith(f"set `limits.restore: [{other}, n2/data@{NEWEST.time}]`")
