"""A database whose host is only cut off never serves its old copy again. The tests build on each other."""

from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
import yaml

from metalswarm.features.watchdog.plan import UNIT
from tests.lab.backups import HOME, backup_stack, configure, says
from tests.lab.database import DATA, DB, Database
from tests.lab.floating import add_floating, holders, request
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.two_pools import WORKERS
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.story]
COVERS = (
    "metalswarm/features/watchdog",
    "metalswarm/machine/fencing.py",
    "metalswarm/volumes/restoring/takeover.py",
    "metalswarm/commands/proposals",
)

PORT = 8090
CONTAINER = "docker ps --quiet --filter name=shop_db"
SERVICE = DB | {
    "image": "busybox:1.37",
    "command": [*DB["command"][:-1], f"busybox httpd -p {PORT} -h /data{DB['command'][-1]}"],
    "ports": [{"target": PORT, "published": PORT, "mode": "host"}],
    "deploy": DB["deploy"] | {"endpoint_mode": "dnsrr"},
}


@pytest.fixture(scope="module")
def db(pulumi_bin: Path) -> Iterator[Database]:
    with small_lab(modern=WORKERS) as lab:
        stack = backup_stack(lab, pulumi_bin)
        configure(stack, to=["n1", "n2"], schedule="weekly")
        add_floating(stack, ports=[PORT], pools=[*WORKERS])
        database = Database(stack)
        database.write({"db": SERVICE})
        stack.up(timeout=1200).expect()
        yield database


def served_rows(stack: LabStack) -> list[list[str]]:
    address = stack.fleet["clusters"]["blue"]["floating"]["address"]
    wait_for("the floating address serves", lambda: not request(address, PORT, "/rows", timeout=3), seconds=90)
    answer = httpx.get(f"http://{address}:{PORT}/rows", trust_env=False, timeout=30)
    return [line.split() for line in answer.text.splitlines()]


def heal(stack: LabStack, arguments: str) -> str:
    output = says(stack, f"heal {arguments}")
    stack.fleet = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text())["config"]["metalswarm:fleet"]
    return output


def take_back(stack: LabStack, host: str) -> str:
    del stack.fleet["hosts"][host], stack.fleet["limits"]["restore"]
    return stack.up(timeout=1200).expect().output


def test_a_host_that_is_cut_off_is_powered_off_and_returns_with_one_update(db: Database) -> None:
    stack, old, saved = db.stack, db.host(), db.rows()
    says(stack, "volume backup")
    stack.lab.host(old).unplug_network()  # until its next power-on
    assert f"{old}: WILL BE POWERED OFF" in heal(stack, old)
    stack.up(timeout=1200).expect()

    assert not stack.lab.host(old).power_is_on()
    rows = served_rows(stack)
    assert rows[: len(saved)] == saved
    assert rows[-1][0] == stack.ssh(db.host(), CONTAINER)
    says(stack, "status")

    assert "it was written after the backup" in take_back(stack, old)
    assert db.copies() == {(db.host(), "current"), (old, "given up")}


def test_an_evicted_host_that_still_writes_is_a_fault_and_returns_with_one_update(db: Database) -> None:
    stack, old = db.stack, db.host()
    machine = stack.lab.host(old)
    says(stack, "volume backup")
    stack.ssh(old, f"systemctl stop {UNIT}")  # like a host that release 0.4 has evicted
    machine.unplug_network()
    machine.unplug()
    heal(stack, f"{old} --powered-off")  # which is not true
    stack.up(timeout=1200).expect()
    machine.plug()
    machine.plug_network()
    machine.wait_for_ssh()
    assert stack.ssh(old, CONTAINER)
    assert f"next: run `metalswarm power --stack dev {old} off`" in says(stack, "status", 1)

    take_back(stack, old)
    assert not stack.ssh(old, CONTAINER)
    assert stack.ssh(old, f"tail -n 1 {HOME}/abandoned-*/rows").endswith("closed")
    assert served_rows(stack)[-1][0] == stack.ssh(db.host(), CONTAINER)
    stack.ssh(old, f"systemctl start {UNIT}")
    says(stack, "status")


def test_a_lost_quorum_stops_nothing_but_a_removed_node_stops_its_tasks(db: Database) -> None:
    stack, host = db.stack, db.host()
    container, since = stack.ssh(host, CONTAINER), stack.ssh(host, "date +%s")
    stack.ssh("n1", "systemctl stop docker.socket docker")
    log = f"journalctl -u docker --since @{since}"
    wait_for("it misses its manager", lambda: stack.ssh(host, log).count("session failed") > 5, seconds=120, interval=2)
    assert (stack.ssh(host, CONTAINER), holders(stack, *WORKERS)) == (container, [host])

    stack.ssh("n1", "systemctl start docker")
    remove = f"docker node rm --force {host}"
    wait_for("the node is removed", lambda: stack.ssh("n1", remove, check=False) == host, seconds=60, interval=2)
    wait_for("it gives up the address", lambda: not holders(stack, host), seconds=120, interval=2)
    assert stack.ssh(host, f"tail -n 1 {DATA}/rows").endswith("closed")
    assert not stack.ssh(host, CONTAINER)
