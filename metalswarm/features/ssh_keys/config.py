"""public keys that may log in as the SSH user, by a name of your choice; one that you remove is revoked"""

from __future__ import annotations

from typing import Annotated

from pydantic import AfterValidator, Field

from metalswarm.features.ssh_keys.plan import bare_key
from metalswarm.settings.fields import Name
from metalswarm.settings.rules import problem


def _public_key(text: str) -> str:
    if key := bare_key(text):
        return key
    allowed = "the line of a .pub file, with `cert-authority ` before it for a CA"
    raise problem(
        "is no public SSH key", allowed, shown=text.startswith(("ssh-", "ecdsa-", "sk-")) and "\n" not in text
    )


Config = Annotated[dict[Name, Annotated[str, AfterValidator(_public_key)]], Field(min_length=1)]
LEVELS = ("stack", "cluster", "pool")
