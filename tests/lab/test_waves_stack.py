"""Rolling changes by the real program: shown in a preview, carried out one worker at a time."""

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from lab.api import Lab
from lab.mirror import CONSUL_VERSION
from metalswarm.pki.authority import BOTH, Authority
from tests.lab.actions import report_of
from tests.lab.labs import small_lab
from tests.lab.rolling import BOOT, WORKERS, asked, offer_newer, sampled, seen
from tests.lab.stack import IMAGE, SEED, LabStack, busybox_image, replicated_service
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/rollout", "metalswarm/cluster")

STARTS = "systemctl show --value --property=ExecMainStartTimestampMonotonic docker.service consul.service"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab() as lab:
        yield lab


@pytest.fixture(scope="module")
def stack(lab: Lab, pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> LabStack:
    """Make a cluster with one manager, and two workers in a pool of their own."""
    stack = LabStack(tmp_path_factory.mktemp("stack") / "project", pulumi_bin, lab)
    stack.fleet["clusters"]["blue"] |= {
        "managers": ["n1"],
        "consul": {"datacenter": "dc1"},
        "manager": {"driver": "none"},
    }
    swarm = {"purpose": "swarm", "cluster": "blue", "generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {"core": {**swarm, "hosts": ["n1"]}, "web": {**swarm, "hosts": WORKERS}}
    stack.fleet.pop("hosts", None)
    stack.up().expect()
    return stack


def age_certificate(stack: LabStack, host: str) -> None:
    """Put a certificate of the same key and authority there that ends in ten days."""
    folder = "/etc/consul.d/tls"
    csr = stack.ssh(host, f"openssl req -new -key {folder}/key.pem -subj /CN=client.dc1.consul")
    names = ["client.dc1.consul", "localhost"]
    authority = Authority.of(base64.b64decode(SEED), "blue", 1)
    pem = authority.sign(csr + "\n", names=names, addresses=["127.0.0.1"], usages=BOTH, days=10)
    stack.ssh(host, f"cat >{folder}/cert.pem <<'END'\n{pem}END\n")


def test_engine_consul_certificate_and_reboot_in_one_edit(stack: LabStack, tmp_path: Path) -> None:
    image = busybox_image(tmp_path)
    for name in WORKERS:
        stack.load_image(name, image)
    age_certificate(stack, "n3")
    refreshed = stack.refresh().expect()
    assert refreshed.changes.get("update") == 1, refreshed.output

    stack.fleet["docker"]["daemon"]["log-opts"] = {"max-size": "5m"}
    stack.fleet["consul"]["version"] = f"{CONSUL_VERSION}+1"
    stack.fleet["pools"]["web"]["reboot"] = "6.1.0-30"
    preview = stack.preview().expect()
    assert tuple(report_of(preview).lines) == (
        "Docker Engine restarts (daemon.json: log-driver, log-opts); drained in turn: n1, then n2, then n3",
        "the host reboots (6.1.0-30), in the same drain: n2, n3",
        f"the Consul agent restarts ({CONSUL_VERSION} to {CONSUL_VERSION}+1); drained in turn: n1, then n2, then n3",
        "n3 is updated in place (new certificate)",
    )
    assert "replace" not in preview.changes, preview.output

    boots, starts = seen(stack, BOOT), seen(stack, STARTS)
    with replicated_service(stack, replicas=1), sampled(stack) as samples:
        stack.up().expect()
        assert samples.running[-1] == 1
    assert max(map(len, samples.away)) == 1, samples.away
    assert set().union(*samples.away) == set(WORKERS)
    now = seen(stack, BOOT)
    assert {name for name in now if now[name] != boots[name]} == set(WORKERS), "the pool with the label, and only it"
    after = seen(stack, STARTS)
    assert all(set(starts[name].split()).isdisjoint(after[name].split()) for name in starts)
    end = stack.ssh("n3", "openssl x509 -noout -checkend 8640000 -in /etc/consul.d/tls/cert.pem")
    assert "will not expire" in end
    assert {node["availability"] for node in stack.swarm_nodes().values()} == {"active"}
    assert set(stack.up().expect().changes) == {"same"}
    assert set(stack.refresh("--expect-no-changes").expect().changes) == {"same"}
    assert seen(stack, BOOT) == now


@contextmanager
def crowded_service(stack: LabStack, host: str) -> Iterator[None]:
    """Run a service whose two replicas are on one worker, though both workers may run them."""
    node = stack.swarm_nodes()[host]["id"]
    command = ["/bin/busybox", "sh", "-c", "trap exit TERM; while :; do sleep 1; done"]

    def spec(**placement: object) -> dict[str, object]:
        template = {"ContainerSpec": {"Image": IMAGE, "Command": command}, "Placement": placement}
        return {"Name": "crowded", "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": 2}}}

    def on_host() -> bool:
        tasks = stack.docker("/tasks", params={"filters": json.dumps({"service": ["crowded"]})})
        return [task["NodeID"] for task in tasks if task["Status"]["State"] == "running"] == [node, node]

    other = next(one for name, one in stack.swarm_nodes().items() if name in WORKERS and name != host)
    stack.ssh("n1", f"docker node update --availability pause {other['id']}")
    stack.docker("/services/create", method="POST", json=spec(Constraints=["node.role==worker"]))
    try:
        wait_for(f"both replicas run on {host}", on_host, seconds=60)
        stack.ssh("n1", f"docker node update --availability active {other['id']}")
        yield
    finally:
        stack.docker("/services/crowded", method="DELETE")


