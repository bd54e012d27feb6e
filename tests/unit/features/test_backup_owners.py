"""Two stacks with one seed, one cluster name and one repository. The scripts run with real restic."""

import json
import os
import shutil
import time
from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.errors import HostError, HostFault, InputError, PlanRefused
from metalswarm.features.backups.host import foreign_repository
from metalswarm.features.backups.plan import FEATURE
from metalswarm.features.backups.status import ClusterBackups, compare_backups
from metalswarm.runtime.server.unfinished import Unfinished
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.inspecting.status import VolumeStatus
from metalswarm.volumes.restoring.restore_plan import backup_at, backup_from
from tests.unit.features.test_backup_history import backups_to
from tests.unit.features.test_backup_scripts import PLACE, VOLUME, Host, password
from tests.unit.features.test_backup_scripts import empty_repository as empty_repository  # a fixture
from tests.unit.features.test_backup_scripts import host as host  # a fixture
from tests.unit.features.test_backups import fleet_with

DAY, PROD, STAGING = 86400, "shop/prod/blue", "shop/staging/blue"


def saved(day: float, series: str, owner: str = "") -> Snapshot:
    return Snapshot(int(day * DAY), "data", series, "s3", f"{series}{day}", owner)


def seen_by(owner: str, *snapshots: Snapshot) -> Catalog:
    return Catalog(tuple(sorted(snapshots)), {"s3": "n1"}, owner=owner)


SHARED = (saved(1, "p"), saved(2, "p", PROD), saved(3, "s", STAGING), saved(4, "p", PROD))


def test_staging_lists_only_its_own_backups():
    catalog = seen_by(STAGING, *SHARED)
    assert (catalog.of("data"), catalog.foreign_owners) == ([SHARED[2]], [PROD])
    assert seen_by(PROD, *SHARED).own("data", "p") == [SHARED[0], SHARED[1], SHARED[3]]


def test_the_backup_of_another_stack_does_not_count_although_it_has_the_same_series():
    volume = VolumeStatus("data", "blue", ("n1",), home="n1", copy="p")
    faults = [compare_backups(volume, seen_by(owner, *SHARED), DAY, 4 * DAY, 0, "").fault for owner in (PROD, STAGING)]
    assert faults == ["", "its backup on s3 is overdue"]


@pytest.mark.parametrize("day", [1, 2, 2.5])
def test_staging_restores_production_only_by_its_name(day):
    catalog = seen_by(STAGING, *SHARED)
    with pytest.raises(PlanRefused, match=f"use `--from {PROD} --time 1970-01-0{int(day) + 1}T00:00:00Z`"):
        backup_at(catalog, "data", "s", int(day * DAY))
    chosen = backup_from(catalog, PROD, "data", int(day * DAY))
    assert (chosen.snapshots, f"(data of {PROD})" in str(chosen)) == ([SHARED[int(day) - 1]], True)


def test_a_later_backup_of_production_is_not_the_latest_of_staging():
    for moment in (None, 4 * DAY, 5 * DAY):
        assert backup_at(seen_by(STAGING, *SHARED), "data", "s", moment).snapshots == [SHARED[2]]


def test_a_wrong_owner_is_refused_with_the_right_ones():
    with pytest.raises(InputError, match=f"allowed: {PROD}"):
        backup_from(seen_by(STAGING, *SHARED), "prod", "data", None)


@pytest.mark.parametrize(
    ("snapshots", "whose"),
    [
        pytest.param([saved(1, "p"), saved(3, "s", STAGING)], "an unknown stack", id="a new stack"),
        pytest.param([saved(1, "p"), saved(3, "s"), saved(4, "p")], "an unknown stack", id="two stacks of 0.5"),
        pytest.param([saved(1, "p", "shop/staging/lost")], "shop/staging/lost", id="a former cluster of the stack"),
    ],
)
def test_a_backup_that_may_be_of_another_cluster_needs_its_exact_time(snapshots, whose):
    catalog = seen_by(STAGING, *snapshots)
    with pytest.raises(PlanRefused, match=f"data of {whose}.*, use `--time 1970-01-02T00:00:00Z`"):
        backup_at(catalog, "data", "s", 2 * DAY)
    assert f"(data of {whose}" in str(backup_at(catalog, "data", "s", DAY))


