"""State, inventory and stack file of a cluster of ours are gone; what is on its hosts brings it back as it runs."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab.api import Lab
from tests.lab.backups import says
from tests.lab.handmade import AdoptedStack, HandMade
from tests.lab.internet import public_address
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.two_pools import two_pools

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/commands/adopt", "metalswarm/cli/adopt.py", "metalswarm/features/private_network")

UNITS = ("docker.service", "consul.service", "stackengine.service")


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab() as lab:
        yield lab


def certificates(hosts: HandMade) -> list[str]:
    files = "/etc/docker/metalswarm/*.pem /etc/consul.d/tls/*.pem"
    return [hosts.ssh(host, f"sha256sum {files}") for host in hosts.hosts]


def test_a_cluster_of_ours_comes_back_and_nothing_restarts(
    lab: Lab, pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    before = LabStack(tmp_path_factory.mktemp("before") / "project", pulumi_bin, lab)
    cluster = before.fleet["clusters"]["blue"]
    cluster["managers"] = cluster["manager"]["nodes"] = ["n1"]
    before.fleet["pools"] = {
        "core": {"cluster": "blue", "hosts": ["n1"], "generation": 1},
        "web": {"cluster": "blue", "hosts": ["n2"], "generation": 1, "labels": {"tier": "web"}},
    }
    before.up().expect()
    hosts = HandMade(lab, ["n1"], ["n2"])

    def running() -> dict[str, Any]:
        return {
            "processes": hosts.processes(*UNITS),
            "certificates": certificates(hosts),
            "nodes": {name: node["Spec"] for name, node in hosts.nodes().items()},
            "installs": [lab.host(name).status().installs for name in hosts.hosts],
        }

    untouched = running()

    # The state alone is lost: the commands of docs/failures/lost-state.md.
    shutil.rmtree(before.project.state / ".pulumi")
    before.project.run("stack", "init", "dev").expect()
    assert set(before.preview().expect().changes) == {"create"}
    assert set(before.up().expect().changes) == {"create"}
    assert running() == untouched
    assert set(before.up().expect().changes) == {"same"}

    # The settings are lost too.
    consul = before.fleet["consul"]["url"]
    after = AdoptedStack(tmp_path_factory.mktemp("after") / "project", pulumi_bin, lab, before.project.environment)
    bmcs = tmp_path_factory.mktemp("bmcs") / "bmcs.yaml"
    bmcs.write_text(yaml.safe_dump(before.inventory))
    said = after.adopt(
        "n1", f"--inventory={bmcs}", f"--consul-url={consul}", f"--manager-url={cluster['manager']['url']}"
    )
    assert "of this stack: 1 managers, 1 workers" in said
    assert "To do:" not in said
    fleet = after.fleet()
    assert fleet["hosts"] == {
        "n1": {"generation": 1},
        "n2": {"generation": 1, "labels": {"tier": "web"}},
    }
    assert fleet["clusters"]["blue"]["consul"] == {"datacenter": "dc1", "servers": ["n1"]}
    after.init()
    assert set(after.project.preview().expect().changes) == {"create"}
    outcome = after.project.up().expect()
    assert after.replaced(outcome) == []
    assert running() == untouched
    assert set(after.project.up().expect().changes) == {"same"}
    done = after.command("status", "--stack", "dev")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.job("public")
def test_a_cluster_on_public_addresses_is_not_taken_for_a_new_one(pulumi_bin: Path) -> None:
    """It runs without a private network, as those of release 0.6 do. Docker is stopped on its worker."""
    with small_lab(hosts=2, routed=True) as lab:
        stack = two_pools(lab, pulumi_bin)
        cluster = stack.fleet["clusters"]["blue"]
        del stack.fleet["pools"]["n3"]
        for name, host in stack.inventory["hosts"].items():
            host |= {"address": public_address(lab.spec, name), "ssh": {"address": host["address"]}}
        cluster["private_network"] = False
        stack.up().expect()
        del cluster["private_network"]
        assert set(stack.preview().expect().changes) == {"same"}

        def running() -> list[str]:
            shown = "cat /etc/machine-id /etc/metalswarm-ports/list; ls -d /etc/metal*; systemctl show -p InvocationID"
            return [stack.ssh("n1", f"{shown} consul docker"), stack.ssh("n2", f"{shown} consul")]

        stack.ssh("n2", "systemctl stop docker.socket docker.service")
        untouched = running()
        shutil.rmtree(stack.project.state / ".pulumi")
        stack.project.run("stack", "init", "dev").expect()
        refused = stack.up()
        for host in ("n1", "n2"):
            errors = [one["message"] for one in refused.diagnostics("error") if one.get("urn", "").endswith(host)]
            assert "`clusters.blue.private_network: false`" in "".join(errors), refused.output
        assert running() == untouched

        cluster["private_network"] = False
        stack.up().expect()
        assert running() == untouched
        says(stack, "status")
