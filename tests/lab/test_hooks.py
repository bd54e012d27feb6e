"""Hooks and tuning profiles on a small cluster: after ready, after join, before leave, a secret, a failure."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from lab.api import Lab
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "components/internal/fleet.py",
    "providers/hook.py",
    "metalswarm/rollout/hooks.py",
    "metalswarm/host/job.py",
    "metalswarm/host/measure.py",
    "metalswarm/settings/models/tuning.py",
)

SECRET = "hook-s3cret-7319"
LOG = "/var/tmp/hooks"
"""On each host; every hook adds a line."""


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab() as lab:
        yield lab


@pytest.fixture(scope="module")
def here(lab: Lab) -> Path:
    """Name the file on this machine that hooks with `here` write."""
    return lab.spec.directory / "here"


@pytest.fixture(scope="module")
def stack(lab: Lab, here: Path, pulumi_bin: Path) -> LabStack:
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    stack.project.environment["METALSWARM_HOOK_TOKEN"] = SECRET
    stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}}
    pool = {"cluster": "blue", "generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {
        "core": {**pool, "hosts": ["n1"]},
        "web": {**pool, "hosts": ["n2", "n3"]},
        "spare": {"purpose": "free", "hosts": [], "generation": 1, "on_destroy": "off"},
    }
    docker = "[ ! -e /var/lib/docker ] || echo 'too late'"
    node = "docker info --format '{{.Swarm.LocalNodeState}}'"
    stack.fleet["hooks"] = {
        "burn-in": {"after": "ready", "run": [docker, f"echo tested >>{LOG}"], "drain": True},
    }
    stack.fleet["pools"]["web"]["hooks"] = {
        "agent": {
            "after": "join",
            "run": [f"echo joined $({node}) >>{LOG}", "install -m 600 /dev/stdin /root/token"],
            "update": f"echo updated >>{LOG}",
            "delete": f"echo removed $({node}) >>{LOG}",
            "stdin": "token",
        },
        "balancer": {"before": "leave", "run": f"echo $METALSWARM_HOST $METALSWARM_ADDRESS >>{here}", "here": True},
    }
    return stack


def hooks(stack: LabStack, outcome: Any) -> list[tuple[str, str]]:
    """List the operations on hooks."""
    return sorted((operation, name) for operation, link, name in stack.links(outcome) if link == "Hook")


def ran(stack: LabStack, host: str) -> list[str]:
    return stack.ssh(host, f"cat {LOG}").splitlines()


def test_hosts_are_tested_before_they_join_and_get_a_secret_after(stack: LabStack) -> None:
    shown = stack.preview().expect().output
    assert "hook burn-in runs after ready: n1, n2, n3" in shown
    assert "hook agent runs after join: n2, n3" in shown
    stack.up().expect()
    assert ran(stack, "n1") == ["tested"]
    assert ran(stack, "n2") == ran(stack, "n3") == ["tested", "joined active"]
    assert stack.ssh("n2", "cat /root/token; stat -c %a /root/token") == f"{SECRET}600"
    assert SECRET not in stack.project.state_text() + "".join(stack.said)
    assert stack.readable_by_all("n2", [SECRET]) == []
    assert set(stack.up().expect().changes) == {"same"}


def test_a_changed_hook_runs_its_update_and_a_drained_one_takes_turns(stack: LabStack) -> None:
    stack.fleet["hooks"]["burn-in"]["run"] = f"echo tested again >>{LOG}"
    stack.fleet["pools"]["web"]["hooks"]["agent"]["run"] = "another version"
    shown = stack.preview().expect().output
    assert "hook burn-in runs after ready; drained in turn: n1, then n2, then n3" in shown
    assert "hook agent runs after join: n2, n3" in shown
    outcome = stack.up().expect()
    assert hooks(stack, outcome) == [
        ("update", name) for name in ("n1.burn-in", "n2.agent", "n2.burn-in", "n3.agent", "n3.burn-in")
    ]
    for host in ("n2", "n3"):
        assert ran(stack, host)[2:] in (["tested again", "updated"], ["updated", "tested again"])
        assert f"{host}: draining: hook burn-in" in outcome.output
    assert {node["availability"] for node in stack.swarm_nodes().values()} == {"active"}


def test_a_failed_hook_stops_its_host_and_the_next_run_repeats_it(stack: LabStack) -> None:
    hook = {"after": "ready", "run": ["echo no license left", f"test -e {LOG}.license"]}
    stack.fleet["pools"]["web"]["hooks"]["license"] = hook
    stack.ssh("n3", f"touch {LOG}.license")
    outcome = stack.up().expect(ok=False)
    assert "hook-license failed" in outcome.output
    assert "no license left" in outcome.output
    assert "n2: stopped at hook license; its other resources were skipped" in outcome.output
    assert "Traceback" not in outcome.output
    stack.ssh("n2", f"touch {LOG}.license")
    assert hooks(stack, stack.up().expect()) == [("create", "n2.license")]


def test_a_profile_tunes_hosts_and_is_taken_back(stack: LabStack) -> None:
    """The kernel settings are those of the network namespace; a virtual server shares all others with this machine."""
    key = "net.ipv4.tcp_slow_start_after_idle"
    log = "docker info --format '{{.LoggingDriver}}'"
    stack.up().expect()
    before = stack.metalswarm("measure", "n2", "n3", "--stack", "dev")
    assert before.returncode == 0, before.stderr
    stack.fleet["tuning"] = {"busy": {"sysctl": {key: 0}, "daemon": {"log-driver": "journald"}}}
    stack.fleet["pools"]["web"]["tuning"] = "busy"
    shown = stack.preview().expect().output
    assert "Docker Engine restarts (daemon.json: log-driver); drained in turn: n2, then n3" in shown
    assert "hook tuning runs after ready: n2, n3" in shown
    stack.up().expect()
    assert stack.ssh("n2", f"sysctl -n {key}; cat /etc/sysctl.d/90-metalswarm.conf; {log}") == f"0\n{key} = 0\njournald"
    after = stack.metalswarm("measure", "n2", "n3", "--stack", "dev")
    assert after.stdout.count("(was ") == 6, after.stdout + after.stderr

    del stack.fleet["pools"]["web"]["tuning"]
    stack.up().expect()
    assert stack.ssh("n2", f"sysctl -n {key}; test ! -e /etc/sysctl.d/90-metalswarm.conf; {log}") == "1\nlocal"


def test_hooks_run_before_a_host_leaves_and_a_dead_one_leaves_without_them(
    stack: LabStack, lab: Lab, here: Path
) -> None:
    stack.move("n2", "spare")
    lab.host("n3").kill()
    stack.fleet["pools"]["web"]["hosts"] = []
    stack.fleet["pools"].pop("web")
    shown = stack.preview().expect().output
    assert "hook agent runs before leave: n2, n3" in shown
    assert "hook balancer runs on this machine before leave: n2, n3" in shown
    stack.up().expect()
    assert ran(stack, "n2")[-1] == "removed active", "it was in the swarm still"
    assert sorted(here.read_text().splitlines()) == [f"{host} {stack.address(host)}" for host in ("n2", "n3")]
    assert set(stack.swarm_nodes()) == {"n1"}