def test_services_stay_available_if_their_hosts_are_in_two_pools(stack: LabStack, tmp_path: Path) -> None:
    image = busybox_image(tmp_path)
    for name in WORKERS:
        stack.load_image(name, image)
    pool = stack.fleet["pools"]["web"]
    stack.fleet["pools"] |= {"web": {**pool, "hosts": ["n2"]}, "shop": {**pool, "hosts": ["n3"]}}
    stack.up().expect()
    stack.fleet["docker"]["daemon"]["log-opts"] = {"max-size": "6m"}
    starts = seen(stack, STARTS)
    with (
        replicated_service(stack, replicas=2) as addresses,
        crowded_service(stack, "n3"),
        sampled(stack, service="crowded") as samples,
        asked(addresses) as failed,
    ):
        outcome = stack.up().expect()
    assert not failed, outcome.output
    assert min(samples.running) >= 1, samples.running
    after = seen(stack, STARTS)
    assert all(starts[name].split()[0] != after[name].split()[0] for name in starts), "each engine was restarted"
    stack.fleet["pools"] = {"core": stack.fleet["pools"]["core"], "web": {**pool, "hosts": WORKERS}}
    stack.up().expect()


def test_another_version_of_the_engine_is_installed_in_waves(stack: LabStack, lab: Lab) -> None:
    # Afterwards the package is on hold, and the running engine is the new one.
    version, was = offer_newer(lab, "docker.io", "+lab1"), stack.fleet["docker"]["version"]
    stack.fleet["docker"]["version"] = "*+lab1"
    preview = stack.preview().expect()
    assert f"Docker Engine restarts (version: {was} to *+lab1); drained in turn: n1, then n2, then n3" in preview.output
    assert "replace" not in preview.changes, preview.output
    starts, boots = seen(stack, STARTS), seen(stack, BOOT)
    with replicated_service(stack, replicas=1), sampled(stack) as samples:
        stack.up().expect()
        assert samples.running[-1] == 1
    assert max(map(len, samples.away)) == 1, samples.away
    assert set(seen(stack, "dpkg-query -W -f '${Version}' docker.io").values()) == {version}
    assert set(seen(stack, "apt-mark showhold").values()) == {"docker.io"}
    after = seen(stack, STARTS)
    assert all(starts[name].split()[0] != after[name].split()[0] for name in starts), "each engine was restarted"
    assert seen(stack, BOOT) == boots
    assert {node["availability"] for node in stack.swarm_nodes().values()} == {"active"}
    assert set(stack.up().expect().changes) == {"same"}


def test_a_pool_is_reinstalled_one_host_after_the_other(stack: LabStack) -> None:
    stack.fleet["pools"]["web"]["generation"] = 2
    preview = stack.preview().expect()
    assert "the host is reinstalled; drained in turn: n2, then n3" in preview.output, preview.output
    machines = seen(stack, "cat /etc/machine-id")
    with sampled(stack, service=None) as samples:
        stack.up().expect()
    assert max(map(len, samples.away)) == 1, samples.away
    now = seen(stack, "cat /etc/machine-id")
    assert {name for name in now if now[name] != machines[name]} == set(WORKERS)
    boots = seen(stack, BOOT)
    assert set(stack.up().expect().changes) == {"same"}
    assert seen(stack, BOOT) == boots, "a host that was just installed counts as rebooted"
