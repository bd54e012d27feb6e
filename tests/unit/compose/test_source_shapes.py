"""Shapes of Compose files that teams have, from file to normal form."""

from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.source import Source, StackFiles
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.docker import DockerStackSpec

needs_docker = pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer")


def read(folder: Path, files: dict[str, str | bytes], compose=("stack.yml",), **settings) -> Source:
    """Read a stack whose first path is the project's folder."""
    for name, content in files.items():
        file = folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content.encode() if isinstance(content, str) else content)
    problems = Problems()
    values = {"db": "geheim-123"}
    source = StackFiles(DockerStackSpec(tuple(compose), **settings), folder, values).source("shop", problems)
    problems.raise_if_any()
    assert source is not None
    return source


def at(document: Any, path: str) -> Any:
    for part in path.split("/"):
        document = document[int(part)] if isinstance(document, list) else document[part]
    return document


WEB = "services: {web: {image: nginx"
ONE_FILE = {
    "labels as a list": (
        WEB + ", deploy: {labels: [traefik.enable=true]}}}",
        "deploy/labels",
        {"traefik.enable": "true"},
    ),
    "sizes without B": (
        WEB + ", deploy: {resources: {limits: {memory: 128M}}}}}",
        "deploy/resources/limits/memory",
        "134217728",
    ),
    "a user's own keys": ("x-note: {owner: ops}\n" + WEB + "}}", "image", "nginx"),
    "an anchor in an x- key": (
        "x-log: &log {driver: journald}\n" + WEB + ", logging: *log}}",
        "logging/driver",
        "journald",
    ),
    "merged maps, where the service's own key wins": (
        "x-base: &base\n  image: old:1\n  user: '5'\nservices:\n  web:\n    <<: *base\n    image: new:2\n",
        "image",
        "new:2",
    ),
    "a list of merged maps": (
        "x-a: &a {image: a:1}\nx-b: &b {user: root}\nservices: {web: {<<: [*a, *b]}}",
        "user",
        "root",
    ),
    "environment with a value that is a number": (
        WEB + ", environment: {WORKERS: 4}}}",
        "environment",
        {"WORKERS": "4"},
    ),
    "a mode in octal": (
        WEB + ", configs: [{source: a, mode: 0440}]}}\nconfigs: {a: {external: true}}",
        "configs/0/mode",
        288,
    ),
    "on and no are text": (WEB + ", environment: {TLS: on, DEBUG: no}}}", "environment", {"TLS": "on", "DEBUG": "no"}),
    "an equals sign alone": (WEB + ', command: ["=", "<<", "~"]}}', "command", ["=", "<<", "~"]),
    "a command as one text": (WEB + ", command: --log.level=INFO --api}}", "command", ["--log.level=INFO", "--api"]),
    "a folded command": (
        "services:\n  web:\n    image: nginx\n    command: >\n      sh -c\n      'exec nginx'\n",
        "command",
        ["sh", "-c", "exec nginx"],
    ),
    "ports as a range and alone": (WEB + ', ports: ["8000-8001:80-81", 9000]}}', "ports/1/target", 81),
    "published ports in quotes, as `docker compose config` prints them": (
        WEB + ', ports: [{target: 80, published: "8080"}]}}',
        "ports/0/published",
        8080,
    ),
    "a project's name": ("name: shop\n" + WEB + "}}", "image", "nginx"),
    "the project's name in flow style": ("{name: shop, " + WEB + "}}}", "image", "nginx"),
    "an old version": ('version: "3.3"\n' + WEB + "}}", "image", "nginx"),
    "dependencies with conditions": (
        "services:\n  web:\n    image: nginx\n    depends_on:\n      db:\n        condition: service_healthy\n"
        "      # the cache may be late\n      cache: {condition: service_started}\n    user: root\n",
        "depends_on",
        ["db", "cache"],
    ),
    "what Swarm ignores": (WEB + ", restart: unless-stopped, build: .}}", "restart", "unless-stopped"),
    "capitals and underscores": (
        WEB + ", volumes: [Db_Data:/srv], networks: [Front_End]}}\nvolumes: {Db_Data: }\nnetworks: {Front_End: }",
        "networks",
        {"Front_End": None},
    ),
    "tabs between values": ("services:\n  web:\t{image: nginx}\t# the shop\n", "image", "nginx"),
    "JSON with tabs": ('{"services":\n\t{"web":\n\t\t{"image": "nginx"}}}', "image", "nginx"),
    "a mark of UTF-8 and Windows line ends": (
        b"\xef\xbb\xbfservices:\r\n  web:\r\n    image: nginx\r\n",
        "image",
        "nginx",
    ),
    "a byte order mark": ("services:\n  web: {image: nginx}\n".encode("utf-8-sig"), "image", "nginx"),
    "an empty document at the end": (WEB + "}}\n---\n", "image", "nginx"),
    "a tag of `docker compose`": (WEB + ", ports: !reset []}}", "image", "nginx"),
    "a dollar sign": (WEB + ", environment: {PRICE: 5$$}}}", "environment", {"PRICE": "5$"}),
    "a default value": ('services: {web: {image: "nginx:${TAG:-1.27}"}}', "image", "nginx:1.27"),
}


