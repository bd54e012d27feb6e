"""Versions that the proxy cannot reach are released to a service with one replica, while a client keeps asking."""

import json
from pathlib import Path

import pytest

from metalswarm.features.https.program.routes import API_PORT
from tests.acme import Page, always_answering, listens, self_signed, visit
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.stand_ins import offer_images

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/https", "metalswarm/deployment/steps.py", "metalswarm/deployment/stack_steps.py")

GATEWAY_BRIDGE = "--subnet 172.29.0.0/16 --opt com.docker.network.bridge.name=docker_gwbridge docker_gwbridge"


class Shop:
    """A server that answers with its version. Its own health check asks 127.0.0.1."""

    def __init__(self, stack: LabStack) -> None:
        self.stack = stack
        self.chain, key = self_signed(stack.project.folder, "own", "DNS:shop.test")
        stack.project.environment["METALSWARM_SECRET_OWN_FILE"] = str(key)
        stack.fleet["pools"] = {"core": stack.fleet["pools"]["core"] | {"hosts": ["n1"]}}
        stack.fleet["clusters"]["blue"] |= {
            "managers": ["n1"],
            "manager": {"driver": "none"},
            "stacks": {"shop": "shop.yml"},
            "https": {
                "email": "ops@example.net",
                "server": "https://127.0.0.1:14000/dir",  # never asked, because the certificate covers the domain
                "certificates": [{"file": self.chain.name, "key": "own"}],
            },
        }

    def write(self, version: str, bind: str, port: int, labels: dict[str, str] | None = None) -> None:
        web = {
            "image": "busybox:1.37",
            "command": ["sh", "-c", f"echo {version} >/index.html; exec httpd -f -p {bind} -h /"],
            "healthcheck": {"test": f"wget -qO- 127.0.0.1:{bind.partition(':')[2]}", "interval": "2s"},
            "stop_grace_period": "1s",
            "deploy": {
                "endpoint_mode": "dnsrr",
                "labels": {"metalswarm.domain": f"shop.test:{port}", **(labels or {})},
            },
        }
        (self.stack.project.folder / "shop.yml").write_text(json.dumps({"services": {"web": web}}))

    def visit(self) -> Page:
        return visit(self.stack.address("n1"), "shop.test", self.chain)

    def refusal(self, *arguments: str) -> str:
        outcome = self.stack.up(*arguments)
        assert outcome.returncode, outcome.output
        return outcome.output

    def services(self) -> list[str]:
        return self.stack.ssh("n1", "docker service ls --format '{{.Name}}'").split()


def test_a_version_that_the_proxy_cannot_reach_replaces_none_that_it_can(pulumi_bin: Path, tmp_path: Path) -> None:
    with small_lab(hosts=1) as lab:
        offer_images(lab.spec, "traefik")
        shop = Shop(LabStack(tmp_path / "project", pulumi_bin, lab))
        clustered = shop.stack.fleet
        alone = {"core": {"purpose": "docker", "hosts": ["n1"], "generation": 1}}
        shop.stack.fleet = clustered | {"clusters": {}, "pools": alone}
        shop.stack.up().expect()
        shop.stack.ssh("n1", f"docker network create {GATEWAY_BRIDGE}")
        shop.stack.fleet = clustered
        shop.write("1", "0.0.0.0:80", 80)
        shop.stack.up().expect()
        with always_answering(shop.visit, pause=0.3):
            listen_on_loopback(shop)
            change_port_and_version(shop)
            name_a_wrong_port(shop)
            crash(shop)
            trust_the_real_gateway(shop)
        keep_the_api_private(shop)
        break_the_router(shop)
        break_the_port_by_hand(shop)


def listen_on_loopback(shop: Shop) -> None:
    shop.write("2", "127.0.0.1:80", 80)
    output = shop.refusal()
    assert "cannot connect to port 80 of its new version; it listens on 127.0.0.1:80" in output
    assert "make shop_web listen on 0.0.0.0:80" in output
    assert (shop.visit().text, shop.services()) == ("1\n", ["https_proxy", "shop_web"])


def change_port_and_version(shop: Shop) -> None:
    shop.write("3", "0.0.0.0:8000", 8000)
    shop.stack.up().expect()
    assert (shop.visit().text, shop.services()) == ("3\n", ["https_proxy", "shop_web"])


def name_a_wrong_port(shop: Shop) -> None:
    shop.write("3", "0.0.0.0:8000", 8080)
    assert "change the port in the labels of shop_web from 8080 to 8000" in shop.refusal()


def crash(shop: Shop) -> None:
    shop.write("4", "nowhere:8000", 8000)
    assert "shop_web was not updated, because its new version has ended" in shop.refusal()
    assert (shop.visit().text, shop.services()) == ("3\n", ["https_proxy", "shop_web"])


def trust_the_real_gateway(shop: Shop) -> None:
    """The settings let expect 172.18.0.1, as they do for an adopted host."""
    label = "traefik.http.middlewares.office.ipallowlist.sourcerange"
    shop.write("3", "0.0.0.0:8000", 8000, {label: "172.29.0.0/16"})
    assert "Docker relays them from 172.29.0.1" in shop.refusal()


def keep_the_api_private(shop: Shop) -> None:
    ask = "docker exec $(docker ps -qf name=shop_web) wget -qO- -T 3 https_proxy:{}/api/rawdata 2>&1"
    assert "refused" in shop.stack.ssh("n1", ask.format(API_PORT), check=False)
    assert not listens(shop.stack.address("n1"), API_PORT)


def break_the_router(shop: Shop) -> None:
    shop.write("3", "0.0.0.0:8000", 8000, {"traefik.http.routers.shop_web-8000.midlewares": "zip"})
    output = shop.refusal()
    assert "Traefik rejects the router shop_web-8000 of shop_web: field not found, node: midlewares" in output
    assert shop.visit().text == "3\n"


def break_the_port_by_hand(shop: Shop) -> None:
    label = "traefik.http.services.shop_web-8000.loadbalancer.server.port=8080"
    shop.stack.ssh("n1", f"docker service update --detach --label-add {label} shop_web")
    status = shop.stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 1
    assert "the proxy cannot connect to port 8080 of shop_web (shop.test)" in status.stdout + status.stderr
