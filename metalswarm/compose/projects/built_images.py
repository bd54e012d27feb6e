"""With `build: true`, each built service gets an image whose tag is the digest of its build's inputs."""

import os
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path, PurePosixPath

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.builds.context import BuildContext
from metalswarm.compose.builds.dockerfile import copied_paths
from metalswarm.compose.builds.project_files import ProjectFiles
from metalswarm.compose.builds.spec import Build, Recipe
from metalswarm.compose.builds.withholding import Reason, decision
from metalswarm.compose.projects.build_bases import BaseImages, short_name, with_tag
from metalswarm.compose.projects.build_recipe import BadBuild, RecipeReader, key_of
from metalswarm.compose.projects.secret_files import find_secret_files
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries
from metalswarm.compose.translating.project_notes import names_registry
from metalswarm.compose.translating.translated import Translated
from metalswarm.model.labels import BUILT_LABEL, FOR_HOSTS, FOR_REGISTRY


def tag_built_images(
    result: Translated,
    source: Source,
    root: Path,
    folder: str,
    left_out: ProjectFiles | None,
) -> tuple[Build, ...]:
    """Write the images into the translation, with faults and notes. Return the builds that make them.

    :param source: has the stack's secrets and the names of its files.
    :param folder: directory of the first Compose file, relative to `root`.
    """
    secret_files = [
        os.path.join(folder, entry["file"]) for _, entry in entries(result.read, "secrets") if "file" in entry
    ]
    left_out = left_out or ProjectFiles()
    reader = RecipeReader(
        root,
        root / folder,
        unneeded=[*source.written, *secret_files, *left_out.unneeded],
        private=left_out.private,
        secrets=dict(_secret_contents(result, source.secrets)),
        secret_files={*_secret_files(left_out, root), *(root / file for file in secret_files)},
    )
    written = _read_recipes(result, reader, source)
    bases = BaseImages(result, written)
    recipes = _link_recipes(result, bases, written)
    builds: dict[tuple[str, bool], Build] = {}
    for name, service in result.document["services"].items():
        # As in Compose, a service without `build` can use the image that another one builds.
        builder = bases.builders.get(short_name(service.get("image", "")), "")
        if recipe := recipes.get(name) or recipes.get(builder):
            service["image"] = image = with_tag(service["image"], recipe)
            has_registry = names_registry(image)
            labels = service.setdefault("deploy", {}).setdefault("labels", {})
            labels[BUILT_LABEL] = FOR_REGISTRY if has_registry else FOR_HOSTS
            key = (recipe.tag, has_registry)
            others = builds[key].services if key in builds else {}
            builds[key] = Build(recipe, {**others, name: image}, has_registry)
    _drop_build_secrets(result)
    for context in reader.contexts.values():
        result.notes += _context_notes(context)
    return tuple(builds.values())


def _secret_files(project: ProjectFiles, root: Path) -> Iterator[Path]:
    for files, environment in project.docker_stacks:
        yield from find_secret_files([root / file for file in files], environment)


def _read_recipes(result: Translated, reader: RecipeReader, source: Source) -> dict[str, Recipe]:
    recipes: dict[str, Recipe] = {}
    for name, service in entries(result.read, "services"):
        if not service.get("build"):
            continue
        try:
            recipes[name] = reader.read(service["build"])
            if names_registry(service.get("image", "")):
                recipes[name] = replace(recipes[name], platform=service.get("platform", ""))
            _check_exposure(recipes[name], source)
            _check_withheld(recipes[name])
        except BadBuild as fault:
            result.refuse(("services", name, "build", fault.key), fault.what, fault.allowed)
    return recipes


def _link_recipes(result: Translated, bases: BaseImages, services: Iterable[str]) -> dict[str, Recipe]:
    recipes: dict[str, Recipe] = {}
    for name in services:
        try:
            recipes[name] = bases.link(name)
            _check_shared_tag(recipes[name], recipes)
        except BadBuild as fault:
            result.refuse(("services", name, "build", fault.key), fault.what, fault.allowed)
    return recipes


def _check_exposure(recipe: Recipe, source: Source) -> None:
    only_secrets = Source(source.name, {}, secrets=source.secrets)
    allowed = "`build.secrets`, with `RUN --mount=type=secret` in the Dockerfile"
    for name, value in recipe.arguments.items():
        if only_secrets.holds_secret(value):
            raise BadBuild("args", f"{name} has a secret of the stack, which the image's history would show", allowed)
    if only_secrets.holds_secret(recipe.dockerfile.decode(errors="replace")):
        raise BadBuild("dockerfile", "has a secret of the stack, which the image's history would show", allowed)
    for option in (*recipe.options, *recipe.hints):
        flag, _, value = option.partition("=")
        if only_secrets.holds_secret(value):
            raise BadBuild(key_of(flag), "has a secret of the stack, which the process list would show", allowed)


def _check_withheld(recipe: Recipe) -> None:
    """Refuse to build without a file that the image may need, as its absence might show only in production."""
    copied = [pattern for pattern in copied_paths(recipe.dockerfile.decode(errors="replace")) if pattern.strip("*./")]
    for context in recipe.contexts:
        named = copied if context is recipe.context else []
        if paths := [one.path for one in context.withheld if one.may_be_needed or _is_named(one.path, named)]:
            what = f"the build may need {names_in_short(paths)}, but gets no file that git ignores or that looks secret"
            raise BadBuild("context", what, f"a decision: add {decision(paths, context.rules)}")


def _is_named(path: str, patterns: Iterable[str]) -> bool:
    return any(PurePosixPath(path).full_match(pattern) or pattern.startswith(f"{path}/") for pattern in patterns)


def _check_shared_tag(recipe: Recipe, recipes: Mapping[str, Recipe]) -> None:
    for name, other in recipes.items():
        if other.secrets != recipe.secrets and other.tag == recipe.tag:
            what = f"is the only difference from the build of {name}, so both would get the same image"
            raise BadBuild("secrets", what, "the same secrets, or another value in `args`")


def _secret_contents(result: Translated, given: Mapping[str, str]) -> Iterator[tuple[str, bytes]]:
    for name, entry in entries(result.document, "secrets"):
        if "file" in entry:
            yield name, result.attached[entry["file"]]
        elif name in given:
            yield name, given[name].encode()


def _drop_build_secrets(result: Translated) -> None:
    """Keep the secrets that only builds use out of the swarm."""
    of_builds, of_tasks = set[str](), set[str]()
    for _, service in entries(result.read, "services"):
        of_builds.update(used["source"] for used in service.get("build", {}).get("secrets", ()))
        of_tasks.update(used["source"] for used in service.get("secrets", ()))
    for name in of_builds - of_tasks:
        result.section("secrets").pop(name, None)


def _context_notes(context: BuildContext) -> Iterator[str]:
    if paths := [one.path for one in context.withheld if one.reason is not Reason.IGNORED]:
        edit = decision(paths, context.rules)
        yield f"the build does not get {', '.join(paths)}, which may have secrets. To end this note, add {edit}"
    if paths := [one.path for one in context.withheld if one.reason is Reason.IGNORED]:
        yield (
            f"the build does not get {names_in_short(paths)}, which git ignores. If the build needs such a file, "
            f"add its path with a `!` to {context.rules}"
        )
    if paths := context.uncommitted:
        yield (
            f"the build gets {names_in_short(paths)}, but git keeps no empty directory, so another clone builds "
            f"another image. List what the image does not need in {context.rules}"
        )
