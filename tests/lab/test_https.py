"""`https` comes to a running cluster that has a firewall and no floating address, and leaves it again."""

import json
import re
import shlex
from pathlib import Path

import pytest

from tests.acme import Pebble, always_answering, listens, self_signed, visit
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, warnings
from tests.lab.stand_ins import offer_images

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/https", "metalswarm/compose/generated/proxy.py", "metalswarm/compose/services/routes.py")

WIKI_LABELS = {
    "traefik.enable": "true",
    "traefik.http.routers.wiki.rule": "Host(`wiki.test`)",
    "traefik.http.services.wiki.loadbalancer.server.port": "80",
}


def write_site(stack: LabStack, name: str, labels: dict[str, str]) -> None:
    """Add a Docker stack whose service `web` runs on the worker, and answers with the stack's name."""
    web = {
        "image": "busybox:1.37",
        "command": ["sh", "-c", f"echo {name} >/index.html; exec httpd -f -p 80 -h /"],
        "stop_grace_period": "1s",
        "deploy": {"endpoint_mode": "dnsrr", "labels": labels, "placement": {"constraints": ["node.role == worker"]}},
    }
    (stack.project.folder / f"{name}.yml").write_text(json.dumps({"services": {"web": web}}))
    stack.fleet["clusters"]["blue"].setdefault("stacks", {})[name] = f"{name}.yml"


def containers(stack: LabStack) -> list[str]:
    return [stack.ssh(host, "docker ps -q") for host in ("n1", "n2")]


def test_https_is_added_changed_and_removed(pulumi_bin: Path, tmp_path: Path) -> None:
    with small_lab(hosts=2) as lab, Pebble(tmp_path / "pebble", str(lab.spec.mirror_address)) as pebble:
        offer_images(lab.spec, "traefik")
        stack = LabStack(tmp_path / "project", pulumi_bin, lab)
        stack.fleet["pools"] = {"core": stack.fleet["pools"]["core"] | {"hosts": ["n1", "n2"]}}
        cluster = stack.fleet["clusters"]["blue"]
        cluster |= {"managers": ["n1"], "manager": {"driver": "none"}}
        cluster["firewall"] = {"admins": [str(lab.spec.mirror_address)]}
        write_site(stack, "wiki", WIKI_LABELS)
        stack.up().expect()
        add_https(stack, pebble.start())
        add_domains(stack, pebble)
        remove_https(stack)


def add_https(stack: LabStack, pebble: Pebble) -> None:
    stack.fleet["clusters"]["blue"]["https"] = {"email": "ops@example.net", **pebble.settings}
    write_site(stack, "shop", {"metalswarm.domain": "shop.test:80"})
    for name in ("shop", "wiki"):
        pebble.point(f"{name}.test", stack.address("n1"))
    stack.up().expect()
    for name in ("shop", "wiki"):
        page = visit(stack.address("n1"), f"{name}.test", pebble.root)
        assert page.text == f"{name}\n", page
        ask_web = f"for _ in $(seq 10); do docker exec $(docker ps -qf name={name}_web) wget -qO- web; done"
        assert set(stack.ssh("n2", ask_web).split()) == {name}, "a name must not lead into the other stack"


def add_domains(stack: LabStack, pebble: Pebble) -> None:
    """One has the user's certificate, and one is not in DNS yet. Consul's tokens are rotated too."""
    cluster, address, before = stack.fleet["clusters"]["blue"], stack.address("n1"), containers(stack)
    chain, key = self_signed(stack.project.folder, "own", "DNS:own.test")
    stack.project.environment["METALSWARM_SECRET_OWN_FILE"] = str(key)
    cluster["https"]["certificates"] = [{"file": chain.name, "key": "own"}]
    cluster["identity"] = {"acl": 2}
    write_site(stack, "shop", {"metalswarm.domain": "shop.test:80, own.test:80, late.test:80"})
    with always_answering(lambda: visit(address, "shop.test", pebble.root), pause=0.3):
        assert warnings(stack.up().expect(), "late.test has no certificate")
    assert containers(stack) == before
    assert visit(address, "own.test", chain).text == "shop\n"
    secret = key.read_text().splitlines()[1]
    assert secret not in "".join(stack.said) + stack.project.checkpoint.read_text()
    assert not stack.readable_by_all("n1", [secret])

    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 1
    pebble.point("late.test", address)
    advice = re.search(r"`metalswarm (ssh[^`]+)`", status.stdout + status.stderr)
    assert advice, status
    stack.metalswarm(*shlex.split(advice[1])).check_returncode()
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status
    assert "https://late.test has a certificate until" in status.stdout


def remove_https(stack: LabStack) -> None:
    del stack.fleet["clusters"]["blue"]["https"]
    write_site(stack, "shop", {})
    stack.up().expect()
    assert not listens(stack.address("n1"), 443)
    assert "https" not in stack.ssh("n1", "docker network ls; docker service ls; systemctl list-units --all")
    assert not stack.ssh(
        "n1", "ls /var/lib/metalswarm-proxy; find /var/lib /usr/local /etc -maxdepth 4 -name 'metalswarm-https*'"
    )
    assert not [key for key in stack.consul("/v1/kv/?keys") if "https" in key]
