"""A Compose project with a Traefik of its own, in a cluster with `https`."""

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.compose.services.routes import NETWORK
from metalswarm.errors import SettingsError
from tests.unit.compose.projects import services
from tests.unit.small_fleet import document, small_fleet

pytestmark = pytest.mark.usefixtures("compose_bin")

PROJECT = """
services:
  web:
    image: web:1
    expose: [8080]
    labels:
      - team=shop
      - traefik.enable=true
      - traefik.http.routers.web.rule=Host(`shop.test`)
      - traefik.http.routers.web.middlewares=zip@docker
      - traefik.http.middlewares.zip.compress=true
  traefik:
    image: traefik:v3
    ports: ["80:80", "443:443"]
"""
CURED = f"{PROJECT}    profiles: [local]\n"


def prepare(root, text, *, https=True):
    (root / "shop.yml").write_text(text)
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {"shop": {"files": "shop.yml", "compose": True}}
    wanted["clusters"]["blue"] |= {"https": {"email": "ops@shop.test"}} if https else {}
    return prepare_stacks(small_fleet(root, wanted), "blue", root, {}, normalise=normalise_here)


def test_one_edit_gives_the_routes_to_the_proxy(tmp_path):
    with pytest.raises(SettingsError) as refused:
        prepare(tmp_path, PROJECT)
    assert all(
        "which `https` replaces; allowed: no such service, or `profiles" in line for line in refused.value.problems
    )
    first = prepare(tmp_path, CURED)
    web = services(first)["web"]
    assert (web["labels"], NETWORK in web["networks"]) == ({"team": "shop"}, True)
    assert web["deploy"]["labels"] == {
        "metalswarm.certificates": "shop.test",
        "traefik.enable": "true",
        "traefik.http.routers.web.rule": "Host(`shop.test`)",
        "traefik.http.routers.web.middlewares": "zip@swarm",
        "traefik.http.middlewares.zip.compress": "true",
        "traefik.http.services.shop_web.loadbalancer.server.port": "8080",
    }
    assert not [note for note in first.notes if "warning" in note]


def test_the_labels_move_when_a_running_cluster_gets_https(tmp_path):
    before = prepare(tmp_path, PROJECT, https=False)
    assert "traefik.enable" in services(before)["web"]["labels"]
    assert NETWORK in services(prepare(tmp_path, CURED))["web"]["networks"]


def test_one_of_several_ports_is_not_guessed(tmp_path):
    with pytest.raises(SettingsError, match="lacks the container's port"):
        prepare(tmp_path, CURED.replace("[8080]", "[8080, 9090]"))
