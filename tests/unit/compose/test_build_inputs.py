"""A build gets no secret and lacks no file unnoticed, and its tag follows all its inputs."""

import json
import re
import subprocess
import textwrap
from pathlib import Path

import pytest

from metalswarm.compose.builds.dockerfile import used_images
from metalswarm.compose.builds.withholding import WITHHELD, lost_build_files
from metalswarm.compose.prepare import Prepared
from metalswarm.compose.projects.build_recipe import BadBuild, RecipeReader
from metalswarm.compose.projects.secret_files import find_secret_files
from metalswarm.compose.stacks import read_sources
from tests.unit.compose.projects import SEED, prepare, refusals, services
from tests.unit.small_fleet import document, small_fleet

with_compose = pytest.mark.usefixtures("compose_bin")

DOCKERFILE = {"Dockerfile": "FROM scratch\nCOPY . /app\n"}
KEY = "-----BEGIN " + "PRIVATE KEY-----\n" + "madeup" * 10 + "\n"
WEB = DOCKERFILE | {"compose.yaml": "services: {web: {build: .}}"}
WITH_SECRETS = DOCKERFILE | {
    "compose.yaml": """services:
      web: {build: ., env_file: web.env, volumes: ["./tls:/tls:ro"], secrets: [own]}
      debug: {image: a, profiles: [debug], secrets: [inactive]}
secrets: {own: {file: config/own}, inactive: {file: inactive}}""",
    ".env": "TOKEN=made-up-1",
    "web.env": "PASSWORD=made-up-2",
    "config/own": "made-up-3",
    "inactive": "made-up-4",
    "tls/key.pem": KEY,
    "tls/chain.pem": "public",
}


