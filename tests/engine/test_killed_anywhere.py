"""Engine, provider server or program killed at each step boundary of a change: the next `up` converges.

The engine, the provider server, the provider classes and every decision are the real ones; metal, engines, Consul and
swarm are a file (`tests/engine/fakemetal`). The engine writes its state only at the end of a run, so after a killed one
the next run begins with the state from before. Integration tests walk a fixed seed, long tests new ones and every
boundary.
"""

from __future__ import annotations

import json
import random
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from metalswarm.policy import REINSTALLS
from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import CHECKOUT, Outcome, Project
from tests.unit.small_fleet import document, write_inventory
from tests.waiting import gone, wait_for

pytestmark = [pytest.mark.engine]

VICTIMS = ("engine", "server", "program", "interrupted engine")
ROTATIONS = ("ca", "gossip", "acl", "join", "swarm")


@dataclass(frozen=True)
class Cluster:
    """What the settings ask for.

    :ivar generations: those above 1.
    :ivar identity: the rotation number of every secret.
    """

    managers: tuple[str, ...]
    workers: tuple[str, ...]
    generations: dict[str, int] = field(default_factory=dict)
    identity: int = 1

    @property
    def hosts(self) -> list[str]:
        return sorted((*self.managers, *self.workers))

    def document(self) -> dict[str, Any]:
        fleet = document()
        fleet["clusters"]["blue"] |= {
            "managers": list(self.managers),
            "identity": dict.fromkeys(ROTATIONS, self.identity),
            "backup": {"automatic": False},
        }
        fleet["pools"] = {"core": {**fleet["pools"]["core"], "hosts": self.hosts}}
        fleet["hosts"] = {name: {"generation": generation} for name, generation in self.generations.items()}
        return fleet


BLUE = Cluster(("n1", "n2", "n3"), ("n4",))
CHANGES = {
    "birth": BLUE,
    "join": replace(BLUE, workers=("n4", "n5")),
    "reinstall": replace(BLUE, generations={"n4": 2}),
    "reinstall of a manager": replace(BLUE, generations={"n2": 2}),
    "removal": replace(BLUE, workers=()),
    "demotion": Cluster(("n1", "n3", "n4"), ("n2",)),
    "rotation": replace(BLUE, identity=2),
}


def parts(change: str) -> range:
    """Number the jobs that share the boundaries of a change. Each boundary takes two updates."""
    return range(8 if change == "birth" else 4)


def victims(change: str) -> tuple[str, ...]:
    """Who may be killed. A `runner` is an engine whose machine is gone with it, and the host records on its disk.

    It may not die during an install: nobody else knows whose the new system is.
    """
    return VICTIMS if change in ("birth", "join") or "reinstall" in change else (*VICTIMS, "runner")


@dataclass
class Walker:
    """One project and its world, copied for each kill."""

    project: Project

    @property
    def world(self) -> dict[str, Any]:
        return json.loads((self.project.folder / "world.json").read_text())

    def want(self, cluster: Cluster) -> None:
        self.project.config({"metalswarm:fleet": json.dumps(cluster.document())})

    def up(self, **variables: str) -> Outcome:
        folder = self.project.folder
        for name in ("steps", "reached", "program"):
            (folder / name).unlink(missing_ok=True)
        self.project.environment |= {"FAKE_METAL": str(folder), **variables}
        try:
            return self.project.up(timeout=180)
        finally:
            for name in variables:
                del self.project.environment[name]

    def chains(self) -> dict[str, tuple[Any, ...]]:
        """Every resource of ours that the state holds, with what is known of it."""
        found = [each for each in self.project.export()["resources"] if "pulumi-python:dynamic/" in each["urn"]]
        for each in found:
            each["inputs"].pop(REINSTALLS, None)  # describes one run to policy packs, and no later run reads it
        return {each["urn"]: (each["id"], each["inputs"], each["outputs"]) for each in found}

    def steps(self) -> list[str]:
        """The boundaries of the last `up`, in an order that a seed can choose from. Any manager may be the founder."""
        lines = (self.project.folder / "steps").read_text().splitlines()
        return sorted({line for line in lines if " birth is " not in line})

    def copy(self, folder: Path) -> Walker:
        return Walker(self.project.copy(folder))


@dataclass
class Walk:
    """One change of the settings.

    :ivar before: the project as the change finds it.
    :ivar boundaries: of a run that nobody cuts short; `chains` is what it ends with.
    """

    change: str
    before: Walker
    boundaries: list[str]
    chains: dict[str, tuple[Any, ...]]


