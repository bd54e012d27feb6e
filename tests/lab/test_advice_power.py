"""Power cuts of a cluster whose Docker stacks run: what `metalswarm status` advises brings everything back."""

import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
import yaml

from tests.engine.project import CHECKOUT
from tests.lab.advice import STATUS, Person
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/commands/status", "metalswarm/cli/status.py", "providers/power.py", "providers/docker_stacks.py")

MANAGERS, WORKER = ("n1", "n2", "n3"), "n4"
HOSTS = (*MANAGERS, WORKER)
CURE = "`pulumi up --refresh`"
# Each start of a container adds a line to the volume.
DIARY = {
    "services": {
        "writer": {
            "image": "busybox:1.37",
            "command": ["sh", "-c", "echo started >>/data/diary; exec sleep 1d"],
            "stop_grace_period": "1s",
            "volumes": ["diary:/data"],
            "deploy": {"placement": {"constraints": ["node.labels.tier == web"]}},
        }
    },
    "volumes": {"diary": {}},
}


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=4) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        shutil.copytree(CHECKOUT / "stacks", stack.project.folder / "stacks", dirs_exist_ok=True)
        (stack.project.folder / "stacks" / "diary.yml").write_text(yaml.safe_dump(DIARY))
        stack.fleet["clusters"]["blue"]["stacks"] = {"hello": "stacks/hello.yml", "diary": "stacks/diary.yml"}
        pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
        stack.fleet["pools"] = {
            "core": {**pool, "hosts": list(MANAGERS)},
            "web": {**pool, "hosts": [WORKER], "labels": {"tier": "web"}},
        }
        stack.up("--refresh").expect()  # the hosts of a lab that was kept may be off
        yield stack


@pytest.fixture
def person(stack: LabStack) -> Person:
    return Person(stack)


def cut(stack: LabStack, hosts: Sequence[str] = HOSTS) -> None:
    for name in hosts:
        stack.lab.host(name).kill()
    assert not any(stack.lab.host(name).power_is_on() for name in hosts)


def diary(stack: LabStack) -> list[str]:
    return stack.ssh(WORKER, "cat /var/lib/docker/volumes/diary_diary/_data/diary").splitlines()


def page(stack: LabStack) -> str:
    return stack.ssh("n1", f"curl --silent --fail {stack.address(WORKER)}:8080")


def advices(output: str) -> list[str]:
    return [line.strip() for line in output.splitlines() if line.strip().startswith("next:")]


def assert_whole(stack: LabStack, person: Person, systems: dict[str, str], entries: int) -> None:
    """Check that no host was installed, that the volume has its data, and that the services answer."""
    person.assert_cured()
    assert person.systems(*HOSTS) == systems
    assert diary(stack) == ["started"] * entries
    assert "Hello" in page(stack)


def test_one_command_brings_everything_back_after_a_power_cut(stack: LabStack, person: Person) -> None:
    systems, entries = person.systems(*HOSTS), len(diary(stack))
    cut(stack)
    (advice,) = person.cure(STATUS)
    assert advice == f"run {CURE}: it switches n1, n2, n3, n4 on"
    assert_whole(stack, person, systems, entries + 1)


@pytest.mark.full
def test_a_refresh_without_power_forgets_nothing(stack: LabStack, person: Person) -> None:
    """The manager that is left has no majority, and the update after the refresh waits for all."""
    systems, entries = person.systems(*HOSTS), len(diary(stack))
    cut(stack, ["n2", "n3", WORKER])
    assert person.run("pulumi refresh").returncode == 0
    assert person.run("pulumi up").returncode == 0
    assert_whole(stack, person, systems, entries + 1)


@pytest.mark.full
def test_a_service_that_was_removed_by_hand_comes_back(stack: LabStack, person: Person) -> None:
    stack.docker("/services/hello_web", method="DELETE")
    (advice,) = person.cure(STATUS)
    assert advice == f"run {CURE}: it restores the service hello_web"
    person.assert_cured()
    assert "Hello" in page(stack)


@pytest.mark.full
@pytest.mark.job("installation")
def test_during_an_installation_status_says_that_it_waits(
    stack: LabStack, person: Person, running: list[RunningUp]
) -> None:
    stack.fleet["pools"]["web"]["generation"] = 2
    stack.fleet["limits"]["abandon"] = [f"{WORKER}/diary_diary"]  # no other host fits
    update = RunningUp(stack)
    running.append(update)
    wait_for("the worker is installed anew", lambda: stack.lab.host(WORKER).status().installs == 2, seconds=300)
    done = person.run(STATUS)
    assert done.returncode == 1
    (advice,) = advices(done.stdout)
    assert advice.startswith("next: wait until the running update ends; nothing else is to be done. Not finished yet: ")
    assert WORKER in advice
    assert "by hand" not in done.stdout
    update.until("Duration:", seconds=600)
    person.assert_cured()
