"""The scripts of volume backups, with real restic and rsync. Directories replace Docker and the backup server."""

import json
import os
import shutil
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from metalswarm.features.backups.files import render_program
from metalswarm.features.backups.keys import repository_password
from metalswarm.features.backups.login import Login
from metalswarm.features.backups.status import compare_backups
from metalswarm.settings.sections.volume_backups import BackupRole, VolumeBackups
from metalswarm.volumes.backups import repositories
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot, read_snapshots
from metalswarm.volumes.inspecting.status import BackupStatus, VolumeStatus
from tests.unit.features.test_notify import watch as watch
from tests.unit.features.test_notify import webhook as webhook
from tests.unit.features.timer_world import world as world

pytestmark = pytest.mark.integration

PLACE, VOLUME, WEEK = "backups.example.net", "my.shop_data-1", 7 * 86400


@dataclass
class Host:
    """A manager with one volume, and at first no container. Its scripts write only below `root`."""

    root: Path
    stack: str = "shop/prod"

    @property
    def owner(self) -> str:
        return f"{self.stack}/blue"

    @property
    def data(self) -> Path:
        return self.root / "volumes" / VOLUME / "_data"

    def configure(
        self, *, repository: str = "repository", seed: int = 1, exclude: tuple[str, ...] = (), more: str = ""
    ) -> None:
        wanted = VolumeBackups((f"rest:https://{PLACE}/",), schedule="weekly", reserve=2**20, exclude=exclude)
        role = BackupRole("blue", wanted, maintains=True)
        for path, text in render_program(self.stack, role, "n1", bytes([seed]) * 32, Login()).files.items():
            (self.root / Path(path).name).write_text(text)
        with (self.root / "settings").open("a") as settings:
            settings.write(f"""
                name=..$here/run state=$here/state RESTIC_CACHE_DIR=$here/cache urls[{PLACE}]=$here/{repository}
                paused=$here/paused waiting=$here/waiting
                if [ -d $here/containers ]; then PATH=$here/client:$PATH
                else docker() {{ [ "$1" != info ] || echo "$here"; }}; fi
                systemctl() {{ :; }}
                {more}\n""")

    def start(self, service: str, *mounts: str | Path) -> None:
        """Add a container that writes volumes, or directories of the host."""
        for name in ("client", "containers"):
            (self.root / name).mkdir(exist_ok=True)
        shutil.copy(Path(__file__).with_name("containers.sh"), self.root / "client/docker")
        lines = (f"- {mount}\n" if isinstance(mount, Path) else f"{mount} /volume\n" for mount in mounts)
        (self.root / "containers" / service).write_text("".join(lines))

    def bind(self, volume: str) -> Path:
        """Add an empty volume with a marker, and return its data."""
        data = self.root / "volumes" / volume / "_data"
        data.mkdir(parents=True)
        data.with_suffix(".marker").write_text(json.dumps({"lineage": ["first"]}))
        return data

    def pauses(self) -> list[str]:
        """Return the containers of each pause. All pauses must have ended."""
        assert not [*self.root.glob("paused*")]
        return (self.root / "pauses").read_text().splitlines()

    def run(self, *words: str, stdin: str = "", check: bool = True) -> str:
        command = ["bash", self.root / "backup.sh", *words]
        done = subprocess.run(command, input=stdin.encode(), capture_output=True, cwd=self.root, timeout=120)
        assert (done.returncode == 0) == check, done.stderr.decode()
        return (done.stdout if check else done.stderr).decode()

    def restic(self, *words: str, seed: int = 1) -> subprocess.CompletedProcess[str]:
        command = ["restic", "--no-cache", "--repo", self.root / "repository", *words]
        return subprocess.run(
            command, env=os.environ | {"RESTIC_PASSWORD": password(seed)}, text=True, capture_output=True
        )

    def snapshots(self) -> list[Snapshot]:
        return sorted(read_snapshots(PLACE, self.run("list", PLACE).splitlines()[0]))

    def catalog(self) -> Catalog:
        return Catalog(tuple(self.snapshots()), {PLACE: "n1"}, owner=self.owner)

    def faults(self) -> list[str]:
        return self.run("list", PLACE).splitlines()[1:]

    def status(self) -> BackupStatus:
        attempt = repositories.parse_attempts(self.run("attempts"))[VOLUME]
        volume = VolumeStatus(VOLUME, "blue", ("n1",), home="n1", copy="first")
        return compare_backups(volume, self.catalog(), WEEK, time.time(), *attempt)