@pytest.fixture(scope="module")
def walks(pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Walk]:
    """Give a walk by the name of its change; each is tried once without a kill."""

    @cache
    def nothing() -> Walker:
        project = create_stack(tmp_path_factory.mktemp("walk") / "nothing", pulumi_bin)
        write_inventory(project.folder, **{f"n{number}": {"blank": True} for number in range(1, 6)})
        return Walker(project)

    @cache
    def walk(change: str) -> Walk:
        before = nothing() if change == "birth" else trial("birth")
        done = trial(change)
        return Walk(change, before, done.steps(), done.chains())

    @cache
    def trial(change: str) -> Walker:
        found = (nothing() if change == "birth" else trial("birth")).copy(tmp_path_factory.mktemp("walk") / "tried")
        found.want(CHANGES[change])
        found.up().expect()
        check(found, change)
        return found

    return walk


def check(walker: Walker, change: str) -> None:
    """The world is as wanted, and nothing was done to it twice."""
    world, wanted = walker.world, CHANGES[change]
    roles = {**dict.fromkeys(wanted.managers, "manager"), **dict.fromkeys(wanted.workers, "worker")}
    assert {node["host"]: node["role"] for node in world["nodes"].values()} == roles
    assert len(world["nodes"]) == len(roles), "no node of a first attempt is left"
    secrets = dict.fromkeys(("ca", "gossip", "acl"), wanted.identity)
    for name, role in roles.items():
        member = world["consul"][name]
        assert {"server": member["server"], **{kind: member[kind] for kind in secrets}} == {
            "server": role == "manager",
            **secrets,
        }, name
    assert (sorted(world["consul"]), world["ring"]) == (wanted.hosts, wanted.hosts)
    assert world["swarm"] == ({"join": 2, "ca": 2} if wanted.identity == 2 else {})
    assert (world["births"], world["records"]["blue"]["swarm"]) == (1, "swarm-blue")
    for name in {*BLUE.hosts, *wanted.hosts}:
        host, times = world["hosts"][name], wanted.generations.get(name, 1)
        assert (host["installs"], host["joins"]) == (times, times), name
        assert host["acts"] == ["on", *["off", "on"] * (times - 1)], name
        assert (host["target"], host["power"]) == ("default", "on"), name
        is_here = name in wanted.hosts
        assert host["disk"]["marker"]["state"] == ("claimed" if is_here else "released"), name
        assert bool(host["disk"]["node"]) == is_here, name
        assert host["disk"]["engine"] == (wanted.identity if is_here else None), name


def unlock(project: Project) -> None:
    """What docs/recovery.md says to do after a `kill -9` of the engine."""
    project.run("cancel", "--yes", "--stack", "dev").expect()


def cut_short(walk: Walk, boundary: str, victim: str, folder: Path) -> Walker:
    walker = walk.before.copy(folder)
    walker.want(CHANGES[walk.change])
    killed = walker.up(KILL_AT=boundary, KILL=victim)
    reached = walker.project.folder / "reached"
    assert reached.exists(), killed.output
    # The engine needs its program only to register; a removal comes after that.
    if victim != "program" or not killed.ok:
        killed.expect(ok=False)
    if victim != "program":
        wait_for("the provider server has ended", lambda: gone(reached))
    if victim in ("engine", "runner"):
        assert walker.project.export() == walk.before.project.export(), "the state is the one from before"
        unlock(walker.project)
    if victim == "runner":
        shutil.rmtree(walker.project.folder / ".metalswarm")
    assert "Traceback" not in killed.output
    walker.up().expect()
    check(walker, walk.change)
    # So the next run finds what it would find after a run that nobody cut short.
    assert walker.chains() == walk.chains
    return walker


def kill_at_random(walks: Callable[[str], Walk], folder: Path, seed: int | str) -> None:
    choice = random.Random(seed)
    walk = walks(choice.choice(list(CHANGES)))
    victim, boundary = choice.choice(victims(walk.change)), choice.choice(walk.boundaries)
    print(f"seed {seed}: {walk.change}: {victim} killed at: {boundary}", flush=True)
    walker = cut_short(walk, boundary, victim, folder)
    assert set(walker.up().expect().changes) == {"same"}


@pytest.mark.parametrize("seed", [2, *(pytest.param(seed, marks=pytest.mark.full) for seed in (10, 19, 25))])
def test_a_few_seeds(walks: Callable[[str], Walk], tmp_path: Path, seed: int) -> None:
    kill_at_random(walks, tmp_path / "cut", seed)


def take_back(walk: Walk, boundary: str, folder: Path) -> Walker:
    """Kill the engine in a change, and run the next update with the settings from before it."""
    walker = walk.before.copy(folder)
    walker.want(CHANGES[walk.change])
    walker.up(KILL_AT=boundary, KILL="engine").expect(ok=False)
    wait_for("the provider server has ended", lambda: gone(walker.project.folder / "reached"))
    unlock(walker.project)
    walker.want(BLUE)
    outcome = walker.up()
    if "next: set `hosts.n4.generation: 2`" in outcome.output:
        assert walk.change == "reinstall"
        assert walker.world["hosts"]["n4"]["installs"] == 2, "the old system is lost already"
        walker.want(CHANGES[walk.change])
        outcome = walker.up()
    else:
        assert "next: " not in outcome.output, "there is nothing that a person has to do"
    outcome.expect()
    check_members(walker)
    again = walker.up().expect()
    assert set(again.changes) == {"same"}
    assert "killed" not in again.output
    return walker


