"""Digests of values that may hold secrets, to find changes."""

import hashlib
import hmac
import json
from typing import Any


def digest_with(seed: bytes, value: Any) -> str:
    """Return a text that differs for another value. Without the seed, nobody can test a guessed value against it."""
    return hmac.new(seed, json.dumps(value, sort_keys=True).encode(), hashlib.sha256).hexdigest()[:16]