def password(seed: int) -> str:
    return repository_password(bytes([seed]) * 32, "blue")


def clock(days: int) -> str:
    """Return settings that put the host's clock ahead."""
    return f'date() {{ if [ "$*" = +%s ]; then command date -d "{days} days" +%s; else command date "$@"; fi; }}'


@pytest.fixture(scope="module")
def empty_repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    host = Host(tmp_path_factory.mktemp("first"))
    host.configure()
    host.run("open", stdin="\n")
    return host.root / "repository"


@pytest.fixture
def host(tmp_path: Path, empty_repository: Path) -> Host:
    host = Host(tmp_path)
    shutil.copytree(empty_repository, tmp_path / "repository")
    host.data.mkdir(parents=True)
    (host.data / "rows").write_text("1\n")
    host.data.with_suffix(".marker").write_text(json.dumps({"lineage": ["first"], "origin": ""}))
    host.configure()
    return host


def damage_data(host: Host) -> int:
    """Change a byte of the largest pack. Return in how many days the daily check reads it."""
    pack = max((host.root / "repository/data").glob("*/*"), key=lambda path: path.stat().st_size)
    content = bytearray(pack.read_bytes())
    content[100] ^= 1
    pack.chmod(0o600)
    pack.write_bytes(content)
    return (int(pack.name[:2], 16) - int(time.time()) // 86400) % 30


def test_a_restore_has_the_files_with_their_modes_and_links(host: Host) -> None:
    (host.data / "empty").mkdir(0o710)
    (host.data / "odd\n*näme").write_text("odd")
    (host.data / "link").symlink_to("/nowhere")
    (host.data / "same").hardlink_to(host.data / "rows")
    host.data.chmod(0o750)
    host.run("now", VOLUME)
    host.run("fetch", VOLUME, PLACE, host.snapshots()[0].id, "incoming-restore")
    compare = ["rsync", "-aHcni", "--delete", f"{host.data}/", host.data.with_name("incoming-restore")]
    assert subprocess.check_output(compare, text=True) == ""


def test_the_volumes_of_a_stack_are_saved_in_one_pause_with_one_time(host: Host) -> None:
    host.bind("shop_uploads")
    host.start("shop_db", VOLUME)
    host.start("shop_app", "shop_uploads")
    host.start("shop_proxy")
    host.bind("shop_idle")
    # The database writes after each copy, unless it is paused. The `date` of uutils ignores the width of %N.
    host.configure(
        more=f"""rsync() {{ command rsync "$@"; [ -e $here/paused-shop_db ] || echo row >>{host.data}/rows; }}
        date() {{ command date "${{@/\\%3N/%N}}"; }}"""
    )
    for _ in range(2):
        host.run("due")
    times = [snapshot.taken for snapshot in host.snapshots()]
    assert (times, host.pauses()) == (3 * times[:1], ["shop_app shop_db"])


def test_a_backup_of_release_0_4_is_restored(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(host.root / "volumes")
    shutil.copytree(host.data, f"{VOLUME}/staging")
    assert host.restic("backup", "--host", f"{VOLUME}.first", f"{VOLUME}/staging").returncode == 0
    (snapshot,) = host.catalog().current(VOLUME, "first")
    host.run("fetch", VOLUME, PLACE, snapshot.id, "incoming-restore")
    assert (host.data.with_name("incoming-restore") / "rows").read_text() == "1\n"


def test_a_backup_that_keeps_failing_pauses_its_service_ever_more_rarely(host: Host) -> None:
    host.start("shop_db", VOLUME)
    pauses = []
    for minutes in (0, 1, 7, 14):
        host.configure(more=f"rsync() {{ return 23; }}; date() {{ echo $((EPOCHSECONDS + {minutes} * 60)); }}")
        host.run("due")
        pauses.append(len(host.pauses()))
    assert pauses == [1, 1, 2, 2]


def test_a_volume_that_cannot_be_copied_leaves_the_rest_of_its_stack_a_backup(host: Host) -> None:
    host.bind("shop_uploads")
    host.start("shop_db", VOLUME)
    host.start("shop_app", "shop_uploads")
    host.configure(more='rsync() { [[ $PWD != */shop_uploads ]] || fail "bad sector"; command rsync "$@"; }')
    assert "shop_uploads: bad sector" in host.run("now", VOLUME, "shop_uploads", check=False)
    assert ([snapshot.volume for snapshot in host.snapshots()], host.status().error) == ([VOLUME], "")


def test_the_timer_refills_a_repository_that_was_created_again(host: Host) -> None:
    host.run("due")
    shutil.rmtree(host.root / "repository")
    host.run("open", stdin="\n")
    host.run("due")
    assert host.snapshots()


@pytest.mark.parametrize("engine", ["runs", "has stopped"])
def test_a_host_that_leaves_keeps_no_second_copy_of_its_volumes(host: Host, engine: str) -> None:
    host.run("now", VOLUME)
    if engine == "has stopped":
        host.configure(more="has_engine() { false; }; docker() { false; }")
    host.run("discard", str(host.root / "elsewhere" if engine == "runs" else host.root))
    assert (sorted(os.listdir(host.data.parent)), os.listdir(host.data)) == (["_data", "_data.marker"], ["rows"])


def test_an_empty_volume_is_restored(host: Host) -> None:
    (host.data / "rows").unlink()
    host.run("now", VOLUME)
    host.run("fetch", VOLUME, PLACE, host.snapshots()[0].id, "incoming-restore")
    assert os.listdir(host.data.with_name("incoming-restore")) == []


def test_a_damaged_backup_is_not_restored(host: Host) -> None:
    (host.data / "rows").write_bytes(os.urandom(10**5))
    host.run("now", VOLUME)
    damage_data(host)
    host.run("fetch", VOLUME, PLACE, host.snapshots()[0].id, "incoming-restore", check=False)
    assert not [*host.data.parent.glob("incoming*")]


def test_damage_stays_a_fault_on_the_next_day_and_until_it_is_repaired(host: Host) -> None:
    (host.data / "rows").write_bytes(os.urandom(10**5))
    host.run("now", VOLUME)
    intact = {path: path.read_bytes() for path in (host.root / "repository/data").glob("*/*")}
    days = damage_data(host)
    for day in (days, days + 1):
        host.configure(more=clock(day))
        host.run("maintain", check=False)
        assert "its daily check failed" in host.faults()[0]
    for path, content in intact.items():
        path.chmod(0o600)
        path.write_bytes(content)
    host.run("maintain")
    assert host.faults() == []


def test_another_repository_on_the_same_server_gets_a_backup_at_once(host: Host) -> None:
    host.run("due")
    host.configure(repository="second")
    host.run("open", stdin="\n")
    for _ in range(2):
        host.run("due")
    assert len(host.snapshots()) == 1


def test_a_repository_that_lost_the_backup_is_a_fault_also_after_an_update(host: Host) -> None:
    assert host.status().fault == ""
    host.run("due")
    assert host.restic("forget", host.snapshots()[0].id).returncode == 0
    host.configure()
    assert "overdue" in host.status().fault


def test_a_stopped_timer_is_a_fault_before_the_first_backup(host: Host) -> None:
    host.configure(more="systemctl() { [[ $* != *.timer ]]; }")
    found = host.status()
    assert ("overdue" in found.fault, "timer is stopped" in found.error) == (True, True)


def test_status_shows_an_error_with_the_carriage_returns_of_a_progress_bar(host: Host) -> None:
    host.configure(more=r"rsync() { printf '10%%\r20%%\rbroken\n' >&2; return 1; }")
    host.run("due")
    assert "broken" in host.status().error


def test_directories_that_vanish_while_the_service_runs_fail_no_backup(host: Host) -> None:
    churn = "while :; do mkdir -p part{1..40}/a/b; rm -r part*; done"
    with subprocess.Popen(["bash", "-c", churn], cwd=host.data) as service:
        try:
            (host.data.parent / ".backup").mkdir()
            host.run("copy_live", *[f"volumes/{VOLUME}"] * 15)
        finally:
            service.kill()


def test_a_new_seed_replaces_the_password_of_a_url(host: Host) -> None:
    host.run("now", VOLUME)
    before = host.snapshots()
    host.configure(seed=3)
    for _ in ("first host", "second host"):
        host.run("open", stdin=f"\n{password(1)}\n{password(2)}\n")
    assert host.snapshots() == before
    assert "wrong password" in host.restic("snapshots").stderr


def test_a_backup_with_a_date_in_the_future_makes_retention_delete_no_other(host: Host) -> None:
    host.run("now", VOLUME)
    future = ("--time", "2099-01-01 00:00:00", "--host", f"{VOLUME}.first", str(host.data.with_name("staging")))
    assert host.restic("backup", "--tag", f"metalswarm={host.owner}", *future).returncode == 0
    host.run("maintain")
    assert len(host.snapshots()) == 2


def test_retention_keeps_a_backup_of_ten_days_and_deletes_one_beyond_keep(host: Host) -> None:
    staging, now = host.data.rename(host.data.with_name("staging")), time.time()
    for days in (40, 10, 0):
        taken = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(now - days * 86400))
        series = ("--host", f"{VOLUME}.first", "--tag", f"metalswarm={host.owner}")
        assert host.restic("backup", "--time", taken, *series, str(staging)).returncode == 0
    host.run("maintain")
    assert [round((now - snapshot.taken) / 86400) for snapshot in host.snapshots()] == [10, 0]


def test_a_keeper_thins_out_a_day_but_not_for_snapshots_that_a_member_adds_on_another_day(host: Host) -> None:
    staging, midnight = host.data.rename(host.data.with_name("staging")), int(time.time()) // 86400 * 86400
    (host.root / "state").symlink_to(host.root)
    host.configure(more='listen=:1; setpriv() { "${@:4}"; }')

    def add(taken: int, arrived: float) -> None:
        directory = host.root / "repository/snapshots"
        before, moment = {*directory.iterdir()}, time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(taken))
        series = ("--host", f"{VOLUME}.first", "--tag", f"metalswarm={host.owner}")
        assert host.restic("backup", "--time", moment, *series, str(staging)).returncode == 0
        (file,) = {*directory.iterdir()} - before
        os.utime(file, (arrived, arrived))

    first, last, added_later, added_earlier = (midnight - 5 * 86400 + minutes * 60 for minutes in (1, 2, 3, 4))
    for taken in (first, last, midnight):
        add(taken, arrived=taken + 30)
    add(added_later, arrived=time.time())
    add(added_earlier, arrived=added_earlier - 86400)
    host.run("maintain")
    assert [snapshot.taken for snapshot in host.snapshots()] == [last, added_later, added_earlier, midnight]


