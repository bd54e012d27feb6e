"""A database on real engines after steps that nobody planned. Its rows are never lost or hidden."""

import copy
import json
import re
import shutil
from collections.abc import Iterator

import pytest
import yaml

from tests.lab.database import DATA, DB, IDLE, VOLUME, Database, database_stack, placed
from tests.lab.stack import warnings
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/volumes", "metalswarm/volumes/inspecting/status.py", "metalswarm/cli/volume.py")

COPY = r"{}: [\d.]+ \w+, last write \d{{4}}-\d\d-\d\d [\d:]+ UTC"


@pytest.fixture(scope="module")
def db() -> Iterator[Database]:
    with database_stack() as db:
        db.write({"db": DB})
        db.stack.up().expect()
        yield db


def other(host: str) -> str:
    return "n3" if host == "n2" else "n2"


def pool_of(db: Database, host: str) -> dict:
    return next(pool for pool in db.stack.fleet["pools"].values() if host in pool["hosts"])


def status(db: Database) -> tuple[int, str]:
    done = db.stack.metalswarm("status", "--stack", "dev")
    return done.returncode, done.stdout


def choose(db: Database, said: str, aim: str) -> None:
    """Make the edit that an error names for an aim."""
    (sentence,) = {*re.findall(rf"To {aim}, set (.*?) in the stack file", said)}
    db.stack.fleet["limits"] = {
        key: yaml.safe_load(value) for key, value in re.findall(r"`limits.(\w+): (.*?)`", sentence)
    }


def deploy_by_hand(db: Database, name: str, services: dict) -> None:
    document = json.dumps({"services": services, "volumes": {"data": {}}})
    db.stack.ssh("n1", f"docker stack deploy --detach=true --resolve-image never -c - {name} <<'END'\n{document}\nEND")


@pytest.mark.job("by hand")
def test_services_that_were_deployed_by_hand_wait_for_their_host(db: Database) -> None:
    stack, host, task = db.stack, db.host(), db.task()
    deploy_by_hand(db, "shop", {"db": DB})
    deploy_by_hand(db, "theirs", {"db": DB})
    wait_for("both run", lambda: db.running("theirs_db") and db.running() and db.task() != task, seconds=60)
    theirs = db.host("theirs_db")
    if db.host() != host:  # Docker has already started it empty
        stack.ssh("n1", f"docker service update --detach --constraint-add node.hostname=={host} shop_db")
        wait_for("it is back", lambda: db.running() and db.host() == host, seconds=60)
        stack.ssh("n1", f"docker service update --detach --constraint-rm node.hostname=={host} shop_db")
        stack.fleet["limits"] = {"abandon": [f"{other(host)}/{VOLUME}"]}
    assert status(db)[0] == 1
    for pool in "ab":
        stack.fleet["pools"][pool]["reboot"] = "r1"
    with db.keeping_rows():
        stack.up().expect()
    stack.fleet.pop("limits", None)
    wait_for("theirs runs", lambda: db.running("theirs_db"), seconds=60)
    assert (db.host(), db.host("theirs_db")) == (host, theirs)
    assert "theirs_data" not in stack.ssh(other(theirs), "docker volume ls --quiet")
    stack.ssh("n1", "docker stack rm theirs")
    stack.up("--refresh").expect()
    assert status(db)[0] == 0