def check_members(walker: Walker) -> None:
    """Exactly the hosts of the settings are members, and every other host has left everything."""
    world = walker.world
    roles = sorted((node["host"], node["role"]) for node in world["nodes"].values())
    assert roles == [("n1", "manager"), ("n2", "manager"), ("n3", "manager"), ("n4", "worker")]
    assert (sorted(world["consul"]), world["ring"]) == (BLUE.hosts, BLUE.hosts)
    for name, host in world["hosts"].items():
        if name in BLUE.hosts:
            assert (host["power"], host["target"], host["disk"]["marker"]["state"]) == ("on", "default", "claimed"), (
                name
            )
        elif host["disk"]:
            assert (host["disk"]["node"], host["disk"]["engine"]) == (None, None), name


def test_a_killed_run_that_finished_a_reinstall_loses_no_output(walks: Callable[[str], Walk], tmp_path: Path) -> None:
    cut_short(walks("reinstall"), "n4 DockerEngine begins", "engine", tmp_path / "cut")


def test_a_join_that_was_killed_and_taken_back(walks: Callable[[str], Walk], tmp_path: Path) -> None:
    walker = take_back(walks("join"), "n5 is in the swarm", tmp_path / "cut")
    assert walker.world["hosts"]["n5"]["disk"]["marker"]["state"] == "released"


@pytest.mark.full
@pytest.mark.job
@pytest.mark.parametrize(
    ("change", "part"),
    [(change, part) for change in ("join", "removal", "demotion", "reinstall") for part in parts(change)],
)
def test_every_boundary_of_a_change_that_is_taken_back(
    walks: Callable[[str], Walk], tmp_path: Path, change: str, part: int
) -> None:
    failed = {}
    for boundary in walks(change).boundaries[part :: len(parts(change))]:
        try:
            take_back(walks(change), boundary, tmp_path / "cut")
        except AssertionError as error:
            failed[boundary] = str(error)[-2000:]
        print(f"{change}: taken back at: {boundary}: {'failed' if boundary in failed else 'converged'}", flush=True)
        shutil.rmtree(tmp_path / "cut", ignore_errors=True)
    assert not failed, json.dumps(failed, indent=1)


def test_an_install_that_was_killed_together_with_the_disk(walks: Callable[[str], Walk], tmp_path: Path) -> None:
    """What docs/recovery.md says to do without the folder `.metalswarm`."""
    walker = walks("join").before.copy(tmp_path / "cut")
    walker.want(CHANGES["join"])
    walker.up(KILL_AT="n5 HostReady begins", KILL="engine").expect(ok=False)
    unlock(walker.project)
    shutil.rmtree(walker.project.folder / ".metalswarm")
    assert "n5: is running without our ownership marker" in walker.up().expect(ok=False).output
    world = walker.world
    world["hosts"]["n5"]["power"] = "off"
    (walker.project.folder / "world.json").write_text(json.dumps(world))
    walker.up().expect()
    assert "n5" in {node["host"] for node in walker.world["nodes"].values()}


@pytest.mark.full
@pytest.mark.parametrize("number", range(10))
def test_new_seeds_of_each_commit(walks: Callable[[str], Walk], tmp_path: Path, number: int) -> None:
    head = subprocess.run(["git", "rev-parse", "--short", "HEAD"], cwd=CHECKOUT, capture_output=True, text=True)
    kill_at_random(walks, tmp_path / "cut", f"{head.stdout.strip()}-{number}")


@pytest.mark.full
@pytest.mark.job
@pytest.mark.parametrize(
    ("change", "victim", "part"),
    [(change, victim, part) for change in CHANGES for victim in victims(change) for part in parts(change)],
)
def test_every_boundary(walks: Callable[[str], Walk], tmp_path: Path, change: str, victim: str, part: int) -> None:
    failed = {}
    for boundary in walks(change).boundaries[part :: len(parts(change))]:
        try:
            cut_short(walks(change), boundary, victim, tmp_path / "cut")
        except AssertionError as error:
            failed[boundary] = str(error)[-2000:]
        ended = "failed" if boundary in failed else "converged"
        print(f"{change}: {victim} killed at: {boundary}: {ended}", flush=True)
        shutil.rmtree(tmp_path / "cut", ignore_errors=True)
    assert not failed, json.dumps(failed, indent=1)
