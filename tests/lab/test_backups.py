"""Backups of the cluster n1: to the keeper n2, and to servers on n2. The tests of each job build on each other."""

import base64
import json
import subprocess

import pytest
import yaml

from tests.lab.backups import HOME, LOCKED, PAUSED, REPOSITORY, backup_stack, configure, latest, says, sftp_server
from tests.lab.database import DB, VOLUME, Database
from tests.lab.fleets import reinstall
from tests.lab.labs import small_lab
from tests.waiting import wait_for
from tools.seaweedfs import seaweedfs

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/backups", "metalswarm/volumes")

SETTINGS, PASSWORD = "/etc/metalswarm-backup/settings", "tests/only@4711"
CHECK = "rm -f /var/lib/metalswarm-backup/check.passed; systemctl start metalswarm-backup-check"


def one_host(lab, pulumi):
    stack = backup_stack(lab, pulumi)
    del stack.fleet["pools"]["n2"], stack.fleet["pools"]["n3"]
    db = Database(stack)
    service = {**DB, "image": "busybox:1.37", "deploy": {}, "volumes": ["data:/data", "log:/log"]}
    db.write({"db": service}, {"data": {}, "log": {}})
    return db


def round_trip(db):
    """Check that a restore undoes a deletion, and keeps what it replaces."""
    stack, file = db.stack, f"{HOME}/_data/file"
    show = f"stat -c '%u %a %y' {file}; cat {file}"
    before = stack.ssh("n1", f"date +%N >{file}; chown 77 {file}; chmod 640 {file}; {show}")
    says(stack, "volume backup")
    stack.ssh("n1", f"rm -rf {HOME}/kept-*; mv {file} {file}.gone")
    says(stack, f"volume restore {VOLUME} shop_log --time latest")
    assert stack.ssh("n1", f"test -e {HOME}/kept-*/file.gone -a ! -e {file}.gone && {show}") == before
    assert db.running()


def now(stack, setting=""):
    """Run a backup with another setting, without an update. Return its output and exit status."""
    script = f"""cp -rT /etc/metalswarm-backup /run/edited; cat >>/run/edited/settings <<'END'\n{setting}\nEND
        bash /run/edited/backup.sh job test 600 now {VOLUME} 2>&1; echo status $?"""
    return subprocess.check_output([*stack._ssh_command("n1"), script], text=True, timeout=600)