def test_an_unreadable_snapshot_hides_no_other(host: Host) -> None:
    host.run("now", VOLUME)
    (host.root / "repository/snapshots" / ("0" * 64)).touch()
    assert len(host.snapshots()) == 1


def test_a_keeper_flushes_its_disk_after_a_backup_and_not_while_it_is_idle(host: Host) -> None:
    (host.root / "state/repository/locks").mkdir(parents=True)
    # Each turn of the server's loop begins with `sleep`. A client removes its lock before the third one.
    host.configure(
        more="""RUNTIME_DIRECTORY=$here turn=0
        install() { :; }
        env() { until [ -e "$here/end" ]; do command sleep 0.1; done; }
        sync() { echo "$turn $*"; }
        sleep() { case $((++turn)) in 3) touch -d @1 $state/repository/locks ;; 6) touch end; false ;; esac; }"""
    )
    flushes = [line for line in host.run("serve").splitlines() if not line.startswith("1 ")]
    assert flushes == [f"3 -f {host.root}/state/repository"]


def test_the_webhook_hears_once_of_a_failed_backup_and_once_of_its_end(host: Host, world, watch) -> None:
    (world.root / "docker").symlink_to(host.root)
    host.configure(repository="missing")
    host.run("due")
    (failure,) = watch()
    assert failure.startswith(f"blue: the backup of volume {VOLUME} on n1 failed: ")
    assert "the repository is gone" in failure
    host.run("due")
    assert not watch()
    host.configure()
    host.run("due")
    (end,) = watch()
    assert end.startswith("blue: resolved at ")
