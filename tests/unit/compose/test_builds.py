"""With `build: true`, an image's tag changes with the inputs of its build, and with nothing else."""

import re
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose.prepare import Prepared
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.stacks import read_sources
from metalswarm.errors import SettingsError
from metalswarm.settings.codec import pack, unpack
from metalswarm.settings.sections.docker import DockerStackSpec
from tests.unit.compose.projects import SECRET, SEED, prepare, refusals, services
from tests.unit.small_fleet import document, small_fleet

pytestmark = pytest.mark.usefixtures("compose_bin")


def web(keys: str) -> dict[str, str]:
    return {"compose.yaml": f"services:\n  web: {{{keys}}}\n"}


FILES = {"Dockerfile": "FROM a AS base\nFROM base\nCOPY . .\n", "app.py": "1\n", ".dockerignore": "*.log\n"}


def built(root: Path, files: Mapping[str, str] | None = None, **settings: Any) -> Prepared:
    return prepare(root, {**FILES, **web("build: ."), **(files or {})}, compose=True, build=True, **settings)


def image(prepared: Prepared) -> str:
    return str(services(prepared)["web"]["image"])


@pytest.fixture(scope="module")
def first(compose_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Prepared:
    return built(tmp_path_factory.mktemp("first"))


def test_the_tag_is_the_same_in_every_release(first: Prepared) -> None:
    assert image(first) == "shop-web:835e5eedc77e"


@pytest.mark.parametrize(
    "edit",
    [
        {"app.py": "2\n"},
        {"lib/new.log": ""},
        web("build: {args: {A: b}}"),
        web("build: {target: base}"),
        web("build: {dockerfile_inline: FROM b}"),
        web("build: {additional_contexts: {more: ../more}}") | {"../more/a": ""},
        {"Dockerfile.dockerignore": "app.py\nDockerfile.*"},
    ],
)
def test_each_input_changes_the_tag(tmp_path: Path, first: Prepared, edit: dict[str, str]) -> None:
    assert image(built(tmp_path, edit)) != image(first)


def test_other_edits_keep_the_tag(tmp_path: Path, first: Prepared) -> None:
    edits = web("build: {cache_from: [a]}, scale: 3") | {"debug.log": "", ".git/HEAD": ""}
    later = built(tmp_path, edits)
    assert image(later) == image(first)
    assert "built" not in " ".join(StacksUpdate(first.plan(SEED), later.plan(SEED)).additions())


def test_the_preview_names_the_build(tmp_path: Path, first: Prepared) -> None:
    later = built(tmp_path, {"app.py": "2\n"}, builder="cluster")
    update = StacksUpdate(first.plan(SEED), later.plan(SEED))
    assert [*update.additions()] == [
        f"image {image(later)} is built on a host and sent to the hosts, unless it is there already",
        f"tasks of service shop_web are replaced, 1 at a time (image {image(first)} to {image(later)})",
    ]


def test_a_clone_with_other_modes_and_line_ends_builds_the_same_files(tmp_path: Path) -> None:
    def git(*arguments: str) -> None:
        user = ["-c", "user.name=test", "-c", "user.email=test@example.net"]
        subprocess.run(["git", *user, *arguments], cwd=tmp_path / "a", check=True, capture_output=True)

    plain = image(built(tmp_path / "a", {"dos.txt": "1\r\n"}))
    (tmp_path / "a/shop/app.py").chmod(0o700)
    executable = image(built(tmp_path / "a"))
    assert executable != plain
    git("init")
    git("add", "shop")
    git("commit", "-m", "first")
    git("clone", "-c", "core.autocrlf=true", ".", "../b")
    git("-C", "../b", "config", "core.fileMode", "false")
    for file in (tmp_path / "b/shop").iterdir():
        file.chmod(0o777)
    assert (tmp_path / "b/shop/app.py").read_bytes() == b"1\r\n"

    clone = prepare(tmp_path / "b", {}, compose=True, build=True)
    assert image(clone) == executable
    clone.sources[0].builds[0].recipe.context.copy_to(tmp_path / "copy")
    copied = {file.name: (file.read_bytes(), file.stat().st_mode & 0o777) for file in (tmp_path / "copy").iterdir()}
    assert (copied["app.py"], copied["dos.txt"]) == ((b"1\n", 0o755), (b"1\r\n", 0o644))


def test_an_edit_after_the_preview_does_not_get_the_previewed_tag(tmp_path: Path) -> None:
    (build,) = built(tmp_path).sources[0].builds
    (tmp_path / "shop/app.py").write_text("2\n")
    with pytest.raises(OSError, match="have changed during this run"):
        build.recipe.context.copy_to(tmp_path / "copy")


def test_the_secrets_of_the_project_never_reach_a_build(tmp_path: Path) -> None:
    private = dict.fromkeys(["../.metalswarm/backups/a", "../Pulumi.prod.yaml", "../.envrc"], "")
    files = web("build: {context: .., dockerfile: shop/Dockerfile}") | private | {"../.dockerignore": "!**"}
    (build,) = built(tmp_path, files).sources[0].builds
    assert "shop/app.py" in build.recipe.context.files
    assert not {f"../{path}" for path in build.recipe.context.files} & private.keys()


def test_services_with_the_same_inputs_share_a_build(tmp_path: Path, first: Prepared) -> None:
    text = """services:
      web: {build: ., image: "app:dev"}
      worker: {image: "app:dev"}
      report: {build: .}
      api: {build: ., image: "registry.example.net:5000/api"}
      db: {image: "app:1"}"""
    prepared, tag = built(tmp_path, {"compose.yaml": text}), image(first).partition(":")[2]
    assert {build.has_registry: build.services for build in prepared.sources[0].builds} == {
        True: {"api": f"registry.example.net:5000/api:{tag}"},
        False: {"report": f"shop-report:{tag}", "web": f"app:{tag}", "worker": f"app:{tag}"},
    }
    assert services(prepared)["db"]["image"] == "app:1"


def test_a_secret_of_a_build_is_neither_in_the_tag_nor_in_the_swarm(tmp_path: Path, first: Prepared) -> None:
    text = "services: {web: {build: {secrets: [token]}}}\nsecrets: {token: {external: true}}"
    prepared = built(tmp_path, {"compose.yaml": text}, secrets={"token": "db"})
    assert prepared.sources[0].builds[0].recipe.secrets == {"token": SECRET.encode()}
    assert image(prepared) == image(first)
    assert not prepared.normal["shop"].get("secrets")


@pytest.mark.parametrize(
    ("build", "settings", "refusal"),
    [
        ("./nowhere", {}, "line 2: services.web.build.context: .*nowhere is no directory"),
        ("'https://example.net/a.git'", {}, "context: is not on this machine"),
        ("{dockerfile: Other}", {}, "dockerfile: Other cannot be read"),
        ("{target: prod}", {}, "prod is no stage of the Dockerfile; allowed: base"),
        ("{privileged: true}", {}, "privileged: is not supported"),
        ("{args: {A: $WORD}}", {"secrets": {"WORD": "db"}}, "A has a secret of the stack"),
        (".", {"compose": False}, "shop.build: .*a stack without `compose: false`"),
        (".", {"build": False, "builder": "local"}, "shop.builder: has no effect"),
        (".", {"builder": "n1"}, "shop.builder.*n1.*local"),
    ],
)
def test_bad_values_are_refused(tmp_path: Path, build: str, settings: dict[str, Any], refusal: str) -> None:
    (problem,) = refusals(tmp_path, FILES | web(f"build: {build}"), **{"compose": True, "build": True, **settings})
    assert re.search(refusal, problem)
    assert SECRET not in problem


def test_the_provider_can_read_the_settings() -> None:
    spec = DockerStackSpec(("compose.yaml",), compose=True, build=True, builder="cluster")
    assert unpack(DockerStackSpec, pack(spec)) == spec


def test_an_image_without_a_tag_is_the_latest_one(tmp_path):
    text = 'services: {web: {build: ., image: app}, worker: {image: "app:latest"}}'
    prepared = built(tmp_path, {"compose.yaml": text})
    assert services(prepared)["worker"]["image"] == image(prepared)


def test_the_file_of_a_secret_stays_out_of_the_context(tmp_path, first):
    text = "services: {web: {build: ., secrets: [key]}}\nsecrets: {key: {file: ./key.txt}}"
    assert image(built(tmp_path, {"compose.yaml": text, "key.txt": "private"})) == image(first)


def test_the_data_directory_and_backups_stay_out_of_the_context(tmp_path, first):
    built(tmp_path, {"data/ledger/a": "", "saved/a": ""})
    wanted = document() | {"folder": "shop/data"}
    stack = {"files": "shop/compose.yaml", "compose": True, "build": True}
    wanted["clusters"]["blue"] |= {"backup": {"folder": "shop/saved"}, "stacks": {"shop": stack}}
    (source,) = read_sources(small_fleet(tmp_path, wanted), "blue", tmp_path, {})
    assert source.builds[0].recipe.tag == first.sources[0].builds[0].recipe.tag


@pytest.mark.parametrize("keys", ['dockerfile_inline: "FROM a:$KEY"', 'labels: {a: "$KEY"}', 'cache_to: ["$KEY"]'])
def test_a_secret_is_refused_wherever_the_build_would_show_it(tmp_path, keys):
    with pytest.raises(SettingsError, match="has a secret of the stack") as refused:
        built(tmp_path, web(f"build: {{{keys}}}"), secrets={"KEY": "db"})
    assert SECRET not in str(refused.value)


def test_builds_that_differ_only_in_their_secrets_are_refused(tmp_path):
    text = "services: {web: {build: {secrets: [key]}}, api: {build: .}}\nsecrets: {key: {file: ./key.txt}}"
    with pytest.raises(SettingsError, match="both would get the same image"):
        built(tmp_path, {"compose.yaml": text, "key.txt": "private"})


def test_a_project_that_is_its_own_context_gives_the_build_only_the_application(tmp_path, monkeypatch):
    monkeypatch.setenv("METALSWARM_CACHE", str(tmp_path / "cache"))
    wanted = document()
    shop = {"files": "compose.yaml", "compose": True, "build": True}
    wanted["clusters"]["blue"]["stacks"] = {"shop": shop, "wiki": "wiki.yml"}
    application = FILES | {"requirements.txt": "", "lib/__main__.py": "", "plugin/pay.py": ""}
    others = ["__main__.py", "racks/a.yaml", "envs/pulumi/bin/pip", "venv/pyvenv.cfg", "lib/__pycache__/a.pyc"]
    project = {
        "Pulumi.yaml": "runtime: {name: python, options: {virtualenv: envs/pulumi}}",
        "Pulumi.dev.yaml": f"config: {{'metalswarm:fleet': {{inventory: {wanted['inventory']}}}}}",
        "Pulumi.prod.yaml": "config: {'metalswarm:fleet': {include: common.yaml}}",
        "common.yaml": "inventory: [racks/a.yaml]",
        "wiki.yml": "services: {wiki: {image: wiki}}",
        **dict.fromkeys([*others, "plugin/pulumi-resource-pulumi-python", "cache/compose/a.output"], ""),
    }
    for name, text in (application | project | web("build: .")).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    def context():
        return {*read_sources(small_fleet(tmp_path, wanted), "blue", tmp_path, {})[0].builds[0].recipe.context.files}

    assert context() == {*application}
    (tmp_path / ".dockerignore").write_text("!racks")
    assert context() == {*application, "racks/a.yaml"}


def test_each_platform_has_its_own_tag_in_a_registry(tmp_path: Path) -> None:
    keys = "build: ., image: registry.example.net/web, platform: linux/"
    assert image(built(tmp_path, web(f"{keys}amd64"))) != image(built(tmp_path, web(f"{keys}arm64")))
