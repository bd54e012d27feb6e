"""Facts about the meaning of a Docker stack's files. Plans have them too."""

from enum import StrEnum, auto
from typing import Literal, NamedTuple


class Implied(NamedTuple):
    """An adaptation that concerns a service's data or who reaches it, and that its files do not ask for.

    :ivar kind: `host` for the volume that it follows, or `route`.
    :ivar volume: its name in Docker.
    """

    service: str
    kind: Literal["host", "route"]
    volume: str = ""


class ReadAs(StrEnum):
    """The way in which the files of a stack get the meaning that they have in Docker Compose."""

    SAME = auto()
    """They mean the same to `docker stack`, which reads them. Only its result is adapted."""
    COMPOSE = auto()
    """They need Docker Compose."""
    CHOSEN = auto()
    """The stack has `compose: true`."""
