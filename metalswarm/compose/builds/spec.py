"""One run of `docker build`, and the images that come from it."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from metalswarm.compose.builds.context import BuildContext

TAG_DIGITS = 12
_PLACES = {"local": "here", "cluster": "on a host", None: "here (on a host, if Docker does not run here)"}


@dataclass(frozen=True)
class Recipe:
    """The inputs of a build.

    :ivar options: of `docker build`, which change the image.
    :ivar hints: options that only change how it is made, such as caches. They are not in the tag; nor are `secrets`.
    :ivar more_contexts: local ones of `additional_contexts`, by name.
    :ivar platform: of the service, if its image is for a registry, where a tag has one architecture.
    :ivar bases: builds of other services that come first. The Dockerfile or `options` have their tags.
    """

    context: BuildContext
    dockerfile: bytes = field(repr=False)
    arguments: Mapping[str, str] = field(repr=False)
    options: tuple[str, ...] = field(repr=False)
    hints: tuple[str, ...] = field(repr=False)
    secrets: Mapping[str, bytes] = field(repr=False)
    more_contexts: Mapping[str, BuildContext]
    platform: str = ""
    bases: tuple[Build, ...] = ()

    @property
    def contexts(self) -> tuple[BuildContext, ...]:
        return self.context, *self.more_contexts.values()

    @property
    def tag(self) -> str:
        """A digest of the inputs. Another formula would restart every built service after an upgrade."""
        more = {name: context.digest for name, context in self.more_contexts.items()}
        inputs = [self.context.digest, self.dockerfile.hex(), dict(self.arguments), sorted(self.options), more]
        if self.platform:
            inputs.append(self.platform)
        return hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()[:TAG_DIGITS]


@dataclass(frozen=True)
class Build:
    """A recipe with the services of one Docker stack that share it.

    :ivar services: the image of each, by its name in the file.
    :ivar has_registry: the names of the images begin with a registry, from which the hosts pull them.
    """

    recipe: Recipe
    services: Mapping[str, str]
    has_registry: bool

    @property
    def images(self) -> list[str]:
        return sorted(set(self.services.values()))

    def describe(self, builder: str | None) -> str:
        """Return the line of a preview, which cannot know whether the image exists."""
        first, *others = self.images
        names = f"{first} (also {', '.join(others)})" if others else first
        way = "pushed to its registry" if self.has_registry else "sent to the hosts"
        return f"image {names} is built {_PLACES[builder]} and {way}, unless it is there already"


def withheld_paths(builds: Iterable[Build]) -> dict[str, list[str]]:
    """Return what the builds do not get, by the .dockerignore that can decide about it."""
    contexts = (context for build in builds for context in build.recipe.contexts)
    return {context.rules: [one.path for one in context.withheld] for context in contexts if context.withheld}
