"""Texts and sizes that Docker takes, on their way to Docker and back."""

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.source import Source, StackFiles
from metalswarm.compose.syntax.document import write_document
from metalswarm.compose.syntax.variables import escape
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.docker import DockerStackSpec
from tests.unit.compose.test_prepare import with_docker

ODD = ["🚀", "a\\ud83d\\ude80", "\x7f", "\x85", "\u2028", "\x9f", "\ufeff", 'q"\\u0041\\', "${HOME} $$", "\x01\t\n"]


@with_docker
def test_docker_reads_every_character_that_was_written() -> None:
    service = {"image": "shop", "environment": {f"V{number}": text for number, text in enumerate(ODD)}}
    source = Source("shop", {"shop.json": write_document(escape({"services": {"web": service}}))})
    found = normalise_here(source)["services"]["web"]["environment"]
    assert [found[f"V{number}"] for number in range(len(ODD))] == ODD


def read(root, text: str, spec: DockerStackSpec, values: dict[str, str]) -> tuple[Source | None, list[str]]:
    (root / "shop.yml").write_text(text)
    problems = Problems()
    return StackFiles(spec, root, values, ("stack",)).source("shop", problems), problems.lines


@with_docker
def test_an_external_secret_may_be_larger_than_a_variable(tmp_path) -> None:
    text = "services: {web: {image: shop, secrets: [cert]}}\nsecrets: {cert: {external: true}}"
    spec = DockerStackSpec(("shop.yml",), secrets={"cert": "cert"})
    source, _ = read(tmp_path, text, spec, {"cert": "x" * 200_000})
    assert source is not None
    assert source.secrets["cert"] == "x" * 200_000
    assert normalise_here(source)["secrets"]["cert"]["external"]


@pytest.mark.parametrize("use", ["environment: {A: '${LONG}'}", "environment: {A: $LONG}"])
def test_a_variable_that_no_process_can_have_is_refused(tmp_path, use) -> None:
    text = f"services: {{web: {{image: shop, {use}}}}}"
    spec = DockerStackSpec(("shop.yml",), environment={"LONG": "x" * 200_000})
    source, problems = read(tmp_path, text, spec, {})
    assert source is None
    assert problems == ["stack.environment.LONG: is too long for a variable; allowed: 128 KiB; `configs` take more"]