@pytest.mark.job("by hand")
def test_after_two_replicas_the_operator_chooses_the_copy(db: Database) -> None:
    stack, original, first = db.stack, db.host(), db.rows()[0]
    db.write(placed("node.role == worker", replicas=2, labels={"metalswarm.stays-with": ""}))
    stack.up().expect()
    assert len(db.running()) == 2
    db.write({"db": DB})
    said = stack.up().expect(ok=False).output
    assert f"volume {VOLUME} of service shop_db has different copies on n2, n3" in said
    assert re.search(COPY.format(original) + "; was bound", said)
    assert re.search(COPY.format(other(original)) + "; was never bound", said)
    assert f"To continue with the copy on {other(original)}, set `limits.abandon: [{original}/{VOLUME}]`" in said
    choose(db, said, f"continue with the copy on {original}")
    stack.up().expect()
    assert (db.host(), db.rows()[0]) == (original, first)
    assert (other(original), "given up") in db.copies()
    assert "deleted" not in stack.metalswarm("volume", "prune", "--stack", "dev").stdout
    assert (other(original), "given up") in db.copies()
    code, shown = status(db)
    assert (code, "`limits.abandon`: an earlier update has used up" in shown) == (0, True)
    del stack.fleet["limits"]


@pytest.mark.job("by hand")
def test_start_first_never_gives_a_volume_two_writers(db: Database) -> None:
    db.write({"db": {**placed("node.role == worker", update_config={"order": "start-first"})["db"], "user": "0"}})
    shown = db.stack.preview().expect().output
    assert "db is updated stop-first, not start-first" in shown
    assert "service shop_db stops, then starts again" in shown
    begin = len(db.rows()) - 1
    with db.keeping_rows():
        db.stack.up().expect()
    containers = [container for container, _, _ in db.rows()[begin:]]
    assert len({*containers}) == 2
    assert containers == sorted(containers, key=containers.index)


@pytest.mark.job("records")
def test_the_first_update_after_an_upgrade_binds_without_a_restart(db: Database) -> None:
    stack, task = db.stack, db.task()
    db.unbind()
    stack.ssh(db.host(), f"rm {DATA}.marker")
    file = stack.project.folder / "state.json"
    stack.project.run("stack", "export", "--stack", "dev", "--file", str(file)).expect()
    state = json.loads(file.read_text())
    for resource in state["deployment"]["resources"]:
        (resource.get("outputs") or {}).pop("marked", None)
    file.write_text(json.dumps(state))
    stack.project.run("stack", "import", "--stack", "dev", "--file", str(file)).expect()
    code, shown = status(db)
    assert (code, f"volume {VOLUME} in blue: is not bound" in shown) == (1, True)
    assert "services are bound to the hosts that have their volumes" in stack.preview().expect().output
    stack.up().expect()
    assert (db.task(), db.copies(), status(db)[0]) == (task, {(db.host(), "current")}, 0)
    assert set(stack.up().expect().changes) == {"same"}


@pytest.mark.job("names")
def test_a_new_name_is_announced_and_the_offered_edit_keeps_the_data(db: Database) -> None:
    stack, stacks = db.stack, db.stack.fleet["clusters"]["blue"]["stacks"]
    offer = f"To keep the data of {VOLUME}, set `name: {VOLUME}` for the volume"
    del stacks["shop"]
    db.write({"db": DB}, name="store")
    assert re.search(f"service store_db STARTS EMPTY.*{offer}", stack.preview().expect().output)
    del stacks["store"]
    db.write({"db": {**DB, "volumes": ["rows:/data"]}}, {"rows": {}})
    assert re.search(f"service shop_db STARTS EMPTY.*{offer}", stack.preview().expect().output)
    db.write({"db": {**DB, "volumes": ["rows:/data"]}}, {"rows": {"name": VOLUME}})
    assert "STARTS EMPTY" not in stack.preview().expect().output
    with db.keeping_rows():
        stack.up(unforeseen=["not done: blue: update service shop_db"]).expect()


