"""With `build: true`, each built service gets an image whose tag is the digest of its build's inputs."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path, PurePosixPath

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.builds.context import BuildContext
from metalswarm.compose.builds.dockerfile import Word, copied_paths, used_images
from metalswarm.compose.builds.project_files import ProjectFiles
from metalswarm.compose.builds.spec import Build, Recipe
from metalswarm.compose.builds.withholding import Reason, decision
from metalswarm.compose.projects.build_recipe import BadBuild, RecipeReader, key_of
from metalswarm.compose.projects.secret_files import find_secret_files
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries
from metalswarm.compose.translating.project_notes import names_registry
from metalswarm.compose.translating.translated import Translated
from metalswarm.model.labels import BUILT_LABEL, FOR_HOSTS, FOR_REGISTRY

_IMAGE_CONTEXT = re.compile(r"(--build-context=[^=]+=)(docker-image://|service:)(.*)")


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
    bases = _BaseImages(result, written)
    recipes = _link_recipes(result, bases, written)
    builds: dict[tuple[str, bool], Build] = {}
    for name, service in result.document["services"].items():
        # As in Compose, a service without `build` can use the image that another one builds.
        builder = bases.builders.get(_short_name(service.get("image", "")), "")
        if recipe := recipes.get(name) or recipes.get(builder):
            service["image"] = image = _with_tag(service["image"], recipe)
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


def _link_recipes(result: Translated, bases: _BaseImages, services: Iterable[str]) -> dict[str, Recipe]:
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


def _short_name(image: str) -> str:
    """Return the same text for all spellings of an image's name."""
    return re.sub(r"^(docker\.io/)?(library/)?", "", image).removesuffix(":latest")


def _with_tag(image: str, recipe: Recipe) -> str:
    repository = re.sub(r"(:[^/@]*)?(@.*)?$", "", image).lower()
    return f"{repository}:{recipe.tag}"


class _BaseImages:
    """Built images of a Docker stack, as inputs of its other builds, whose own tags thus change with them.

    :param recipes: by service, as they are written.
    :ivar builders: the service that builds each image, by the image's short name.
    """

    def __init__(self, stack: Translated, recipes: Mapping[str, Recipe]) -> None:
        self._stack, self._written = stack, recipes
        self._linked: dict[str, Recipe] = {}
        self._keys = {service: stack.read["services"][service]["build"] for service in recipes}
        self._images = {service: stack.document["services"][service]["image"] for service in recipes}
        self.builders = {
            _short_name(tag): service for service in recipes for tag in self._keys[service].get("tags", ())
        }
        self.builders |= {_short_name(image): service for service, image in self._images.items()}
        # With `image: nginx` and `FROM nginx` in one service, each `FROM nginx` means the registry's image.
        self._bases = {name: service for name, service in self.builders.items() if name not in self._inputs(service)}

    def link(self, service: str, dependents: tuple[str, ...] = ()) -> Recipe:
        """Return the recipe of a service, with the tag of each built image that it uses.

        :param dependents: the services that wait for this one.
        :raises BadBuild: no order of the builds exists.
        """
        if service in dependents:
            circle = " needs ".join((*dependents[dependents.index(service) :], service))
            raise BadBuild("dockerfile", f"has no image to begin with: {circle}", "builds that do not need each other")
        if service not in self._linked:
            self._linked[service] = self._with_bases(service, (*dependents, service))
        return self._linked[service]

    def _with_bases(self, service: str, dependents: tuple[str, ...]) -> Recipe:
        recipe, bases = self._written[service], dict[str, Build]()

        def image_of(base: str) -> str:
            linked = self.link(base, dependents)
            image = _with_tag(self._images[base], linked)
            bases[base] = Build(linked, {base: image}, names_registry(image))
            return image

        text = recipe.dockerfile.decode(errors="surrogateescape")
        for word in reversed(self._in_dockerfile(service)):
            if base := self._bases.get(_short_name(word.text)):
                text = text[: word.start] + image_of(base) + text[word.end :]
        options = []
        for option in recipe.options:
            context = _IMAGE_CONTEXT.fullmatch(option)
            base = context and self._base_of(context[2], context[3])
            options.append(f"{context[1]}docker-image://{image_of(base)}" if context and base else option)
        if bases and "--pull" in recipe.hints:
            self._stack.notes.append(f"`build.pull` of {service} is ignored, because it needs an image that is built")
            recipe = replace(recipe, hints=tuple(hint for hint in recipe.hints if hint != "--pull"))
        dockerfile = text.encode(errors="surrogateescape")
        return replace(recipe, dockerfile=dockerfile, options=tuple(options), bases=tuple(bases.values()))

    def _base_of(self, scheme: str, name: str) -> str | None:
        """Return the service that builds the image of an entry in `additional_contexts`."""
        if scheme != "service:":
            return self._bases.get(_short_name(name))
        if name not in self._written:
            raise BadBuild("additional_contexts", f"{name} has no valid build", "a service with `build`")
        return name

    def _in_dockerfile(self, service: str) -> list[Word]:
        """Return the images that a Dockerfile names, unless `additional_contexts` gives a name another meaning."""
        recipe, keys = self._written[service], self._keys[service]
        text = recipe.dockerfile.decode(errors="surrogateescape")
        contexts = set(map(_short_name, keys.get("additional_contexts", ())))
        images = used_images(text, recipe.arguments, keys.get("target", ""))
        return [image for image in images if _short_name(image.text) not in contexts]

    def _inputs(self, service: str) -> Iterator[str]:
        yield from (_short_name(image.text) for image in self._in_dockerfile(service))
        contexts = filter(None, map(_IMAGE_CONTEXT.fullmatch, self._written[service].options))
        yield from (_short_name(context[3]) for context in contexts if context[2] != "service:")
