"""All servers of a cluster are lost: the steps of docs/recovery.md bring it back from its backups."""

from __future__ import annotations

import base64
import copy

import pytest

from metalswarm.backup.backup import BackupKind, read_label
from tests.lab import snapshot
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.root, pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/backup", "metalswarm/cli/backup.py", "metalswarm/cli/restore.py")

HOSTS = ["n1", "n2", "n3", "n4", "n5"]

stack = snapshot.stack


def test_a_cluster_comes_back_from_its_backups(stack: LabStack) -> None:
    content = {"Name": "page", "Data": base64.b64encode(b"hello").decode()}
    stack.docker("/configs/create", method="POST", json=content)
    done = stack.metalswarm("backup", "blue", "--stack", "dev")
    assert done.returncode == 0, done.stderr
    files = done.stdout.split()
    labels = {read_label((stack.project.folder / file).read_bytes()): file for file in files}
    (host,) = [label.host for label in labels if label.kind is BackupKind.SWARM]

    for name in HOSTS:
        stack.lab.host(name).kill()
        stack.inventory["hosts"][name]["blank"] = True
    stack.project.run("stack", "rm", "--force", "--preserve-config", "--yes", "dev").expect()
    stack.project.run("stack", "init", "dev").expect()
    for name in HOSTS:
        (stack.project.folder / ".metalswarm/ledger/metalswarm.dev" / f"{name}.json").unlink()
    wanted = copy.deepcopy(stack.fleet)
    for pool in ("core", "web"):
        wanted["pools"][pool]["generation"] = 2
    stack.fleet = copy.deepcopy(wanted)
    cluster = stack.fleet["clusters"]["blue"]
    cluster["managers"] = cluster["manager"]["nodes"] = [host]
    stack.fleet["pools"]["core"]["hosts"], stack.fleet["pools"]["web"]["hosts"] = [host], []
    stack.up().expect()
    assert list(stack.swarm_nodes(host)) == [host]

    for label in sorted(labels, key=lambda label: label.kind):
        done = stack.metalswarm("restore", "blue", labels[label], "--yes", "--stack", "dev")
        assert done.returncode == 0, done.stderr
    assert [config["Spec"]["Name"] for config in stack.docker("/configs", host=host)] == ["page"]

    stack.fleet = wanted
    outcome = stack.up("--refresh").expect()
    # Old Consul servers that boot can become voters. The restored one loses its quorum when they are erased.
    for name in set(HOSTS) - {host}:
        assert f"{name}: is off and declared blank" in outcome.output
    assert [config["Spec"]["Name"] for config in stack.docker("/configs")] == ["page"]

    def whole() -> bool:
        nodes = stack.docker("/nodes")
        states = sorted((node["Description"]["Hostname"], node["Status"]["State"]) for node in nodes)
        return states == [(name, "ready") for name in HOSTS]

    wait_for("each host is a node once", whole)
    assert set(stack.up().expect().changes) == {"same"}
