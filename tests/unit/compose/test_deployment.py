"""Compose files as `docker stack deploy` gets them."""

from pathlib import Path

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.source import StackFiles
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.docker import DockerStackSpec

SEED = b"s" * 32
SHOP = """
services:
  web:
    image: nginx:1.27
    restart: always
    env_file: web.env
    environment: {SITE: "https://${DOMAIN:-example.net}", PAID: "5$$"}
    command: sh -c 'echo $$HOME'
    secrets: [password, token]
    configs: [{source: page, target: /www/index.html}]
secrets:
  password: {file: password.txt}
  token: {external: true}
configs:
  page: {file: ../page.html}
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "stacks").mkdir()
    (tmp_path / "stacks/shop.yml").write_text(SHOP)
    (tmp_path / "stacks/web.env").write_text("LEVEL=2\n")
    (tmp_path / "stacks/password.txt").write_text("hunter2")
    (tmp_path / "page.html").write_text("<h1>Shop</h1>")
    return tmp_path


def read(project: Path, **more):
    problems = Problems()
    spec = DockerStackSpec(("stacks/shop.yml",), **more)
    source = StackFiles(spec, project, {"shop-token": "abc"}).source("shop", problems)
    problems.raise_if_any()
    return source


@pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer")
def test_files_start_at_the_compose_file_and_secrets_get_a_new_name_with_new_content(project):
    source = read(project, secrets={"token": "shop-token"})
    made = deployment_of(source, normalise_here(source), SEED)
    web = made.document["services"]["web"]
    assert web["environment"] == {"SITE": "https://example.net", "PAID": "5$$", "LEVEL": "2"}
    assert web["command"] == ["sh", "-c", "echo $$HOME"]
    assert "env_file" not in web
    assert sorted(made.files.values()) == [b"<h1>Shop</h1>", b"abc", b"hunter2"]
    (project / "stacks/password.txt").write_text("hunter3")
    changed = read(project, secrets={"token": "shop-token"})
    again = deployment_of(changed, normalise_here(changed), SEED)
    assert again.document["secrets"]["password"]["name"] != made.document["secrets"]["password"]["name"]
    assert again.document["secrets"]["token"] == made.document["secrets"]["token"]
    assert changed.digest(SEED) != source.digest(SEED)
