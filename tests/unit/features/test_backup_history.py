"""Copies between backup repositories, and the setup of a repository. `tests/simulator/test_keepers.py` has updates."""

import json
import shutil

import pytest

from metalswarm.errors import HostError
from metalswarm.features.backups.history_plan import lacking, plan_fill
from metalswarm.features.backups.host import check_version
from metalswarm.features.backups.status import compare_backups
from metalswarm.runtime.server.unfinished import Unfinished
from metalswarm.settings.models.feature_ports import FeaturePort, feature_ports
from metalswarm.settings.sections.volume_backups import VolumeBackups
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.inspecting.status import VolumeStatus
from tests.unit.features.test_backup_scripts import PLACE, VOLUME, empty_repository, host, password  # noqa: F401
from tests.unit.features.test_backups import fleet_with


def backups(place, *days, series="a"):
    return [Snapshot(int(day * 86400), "data", series, place, f"{place}-{day}") for day in days]


def backups_to(server):
    return {"clusters": {"blue": {"backup": {"volumes": {"to": f"rest:https://{server}/"}}}}}


@pytest.mark.parametrize(
    ("prune", "needed"), [(True, (80, 90.75, 99.25, 101)), (False, (60, 80, 90.25, 90.75, 99.25, 101))]
)
def test_backups_that_retention_has_deleted_are_not_copied_back(prune, needed):
    offered, kept = backups("n1", 60, 80, 90.25, 90.75, 99.25, 100, 101), backups("n2", 90.5, 99.5, 100)
    assert lacking(offered, kept, VolumeBackups(("n2",), prune=prune)) == backups("n1", *needed)


def test_the_last_backup_of_a_series_never_expires():
    former = backups("n1", 1, series="former")
    assert lacking(former, backups("n2", 1, 100), VolumeBackups(("n2",))) == former


def test_a_backup_that_two_keepers_have_is_copied_once():
    places = {name: name for name in ("n1", "n2", "n3")}
    catalog = Catalog((*backups("n1", 1, 2), *backups("n2", 2, 3), *backups("n3", 1)), places)
    assert plan_fill(catalog, "n3", VolumeBackups((*places,))) == {"n1": backups("n1", 2), "n2": backups("n2", 3)}


def test_the_advice_names_the_keeper_without_which_no_backup_can_work():
    catalog = Catalog(asked={"n2": "n2"}, silent={"n3": "n3 is on hold"})
    backup = compare_backups(VolumeStatus("data", "blue", ("n2",), home="n2", copy="a"), catalog, 3600, 10**6, 0, "")
    assert backup.next_step.startswith("bring n3 back into service")


def test_a_port_range_admits_the_members_to_a_keeper(tmp_path):
    firewall = {"admins": ["10.0.9.1"], "ports": {"8400-8500": ["10.0.0.0/24"]}}
    fleet = fleet_with(tmp_path, {"to": "n3"}, {"firewall": firewall})
    assert feature_ports(fleet, "n3") == [FeaturePort("8477/tcp", "volume backups", ("n1", "n2"))]


@pytest.mark.parametrize(
    ("program", "old", "new"),
    [
        ("rclone", "rclone v1.53.3-DEV\n- os/arch: linux/amd64", "rclone v1.54.0"),
        ("restic", "restic 0.12.1 compiled with go1.18.1", "restic 0.14.0 compiled with go1.19.8"),
    ],
)
def test_a_program_that_is_too_old_is_refused(program, old, new):
    check_version("n1", program, new)
    with pytest.raises(HostError, match=f"install a newer {program}"):
        check_version("n1", program, old)


def test_a_typo_in_the_url_leaves_the_working_backups_alone(stack, machine):
    stack.up(backups_to("good.example.net"))
    before = machine.snapshot()
    machine.fails = "backup.sh open"
    with pytest.raises(Unfinished):
        stack.up(backups_to("typo.example.net"))
    assert machine.snapshot() == before


def test_an_update_fails_as_long_as_the_timer_cannot_open_the_url(stack, machine):
    for _ in range(2):
        machine.fails = "backup.sh job"
        with pytest.raises(Unfinished):
            stack.up(backups_to("good.example.net"))
    stack.up(backups_to("good.example.net"))
    assert stack.status().ready


@pytest.mark.integration
class TestScripts:
    def test_the_timer_saves_to_a_new_repository_at_once(self, host):  # noqa: F811
        host.run("due")
        shutil.rmtree(host.root / "repository")
        host.run("open", stdin="\n")
        host.run("due")
        assert len(host.snapshots()) == 1

    def test_a_former_keeper_that_missed_a_new_seed_hands_over(self, host):  # noqa: F811
        host.run("now", VOLUME)
        (original,) = host.snapshots()
        (host.root / "state").mkdir(exist_ok=True)
        (host.root / "repository").rename(host.root / "state/repository")
        host.configure(seed=2)
        host.run("open", stdin="\n")
        (host.root / "passwords").write_text(f"{password(2)}\n{password(1)}\n")
        (host.root / "snapshots").write_text(f"{original.id}\n")
        assert [entry["id"] for entry in json.loads(host.run("holdings"))] == [original.id]
        host.run("send", PLACE)
        (copy,) = host.snapshots()
        assert (copy.taken, copy.series) == (original.taken, original.series)
        host.run("fetch", VOLUME, PLACE, copy.id, "incoming-restore")
        assert (host.data.with_name("incoming-restore") / "rows").read_text() == "1\n"

    def test_a_keeper_reports_a_failed_copy_and_repeats_it(self, host, empty_repository):  # noqa: F811
        host.run("now", VOLUME)
        (original,) = host.snapshots()
        shutil.copytree(empty_repository, host.root / "state/repository")
        host.configure(repository="state/repository", more=f"listen=:1 self={PLACE} urls[n2]=$here/other")
        (host.root / "state/lacks").mkdir()
        (host.root / "state/lacks/n2").write_text(f"{original.id}\n")
        (host.root / "state/check.passed").touch()
        host.run("fill", check=False)
        assert "it lacks the earlier backups of n2" in host.faults()[0]
        (host.root / "repository").rename(host.root / "other")
        host.run("maintain")
        assert ([copy.taken for copy in host.snapshots()], host.faults()) == ([original.taken], [])

    def test_the_proxy_is_that_of_the_host_and_not_that_of_the_login(self, host, monkeypatch):  # noqa: F811
        monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
        host.configure(more='do_show() { echo "${HTTPS_PROXY:-none} $(printenv http_proxy)"; }')
        settings, environment = host.root / "settings", host.root / "environment"
        settings.write_text(settings.read_text().replace("/etc/environment", str(environment)))
        environment.write_text('http_proxy="http://127.0.0.1:2"\n')
        assert host.run("show") == "none http://127.0.0.1:2\n"
