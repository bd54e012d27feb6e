"""Keys of Consul's key-value store.

Consul 1.21.5 refuses URLs with a key that has a colon. Metalswarm wrote such keys, so they are still read and removed.
Transactions accept every key.
"""

import base64
import re
from typing import Any
from urllib.parse import unquote

from metalswarm.consul.api import ConsulApi


def escaped(text: str) -> str:
    """Return a text as a part of a key: characters that Consul may refuse become `=` and their hexadecimal code."""
    return re.sub(r"[^a-zA-Z0-9_./-]", lambda found: "".join(f"={byte:02X}" for byte in found[0].encode()), text)


def unescaped(part: str) -> str:
    """Return the text of a part of a key. An old key was not escaped and stays as it is."""
    return unquote(part.replace("=", "%"))


def read_keys(api: ConsulApi, *keys: str) -> list[dict[str, Any]]:
    """Return the entries of those keys that exist."""
    answer = api.put("txn", [{"KV": {"Verb": "get-tree", "Key": key}} for key in keys])
    return [found["KV"] for found in answer["Results"] or [] if found["KV"]["Key"] in keys]


def write_key(api: ConsulApi, folder: str, name: str, value: bytes) -> None:
    """Write an entry of a folder, and remove the one with the old key.

    :param folder: start of the key, with a slash at its end.
    :param name: any text.
    """
    wanted = {"Verb": "set", "Key": folder + escaped(name), "Value": base64.b64encode(value).decode()}
    api.put("txn", [{"KV": {"Verb": "delete", "Key": folder + name}}, {"KV": wanted}])


def delete_keys(api: ConsulApi, *keys: str) -> None:
    """Delete the entries of these keys. Succeeds if they do not exist."""
    api.put("txn", [{"KV": {"Verb": "delete", "Key": key}} for key in keys])
