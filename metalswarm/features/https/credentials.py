"""The secret with the variables of lego's DNS provider. No I/O."""

import re
from dataclasses import replace

from metalswarm.compose.digest import digest_with
from metalswarm.errors import SettingsError
from metalswarm.features.https.spec import HttpsRole
from metalswarm.settings.codec import encode
from metalswarm.settings.secrets.credentials import Credentials, correction

_VARIABLE = re.compile(r"""(?:export\s+)?([A-Z][A-Z0-9_]*)=(["']|(?!["']))([^\0]+?)\2(?:\s+#.*)?""")


def read_variables(role: HttpsRole, credentials: Credentials) -> dict[str, str]:
    """Read lines like `NAME=value`, as in a file `.env`.

    :raises SettingsError: the secret is missing, or has other text.
    """
    if role.dns is None:
        return {}
    lines = [line.strip() for line in credentials.secret(role.dns.credentials).removeprefix("\ufeff").splitlines()]
    variables = [_VARIABLE.fullmatch(line) for line in lines if line and not line.startswith("#")]
    if not variables or not all(variables):
        key = secret_key(role)
        allowed = f"lines like NAME=value, with the variables of lego's provider {role.dns.provider}"
        raise SettingsError([f"{key}: is not a list of variables; allowed: {allowed}"], next_step=correction(key))
    return {variable[1]: variable[3] for variable in variables if variable}


def secret_key(role: HttpsRole) -> str:
    assert role.dns is not None
    return f"metalswarm:secret-{role.dns.credentials}"


def with_method(role: HttpsRole, credentials: Credentials) -> HttpsRole:
    """Fill in :attr:`HttpsRole.method`."""
    if not (role.dns or role.lego):
        return role
    values = ["metalswarm/https", encode(role.dns), encode(role.lego), read_variables(role, credentials)]
    return replace(role, method=digest_with(credentials.seed(), values))
