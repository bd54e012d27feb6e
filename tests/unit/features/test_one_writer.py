"""The wrapper of runc, with the files and answers of Docker 26.1, and its life on a host."""

import fcntl
import json
import os
import subprocess
from contextlib import nullcontext

import pytest

from metalswarm.docker import runtime
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import HostError, PlanRefused
from metalswarm.features.one_writer.plan import PATH, SCRIPT
from metalswarm.script_files import read_script
from tests.waiting import wait_for

NEW = "new|created|shop_db.1.new"
PROGRAMS = {
    "docker": 'case $* in *id=*) cat "$HOME/own" ;; *) cat "$HOME/listed" ;; esac',
    "logger": 'echo "$*" >>"$HOME/journal"',
    "runc": 'case $3 in state) cat "$HOME/state-$4" ;; *) printf "%s\\n" "$@" >"$HOME/called" ;; esac',
}


def compact(value):
    return json.dumps(value, separators=(",", ":"))


class Engine:
    """A host on which the task shop_db.1.new is created, while shop_db.1.old writes the bound volume shop_data."""

    def __init__(self, home):
        self.home, self.data = home, home / "docker data"
        self.arguments = ["--root", "/run/runc", "--log", f"{home}/log", "create", "--bundle", str(home), "new"]
        self.write("sbin/runc", SCRIPT)
        for name, text in PROGRAMS.items():
            self.write(f"bin/{name}", f"#!/bin/sh\n{text}\n")
        hosts = {"destination": "/etc/hosts", "source": f"{self.data}/containers/new/hosts"}
        self.write("config.json", compact({"mounts": [hosts]}))
        self.write(self.data / "volumes/shop_data/_data.marker", "{}")
        self.create({"Source": "shop_data"})
        self.list(NEW, "old|running|shop_db.1.old")

    def write(self, name, text):
        path, draft = self.home / name, self.home / "draft"
        path.parent.mkdir(parents=True, exist_ok=True)
        draft.write_text(text)
        draft.chmod(0o755)
        draft.replace(path)

    def create(self, *mounts, task="shop_db.1.new", restart="no"):
        settings = {"RestartPolicy": {"Name": restart}, "Mounts": [{"Type": "volume", **mount} for mount in mounts]}
        self.write(self.data / "containers/new/hostconfig.json", compact(settings))
        self.write("own", f"{task}|{','.join(mount['Source'] for mount in mounts)}\n")

    def list(self, *rows):
        self.write("listed", "\n".join(rows))

    def start(self):
        variables = {"PATH": f"{self.home}/sbin:{self.home}/bin:{os.defpath}", "HOME": str(self.home)}
        return subprocess.Popen([self.home / "sbin/runc", *self.arguments], env=variables)

    def starts_at_once(self):
        with self.start() as wrapper:
            journal, called = self.home / "journal", self.home / "called"
            wait_for("it starts or waits", lambda: journal.exists() or wrapper.poll() is not None)
            waits = journal.exists()
            assert called.exists() != waits
            self.list(NEW, "old|exited|shop_db.1.old")
            assert wrapper.wait(60) == 0
        assert called.read_text().splitlines() == self.arguments
        return not waits

    def refusal(self):
        with self.start() as wrapper:
            assert wrapper.wait(60) == 1
        assert not (self.home / "called").exists()
        return json.loads((self.home / "log").read_text())["msg"]


@pytest.fixture
def engine(tmp_path_factory):
    return Engine(tmp_path_factory.mktemp("engine"))


def labelled(volume, label):
    return {"Source": volume, "VolumeOptions": {"Labels": {f"metalswarm.{label}": "true"}}}


@pytest.mark.parametrize(
    ("mounts", "waits"),
    [
        ([{"Source": "shop_data"}], True),
        ([labelled("shop_media", "shared"), {"Source": "shop_data"}], True),
        ([{"Source": "shop_data"}, labelled("shop_media", "shared")], True),
        ([{"Source": "shop_data", "ReadOnly": True}, {"Source": "shop_data"}], True),
        ([{"Source": "shop_data", "ReadOnly": True}], False),
        ([labelled("shop_data", "shared")], False),
        ([labelled("shop_data", "disposable")], False),
        ([{"Source": "not_bound"}], False),
        ([], False),
    ],
)
def test_only_the_writer_of_a_bound_volume_waits(engine, mounts, waits):
    engine.create(*mounts)
    assert engine.starts_at_once() != waits


@pytest.mark.parametrize(
    ("other", "waits"),
    [
        ("old|paused|shop_db.1.old", True),
        ("old|unheard-of|shop_db.1.old", True),
        ("old|exited|shop_db.1.old", False),
        ("old|created|shop_db.1.old", False),
        ("old|running|shop_db.2.old", False),
        ("old|running|shop_db.11.old", False),
    ],
)
def test_it_waits_only_for_a_living_task_of_its_own_slot(engine, other, waits):
    engine.list(NEW, other)
    assert engine.starts_at_once() != waits


