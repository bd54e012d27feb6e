"""The backup that a time selects, and the data that undoes a restore."""

from dataclasses import replace

import pytest

from metalswarm.errors import InputError, PlanRefused
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.restoring.restore_plan import Empty, backup_at, before_restore, read_time
from metalswarm.volumes.stock.census_spec import Census, Copy, Marker, Stock

# The backup of 1000 was restored after that of 2000. The replaced host has taken another one at 4000.
RESTORED = "new_old_1000"
TAKEN = {1000: "old", 2000: "old", 3000: RESTORED, 4000: "old"}
CATALOG = Catalog(tuple(Snapshot(taken, "data", series, "n1", str(taken)) for taken, series in TAKEN.items()))


@pytest.mark.parametrize(("moment", "taken"), [(1999, 1000), (2500, 2000), (4000, 4000), (4001, 3000), (None, 3000)])
def test_a_time_selects_the_data_that_the_service_had_then(moment, taken):
    assert backup_at(CATALOG, "data", RESTORED, moment).snapshots[0].taken == taken


def test_a_backup_shortly_after_the_time_is_named():
    assert "the next one is of 1970-01-01T00:33:20Z" in str(backup_at(CATALOG, "data", RESTORED, 1983))


def test_a_time_before_the_first_backup_is_refused():
    with pytest.raises(PlanRefused, match="from 1970-01-01T00:16:40Z"):
        backup_at(CATALOG, "data", RESTORED, 999)


def test_only_an_exact_time_works_while_a_repository_is_silent():
    catalog = replace(CATALOG, silent={"n2": "no answer"})
    assert backup_at(catalog, "data", RESTORED, 2000).former
    with pytest.raises(PlanRefused, match="--time 1970-01-01T00:33:20Z"):
        backup_at(catalog, "data", RESTORED, 2500)


def test_a_time_needs_its_zone():
    assert read_time("1970-01-01T01:01+01:00") == 60
    with pytest.raises(InputError, match="has no time zone"):
        read_time("2026-12-27 19:00")


def test_an_undo_empties_a_volume_only_if_it_was_empty():
    def undo(*, was_empty):
        copy = Copy("n1", "data", marker=Marker(("new",), replaced="old", replaced_empty=was_empty))
        return before_restore(Census({"n1": Stock((copy,))}), "data", "n1")

    assert undo(was_empty=True) == Empty()
    with pytest.raises(PlanRefused, match="on no host that answers"):
        undo(was_empty=False)