@pytest.mark.job("names")
def test_a_stack_that_changes_its_cluster_starts_empty_only_with_consent_and_finds_its_data_again(db: Database) -> None:
    stack, home, rows = db.stack, db.host(), db.rows()
    clusters, away = stack.fleet["clusters"], other(home)
    db.write({"db": {**DB, "deploy": {}}})
    clusters["green"] = {**copy.deepcopy(clusters["blue"]), "managers": [away]}
    clusters["blue"]["stacks"], pool_of(db, away)["cluster"] = {}, "green"
    shown = stack.preview().expect().output
    assert re.search(f"green: service shop_db STARTS EMPTY.*The data of {VOLUME} in blue does not move", shown)
    assert f"volume {VOLUME} on {home} does not move to cluster green" in stack.up().expect(ok=False).output
    stack.fleet.setdefault("limits", {})["abandon"] = [f"{home}/{VOLUME}"]
    stack.up().expect()
    assert stack.ssh(away, f"head -n 1 {DATA}/rows").split() != rows[0]
    assert db.copies() == {(home, "current"), (away, "current")}
    clusters["blue"]["stacks"], clusters["green"]["stacks"] = clusters["green"]["stacks"], {}
    stack.fleet["limits"]["abandon"] = [f"{away}/{VOLUME}"]
    stack.up().expect()
    assert (db.host(), db.rows()[: len(rows)]) == (home, rows)


@pytest.mark.job("records")
def test_a_host_that_the_state_lacks_is_not_erased(db: Database) -> None:
    stack, host, task = db.stack, db.host(), db.task()
    shutil.rmtree(stack.project.state / ".pulumi")
    stack.project.run("stack", "init", "dev").expect()
    stack.fleet["hosts"] = {host: {"generation": 2}}
    said = stack.up().expect(ok=False).output
    assert f"volume {VOLUME} has its data on {host}, which an installation would erase" in said
    assert re.search(COPY.format(host), said)
    assert db.task() == task
    with db.keeping_rows():  # as the error advises
        del stack.fleet["hosts"]
        stack.up().expect()
        stack.fleet["hosts"] = {host: {"generation": 2}}
        stack.up().expect()
    assert db.copies() == {(other(host), "current")}


@pytest.mark.job("records")
def test_a_deleted_volume_starts_empty_only_with_consent(db: Database) -> None:
    stack, host = db.stack, db.host()
    db.write(placed("node.role == worker", replicas=0))
    stack.up().expect()
    remove = f"docker container prune -f >/dev/null; docker volume rm {VOLUME}"
    wait_for("the volume is removed", lambda: stack.ssh(host, remove, check=False), seconds=30)
    code, shown = status(db)
    assert (code, f"volume {VOLUME} in blue: is no longer on {host}" in shown) == (1, True)
    db.write({"db": DB})
    said = stack.up().expect(ok=False).output
    assert not db.running()
    choose(db, said, f"give up the data on {host}")
    assert "MAY BE GIVEN UP" in stack.preview().expect().output
    assert warnings(stack.up().expect(), "starts empty")
    assert db.rows()


@pytest.mark.job("space")
def test_a_move_that_fills_the_target_leaves_nothing_there_and_status_shows_it(db: Database) -> None:
    stack, source = db.stack, db.host()
    target, grow = other(source), "until [ -d /run/metalswarm-move ]; do sleep 0.05; done; head -c 60M /dev/urandom"
    stack.ssh(target, "mount -t tmpfs -o size=90m tmpfs /var/lib/docker/volumes")
    stack.ssh(source, f"head -c 60M /dev/urandom >{DATA}/big; systemd-run sh -c '{grow} >{DATA}/more'")
    db.write(placed(f"node.hostname == {target}"))
    with db.keeping_rows():
        assert "No space left on device" in stack.up().expect(ok=False).output
        db.await_running()
    assert int(stack.ssh(target, "du -sm /var/lib/docker/volumes").split()[0]) <= 1
    code, shown = status(db)
    assert (code, "stack shop in blue: no update has finished deploying it" in shown) == (1, True)

    change = "while busybox dd if=/dev/urandom of=/data/big count=1 seek=99 conv=notrunc; do busybox sleep 1; done"
    stack.ssh(source, f"rm {DATA}/more; docker exec -d $(docker ps -q) /bin/busybox sh -c '{change}'")
    with db.keeping_rows():
        stack.up().expect()
    assert (db.host(), status(db)[0]) == (target, 0)


