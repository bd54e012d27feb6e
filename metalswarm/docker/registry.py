"""The login for the registry of an image."""

from metalswarm.context import Context
from metalswarm.docker.image import full_name


def registry_login(ctx: Context, image: str) -> tuple[str, str] | None:
    """Return user and password; None if `registries` does not name the image's registry."""
    profile = ctx.fleet.registries.get(full_name(image).partition("/")[0])
    return ctx.credentials.registry(profile) if profile else None