def test_a_cluster_that_was_alone_restores_its_former_data_of_release_0_5_by_any_time():
    catalog = seen_by(PROD, saved(1, "given up"), saved(3, "p"), saved(4, "p", PROD))
    assert str(backup_at(catalog, "data", "p", 2 * DAY)) == "the backup of 1970-01-02T00:00:00Z (former data)"


def test_another_cluster_of_the_stack_is_foreign_while_it_exists():
    catalog = replace(seen_by(PROD, saved(1, "g", "shop/prod/green")), siblings=frozenset({"shop/prod/green"}))
    assert (catalog.of("data"), catalog.foreign_owners) == ([], ["shop/prod/green"])


def test_a_volume_that_staging_found_on_its_host_hides_no_backup_from_production():
    earlier, found_there, moved = saved(1, "p"), replace(saved(2, "p", STAGING), inherited=True), saved(3, "p", STAGING)
    assert seen_by(PROD, earlier, found_there, moved).of("data") == [earlier]


@pytest.mark.parametrize(
    ("other", "warning"),
    [
        pytest.param(saved(19, "s", STAGING), f"warning: {STAGING} also writes", id="another stack"),
        pytest.param(saved(19, "s"), "warning: an unknown stack of release 0.5 or earlier also", id="one of 0.5"),
        pytest.param(saved(11, "s", STAGING), "", id="one that has left"),
        pytest.param(saved(17, "former"), "", id="former data of 0.5"),
        pytest.param(saved(19, "held"), "", id="a host with the scripts of 0.5"),
    ],
)
def test_status_warns_of_a_stack_that_writes_to_the_repository(other, warning):
    writers = seen_by(PROD, saved(18, "p", PROD), other).other_writers(["p", "held.moved"], 20 * DAY)
    status = ClusterBackups("blue", {}, other_writers=writers)
    said = [line.startswith(warning) and "to a URL of its own" in line for line in status.lines()]
    assert (said, status.problems()) == ([True] * bool(warning), ())


@pytest.mark.parametrize(
    ("place", "cure"),
    [
        ("s3:https://example.net/bucket/shop/", "volumes.to: s3:https://example.net/bucket/shop-staging-blue`"),
        ("rest:https://example.net/", "volumes.to: rest:https://example.net/staging-blue`"),
        ("n3", "/repository /var/lib/metalswarm-backup/repository.former"),
    ],
)
def test_the_cure_for_a_foreign_repository_is_another_one(tmp_path, place, cure):
    fleet = replace(fleet_with(tmp_path, {"to": place}), owner="shop/staging")
    assert cure in foreign_repository(fleet, FEATURE.spec(fleet, "n1"), "n3").next_step.partition(". Only if")[0]


def test_an_update_names_the_foreign_repository_and_installs_nothing(stack, machine, monkeypatch):
    def refuse(what):
        raise HostError(what, fault=HostFault.COMMAND, seen="the repository has another password")

    stack.up({})
    before, machine.fails = machine.snapshot(), "backup.sh open"
    monkeypatch.setattr(machine, "_does", refuse)
    with pytest.raises(Unfinished, match="belongs to another stack or cluster"):
        stack.up(backups_to("prod.example.net"))
    assert machine.snapshot() == before


def add_snapshots(host: Host, series: str, *days: int) -> None:
    """Add backups of release 0.5, so many days ago."""
    for day in days:
        taken = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(time.time() - day * DAY))
        (directory := host.root / "earlier" / VOLUME / "staging").mkdir(parents=True, exist_ok=True)
        assert host.restic("backup", "--time", taken, "--host", f"{VOLUME}.{series}", str(directory)).returncode == 0


def ages(host: Host) -> list[tuple[str, int]]:
    return sorted((snapshot.series, round((time.time() - snapshot.taken) / DAY)) for snapshot in host.snapshots())


