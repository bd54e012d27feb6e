"""Builds that use the image of another service. They get that image's tag, so their own tag changes with it."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from metalswarm.compose.builds.dockerfile import Word, used_images
from metalswarm.compose.builds.spec import Build, Recipe
from metalswarm.compose.projects.build_recipe import BadBuild
from metalswarm.compose.translating.project_notes import names_registry
from metalswarm.compose.translating.translated import Translated

_IMAGE_CONTEXT = re.compile(r"(--build-context=[^=]+=)(docker-image://|service:)(.*)")


def short_name(image: str) -> str:
    """Return the same text for all spellings of an image's name."""
    return re.sub(r"^(docker\.io/)?(library/)?", "", image).removesuffix(":latest")


def with_tag(image: str, recipe: Recipe) -> str:
    repository = re.sub(r"(:[^/@]*)?(@.*)?$", "", image).lower()
    return f"{repository}:{recipe.tag}"


class BaseImages:
    """The built images of a Docker stack, as inputs of its other builds.

    :param recipes: by service, as they are written.
    :ivar builders: the service that builds each image, by the image's short name.
    """

    def __init__(self, stack: Translated, recipes: Mapping[str, Recipe]) -> None:
        self._stack, self._written = stack, recipes
        self._linked: dict[str, Recipe] = {}
        self._keys = {service: stack.read["services"][service]["build"] for service in recipes}
        self._images = {service: stack.document["services"][service]["image"] for service in recipes}
        self.builders = {short_name(tag): service for service in recipes for tag in self._keys[service].get("tags", ())}
        self.builders |= {short_name(image): service for service, image in self._images.items()}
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
            image = with_tag(self._images[base], linked)
            bases[base] = Build(linked, {base: image}, names_registry(image))
            return image

        text = recipe.dockerfile.decode(errors="surrogateescape")
        for word in reversed(self._in_dockerfile(service)):
            if base := self._bases.get(short_name(word.text)):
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
            return self._bases.get(short_name(name))
        if name not in self._written:
            raise BadBuild("additional_contexts", f"{name} has no valid build", "a service with `build`")
        return name

    def _in_dockerfile(self, service: str) -> list[Word]:
        """Return the images that a Dockerfile names, unless `additional_contexts` gives a name another meaning."""
        recipe, keys = self._written[service], self._keys[service]
        text = recipe.dockerfile.decode(errors="surrogateescape")
        contexts = set(map(short_name, keys.get("additional_contexts", ())))
        images = used_images(text, recipe.arguments, keys.get("target", ""))
        return [image for image in images if short_name(image.text) not in contexts]

    def _inputs(self, service: str) -> Iterator[str]:
        yield from (short_name(image.text) for image in self._in_dockerfile(service))
        contexts = filter(None, map(_IMAGE_CONTEXT.fullmatch, self._written[service].options))
        yield from (short_name(context[3]) for context in contexts if context[2] != "service:")
