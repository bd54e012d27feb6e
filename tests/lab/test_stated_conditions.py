"""Stuck replicas, stated conditions and a lost overlay, on real Docker. Files in its volume decide a health check."""

import json
import shlex
from pathlib import Path
from typing import Any

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.test_min_replicas import DATA, FILE, HOSTS
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/swarm/health", "metalswarm/commands/status/overlay.py", "metalswarm/features/oom_protection")

DECISION = "metalswarm.decision: there is no primary\nmetalswarm.next: run `rm /data/stalled /data/says`\n"
CONTAINER = "$(docker ps -qf name=data_db)"


def status(stack: LabStack) -> dict[str, Any]:
    return json.loads(stack.metalswarm("status", "--stack", "dev", "--json", timeout=300).stdout)


def test_status_and_updates_name_the_cause(pulumi_bin: Path) -> None:
    with small_lab(hosts=3) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        check = "test: cat /data/says 2>/dev/null; test ! -e /data/stalled, interval: 1s"
        file = FILE.replace("test: test ! -e /data/stalled, interval: 1s", check)
        (stack.project.folder / "data.yml").write_text(file)
        data = {"files": "data.yml", "environment": {"V": "1"}}
        stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}, "stacks": {"data": data}}
        stack.fleet["pools"] = {"all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": [*HOSTS]}}
        stack.fleet["deadlines"] |= {"stall": 25}
        stack.up().expect()
        assert stack.ssh("n2", "systemctl show --property=OOMScoreAdjust --value consul") == "-500"

        stack.ssh("n3", f"touch {DATA}/stalled; docker kill {CONTAINER}")
        wait_for("the replica starts again", lambda: bool(stack.ssh("n3", "docker ps -qf health=starting")))
        starting = stack.ssh("n3", "docker ps -qf health=starting")
        data["environment"] = {"V": "2"}
        assert "data_db made no progress" in stack.up().expect(ok=False).output
        assert stack.ssh("n3", "docker ps -qf health=starting") == starting
        found = status(stack)
        assert "its task on n3 has been starting for" in found["services"][0]
        assert all(host["good"] for host in found["hosts"].values())

        send = "timeout 600 sh -c 'while :; do ping -q -c 20 -A -s 60000 -W 1 tasks.db; sleep 1; done'"
        stack.ssh("n3", f"docker exec --detach {CONTAINER} {send}")
        assert "does not advance" not in status(stack)["services"][0]

        stack.ssh("n2", "iptables -I INPUT -p udp --dport 4789 -j DROP")
        found = status(stack)
        assert [name for name, host in found["hosts"].items() if not host["good"]] == ["n2"]
        assert found["next_step"].startswith("run `metalswarm doctor --stack dev n2`")
        stack.ssh("n2", "iptables -D INPUT -p udp --dport 4789 -j DROP")

        stack.ssh("n3", f"printf %s {shlex.quote(DECISION)} >{DATA}/says")
        wait_for("the check has run", lambda: "no primary" in stack.ssh("n3", f"docker inspect {CONTAINER}"))
        found = status(stack)
        assert "on n3, a person must decide: there is no primary" in found["services"][0]
        _, *command = shlex.split(found["next_step"].split("`")[1])
        assert stack.metalswarm(*command).returncode == 0
        wait_for("the replica is healthy", lambda: stack.ssh("n3", "docker ps -qf health=healthy") == starting)