@pytest.mark.job("keeper")
class TestKeeper:
    # rsync does this while the containers are paused.
    IN_PAUSE = 'rsync() {{ [ ! -e "$paused" ] || {}; command rsync "$@"; }}'
    FILLS = 'free_bytes() { if [ -e "$paused" ]; then echo 0; else echo $((2 ** 50)); fi; }; '
    # The script knows its copy by this file, whose name a move makes outdated.
    RENEW_MARKER = "rm -f .backup/copy-*"

    @pytest.fixture(scope="class")
    @classmethod
    def db(cls, pulumi_bin):
        with small_lab(hosts=2, modern=["n1", "n2"]) as lab:
            db = one_host(lab, pulumi_bin)
            db.stack.fleet["pools"]["vault"] = {"purpose": "ready", "hosts": ["n2"], "generation": 1}
            configure(db.stack, to=["n2"], schedule="weekly")
            db.stack.up(timeout=1200).expect()
            yield db

    @pytest.fixture
    def without_timer(self, db):
        """Stop the timer. A test can make a volume due, so its backup is taken before the next test begins."""
        db.stack.ssh("n1", "systemctl stop metalswarm-backup.timer metalswarm-backup.service")
        yield
        db.stack.ssh("n1", "systemctl start metalswarm-backup.service metalswarm-backup.timer")

    def saved(self, db):
        return db.stack.ssh("n2", f"ls {REPOSITORY}/snapshots").split()

    def test_a_restore_keeps_what_it_replaces(self, db):
        round_trip(db)

    def test_a_pruned_volume_is_a_fault_until_it_is_restored(self, db):
        stack = db.stack
        says(stack, "volume backup")
        saved, newest, task = db.rows()[:1], latest(stack), db.task()
        prune = "docker stop $(docker ps -q); docker container prune -f; docker volume rm shop_data"
        wait_for("the volume is deleted", lambda: VOLUME in stack.ssh("n1", prune, check=False), seconds=60)
        wait_for(
            "the database runs on a new volume", lambda: any(new["ID"] != task for new in db.running()), seconds=60
        )
        assert db.rows()[:1] != saved
        fault = f"was deleted on n1, and has other data now; its newest backup is from {newest}"
        restore = f"volume restore {VOLUME} --time latest"
        shown = " ".join(says(stack, "status", 1).split()).replace(" --stack dev", "")
        assert (fault in shown, restore in shown) == (True, True), shown
        said = " ".join(stack.up("--refresh").expect(ok=False).output.split()).replace(" --stack dev", "")
        assert (fault in said, restore in said) == (True, True), said
        stack.ssh("n1", "systemctl start metalswarm-backup.service")
        assert says(stack, f"volume snapshots {VOLUME}").splitlines()[-1].split()[1:3] == [newest, "current"]
        says(stack, restore)
        assert db.rows()[:1] == saved
        stack.up().expect()
        says(stack, "status")

    def test_plain_restic_opens_one_snapshot_for_the_volumes_of_a_container(self, db):
        says(db.stack, f"volume backup {VOLUME}")
        restic = f"RESTIC_PASSWORD={says(db.stack, 'volume password').strip()} restic --no-lock -r {REPOSITORY}"
        files = db.stack.ssh("n2", f"{restic} ls latest").split()
        assert {f"/{VOLUME}/staging/rows", "/shop_log/staging"} <= {*files}

    def test_the_timer_saves_nothing_that_is_not_due(self, db):
        db.stack.ssh("n1", "systemctl start metalswarm-backup.service")
        before = self.saved(db)
        db.stack.ssh("n1", "systemctl start metalswarm-backup.service")
        assert self.saved(db) == before

    def test_the_repository_has_the_keepers_user_and_group(self, db):
        assert db.stack.ssh("n2", f"stat -c %U:%G {REPOSITORY}") == "metalswarm-backup:metalswarm-backup"

    def test_a_member_cannot_delete(self, db):
        before = self.saved(db)
        url = f'"${{urls[n2]#rest:}}snapshots/{before[0]}"'
        assert db.stack.ssh("n1", f". {SETTINGS}; curl -sko /dev/null -w '%{{http_code}}' -X DELETE {url}") == "403"
        assert self.saved(db) == before

    @pytest.mark.parametrize(
        ("setting", "words"),
        [
            pytest.param("max_pause=5; " + IN_PAUSE.format("sleep 500"), "longer than 5 s", id="slow"),
            pytest.param(IN_PAUSE.format("{ mv _data stale; mv stale _data; }"), "was written", id="renamed"),
            pytest.param(IN_PAUSE.format('docker unpause $(<"$paused") || :'), "a container ran", id="woken"),
            pytest.param(IN_PAUSE.format("touch _data/other"), "written during the copy", id="written"),
            pytest.param(f"reserve={2**50}", "free in /var/lib/docker", id="full"),
            pytest.param(FILLS + IN_PAUSE.format("sleep 500"), "are free in /var/lib/docker", id="filled meanwhile"),
            pytest.param(IN_PAUSE.format(RENEW_MARKER), "was moved or replaced meanwhile", id="move begun"),
            pytest.param(f"dumps[{VOLUME}]='tar -cC /data file; exit 3'", "backup.volumes.dump", id="failed dump"),
            pytest.param(f"dumps[{VOLUME}]='tar -cC / data/file'", "none of the files", id="misplaced dump"),
            pytest.param(f"dump_silence=2 dumps[{VOLUME}]='sleep 500'", "printed nothing for 2 s", id="hung dump"),
        ],
    )
    @pytest.mark.usefixtures("without_timer")
    def test_a_failure_saves_nothing_and_ends_the_pause(self, db, setting, words):
        before, said = self.saved(db), now(db.stack, setting)
        assert (words in said, "status 0" in said) == (True, False), said
        assert (self.saved(db), db.stack.ssh("n1", PAUSED)) == (before, "")

    def test_the_pause_ends_after_a_kill(self, db):
        kill = f"{{ {PAUSED} >/run/was-paused; systemctl kill -s KILL metalswarm-backup-job-test; }}"
        now(db.stack, self.IN_PAUSE.format(kill))
        assert db.stack.ssh("n1", f"test -s /run/was-paused && {PAUSED}") == ""

    def test_a_full_keeper_accepts_nothing_and_still_serves(self, db):
        stack, before = db.stack, self.saved(db)
        edit = f"sed -i '{{}}' {SETTINGS}; bash /etc/metalswarm-backup/backup.sh start"
        stack.ssh("n2", edit.format(f"$a reserve={2**50}"))
        assert "its disk has less free space" in says(stack, "status", 1)
        assert "status 1" in now(stack)
        assert self.saved(db) == before
        stack.ssh("n2", edit.format("$d"))

    def test_the_daily_check_deletes_old_backups_and_finds_damage(self, db):
        stack, before = db.stack, self.saved(db)
        assert "metalswarm-backup-check.service" in stack.ssh("n2", "systemctl list-timers --state=waiting")
        assert "status 0" in now(stack, 'date() { command date "$@" | sed "s/^20[0-9][0-9]-/2020-/"; }')
        (old,) = {*self.saved(db)} - {*before}
        stack.ssh("n2", f"mv {REPOSITORY}/data /var/tmp/; {CHECK}; mv -T /var/tmp/data {REPOSITORY}/data")
        assert "its daily check failed" in says(stack, "status", 1)
        assert old in self.saved(db)
        stack.ssh("n2", CHECK)
        assert self.saved(db) == before
        assert "min ago" in says(stack, "status")

    def test_backups_survive_a_new_seed_and_the_old_secrets_open_nothing(self, db):
        stack = db.stack
        old, listed = says(stack, "volume password").strip(), says(stack, "volume snapshots")
        url = stack.ssh("n1", f". {SETTINGS}; echo ${{urls[n2]#rest:}}")
        login = f"curl -sko /dev/null -w '%{{http_code}}' {url}config"
        assert stack.ssh("n1", login) == "200"
        stack.project.environment["METALSWARM_SEED_2"] = base64.b64encode(bytes(range(1, 33))).decode()
        stack.fleet["seed_number"] = 2
        stack.up().expect()
        assert stack.ssh("n1", login) == "401"
        assert "wrong password" in stack.ssh("n2", f"! RESTIC_PASSWORD={old} restic -r {REPOSITORY} cat config 2>&1")
        assert says(stack, "volume snapshots") == listed
        says(stack, f"volume restore {VOLUME} --time latest")

    def test_the_removal_leaves_only_the_repository(self, db):
        db.stack.fleet["clusters"]["blue"]["backup"]["volumes"] = "none"
        db.stack.up().expect()
        left = f"find /etc -name 'metalswarm-backup*'; ls -d {HOME}/staging; pgrep rclone"
        assert [db.stack.ssh(host, left, check=False) for host in ("n1", "n2")] == ["", ""]
        assert self.saved(db)


