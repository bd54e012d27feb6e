"""Production on n1 and its copy on n3 write to one server on n2. The tests build on each other."""

import base64
import shlex
from dataclasses import replace

import pytest

from tests.engine.project import CHECKOUT
from tests.lab.backups import HOME, configure, says
from tests.lab.database import DATA, DB, VOLUME, Database
from tests.lab.fleets import reinstall
from tests.lab.labs import small_lab
from tests.lab.other_commit import use_checkout, use_commit
from tests.lab.stack import LabStack
from tests.lab.test_backups import CHECK, SETTINGS, one_host, rest_server

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/backups", "metalswarm/docker")

PRODUCTION, STAGING, TOKEN = "metalswarm/dev/blue", "staging/dev/blue", "token-of-staging-4711"
DATABASE = "/var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db"


def add_old_backup(stack: LabStack, host: str, days: int) -> None:
    """Back up with the host's own scripts and an earlier time."""
    earlier = f'date() {{ command date "${{@/#@*/{days} days ago}}"; }}'
    script = f"cp -rT /etc/metalswarm-backup /run/edited; echo '{earlier}' >>/run/edited/settings"
    stack.ssh(host, f"{script}; bash /run/edited/backup.sh job test 600 now {VOLUME}")


def times(stack: LabStack, options: str = "") -> list[str]:
    return [line.split()[1] for line in says(stack, f"volume snapshots {VOLUME} {options}").splitlines()[1:]]


@pytest.fixture(scope="module")
def production(pulumi_bin, tmp_path_factory):
    """A stack of release 0.5 with backups of 40 days, of 10 days and of today."""
    with small_lab() as lab:
        reinstall(lab, "n2")
        db = one_host(lab, pulumi_bin)
        stack = db.stack
        keys, stack.project.environment["METALSWARM_SECRET_BACKUP"], _ = rest_server(stack, "n2")
        configure(stack, **keys, credentials="backup", schedule="weekly")
        use_commit(stack, "9da3a9f7", tmp_path_factory.mktemp("release") / "0.5")
        stack.compares = False
        stack.up(timeout=1200).expect()
        stack.ssh("n1", f"systemctl stop metalswarm-backup-check.timer; echo production >{DATA}/file")
        for days in (40, 10, 0):
            add_old_backup(stack, "n1", days)
        use_checkout(stack)
        yield db


@pytest.fixture(scope="module")
def staging(production, pulumi_bin):
    original = production.stack
    stack = LabStack(original.project.folder.with_name("staging"), pulumi_bin, original.lab)
    stack.project = replace(stack.project, name="staging").create((CHECKOUT / "__main__.py").read_text())
    stack.project.environment["METALSWARM_SECRET_BACKUP"] = original.project.environment["METALSWARM_SECRET_BACKUP"]
    stack.fleet["pools"] = {"core": {"cluster": "blue", "generation": 1, "hosts": ["n3"]}}
    backup = {"automatic": False}
    stack.fleet["clusters"]["blue"] |= {"managers": ["n3"], "manager": {"driver": "none"}, "backup": backup}
    stack.fleet["clusters"]["blue"]["stacks"] = {}
    configure(stack, **original.fleet["clusters"]["blue"]["backup"]["volumes"], keep=1)
    Database(stack).write({"db": {**DB, "image": "busybox:1.37", "deploy": {}, "environment": {"TOKEN": TOKEN}}})
    return stack


def test_the_upgrade_restarts_nothing_and_lists_the_earlier_backups(production):
    stack, task = production.stack, production.task()
    stack.up().expect()
    assert PRODUCTION in stack.ssh("n1", f"grep ^owner= {SETTINGS}")
    assert (production.task(), len(times(stack)) >= 3) == (task, True)
    says(stack, "volume backup")


def test_another_seed_fails_with_its_cause_and_a_url_of_its_own(staging):
    seed = staging.project.environment["METALSWARM_SEED"]
    staging.project.environment["METALSWARM_SEED"] = base64.b64encode(bytes(range(1, 33))).decode()
    staging.compares = False
    said = " ".join(staging.up(timeout=1200).output.split())
    assert ("belongs to another stack or cluster" in said, "/blue-dev-blue`" in said) == (True, True), said
    staging.project.environment["METALSWARM_SEED"] = seed


def test_staging_deletes_lists_and_restores_only_its_own_backups(production, staging):
    before = times(production.stack)
    staging.up(timeout=1200).expect()
    add_old_backup(staging, "n3", 5)
    says(staging, "volume backup")
    oldest, *recent = times(staging)
    staging.ssh("n3", CHECK)
    assert (times(staging), times(production.stack), times(staging, f"--from {PRODUCTION}")) == (recent, before, before)
    assert oldest not in recent
    assert f"--from {PRODUCTION} --time {before[1]}" in says(staging, f"volume restore {VOLUME} --time {before[1]}", 1)
    assert f"(data of {PRODUCTION})" in says(staging, f"volume restore {VOLUME} --from {PRODUCTION} --time {before[1]}")
    assert staging.ssh("n3", f"cat {DATA}/file") == "production"


def test_production_is_warned_and_its_backups_of_release_0_5_expire(production, staging):
    stack = production.stack
    assert f"warning: {STAGING} also writes" in says(stack, "status")
    _, *kept = times(stack)
    stack.ssh("n1", CHECK)
    assert times(stack) == kept


def test_a_destroyed_host_keeps_its_volume_and_images_but_no_copy_and_no_environment(staging):
    says(staging, "volume backup")
    staging.ssh("n3", f"test -d {HOME}/staging && grep -q {TOKEN} {DATABASE}")
    images = staging.ssh("n3", "docker images --quiet")
    # Docker keeps such a container if it leaves the swarm right after the container has stopped.
    staging.ssh("n3", f"docker create --label com.docker.swarm.task.id=ended --env TOKEN={TOKEN} {images}")
    staging.destroy().expect()
    assert staging.ssh("n3", f"ls -d {HOME}/staging {HOME}/.backup {DATA}/file", check=False) == f"{DATA}/file"
    assert staging.ssh("n3", f"grep -rls {TOKEN} /var/lib /etc /run /var/log", check=False) == ""
    staging.ssh("n3", f"systemctl start docker && docker run --rm --network none {images} true")
    staging.ssh("n3", f"docker rmi --force {images} && docker pull busybox:1.37")


@pytest.mark.parametrize(
    ("create", "reason"),
    [
        ("docker save busybox:1.37 | ctr -n moby images import --no-unpack -", "the index of the images"),
        ("ctr namespaces create k8s.io", "in the namespace k8s.io"),
        ("docker create busybox:1.37", "Docker still has containers"),
    ],
)
def test_containerds_database_stays_while_anything_needs_it(staging, create, reason):
    script = shlex.quote((CHECKOUT / "metalswarm/docker/container-records.sh").read_text())
    staging.ssh("n3", f"{create} && ln -f {DATABASE} /var/lib/containerd/before")
    assert reason in staging.ssh("n3", f"sh -euc {script} sh /var/lib/docker /var/lib/containerd")
    staging.ssh("n3", f"test {DATABASE} -ef /var/lib/containerd/before")
