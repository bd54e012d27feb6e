"""Docker stacks of a cluster, read by Docker's own command and checked together."""

import json
from pathlib import Path

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.errors import SettingsError
from tests.unit.small_fleet import document, small_fleet

SEED = b"s" * 32
SHOP = """
services:
  web:
    image: shop:${TAG}
    restart: always
    depends_on: [db]
    env_file: web.env
    environment: {PASSWORD: "${PASSWORD}", SITE: "https://${DOMAIN}"}
    command: [serve, --token, "${PASSWORD}"]
    labels: {owner: "${PASSWORD}"}
    ports: ["80:8080"]
    secrets: [key]
  db: {image: postgres:16, restart: always}
secrets:
  key: {file: key.txt}
"""
BLOG = "services: {web: {image: ghost:5, ports: ['8081:80']}}"

with_docker = pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer")


def prepared(root: Path, *, shop: str = SHOP, blog: str = BLOG, normalise=normalise_here):
    (root / "stacks").mkdir(exist_ok=True)
    for name, text in {"shop.yml": shop, "blog.yml": blog, "web.env": "LEVEL=deep\n", "key.txt": "hunter2"}.items():
        (root / "stacks" / name).write_text(text)
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {
        "shop": {
            "files": "stacks/shop.yml",
            "environment": {"TAG": "1.4", "DOMAIN": "secret.example.net"},
            "secrets": {"PASSWORD": "shop"},
        },
        "blog": "stacks/blog.yml",
    }
    fleet = small_fleet(root, wanted)
    return prepare_stacks(fleet, "blue", root, {"shop": "correct-horse"}, normalise=normalise)


@with_docker
def test_the_plan_names_settings_and_holds_no_value_that_may_be_secret(tmp_path):
    plan = prepared(tmp_path).plan(SEED)
    web = plan["shop"]["services"]["shop_web"]
    assert web["image"] == "shop:1.4"
    assert web["ports"] == ["80:8080/tcp"]
    assert web["networks"] == ["shop_default"]
    assert {"environment.PASSWORD", "environment.LEVEL", "command", "labels", "secrets.key"} <= web.keys()
    text = json.dumps(plan)
    for hidden in ("correct-horse", "secret.example.net", "deep", "hunter2"):
        assert hidden not in text


@with_docker
def test_a_plan_is_the_same_in_another_folder_and_differs_with_another_seed(tmp_path):
    here, there = tmp_path / "a", tmp_path / "b"
    here.mkdir()
    there.mkdir()
    one, other = prepared(here), prepared(there)
    assert one.plan(SEED) == other.plan(SEED)
    assert one.digests(SEED) == other.digests(SEED)
    assert one.plan(SEED)["shop"]["services"] != one.plan(b"t" * 32)["shop"]["services"]


@with_docker
def test_ignored_keys_are_noted_with_their_services(tmp_path):
    assert prepared(tmp_path).notes == ("shop: Swarm ignores restart (db, web) and depends_on (web)",)


def test_without_the_docker_command_a_plan_tells_which_stacks_differ(tmp_path):
    before = prepared(tmp_path, normalise=None).plan(SEED)
    after = prepared(tmp_path, shop=SHOP.replace("16", "17"), normalise=None).plan(SEED)
    assert before.keys() == after.keys() == {"shop", "blog"}
    assert before["blog"] == after["blog"]
    assert before["shop"] != after["shop"]


@with_docker
def test_problems_of_all_stacks_are_listed_together(tmp_path):
    with pytest.raises(SettingsError) as refused:
        prepared(tmp_path, shop=SHOP.replace("ports:", "prots:"), blog="services: {web: {image: a, ports: ['22:22']}}")
    assert len(refused.value.problems) == 2
    assert "prots" in refused.value.problems[0]
    assert refused.value.problems[1] == (
        "stacks/blog.yml: line 1: services.web.ports = 22: is in use by SSH of n2; allowed: a free port"
    )


@with_docker
def test_a_job_that_restarts_on_failure_keeps_its_restart_policy(tmp_path) -> None:
    found = prepared(tmp_path, blog="services: {job: {image: shop, restart: 'on-failure:3'}}")
    assert not any(note.startswith("blog:") for note in found.notes)
    (source,) = (source for source in found.sources if source.name == "blog")
    assert deployment_of(source, found.normal["blog"], SEED).document["services"]["job"]["restart"] == "on-failure:3"