def rest_server(stack, host):
    address = stack.address(host)
    digest = f"$(printf %s '{PASSWORD}' | openssl sha1 -binary | base64)"
    stack.ssh(host, "apt-get update -qq && apt-get install -qy --no-install-recommends restic-rest-server")
    certificate = stack.ssh(
        host,
        f"""set -e; mkdir -p /srv/rest; cd /srv/rest; echo "blue:{{SHA}}{digest}" >.htpasswd
        openssl req -x509 -newkey ed25519 -noenc -subj /CN=rest -addext subjectAltName=IP:{address} \
            -keyout private_key -out public_key
        systemd-run -q restic-rest-server --path /srv/rest --tls --listen :8443; cat public_key""",
    )
    login = f"RESTIC_REST_USERNAME=blue\nRESTIC_REST_PASSWORD={PASSWORD}\n{certificate}"
    return {"to": f"rest:https://{address}:8443/blue"}, login, 8443


def s3_server(stack, host):
    address = stack.address(host)
    with seaweedfs().open("rb") as program:
        subprocess.run([*stack._ssh_command(host), "install /dev/stdin /srv/weed"], stdin=program, check=True)
    user = {"name": "blue", "credentials": [{"accessKey": "blue", "secretKey": PASSWORD}], "actions": ["Admin"]}
    options = f"-dir=/srv -ip={address} -master.volumeSizeLimitMB=16 -volume.max=50 -s3 -s3.config=/srv/s3.json"
    stack.ssh(
        host, f"echo '{json.dumps({'identities': [user]})}' >/srv/s3.json; systemd-run /srv/weed server {options}"
    )
    return {"to": f"s3:http://{address}:8333/blue"}, f"AWS_ACCESS_KEY_ID=blue\nAWS_SECRET_ACCESS_KEY={PASSWORD}", 8333


