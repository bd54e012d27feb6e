"""public keys that may log in as the SSH user, by a name of your choice; one that you remove is revoked"""

from typing import Annotated

from pydantic import AfterValidator, Field

from metalswarm.features.ssh_keys.plan import bare_key, by_id
from metalswarm.settings.values.fields import Name
from metalswarm.settings.values.rules import problem


def _public_key(text: str) -> str:
    if key := bare_key(text):
        return key
    allowed = "the line of a .pub file, with `cert-authority ` before it for a CA"
    raise problem(
        "is no public SSH key", allowed, shown=text.startswith(("ssh-", "ecdsa-", "sk-")) and "\n" not in text
    )


def _distinct(keys: dict[str, str]) -> dict[str, str]:
    if twice := sorted(keys.keys() - {*by_id(keys).values()}):
        raise problem(f"has the key of {twice[0]} under another name too", "one name for each key", shown=False)
    return keys


Config = Annotated[
    dict[Name, Annotated[str, AfterValidator(_public_key)]], Field(min_length=1), AfterValidator(_distinct)
]
LEVELS = ("stack", "cluster", "pool")