@pytest.mark.integration
class TestScripts:
    @pytest.fixture
    def staging(self, host: Host, tmp_path_factory: pytest.TempPathFactory) -> Host:
        """A host of another stack that keeps backups for one day. Its volume has the same name."""
        staging = Host(tmp_path_factory.mktemp("staging"), "shop/staging")
        Path(staging.root, "repository").symlink_to(host.root / "repository")
        staging.bind(VOLUME).with_suffix(".marker").write_text(json.dumps({"lineage": ["second"]}))
        staging.configure(more="keep=1")
        return staging

    def test_each_stack_deletes_only_its_own_backups_of_any_release(self, host: Host, staging: Host) -> None:
        add_snapshots(host, "first", 40, 20)
        add_snapshots(host, "second", 10)
        add_snapshots(host, "unknown", 60, 5)
        staging.run("now", VOLUME)
        staging.run("maintain")
        others = [("second", 0), ("unknown", 5), ("unknown", 60)]
        assert ages(host) == [("first", 20), ("first", 40), *others]
        host.run("now", VOLUME)
        staging.run("check", "1")
        host.run("maintain")
        catalog = host.catalog()
        assert ages(host) == [("first", 0), ("first", 20), *others]
        assert ({snapshot.series for snapshot in catalog.own(VOLUME, "first")}, catalog.foreign_owners) == (
            {"first"},
            [STAGING],
        )

    def test_a_series_that_two_stacks_continue_loses_no_earlier_backup(self, host: Host, staging: Host) -> None:
        add_snapshots(host, "first", 20)
        shutil.copy(host.data.with_suffix(".marker"), staging.data.parent)
        for writer in (host, staging):
            writer.run("now", VOLUME)
        staging.run("maintain")
        assert ("first", 20) in ages(host)

    def test_a_volume_of_production_gives_staging_no_right_to_its_backups_even_after_a_move(self, host, staging):
        add_snapshots(host, "first", 20)
        marker = Path(shutil.copy(host.data.with_suffix(".marker"), staging.data.parent))
        os.utime(marker, (0, 0))
        staging.run("start")
        staging.configure(more='date() { command date "${@/#@*/10 days ago}"; }')
        staging.run("now", VOLUME)
        marker.touch()
        staging.configure(more="keep=1")
        staging.run("now", VOLUME)
        for _ in range(2):
            staging.run("check", "1")
        assert ages(host) == [("first", 0), ("first", 10), ("first", 20)]

    @pytest.mark.parametrize("sharer", ["shop/prod", "an unknown stack"])
    def test_a_new_seed_of_staging_does_not_lock_production_out(self, host: Host, staging: Host, sharer: str) -> None:
        if sharer == host.stack:
            host.run("now", VOLUME)
        else:
            add_snapshots(host, "first", 1)
        staging.configure(seed=2)
        warning = staging.run("open", stdin=f"\n{password(1)}\n")
        assert (f"because {sharer} may need it" in warning, len(host.snapshots())) == (True, 1)
        staging.run(*warning.rstrip("'`\n").split()[-2:])
        assert "wrong password" in host.restic("snapshots").stderr

    def test_another_seed_changes_nothing_in_the_repository(self, host: Host, staging: Host) -> None:
        before = {*(host.root / "repository").rglob("*")}
        staging.configure(seed=2)
        assert staging.run("open", stdin="\n", check=False) == "the repository has another password\n"
        assert {*(host.root / "repository").rglob("*")} == before

    def test_a_new_stack_restores_the_backup_of_a_lost_one(self, host: Host, staging: Host) -> None:
        host.run("now", VOLUME)
        staging.configure(seed=2)
        staging.run("open", stdin=f"{password(1)}\n")
        (snapshot,) = backup_from(staging.catalog(), PROD, VOLUME, None).snapshots
        staging.run("fetch", VOLUME, PLACE, snapshot.id, "incoming-restore")
        assert (staging.data.with_name("incoming-restore") / "rows").read_text() == "1\n"