@pytest.mark.job("urls")
class TestUrls:
    @pytest.fixture(scope="class")
    @classmethod
    def db(cls, pulumi_bin):
        with small_lab(hosts=2) as lab:
            reinstall(lab, "n2")
            yield one_host(lab, pulumi_bin)

    @pytest.mark.parametrize("server", [rest_server, sftp_server, s3_server])
    def test_backup_restore_and_check(self, db, server):
        stack = db.stack
        keys, stack.project.environment["METALSWARM_SECRET_BACKUP"], port = server(stack, "n2")
        wait_for("the server listens", lambda: bool(stack.ssh("n2", f"ss -Hltn sport {port}")), seconds=120)
        configure(stack, **keys, credentials="backup", schedule="weekly")
        stack.up(timeout=1200).expect()
        round_trip(db)
        stack.ssh("n1", CHECK)
        assert "min ago" in says(stack, "status")
        assert not stack.readable_by_all("n1", ["only@4711", "only%404711"])
        assert PASSWORD not in "".join(stack.said) + stack.project.checkpoint.read_text()

    def test_a_new_cluster_with_another_id_restores_them(self, db, pulumi_bin):
        old, show = db.stack, f"cat {HOME}/_data/file"
        wanted, time = old.ssh("n1", show), says(old, f"volume snapshots {VOLUME}").splitlines()[-1].split()[1]
        login = f"{old.project.environment['METALSWARM_SECRET_BACKUP']}\nRESTIC_PASSWORD={says(old, 'volume password')}"
        old.lab.host("n1").kill()
        old.project.folder.rename(old.project.folder.with_name("lost"))
        stack = one_host(old.lab, pulumi_bin).stack
        stack.fleet["clusters"]["blue"] |= {"id": "green", "backup": old.fleet["clusters"]["blue"]["backup"]}
        stack.project.environment["METALSWARM_SECRET_BACKUP"] = login
        stack.up(timeout=1200).expect()
        says(stack, f"volume restore {VOLUME} --time {time}")
        assert stack.ssh("n1", show) == wanted


@pytest.mark.job("managers")
def test_the_volume_of_a_dead_manager_is_restored_although_no_host_can_replace_it(pulumi_bin):
    with small_lab() as lab:
        stack = backup_stack(lab, pulumi_bin)
        stack.fleet["clusters"]["blue"]["managers"] = ["n1", "n2", "n3"]
        db = Database(stack)
        db.write({"db": {**DB, "image": "busybox:1.37", "deploy": {}}})
        configure(stack, to=["n1", "n2"], schedule="weekly")
        stack.up(timeout=1200).expect()
        dead, rows = db.host(), db.rows()
        says(stack, "volume backup")
        lab.host(dead).kill()
        wait_for(
            "the other managers report its volume",
            lambda: "LATER WRITES ARE LOST" in stack.metalswarm("heal", dead, "--stack", "dev").stdout,
            seconds=180,
        )
        edited = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text())
        stack.fleet = edited["config"]["metalswarm:fleet"]
        stack.up(timeout=1200).expect()
        (volume,) = json.loads(says(stack, "status --json"))["volumes"]
        (host,) = volume["hosts"]
        restored = stack.ssh(host, f"{LOCKED} docker exec $(docker ps -qf name=shop_db) cat /data/rows")
        assert [line.split() for line in restored.splitlines()[: len(rows)]] == rows
