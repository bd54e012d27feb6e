"""Advice for faults of hosts, followed literally: it cures, erases nothing that nobody asked for, and keeps all "
"data."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from lab.faults.kinds import KINDS, Player
from tests.lab.advice import Person
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/host", "metalswarm/machine", "metalswarm/ssh", "metalswarm/rollout/hooks.py", "lab/faults")

DATA = "/srv/data"
"""File of an operator on each host."""


@pytest.fixture(scope="module")
def stack(small_stack: LabStack) -> LabStack:
    pool = {"generation": 1, "on_destroy": "off"}
    small_stack.fleet["clusters"]["blue"]["manager"] = {"driver": "none"}
    small_stack.fleet["pools"] = {
        "core": {**pool, "cluster": "blue", "hosts": ["n1"]},
        "web": {**pool, "cluster": "blue", "hosts": ["n2"]},
        "plain": {**pool, "purpose": "ready", "hosts": ["n3"]},
    }
    small_stack.fleet["deadlines"] |= {"boot": 45, "ssh": 20}
    return small_stack


@pytest.fixture(scope="module")
def lab(stack: LabStack) -> Lab:
    return stack.lab


@pytest.fixture
def person(stack: LabStack, lab: Lab) -> Iterator[Person]:
    yield Person(stack)
    for host in lab.hosts:
        if host.faults():
            host.clear_faults()


def look_again(stack: LabStack) -> None:
    """Make the next update look at all hosts."""
    ready = stack.fleet.setdefault("ready", {})
    ready["clock_skew"] = ready.get("clock_skew", 5) + 1


def reinstall(stack: LabStack) -> None:
    """Increase the generation of n3."""
    host = stack.fleet.setdefault("hosts", {}).setdefault("n3", {"generation": 1})
    host["generation"] += 1


def test_hosts_with_faults_in_their_first_start_become_ready(person: Person, lab: Lab) -> None:
    lab.host("n2").fault("slow-boot", seconds=10)
    lab.host("n2").fault("docker-restart")
    lab.host("n3").fault("boot-hangs", count=1)
    person.cure(steps=1)
    person.assert_cured()
    for host in ("n1", "n2", "n3"):
        person.stack.ssh(host, f"echo kept >{DATA}")


def test_a_host_that_another_workstation_has_reinstalled_needs_no_advice(person: Person, pulumi_bin: Path) -> None:
    """The two share the settings and the state, but not `.metalswarm`. Start-up files that print change nothing."""
    first = person.stack
    second = LabStack(first.project.folder.with_name("second"), pulumi_bin, first.lab, first.fleet)
    second.project.environment["PULUMI_BACKEND_URL"] = f"file://{first.project.state}"
    before = person.systems("n1", "n2", "n3")
    reinstall(first)
    second.up().expect()
    after = person.systems("n1", "n2", "n3")
    assert {name for name in after if after[name] != before[name]} == {"n3"}
    first.ssh("n3", "(echo 'echo Welcome to $(hostname)'; cat /root/.bashrc) >/root/new; mv /root/new /root/.bashrc")
    first.ssh("n3", f"echo kept >{DATA}")
    for command in (
        "metalswarm status",
        "pulumi refresh --yes",
        "pulumi up --yes",
        "metalswarm ssh n3 'cat /srv/data'",
    ):
        assert person.cure(command) == []
        assert "host key" not in first.said[-1]
    person.assert_cured()
    shutil.rmtree(second.project.folder)


def test_a_reinstall_that_boots_the_old_system_and_finds_a_full_disk_ends_well(person: Person, lab: Lab) -> None:
    before, host = person.systems("n1", "n2", "n3"), lab.host("n3")
    host.fault("network-boot-ignored", count=1)
    host.fault("disk-full")
    reinstall(person.stack)
    person.cure(look="delete what nobody needs in /var/lib/consul on n3, or enlarge", act=host.clear_faults, steps=2)
    person.assert_cured()
    after = person.systems("n1", "n2", "n3")
    assert {name for name in after if after[name] != before[name]} == {"n3"}
    person.stack.ssh("n3", f"echo kept >{DATA}")


@pytest.mark.parametrize(
    ("kind", "seconds", "deadline"),
    [("clock-skew", 300, "ready"), ("dpkg-locked", 45, "packages"), ("disk-read-only", None, "")],
)
def test_a_host_in_service_is_cured_without_a_reinstall(
    person: Person, lab: Lab, kind: str, seconds: float | None, deadline: str
) -> None:
    before, usual = person.systems("n1", "n2", "n3"), dict(person.stack.fleet["deadlines"])
    lab.host("n3").fault(kind, seconds=seconds)
    if deadline:
        person.stack.fleet["deadlines"][deadline] = 10
    look_again(person.stack)
    person.cure(steps=1)
    person.stack.fleet["deadlines"] = usual
    person.assert_cured()
    assert person.systems("n1", "n2", "n3") == before
    assert person.stack.ssh("n3", f"cat {DATA}") == "kept"


def test_a_hook_that_fails_at_its_second_command_names_it(person: Person) -> None:
    commands = ["echo checking", "test -e /srv/license", "echo licensed >/srv/result"]
    person.stack.fleet["pools"]["plain"]["hooks"] = {"license": {"after": "ready", "run": commands}}

    def buy() -> None:
        assert "tried: test -e /srv/license\n" in person.stack.said[-1]
        person.stack.ssh("n3", "touch /srv/license")

    person.cure(look="correct what the last lines show", act=buy, steps=1)
    person.assert_cured()
    assert person.stack.ssh("n3", "cat /srv/result") == "licensed"
    del person.stack.fleet["pools"]["plain"]["hooks"]


def test_a_host_with_another_host_key_is_pinned_again_and_not_erased(person: Person, lab: Lab) -> None:
    before = person.systems("n1", "n2", "n3")
    lab.host("n3").fault("host-key-changed")
    look_again(person.stack)
    (advice,) = person.cure()
    assert "set `hosts.n3.host_key: ssh-ed25519 " in advice
    person.assert_cured()
    lab.host("n3").clear_faults()
    person.cure("metalswarm status", steps=1)
    person.cure()
    person.assert_cured()
    assert person.systems("n1", "n2", "n3") == before
    assert person.stack.ssh("n3", f"cat {DATA}") == "kept"


def test_every_fault_of_a_host_is_cured_here() -> None:
    text = Path(__file__).read_text() + Path(__file__).with_name("test_patches.py").read_text()
    text += (Path(__file__).parent / "replicated" / "faults.py").read_text()
    assert [kind.name for kind in KINDS if kind.player is not Player.BMC and f'"{kind.name}"' not in text] == []