@needs_docker
@pytest.mark.parametrize(("content", "path", "value"), ONE_FILE.values(), ids=ONE_FILE)
def test_one_file(tmp_path, content, path, value):
    normal = normalise_here(read(tmp_path, {"stack.yml": content}))
    assert at(normal["services"]["web"], path) == value


ENV = "services: {web: {image: nginx, env_file: %s}}"
ENV_FILES = {
    "a path": "web.env",
    "a list": "[web.env]",
    "a block list of maps": "\n  - path: web.env\n    required: true\n  - path: gone.env\n    required: false\n",
    "a map in a list": "[{path: ./web.env}]",
    "a path above the project's folder": "../web.env",
    "a path with a variable": "'${NAME}.env'",
    "an absolute path": "/FOLDER/web.env",
}


@needs_docker
@pytest.mark.parametrize("written", ENV_FILES.values(), ids=ENV_FILES)
def test_variables_from_a_file(tmp_path, written):
    block = "services:\n  web:\n    image: nginx\n    env_file: %s" if "\n" in written else ENV
    content = block % written.replace("\n", "\n    ").replace("/FOLDER", str(tmp_path / "project"))
    (tmp_path / "web.env").write_text("LEVEL=2\n")
    files = {"stack.yml": content, "web.env": "\ufeff# level\r\nLEVEL=2\r\n"}
    source = read(tmp_path / "project", files, environment={"NAME": "web"})
    assert normalise_here(source)["services"]["web"]["environment"] == {"LEVEL": "2"}


@needs_docker
def test_files_of_secrets_and_configs_start_at_the_first_compose_file(tmp_path):
    files = {
        "stacks/shop.yml": WEB + "}}\nconfigs: {page: {file: ./page.html}}",
        "stacks/prod/shop.yml": "services: {web: {user: root}}\nsecrets: {key: {file: ../../keys/key.txt}}",
        "stacks/page.html": "<h1>",
        "../keys/key.txt": "geheim",
    }
    (tmp_path / "a").mkdir()
    source = read(tmp_path / "a", files, ["./stacks/shop.yml", "stacks/prod/shop.yml"])
    normal = normalise_here(source)
    assert source.attached == {normal["configs"]["page"]["file"]: b"<h1>", normal["secrets"]["key"]["file"]: b"geheim"}
    assert (normal["services"]["web"]["image"], normal["services"]["web"]["user"]) == ("nginx", "root")


@needs_docker
def test_a_compose_file_outside_the_project_brings_its_files(tmp_path):
    files = {"../team/stack.yml": WEB + ", env_file: web.env}}\nsecrets: {key: {file: key.txt}}"}
    (tmp_path / "project").mkdir()
    files |= {"../team/web.env": "LEVEL=2", "../team/key.txt": "geheim"}
    for path in ("../team/stack.yml", str(tmp_path / "team/stack.yml")):
        source = read(tmp_path / "project", files, [path])
        normal = normalise_here(source)
        assert normal["services"]["web"]["environment"] == {"LEVEL": "2"}
        assert source.attached[normal["secrets"]["key"]["file"]] == b"geheim"


@needs_docker
def test_only_variables_of_the_settings_reach_a_service(tmp_path, monkeypatch):
    monkeypatch.setenv("LEVEL", "of this shell")
    source = read(tmp_path, {"stack.yml": WEB + ", environment: [LEVEL, PASSWORD, HOME]}}"}, secrets={"PASSWORD": "db"})
    found = normalise_here(source)["services"]["web"]["environment"]
    assert found == {"LEVEL": None, "PASSWORD": "geheim-123", "HOME": None}