def test_it_waits_for_a_task_that_has_just_passed_the_wrapper(engine):
    engine.list(NEW, "old|created|shop_db.1.old")
    engine.write("state-old", '{\n  "status": "created"\n}')
    assert not engine.starts_at_once()


def test_a_command_that_locks_its_volume_does_not_block_the_wrapper(engine):
    engine.write(engine.data / "volumes/shop_data/_data/rows", "")
    engine.list(NEW)
    directory = os.open(engine.data / "volumes/shop_data/_data", os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        assert engine.starts_at_once()
    finally:
        os.close(directory)


def test_a_pinned_service_waits(engine):
    engine.write(engine.data / "volumes/shop_db.pinned/_data.marker", "{}")
    engine.create({"Source": "/srv/db"})
    assert not engine.starts_at_once()


def test_without_the_settings_of_the_container_it_waits(engine):
    engine.create(labelled("shop_data", "shared"))
    (engine.data / "containers/new/hostconfig.json").unlink()
    assert not engine.starts_at_once()


def test_a_container_outside_swarm_does_not_wait(engine):
    engine.create({"Source": "shop_data"}, task="")
    assert engine.starts_at_once()


@pytest.mark.parametrize("case", ["restart policy", "no bound volume", "other program", "other command"])
def test_other_calls_do_not_depend_on_an_answer_of_the_engine(engine, case):
    if case == "restart policy":
        engine.create({"Source": "shop_data"}, task="", restart="unless-stopped")
    elif case == "no bound volume":
        (engine.data / "volumes/shop_data/_data.marker").unlink()
    elif case == "other program":
        engine.write("config.json", compact({"mounts": []}))
    else:
        engine.arguments = ["--root", "/run/runc", "kill", "new", "two words"]
    engine.write("bin/docker", "#!/bin/sh\nexit 1")
    assert engine.starts_at_once()


@pytest.mark.parametrize("answer", ["own", "listed"])
def test_a_silent_engine_is_no_permission(engine, answer):
    (engine.home / answer).unlink()
    assert "Docker Engine did not list its containers" in engine.refusal()


def test_a_task_that_a_later_one_has_replaced_gives_up(engine):
    engine.list("later|running|shop_db.1.later", NEW)
    assert engine.refusal() == "the later task shop_db.1.later already writes the volume shop_data"


def test_the_wait_ends_with_its_cause(engine):
    engine.write("sbin/runc", SCRIPT.replace("seconds=300", "seconds=1"))
    assert engine.refusal().startswith("the task shop_db.1.old still writes the volume shop_data after 1 s")


def test_it_answers_the_probe_of_another_runtime(engine):
    engine.write("config.json", compact({"process": {"args": ["/metalswarm-runtime-probe"]}}))
    assert f"*'{engine.refusal()}'*" in read_script("metalswarm.docker", "runtime.sh")


@pytest.mark.parametrize(
    ("settings", "cure"),
    [
        ({"daemon": {"default-runtime": "crun"}}, "remove `docker.daemon.default-runtime`"),
        ({"keep": True}, "remove `default-runtime` from /etc/docker/daemon.json"),
        ({}, ""),
        ({"daemon": {"default-runtime": "nvidia"}}, ""),
        ({"keep": True, "authority": ""}, ""),
    ],
)
def test_a_runtime_that_bypasses_it_is_refused_unless_the_update_replaces_it(monkeypatch, settings, cure):
    monkeypatch.setattr(runtime, "bypassing_runtime", lambda ssh: "crun")
    spec = EngineSpec(**{"host": "n1", "access": None, "authority": "blue", **settings})
    with pytest.raises(HostError, match=cure) if cure else nullcontext():
        runtime.refuse_bypass(None, spec)


def test_a_running_member_gets_it_without_a_drain_and_keeps_nothing_when_it_leaves(stack, machine):
    machine.remove(PATH)
    del stack.state["HostReady"]["revisions"]["one_writer"]
    assert stack.status().condition == "other settings"
    stack.up({})
    assert "`one_writer` is updated to revision" in stack.lines[0]
    assert (stack.status().ready, machine.events) == (True, [])
    stack.destroy()
    assert machine.read(PATH) is None


def test_another_runc_in_its_place_is_neither_replaced_nor_removed(stack, machine):
    machine.write(PATH, "\x7fELF")
    stack.refresh()
    with pytest.raises(PlanRefused, match=f"mv --no-clobber {PATH} /usr/local/bin/runc"):
        stack.up({})
    stack.destroy()
    assert machine.read(PATH) == b"\x7fELF"
