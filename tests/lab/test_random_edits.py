"""Random edits under load: no acknowledged row is lost, every outage was announced, and exit 0 means that all runs.

METALSWARM_TEST_EDITS and METALSWARM_TEST_SEED choose the sequence. METALSWARM_TEST_COMMIT tests another commit.
"""

import os
import random
import subprocess
import time
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

import pytest
import yaml

from metalswarm.actions import Action, Verb
from tests.lab.actions import differences, recorded, report_of
from tests.lab.labs import small_lab
from tests.lab.other_commit import use_commit
from tests.lab.random_edits.clients import Clients
from tests.lab.random_edits.edits import EDITS, HOSTS, IMAGE, PORTS, REPLICAS, Shop, kinds
from tests.lab.random_edits.image import redis_root
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/volumes", "metalswarm/rollout", "metalswarm/actions.py")

COUNT = int(os.environ.get("METALSWARM_TEST_EDITS", "4"))
SEED = int(os.environ.get("METALSWARM_TEST_SEED", "1"))
COMMIT = os.environ.get("METALSWARM_TEST_COMMIT")


class Operator:
    """Applies configurations, and collects what users of the services would complain about."""

    def __init__(self, stack: LabStack) -> None:
        self.stack, self._base = stack, stack.fleet
        self.clients = Clients({host: stack.address(host) for host in HOSTS})
        self.announced: set[Action] = set()
        self.problems: list[str] = []

    def write(self, shop: Shop) -> None:
        self.stack.fleet = shop.fleet(self._base)
        (self.stack.project.folder / "shop.yml").write_text(yaml.safe_dump(shop.compose()))

    def apply(self, shop: Shop, *, ok: bool = True, kill_after: float | None = None) -> None:
        """Preview and update.

        :param kill_after: seconds from the update's first operation to its SIGKILL.
        """
        self.write(shop)
        report = report_of(self.stack.preview().expect())
        print(*report.lines, sep="\n")
        self.announced |= {*report.will, *report.may}
        with recorded(self.stack.project, self.stack.fleet) as done:
            if kill_after is None:
                self.stack.up().expect(ok=ok)
            else:
                self._kill(kill_after)
        complete = ok and kill_after is None
        self.problems += sorted(differences(report, done, complete=complete))
        if complete:
            self._check_running(shop)

    def _kill(self, seconds: float) -> None:
        running = RunningUp(self.stack)
        try:
            running.until(" updating")
            if not running.ends_within(seconds):
                running.kill()
                self.stack.project.run("cancel", "--yes", "--stack", "dev").expect()
        finally:
            running.end()

    def _check_running(self, shop: Shop) -> None:
        for service, tasks in {"shop_db": 1, "shop_web": REPLICAS, "shop_agent": len(shop.members)}.items():
            if len(hosts := self.clients.serving(service)) != tasks:
                self.problems.append(f"exit 0, but {service} answers on {hosts}, not on {tasks} hosts")
        status = self.stack.metalswarm("status", "--stack", "dev")
        if status.returncode:
            self.problems.append(f"exit 0, but the status is not green:\n{status.stdout}{status.stderr}")

    def judge(self, down_before: dict[str, float]) -> None:
        """Fail if rows are lost, or if something else has gone wrong since the last call."""
        wait_for("the database answers", lambda: bool(self.clients.serving("shop_db")), seconds=60)
        if lost := self.clients.lost():
            self.problems.insert(0, f"{len(lost)} of {len(self.clients.acknowledged)} acknowledged rows are lost")
        for service in PORTS:
            seconds = self.clients.down[service] - down_before[service]
            if seconds and not any(one.covers(Action(Verb.OUTAGE, "blue", service)) for one in self.announced):
                self.problems.append(f"{service} was down for {seconds:.1f} s, which no preview had named")
        assert not self.problems, "\n".join(self.problems)
        self.announced.clear()


@pytest.fixture
def operator(pulumi_bin: Path, tmp_path: Path) -> Iterator[Operator]:
    with small_lab(hosts=len(HOSTS)) as lab:
        stack = LabStack(tmp_path / "project", pulumi_bin, lab)
        stack.compares = False  # the operator does, and reports differences with its other findings
        if COMMIT:
            use_commit(stack, COMMIT, tmp_path / "commit")
        operator = Operator(stack)
        operator.write(Shop())
        del stack.fleet["clusters"]["blue"]["stacks"]
        stack.up().expect()
        with redis_root(tmp_path).open("rb") as root, (tmp_path / "image.tar").open("wb") as image:
            command = f"docker import - {IMAGE} >/dev/null && docker save {IMAGE}"
            subprocess.run([*stack._ssh_command("n1"), command], stdin=root, stdout=image, check=True)
        pushed = stack.metalswarm("image", "push", str(tmp_path / "image.tar"), "--stack", "dev")
        assert pushed.returncode == 0, pushed.stderr
        operator.apply(Shop())
        operator.announced.clear()
        yield operator


def test_services_and_their_data_survive_random_edits(operator: Operator) -> None:
    chance, clients, began = random.Random(SEED), operator.clients, time.monotonic()
    earlier = shop = Shop()
    with clients.running():
        for number, kind in enumerate(islice(kinds(random.Random(SEED)), COUNT), start=1):
            (data,), down = clients.serving("shop_db"), dict(clients.down)
            inner = chance.choice(EDITS) if kind == "kill -9" or (kind == "revert" and earlier == shop) else kind
            print(f"\n== edit {number}: {kind}{'' if inner == kind else f' ({inner})'}; the data is on {data}")
            wanted = shop.reverted(earlier) if inner == "revert" else shop.edited(inner, chance, data)
            if kind == "broken engine setting":
                operator.apply(wanted, ok=False)
                wanted = shop
            elif kind == "kill -9":
                operator.apply(wanted, kill_after=chance.uniform(1, 20))
                wanted = chance.choice([wanted, wanted.reverted(shop)])
            operator.apply(wanted)
            operator.judge(down)
            earlier, shop = (earlier if wanted == shop else shop), wanted
    downtimes = ", ".join(f"{service} {seconds:.0f} s" for service, seconds in clients.down.items())
    minutes = (time.monotonic() - began) / 60
    print(f"\n{COUNT} edits in {minutes:.0f} min; {len(clients.acknowledged)} rows, none lost; down: {downtimes}")
    assert len(clients.acknowledged) > COUNT
