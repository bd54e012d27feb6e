"""Backups without a setting: their keepers, their limits, and the states from before."""

import pytest

from metalswarm.errors import SettingsError
from metalswarm.features.backups.plan import FEATURE
from metalswarm.features.backups.status import compare_backups
from metalswarm.features.plan import compare_features, describe_features
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.inspecting.status import VolumeStatus
from tests.unit.features.test_backup_scripts import (  # noqa: F401
    VOLUME,
    Host,
    empty_repository,
    host,
)
from tests.unit.small_fleet import document, small_fleet


def fleet_of(root, managers="n1", workers="n2", hosts=None, **cluster):
    wanted = document() | {"hosts": hosts or {}}
    wanted["pools"] = {"core": {"cluster": "blue", "hosts": f"{workers} {managers}".split()}}
    wanted["clusters"]["blue"] = {"managers": managers.split(), "stacks": {"shop": "shop.yml"}, **cluster}
    (root / "shop.yml").write_text("services: {}")
    return small_fleet(root, wanted)


def backups_of(root, *arguments, **keys):
    return fleet_of(root, *arguments, **keys).clusters["blue"].backup.volumes


@pytest.mark.parametrize(
    ("managers", "workers", "hosts", "keepers"),
    [
        ("n1", "", {}, "n1"),
        ("n1", "n5 n2", {}, "n1 n2"),
        ("n3 n1 n2", "", {}, "n3 n1"),
        ("n1 n2 n3", "n4 n5", {}, "n1 n4"),
        ("n1 n2 n3", "n4 n5", {"n1": {"hold": "repair"}}, "n1 n4"),
        ("n1 n2 n3", "n4 n5", {name: {"hold": "dead", "evict": True} for name in ("n1", "n4")}, "n2 n5"),
        ("n1", "n2", {"n2": {"hold": "dead", "evict": True}}, "n1"),
    ],
)
def test_a_manager_and_a_worker_keep_hourly_backups(tmp_path, managers, workers, hosts, keepers):
    backups = backups_of(tmp_path, managers, workers, hosts)
    assert (backups.keepers, backups.seconds) == (tuple(keepers.split()), 3600)


def test_other_keys_work_without_to(tmp_path):
    backups = backups_of(tmp_path, backup={"volumes": {"exclude": ["shop_cache"], "reserve": "1GiB"}})
    assert (backups.keepers, backups.exclude) == (("n1", "n2"), ("shop_cache",))
    assert (backups.reserve, backups.scales_reserve) == (2**30, False)


def test_only_none_turns_them_off(tmp_path):
    assert backups_of(tmp_path, backup={"volumes": "none"}) is None
    assert backups_of(tmp_path, backup={"volumes": None}).chosen
    with pytest.raises(SettingsError, match=r"backup\.volumes = false: is not a setting for backups.* or none"):
        backups_of(tmp_path, backup={"volumes": False})


def test_a_cluster_without_docker_stacks_has_backups_for_its_state(tmp_path):
    assert FEATURE.spec(fleet_of(tmp_path, stacks={}), "n1").state
    assert backups_of(tmp_path, stacks={}).keepers == ("n1", "n2")
    assert backups_of(tmp_path, stacks={}, backup={"automatic": False}) is None
    assert backups_of(tmp_path, stacks={}, backup={"automatic": False, "volumes": {}}).keepers == ("n1", "n2")


def test_a_state_without_a_schedule_means_daily_so_the_upgrade_is_a_change(tmp_path):
    role = {"cluster": "blue", "settings": {"to": ["n1", "n2"]}, "addresses": {"n1": "10.0.0.1", "n2": "10.0.0.2"}}
    olds = {"features": {"backups": role | {"maintains": True}}}
    fleet = fleet_of(tmp_path, backup={"volumes": {"to": ["n1", "n2"]}})
    changes = compare_features("HostReady", olds, {"features": fleet.hosts["n2"].features})
    assert FEATURE.stored(olds).settings.seconds == 86400
    assert "(hourly; containers pause for up to 5 s)" in "".join(line for _, line in describe_features(changes))


def test_a_backup_on_the_volumes_own_host_is_enough_only_if_there_is_no_other_keeper():
    volume, own = VolumeStatus("data", "blue", ("n1",), home="n1", copy="a"), (Snapshot(10**6, "data", "a", "n1", ""),)
    faults = [
        compare_backups(volume, Catalog(own, {"n1": "n1"}, silent), 3600, 10**6, 0, "", at_home=True).fault
        for silent in ({}, {"n2": "n2 is on hold"})
    ]
    assert faults == ["", "no repository on another host answers"]


@pytest.mark.integration
class TestScripts:
    def test_a_volume_that_is_too_large_for_the_pause_is_never_paused_and_has_a_cure(self, host: Host):  # noqa: F811
        host.start("shop_db", VOLUME)
        host.configure(more='max_pause=0.2; rsync() { sleep 0.2; command rsync "$@"; }')
        host.run("due")
        assert not (host.root / "pauses").exists()
        found = host.status()
        assert ("overdue" in found.fault, "backup.volumes.max_pause: 1.2`" in found.next_step) == (True, True)

    @pytest.mark.parametrize(("free", "is_saved"), [(9, False), (11, True)])
    def test_a_copy_leaves_a_tenth_of_the_disk_free(self, host: Host, free, is_saved):  # noqa: F811
        disk = f"""stat() {{ case $3 in '%b*%S') echo {100 << 30} ;; '%a*%S') echo {free << 30} ;;
            *) command stat "$@" ;; esac; }}"""
        host.configure(more=f"scales_reserve=yes; {disk}")
        host.run("due")
        assert (bool(host.snapshots()), "make room" in host.status().next_step) == (is_saved, not is_saved)

    def test_a_release_during_the_first_backup_is_no_fault_unless_that_lasts(self, host: Host):  # noqa: F811
        host.start("shop_db", VOLUME)
        wakes = 'rsync() { rm -f $here/paused-shop_db; command rsync "$@"; }'
        host.configure(more=wakes)
        host.run("due")
        assert (host.snapshots(), host.status().fault, host.status().error) == ([], "", "")
        host.configure(more=f"{wakes}; date() {{ echo $((EPOCHSECONDS + 1000)); }}")
        host.run("due")
        assert "a container ran during the copy" in host.status().error

    def test_a_chosen_keeper_sets_the_repository_of_its_former_cluster_aside(self, host: Host):  # noqa: F811
        host.run("due")
        (host.root / "repository").rename(host.root / "state/repository")
        keeper = 'listen=:1; id() { :; }; chown() { :; }; setpriv() { shift 3; "$@"; }'
        host.configure(seed=2, repository="state/repository", more=keeper)
        assert "another password" in host.run("open", stdin="\n", check=False)
        host.configure(seed=2, repository="state/repository", more=f"chosen=yes {keeper}")
        assert "belonged to another cluster" in host.run("open", stdin="\n")
        (former,) = host.root.glob("state/repository.*")
        assert (host.snapshots(), len([*former.glob("snapshots/*")])) == ([], 1)