def write(directory: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def built(root: Path, files: dict[str, str]) -> Prepared:
    return prepare(root, files, compose=True, build=True)


def repository(root: Path, files: dict[str, str]) -> None:
    """Write the files of the stack, and add those to git's index that it does not ignore."""
    write(root / "shop", files)
    for command in (["init"], ["add", "shop"]):
        subprocess.run(["git", *command], cwd=root, check=True, capture_output=True)


def context(prepared: Prepared) -> set[str]:
    return {*prepared.sources[0].builds[0].recipe.context.files} - {"Dockerfile", ".dockerignore", ".gitignore"}


def image(prepared: Prepared, service: str = "web") -> str:
    return str(services(prepared)[service]["image"])


@with_compose
def test_a_known_secret_enters_a_build_only_by_its_own_name(tmp_path):
    prepared = built(tmp_path, WITH_SECRETS | {".dockerignore": "!config\n!*.env\n!tls/*"})
    assert context(prepared) == {"tls/chain.pem"}
    assert any("does not get .env, config/own, inactive, tls/key.pem, web.env," in note for note in prepared.notes)
    assert image(built(tmp_path, {".env": "TOKEN=made-up-5"})) == image(prepared)

    asked = built(tmp_path, {".dockerignore": "!.env\n!**/own\nweb.env\ntls\ninactive"})
    assert context(asked) == {".env", "config/own"}
    assert not [note for note in asked.notes if "the build" in note]


@with_compose
def test_files_that_look_secret_stay_out_until_a_line_names_them(tmp_path):
    names = (".env.production", ".npmrc", "dns.env", "front/.env", "shop.dump")
    keys = {"certs/key.pem": f"a certificate\n{KEY}", "account.json": json.dumps({"private_key": KEY})}
    harmless = {".env.example": "A=", "empty.env": "", "pem.py": f"HEADER = {KEY.split()[:3]}\n{KEY.splitlines()[0]}"}
    prepared = built(tmp_path, WEB | dict.fromkeys(names, "A=made-up") | keys | harmless)
    assert context(prepared) == {*harmless}
    (note,) = (note for note in prepared.notes if "the build" in note)
    assert f"does not get {', '.join(sorted([*names, *keys]))}, which may have secrets" in note
    assert context(built(tmp_path, {".dockerignore": "!certs\n!*.env\n!.npmrc"})) == {*harmless, ".npmrc"}


@with_compose
def test_copies_of_secret_files_and_the_logins_of_tools_stay_out(tmp_path):
    copies = (".env-prod", ".env_prod", ".env~", "prod.env.bak", "shop.dump.gz", "terraform.tfstate.backup")
    secret = dict.fromkeys((*copies, ".aws/credentials", "home/.docker/config.json"), "A=made-up")
    secret["values.yaml"] = "key: |\n" + textwrap.indent(KEY, "  ")
    harmless = dict.fromkeys((".env-example", ".environment", "config.json", "site.tar.gz"), "A=")
    assert context(built(tmp_path, WEB | secret | harmless)) == {*harmless}


@with_compose
def test_files_that_git_ignores_stay_out_until_a_line_asks_for_them(tmp_path):
    ignored = dict.fromkeys(["src/customers.csv", "src/api_pb2.py", ".cache/a/b"], "made-up")
    repository(tmp_path, WEB | {".gitignore": "*.csv\n*_pb2.py\n.cache", "src/app.py": ""})
    clone, prepared = built(tmp_path, {}), built(tmp_path, ignored)
    assert image(prepared) == image(clone)
    assert any("not get .cache, src/api_pb2.py, src/customers.csv, which git ignores" in one for one in prepared.notes)
    asked = built(tmp_path, {".dockerignore": "*\n!src\n!src/**\n!**/*_pb2.py\n!.cache/*"})
    assert context(asked) == {"src/app.py", "src/api_pb2.py", ".cache/a/b"}


@with_compose
@pytest.mark.parametrize(
    ("files", "path"),
    [
        ({".gitignore": "dist", "dist/app.js": "1"}, "dist"),
        ({".gitignore": "*.jar", "app.jar": "1", "Dockerfile": 'FROM a\nCOPY --link ["./*.jar", "/"]'}, "app.jar"),
        ({".gitignore": ".next", ".next/static/a": "1", "Dockerfile": "FROM a\nCOPY .next/static /"}, ".next"),
        ({".env.production": "VITE_URL=/api"}, ".env.production"),
        ({"tests/key.pem": KEY}, "tests/key.pem"),
    ],
)
def test_a_build_that_may_need_a_withheld_file_is_refused_until_a_line_decides(tmp_path, files, path):
    repository(tmp_path, WEB | files)
    (refusal,) = refusals(tmp_path, {}, compose=True, build=True)
    assert f"the build may need {path}, " in refusal
    assert f"add `{path}` to shop/.dockerignore" in refusal
    assert not context(built(tmp_path, {".dockerignore": path}))
    assert context(built(tmp_path, {".dockerignore": f"!{path}"})) == files.keys() - {".gitignore", "Dockerfile"}


@with_compose
def test_files_that_a_submodule_ignores_stay_out(tmp_path):
    def git(directory: Path, *arguments: str) -> None:
        options = ["-c", "user.name=test", "-c", "user.email=test@example.net", "-c", "protocol.file.allow=always"]
        subprocess.run(["git", *options, *arguments], cwd=directory, check=True, capture_output=True)

    repository(tmp_path / "library", {".gitignore": "token"})
    git(tmp_path / "library", "commit", "-m", "first")
    repository(tmp_path / "app", WEB)
    git(tmp_path / "app", "submodule", "add", str(tmp_path / "library"), "shop/lib")
    assert context(built(tmp_path / "app", {"lib/shop/token": "made-up"})) == {"lib/shop/.gitignore"}


@with_compose
def test_a_generated_directory_brings_no_secret_with_it(tmp_path):
    repository(tmp_path, WEB | {".gitignore": "dist", "dist/app.js": "1", "dist/.env": "A=b", "dist/key": KEY})
    assert context(built(tmp_path, {".dockerignore": "!dist"})) == {"dist/app.js"}
    own_context = {"compose.yaml": "services: {web: {build: {context: dist, dockerfile: ../Dockerfile}}}"}
    assert context(built(tmp_path, own_context)) == {"app.js"}


@with_compose
def test_git_decides_before_the_first_commit_and_its_failure_is_refused(tmp_path):
    subprocess.run(["git", "init"], cwd=tmp_path, check=True, capture_output=True)
    assert not context(built(tmp_path, WEB | {".gitignore": "token", "token": "made-up"}))
    (tmp_path / ".git/index").write_text("damaged")
    assert "could not find out which files git ignores (fatal: " in refusals(tmp_path, {}, compose=True, build=True)[0]


@with_compose
def test_secrets_stay_out_behind_links_and_if_they_belong_to_other_stacks(tmp_path):
    other = "services: {db: {image: a, secrets: [root]}}\nsecrets: {root: {file: root-password}}"
    files = {"db.yaml": other, "root-password": "made-up-6", "prod.env": "A=b", "real.env": "B=c", "app.py": ""}
    write(tmp_path / "checkout", WITH_SECRETS | files)
    (tmp_path / "checkout/.env").unlink()
    (tmp_path / "checkout/.env").symlink_to("real.env")
    production = "config: {'metalswarm:fleet': {clusters: {live: {stacks: {shop: prod.yaml}}}}}"
    root = tmp_path / "servers"
    write(root, {"Pulumi.prod.yaml": production, "prod.yaml": "services: {web: {env_file: shop/prod.env}}"})
    (root / "shop").symlink_to("../checkout")
    wanted = document()
    shop = {"files": "shop/compose.yaml", "compose": True, "build": True}
    wanted["clusters"]["blue"]["stacks"] = {"shop": shop, "db": "shop/db.yaml"}
    source, _ = read_sources(small_fleet(root, wanted), "blue", root, {})
    assert source.builds[0].recipe.context.files == ["Dockerfile", "app.py", "tls/chain.pem"]


def test_secret_files_are_found_through_includes_extends_and_variables(tmp_path):
    files = {
        "compose.yaml": """include: [db/compose.yaml, {path: [mail.yaml], env_file: mail.env}]
services:
  web:
    extends: {file: common/base.yaml, service: base}
    env_file: [{path: "${STAGE}.env"}, "$PWD/${REGION:-eu}-$SITE.env"]
    volumes: [{type: bind, source: a.key, target: /a}, "b.key:/volume"]
configs: {key: {file: c.key}, page: {file: mail.yaml}}""",
        ".env": "export STAGE='live' # a comment",
        "db/compose.yaml": "include: [../compose.yaml]\nsecrets: {root: {file: root}}",
        "common/base.yaml": "services: {base: {env_file: base.env}}",
        "mail.yaml": "no: [map",
    }
    write(tmp_path, files | dict.fromkeys(["a.key", "b.key", "c.key"], KEY))
    names = ".env db/.env db/root mail.env common/base.env live.env eu-one.env a.key c.key"
    assert find_secret_files([tmp_path / "compose.yaml"], {"SITE": "one"}) == {tmp_path / n for n in names.split()}


@with_compose
@pytest.mark.parametrize("dotenv", ["FILE=dev.env\nFILE=live.env\n", "\ufeffFILE=live.env\r\n", "FILE: live.env\n"])
def test_a_build_does_not_get_the_env_file_that_compose_reads_from_a_variable(tmp_path, dotenv):
    files = {"compose.yaml": "services: {web: {build: ., env_file: '${FILE}'}}", "live.env": "A=made-up-1", "app": ""}
    assert context(built(tmp_path, DOCKERFILE | files | {".env": dotenv})) == {"app"}


@with_compose
def test_an_upgraded_stack_is_refused_until_a_line_decides_about_the_files_that_its_image_loses(tmp_path):
    running = built(tmp_path, WEB | {".env": "A=made-up"}).plan(SEED)
    released = {"shop": {key: value for key, value in running["shop"].items() if key != WITHHELD}}
    assert not [*lost_build_files(released, running)], "the same image"

    released["shop"]["built"] = ["image shop-web:f180be942b6d is built"]
    wanted = built(tmp_path, {".npmrc": "token=made-up"}).plan(SEED)
    (refusal,) = lost_build_files(released, wanted)
    assert "next: add `.env` and `.npmrc` to shop/.dockerignore" in refusal
    assert not [*lost_build_files(released, built(tmp_path, {".dockerignore": ".env\n!.npmrc"}).plan(SEED))]
    assert not [*lost_build_files({"shop": released["shop"] | {WITHHELD: {}}}, wanted)], "built by this release"


@with_compose
def test_an_empty_directory_is_in_the_image_and_in_its_tag(tmp_path):
    first = built(tmp_path, WEB)
    (tmp_path / "shop/uploads").mkdir()
    later = built(tmp_path, {})
    assert image(later) != image(first)
    later.sources[0].builds[0].recipe.context.copy_to(tmp_path / "copy")
    assert (tmp_path / "copy/uploads").is_dir()


@with_compose
def test_a_tag_changes_with_the_image_of_another_service_that_the_build_uses(tmp_path):
    text = """services:
      base: {image: acme-base, build: {context: base, tags: ["acme/other:1"]}}
      web: {build: {context: web, pull: true}}
      top: {build: {context: web, dockerfile_inline: "FROM scratch\\nCOPY --from=shop-web / /"}}
      named: {build: {context: web, additional_contexts: {acme-base: "service:base"}}}
      url: {build: {context: web, additional_contexts: {acme-base: "docker-image://acme/other:1"}, args: {A: b}}}
      tagged: {image: "acme/other:1"}
      proxy: {image: nginx, build: {context: web, dockerfile_inline: FROM nginx}}
      page: {build: {context: web, dockerfile_inline: FROM nginx, args: {A: b}}}"""
    files = {"base/Dockerfile": "FROM scratch", "web/Dockerfile": "FROM docker.io/library/acme-base:latest AS a\n"}
    first, later = built(tmp_path, files | {"compose.yaml": text}), built(tmp_path, {"base/library": ""})
    assert {name for name in services(first) if image(first, name) == image(later, name)} == {"proxy", "page"}
    recipes = {name: build.recipe for build in later.sources[0].builds for name in build.services}
    assert recipes["web"].dockerfile.decode() == f"FROM {image(later, 'base')} AS a\n"
    assert not recipes["web"].hints
    assert recipes["named"].options == (f"--build-context=acme-base=docker-image://{image(later, 'base')}",)
    assert [base.images for base in recipes["top"].bases] == [[image(later)]]


@pytest.mark.parametrize(
    ("dockerfile", "target", "images"),
    [
        ("\ufeff# syntax=x\nfrom --platform=$P \\\n # why\n\n  a:1 as one\nFROM ONE", "", "a:1"),
        ('ARG GIVEN=no OWN="b"\nARG BOTH=$OWN/${GIVEN}\nFROM ${BOTH}:${TAG:-2}', "", "b/yes:2"),
        ("FROM a\nFROM b\nCOPY --link --from=0 / /\nRUN --mount=type=bind,from=c,target=/c x --from=d", "", "a b c"),
        ("FROM a\nRUN python <<'END'\nfrom b import c\nEND\nCOPY --from=d / /\n# FROM e", "", "a d"),
        ("FROM a AS one\nFROM b AS two\nFROM c", "two", "b"),
    ],
)
def test_the_images_of_a_dockerfile(dockerfile, target, images):
    assert [word.text for word in used_images(dockerfile, {"GIVEN": "yes"}, target)] == images.split()


def test_harmless_keys_and_a_dockerfile_in_lower_case_are_accepted(tmp_path):
    (tmp_path / "dockerfile").write_text("FROM a")
    reader = RecipeReader(tmp_path, tmp_path, (), (), {})
    assert reader.read({"dockerfile": "Dockerfile", "provenance": "false", "sbom": False}).dockerfile == b"FROM a"
    with pytest.raises(BadBuild, match="attestation"):
        reader.read({"provenance": "mode=max"})


@with_compose
@pytest.mark.parametrize(
    ("text", "refusal"),
    [
        ("web: {build: {ssh: [deploy=./key]}}", r"build.ssh: has a key with a path.*`ssh: \[default\]`"),
        (
            "a: {build: {dockerfile_inline: FROM shop-b}}, b: {build: {dockerfile_inline: FROM shop-a}}",
            "a needs b needs a",
        ),
    ],
)
def test_a_build_that_cannot_work_is_refused_with_its_reason(tmp_path, text, refusal):
    files = DOCKERFILE | {"compose.yaml": f"services: {{{text}}}"}
    assert re.search(refusal, refusals(tmp_path, files, compose=True, build=True)[0])


@with_compose
def test_a_context_that_is_too_deep_is_refused(tmp_path):
    (tmp_path / "shop").joinpath(*"d" * 401).mkdir(parents=True)
    files = DOCKERFILE | {"compose.yaml": "services: {web: {build: .}}"}
    assert "d has more than 400 levels" in refusals(tmp_path, files, compose=True, build=True)[0]
