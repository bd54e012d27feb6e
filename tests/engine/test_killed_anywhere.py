"""Engine, provider server or program killed at each step boundary of a change: the next `up` converges.

The engine, the provider server, the provider classes and every decision are the real ones; metal, engines, Consul and
swarm are a file (`tests/engine/fakemetal`). The engine writes its state only at the end of a run, so after a killed one
the next run begins with the state from before. Every boundary is replayed in one process (`fakemetal/replay.py`). Each
pair of change and victim is also killed for real; with METALSWARM_TEST_KILLS=all, at every boundary, which takes hours.
"""

import json
import os
import random
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from tests.engine.fakemetal.changes import BLUE, CHANGES, TAKEN_BACK, Cluster, check, check_members, victims
from tests.engine.fakemetal.stack import create_stack, lasting_inputs
from tests.engine.project import CHECKOUT, Outcome, Project
from tests.unit.small_fleet import write_inventory
from tests.waiting import gone, wait_for

pytestmark = [pytest.mark.engine]


def sample(walk: Walk, victim: str) -> list[str]:
    """Choose the boundaries for real kills. Each commit gets others."""
    if os.environ.get("METALSWARM_TEST_KILLS") == "all":
        return walk.boundaries
    head = subprocess.run(["git", "rev-parse", "--short", "HEAD"], cwd=CHECKOUT, capture_output=True, text=True)
    return random.Random(f"{head.stdout} {walk.change} {victim}").sample(walk.boundaries, 2)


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
        present = {f"{each['type'].rpartition(':')[2]} {each['id']}" for each in found}
        return {each["urn"]: (each["id"], lasting_inputs(each["inputs"], present), each["outputs"]) for each in found}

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
        check(found.world, change)
        return found

    return walk


def unlock(project: Project) -> None:
    """What docs/failures/recovery.md says to do after a `kill -9` of the engine."""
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
    check(walker.world, walk.change)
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
    check_members(walker.world)
    again = walker.up().expect()
    assert set(again.changes) == {"same"}
    assert "killed" not in again.output
    return walker


def test_a_killed_run_that_finished_a_reinstall_loses_no_output(walks: Callable[[str], Walk], tmp_path: Path) -> None:
    cut_short(walks("reinstall"), "n4 DockerEngine begins", "engine", tmp_path / "cut")


def test_a_join_that_was_killed_and_taken_back(walks: Callable[[str], Walk], tmp_path: Path) -> None:
    walker = take_back(walks("join"), "n5 is in the swarm", tmp_path / "cut")
    assert walker.world["hosts"]["n5"]["disk"]["marker"]["state"] == "released"


@pytest.mark.full
@pytest.mark.job
@pytest.mark.parametrize("change", TAKEN_BACK)
def test_taken_back(walks: Callable[[str], Walk], tmp_path: Path, change: str) -> None:
    for boundary in sample(walks(change), "taken back"):
        print(f"{change}: taken back at: {boundary}", flush=True)
        take_back(walks(change), boundary, tmp_path / "cut")
        shutil.rmtree(tmp_path / "cut")


def test_an_install_that_was_killed_together_with_the_disk(walks: Callable[[str], Walk], tmp_path: Path) -> None:
    """What docs/failures/recovery.md says to do without the folder `.metalswarm`."""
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
@pytest.mark.job
@pytest.mark.parametrize("change", CHANGES)
def test_every_victim(walks: Callable[[str], Walk], tmp_path: Path, change: str) -> None:
    for victim in victims(change):
        for boundary in sample(walks(change), victim):
            print(f"{change}: {victim} killed at: {boundary}", flush=True)
            shutil.rmtree(tmp_path / "cut", ignore_errors=True)
            walker = cut_short(walks(change), boundary, victim, tmp_path / "cut")
        assert set(walker.up().expect().changes) == {"same"}


@pytest.mark.full
@pytest.mark.job
@pytest.mark.parametrize("change", CHANGES)
def test_every_boundary(walks: Callable[[str], Walk], change: str) -> None:
    """The replay must pass the same boundaries as the real engine, and end with the same resources."""
    argv = [sys.executable, "-m", "tests.engine.fakemetal.replay", change]
    replayed = json.loads(subprocess.check_output(argv, cwd=CHECKOUT, timeout=1800))
    assert replayed["boundaries"] == walks(change).boundaries
    assert replayed["resources"] == sorted(" ".join(urn.split(":")[-3::2]) for urn in walks(change).chains)
