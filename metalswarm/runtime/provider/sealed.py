"""Encryption of the journal's entries, which have the inputs of resources and thus the secrets among the settings."""

import base64
import json
import os
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from metalswarm.errors import SettingsError
from metalswarm.settings.secrets.secrecy import NAMES
from metalswarm.settings.secrets.seeds import Seeds, all_seeds
from metalswarm.stored.journal import UnsavedChange

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM


_NONCE = 12


def seal(change: UnsavedChange, seed: Seeds) -> UnsavedChange:
    """Encrypt the properties. The names stay readable for commands such as `metalswarm status`."""
    nonce = os.urandom(_NONCE)
    sealed = nonce + _cipher(all_seeds(seed)[-1]).encrypt(
        nonce, json.dumps(dict(change.props)).encode(), change.id.encode()
    )
    names = {name: change.props[name] for name in NAMES if name in change.props}
    return replace(change, props=names, sealed=base64.b64encode(sealed).decode())


def unseal(change: UnsavedChange, seed: Seeds) -> UnsavedChange:
    """Return the change with all its properties.

    :raises SettingsError: it was encrypted with another seed.
    """
    from cryptography.exceptions import InvalidTag

    sealed = base64.b64decode(change.sealed)
    for one in all_seeds(seed):
        with suppress(InvalidTag):
            props = _cipher(one).decrypt(sealed[:_NONCE], sealed[_NONCE:], change.id.encode())
            return replace(change, props=json.loads(props))
    raise SettingsError(
        ["metalswarm:seed: does not decrypt the journal of the killed update; allowed: the seed of that update"],
        next_step="set the original seed with `pulumi config set --secret metalswarm:seed`",
    )


def _cipher(seed: bytes) -> AESGCM:
    # Imported here, because programs and previews import this module too.
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    from metalswarm.pki.secrets import derive

    return AESGCM(derive(seed, "journal"))
