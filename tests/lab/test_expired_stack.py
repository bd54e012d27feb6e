"""A cluster with three managers that nobody has updated for a long time."""

import base64
import json
import re
import shlex
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from metalswarm.docker.spec import STARTED
from metalswarm.pki.authority import Authority
from tests.lab import snapshot
from tests.lab.advice import advice_of, parts_of
from tests.lab.stack import SEED, LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/pki", "metalswarm/consul/renew.py", "metalswarm/rollout")

stack = snapshot.stack

HOSTS = ("n1", "n2", "n3", "n4", "n5")
FILES = {"docker": ("/etc/docker/metalswarm/cert.pem", 365), "consul": ("/etc/consul.d/tls/cert.pem", 730)}
RENEW = [("pulumi up --refresh",)]


def age(stack: LabStack, host: str, unit: str, days: int) -> None:
    """Restart a service with its certificate as it would be `days` after its signing."""
    path, validity = FILES[unit]
    old = stack.ssh(host, f"cat {path}")
    authority = Authority.of(base64.b64decode(SEED), "blue")
    new = authority.renew(old, days=validity, now=datetime.now(UTC) - timedelta(days=days))
    stack.ssh(host, f"printf %s {shlex.quote(new)} >{path}")
    if unit == "docker":
        was, now = (
            x509.load_pem_x509_certificate(pem.encode()).fingerprint(hashes.SHA256()).hex() for pem in (old, new)
        )
        stack.ssh(host, f"sed -i s/{was}/{now}/ {STARTED}")
    stack.ssh(host, f"systemctl restart {unit}")


def age_state(stack: LabStack) -> None:
    """Give the state the dates that it would have after that time."""
    file = stack.project.folder / "state.json"
    stack.project.run("stack", "export", "--stack", "dev", "--file", str(file)).expect()
    past = (datetime.now(UTC) - timedelta(days=5)).isoformat()
    text, count = re.subn(r'("not_after": ")[^"]+', rf"\g<1>{past}", file.read_text())
    assert count == 2 * len(HOSTS)
    file.write_text(text)
    stack.project.run("stack", "import", "--stack", "dev", "--file", str(file)).expect()


def await_swarm(stack: LabStack) -> None:
    command = "docker node ls --format '{{.Status}} {{.Availability}} {{.ManagerStatus}}'"

    def is_whole() -> bool:
        listed = stack.ssh("n1", command, check=False)
        return listed.count("Ready Active") == len(HOSTS) and listed.count(" Reachable") == 2

    wait_for("all nodes are ready and active", is_whole, seconds=120, interval=1)


def status(stack: LabStack) -> dict[str, Any]:
    return json.loads(stack.metalswarm("status", "--json", "--stack", "dev").stdout)


def doctor(stack: LabStack, host: str) -> tuple[int, list[str]]:
    done = stack.metalswarm("doctor", host, "--json", "--stack", "dev")
    return done.returncode, [finding["code"] for finding in json.loads(done.stdout)["hosts"][host]["findings"]]


def days_left(stack: LabStack) -> list[int]:
    lines = stack.metalswarm("status", "--prometheus", "--stack", "dev").stdout.splitlines()
    ends = [int(line.split()[-1]) for line in lines if line.startswith("metalswarm_host_certificate_expiry")]
    assert len(ends) == 2 * len(HOSTS)
    return sorted((datetime.fromtimestamp(end, UTC) - datetime.now(UTC)).days for end in ends)


def assert_renews(advice: str) -> None:
    assert parts_of(advice.replace(" --stack dev", "")) == RENEW, advice
    assert "renews the certificates" in advice


@pytest.mark.job("warning")
def test_the_advice_of_the_first_warning_renews_the_certificates(stack: LabStack) -> None:
    age(stack, "n5", "docker", 365 - 90)
    age(stack, "n5", "consul", 730 - 90)
    wait_for("n5 is back", lambda: status(stack)["hosts"]["n5"]["good"], seconds=120)
    done = stack.metalswarm("status", "--stack", "dev")
    told = done.stdout
    assert done.returncode == 1
    for name in ("Docker Engine", "Consul"):
        assert f"n5: the certificate of {name} expires on" in told
    assert_renews(advice_of(told))
    assert doctor(stack, "n5") == (0, ["certificate-expiring"] * 2)
    assert days_left(stack)[:2] == [89, 89]

    stack.up("--refresh").expect()
    assert min(days_left(stack)) > 90


@pytest.mark.parametrize(
    "options",
    [pytest.param(["--refresh"], marks=pytest.mark.job("repair")), pytest.param([], marks=pytest.mark.job("plain"))],
)
def test_one_update_repairs_a_cluster_whose_certificates_have_all_expired(stack: LabStack, options: list[str]) -> None:
    for host in reversed(HOSTS):
        age(stack, host, "docker", 370)
        age(stack, host, "consul", 740)
    await_swarm(stack)
    found = status(stack)
    states = {found["hosts"][host][layer]["state"] for host in HOSTS for layer in ("engine", "consul")}
    assert (found["good"], states) == (False, {"certificate expired"})
    assert_renews(found["next_step"])
    assert doctor(stack, "n1") == (1, ["certificate-expired"] * 2)
    refused = stack.metalswarm("context", "blue", "--stack", "dev")
    assert refused.returncode == 1
    assert "has expired on n1, n2, n3" in refused.stderr
    agents = [stack.ssh(host, "systemctl show -P InvocationID consul") for host in HOSTS]

    if not options:
        age_state(stack)
    stack.up(*options).expect()
    nodes = stack.swarm_nodes().values()
    assert [(node["state"], node["availability"]) for node in nodes] == [("ready", "active")] * len(HOSTS)
    assert [stack.ssh(host, "systemctl show -P InvocationID consul") for host in HOSTS] == agents
    found = status(stack)
    assert found["good"], found
    assert days_left(stack) == [364] * len(HOSTS) + [729] * len(HOSTS)