@pytest.mark.job("space")
def test_prune_deletes_a_stale_copy_only_while_its_successor_answers(db: Database) -> None:
    stack, current = db.stack, db.host()
    assert db.copies() == {(current, "current"), (other(current), "outdated")}
    stack.inventory["hosts"][current]["hold"] = "repair"
    stack.preview().expect()
    done = stack.metalswarm("volume", "prune", "--stack", "dev")
    assert (done.returncode, "deleted" in done.stdout) == (1, False)
    assert db.copies() == {(current, "unknown"), (other(current), "older")}
    del stack.inventory["hosts"][current]["hold"]
    stack.preview().expect()
    assert f"{other(current)}: deleted {VOLUME}/stale" in stack.metalswarm("volume", "prune", "--stack", "dev").stdout
    assert db.copies() == {(current, "current")}


@pytest.mark.job("space")
def test_a_pinned_service_stays_with_its_bind_mount(db: Database) -> None:
    stack = db.stack
    app = {**IDLE, "volumes": ["/srv:/srv"], "deploy": {"placement": {"constraints": ["node.role == worker"]}}}
    app["deploy"]["labels"] = {"metalswarm.pinned": "false"}
    db.write({"app": app}, name="files")
    stack.up().expect()
    host, (task,) = db.host("files_app"), db.running("files_app")
    del app["deploy"]["labels"]
    db.write({"app": app}, name="files")
    assert "app stays on its first host" in stack.preview().expect().output
    stack.up().expect()
    assert [one["ID"] for one in db.running("files_app")] == [task["ID"]]
    stack.ssh("n1", f"docker node update --availability drain {host}")
    tasks = "docker service ps --filter desired-state=running --format '{{.CurrentState}}' files_app"
    wait_for("it waits for its host", lambda: stack.ssh("n1", tasks).startswith("Pending"), seconds=30)
    stack.ssh("n1", f"docker node update --availability active {host}")
    pool_of(db, host)["generation"] = 2
    assert f"files_app.pinned of service files_app cannot move from {host}" in stack.up().expect(ok=False).output


@pytest.mark.job("dead host")
def test_one_edit_answers_for_all_volumes_of_a_dead_host_and_its_copy_is_kept(db: Database) -> None:
    stack, old = db.stack, db.host()
    dead, first = other(old), db.rows()[0]
    pinned = placed(f"node.hostname == {dead}")["db"]
    db.write({"db": pinned, "log": {**pinned, "volumes": ["log:/data"]}}, {"data": {}, "log": {}})
    stack.up().expect()
    db.write({"db": DB, "log": {**DB, "volumes": ["log:/data"]}}, {"data": {}, "log": {}})
    stack.up().expect()
    assert db.host() == db.host("shop_log") == dead
    stack.lab.host(dead).kill()
    assert "has the only current copy of shop_data, shop_log" in stack.metalswarm("heal", dead, "--stack", "dev").stdout
    stack.fleet["hosts"] = {dead: {"hold": "dead", "evict": True}}
    both = f"`limits.abandon: [{dead}/{VOLUME}, {dead}/shop_log]`"
    assert stack.preview().expect().output.count(both) >= 2
    said = stack.up().expect(ok=False).output
    assert f"To give up the data on {dead}, set {both}" in said
    assert re.search(COPY.format(f"{old}, directory stale"), said)
    choose(db, said, f"continue with the older copy on {old}")
    assert warnings(stack.up().expect(), f"continues with the older copy on {old}")
    assert (db.host(), db.rows()[0]) == (old, first)

    del stack.fleet["hosts"], stack.fleet["limits"]
    with db.keeping_rows():
        stack.up().expect()
    assert db.copies() == {(old, "current"), (dead, "given up")}
    assert status(db)[0] == 0
