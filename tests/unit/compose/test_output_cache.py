"""Unchanged Docker stacks start no program, and no change goes unnoticed."""

import os
import subprocess
from functools import partial

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.output_cache import OutputCache, cache_directory
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.compose.projects.program import read_with_compose
from tests.unit.compose.projects import SECRET, SEED, db
from tests.unit.small_fleet import document, small_fleet

pytestmark = pytest.mark.usefixtures("compose_bin")

USES_A = db("command: $A")


@pytest.fixture(autouse=True)
def starts(tmp_path, monkeypatch, compose_bin):
    """Give an empty cache, and the list of all commands that are started."""
    commands = []

    class Counted(subprocess.Popen):
        def __init__(self, command, **options):
            commands.append(command)
            super().__init__(command, **options)

    monkeypatch.setenv("METALSWARM_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(subprocess, "Popen", Counted)
    return commands


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def prepare(root, names, secret=SECRET, seed=SEED, *, compose=True):
    wanted, outputs = document(), OutputCache(seed)
    stack = {"compose": compose, "secrets": {"A": "db"}}
    wanted["clusters"]["blue"]["stacks"] = {name: {"files": f"{name}.yml", **stack} for name in names}
    fleet, normalise = small_fleet(root, wanted), partial(normalise_here, outputs=outputs)
    return prepare_stacks(fleet, "blue", root, {"db": secret}, normalise=normalise, outputs=outputs)


def read(program, folder):
    return str(read_with_compose(str(program), "shop", folder, ["a.yml"], {}, outputs=OutputCache(SEED)).document)


def test_only_an_edited_stack_starts_compose_and_docker_again(tmp_path, starts):
    text = db("command: $A, env_file: .env, configs: [c]") + "configs: {c: {file: ./c}}"
    write(tmp_path, {".env": "B=1", "c": "1", **{f"{name}.yml": text for name in "abc"}})
    first = prepare(tmp_path, "abc")
    starts.clear()
    assert prepare(tmp_path, "abc") == first
    assert [command[1:] for command in starts] == [["--version"]] * 2
    write(tmp_path, {"b.yml": USES_A})
    assert "configs" not in prepare(tmp_path, "abc").normal["b"]
    assert sum("config" in command for command in starts) == 2


@pytest.mark.parametrize(
    ("files", "edited"),
    [
        ({"a.yml": USES_A}, ".env"),
        ({"a.yml": db("env_file: [{path: e, required: false}]")}, "e"),
        ({"a.yml": "x-a: &a [e]\n" + db("env_file: *a"), "e": "A=older"}, "e"),
        ({"a.yml": db("env_file: $F"), ".env": "F=e", "e": "A=older"}, "e"),
        ({"a.yml": "include: [b/b.yml]", "b/b.yml": "include: [../c/c.yml]", "c/c.yml": USES_A}, "c/.env"),
        ({"a.yml": "include: [{path: b.yml, project_directory: c}]", "b.yml": USES_A, "c/.env": ""}, "c/.env"),
        ({"a.yml": "include: [{path: b.yml, env_file: e}]", "b.yml": USES_A, "e": "A=older"}, "e"),
        ({"a.yml": db("extends: {file: b/b.yml, service: db}"), "b/b.yml": db("env_file: e"), "b/e": ""}, "b/e"),
    ],
)
def test_each_file_that_compose_reads_is_an_input(tmp_path, compose_bin, files, edited):
    write(tmp_path, files)
    assert "newer" not in read(compose_bin, tmp_path)
    write(tmp_path, {edited: "A=newer"})
    assert "newer" in read(compose_bin, tmp_path)


@pytest.mark.parametrize("compose", [False, True])
def test_a_secret_is_an_input_and_its_entry_needs_the_seed(tmp_path, compose):
    write(tmp_path, {"a.yml": USES_A})
    prepare(tmp_path, "a", compose=compose)
    entries = [*cache_directory().iterdir()]
    assert entries
    assert not any(SECRET.encode() in file.read_bytes() or file.stat().st_mode & 0o077 for file in entries)
    prepare(tmp_path, "a", seed=b"other", compose=compose)
    assert len([*cache_directory().iterdir()]) == 2 * len(entries)
    assert prepare(tmp_path, "a", "newer", compose=compose).normal["a"]["services"]["db"]["command"] == ["newer"]


def launcher(root, script):
    write(root, {"launcher": f'#!/bin/sh\n[ "$1" = --version ] && exec cat {root}/version\n{script}', "version": "1"})
    (root / "launcher").chmod(0o755)
    return root / "launcher"


def test_a_new_version_behind_the_same_launcher_reads_the_files_again(tmp_path, compose_bin, starts):
    program = launcher(tmp_path, f'exec {compose_bin} "$@"')
    write(tmp_path, {"a.yml": USES_A})
    for version in "112":
        write(tmp_path, {"version": version})
        read(program, tmp_path)
    assert sum("config" in command for command in starts) == 2


def test_an_edit_that_is_made_and_undone_while_compose_runs_is_not_stored(tmp_path, compose_bin):
    program = launcher(tmp_path, f'echo A=newer >.env; {compose_bin} "$@"; echo A=older >.env')
    write(tmp_path, {"a.yml": USES_A, ".env": "A=older\n"})
    assert "newer" in read(program, tmp_path)
    assert not cache_directory().exists()


def test_a_damaged_or_unwritable_cache_only_costs_time_and_old_entries_go(tmp_path, compose_bin, monkeypatch):
    write(tmp_path, {"a.yml": USES_A})
    first = read(compose_bin, tmp_path)
    (entry,) = cache_directory().iterdir()
    entry.write_bytes(entry.read_bytes()[:-1])
    write(cache_directory(), {"old.output": ""})
    os.utime(cache_directory() / "old.output", (0, 0))
    assert read(compose_bin, tmp_path) == first
    assert [*cache_directory().iterdir()] == [entry]
    monkeypatch.setenv("METALSWARM_CACHE", str(tmp_path / "a.yml"))
    assert read(compose_bin, tmp_path) == first
