"""A program with the four components scales a swarm and gives hosts another purpose, on virtual servers."""

import shutil
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import MANAGER_KEY, LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "components/internal/collection.py",
    "components/public",
    "metalswarm/bmc/ipmi/pyghmi_session.py",
    "metalswarm/settings/reading/in_components.py",
)

PROGRAM = """
import metalswarm
import pulumi

hosts = {{
    name: metalswarm.DockerHost(name, generation=1, on_destroy="off", **entry) for name, entry in {hosts}.items()
}}
managers, workers = [hosts["n1"]], [hosts[name] for name in {workers}]
consul = metalswarm.ConsulCluster("blue", servers=managers, clients=workers)
swarm = metalswarm.SwarmCluster("blue", consul=consul, managers=managers, workers=workers, address_pool="172.30.0.0/16")
metalswarm.StackEngine("blue", swarm=swarm, managers=managers, key=pulumi.Config().require_secret("key"))
pulumi.export("nodes", swarm.nodes)
pulumi.export("agents", consul.nodes)
pulumi.export("engine", hosts["n2"].engine_version)
"""
SWARM_STATE = "docker info --format '{{.Swarm.LocalNodeState}}'"
ENGINE_PROCESS = "systemctl show --property MainPID docker"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


def test_a_swarm_grows_and_shrinks_and_a_worker_becomes_a_docker_host(pulumi_bin: Path) -> None:
    with small_lab(hosts=3) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        # The key is then outside the namespace `metalswarm`.
        shutil.rmtree(stack.project.state)
        stack.project.name = "shop"
        stack.project.create("")
        del stack.project.environment["METALSWARM_MANAGER_DEFAULT"]
        stack.project.run("config", "set", "--secret", "--stack", "dev", "key", MANAGER_KEY).expect()
        manager = stack.fleet["clusters"]["blue"]["manager"]
        stack.fleet["clusters"] = {"blue": {"manager": {key: manager[key] for key in ("version", "url", "sha256_url")}}}
        del stack.fleet["inventory"], stack.fleet["pools"]
        bmc = stack.inventory["defaults"]["bmc"]
        entries = {
            name: {**host, "blank": True, "bmc": {**bmc, "address": host["bmc"]}}
            for name, host in stack.inventory["hosts"].items()
        }
        entries["n3"]["bmc"]["driver"] = "pyghmi"

        def up(hosts: list[str], workers: list[str]) -> set[str]:
            """Apply the program, compare its outputs with the hosts, and return the hosts that were changed."""
            stack.project.write(PROGRAM.format(hosts={name: entries[name] for name in hosts}, workers=workers))
            done = stack.up().expect()
            (program,) = [one for one in stack.project.export()["resources"] if one["type"] == "pulumi:pulumi:Stack"]
            nodes, outputs = stack.swarm_nodes(), program["outputs"]
            assert {name: node["state"] for name, node in nodes.items()} == dict.fromkeys(["n1", *workers], "ready")
            assert outputs["nodes"] == {name: node["id"] for name, node in nodes.items()}
            assert outputs["agents"] == {node["Node"]: node["ID"] for node in stack.consul("/v1/catalog/nodes")}
            assert outputs["engine"] == stack.ssh("n2", "docker version --format '{{.Server.Version}}'")
            changed = {name for _, link, name in stack.links(done) if link != "SwarmReady"}
            return changed & entries.keys()

        assert up(["n1", "n2"], workers=["n2"]) == {"n1", "n2"}
        booted = stack.ssh("n2", BOOT_ID)

        assert up(["n1", "n2", "n3"], workers=["n2", "n3"]) == {"n3"}

        # The first worker keeps backups. The others learn of its successor, and their engines keep running.
        engines = [stack.ssh(host, ENGINE_PROCESS) for host in ("n1", "n3")]
        assert up(["n1", "n2", "n3"], workers=["n3"]) == {"n1", "n2", "n3"}
        assert "backup" in stack.said[-2]
        assert [stack.ssh(host, ENGINE_PROCESS) for host in ("n1", "n3")] == engines
        assert (stack.ssh("n2", SWARM_STATE), stack.ssh("n2", BOOT_ID)) == ("inactive", booted)
        status = stack.metalswarm("status", "--stack", "dev")
        assert status.returncode == 0, status.stdout + status.stderr

        assert up(["n1", "n2"], workers=[]) == {"n1", "n3"}
        assert stack.ssh("n1", ENGINE_PROCESS) == engines[0]
        assert MANAGER_KEY not in stack.project.state_text() + "".join(stack.said)

        stack.destroy("--run-program").expect()
        assert stack.project.resources() == {}
