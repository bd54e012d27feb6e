"""The login for a backup repository at a URL. No I/O."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches

from metalswarm.errors import SettingsError
from metalswarm.settings.secrets.credentials import Credentials, correction
from metalswarm.settings.spec import Fleet

_PEM = re.compile(r"-----BEGIN ([A-Z ]+)-----.*?-----END \1-----", re.DOTALL)
_VARIABLE = re.compile(r"(AWS_[A-Z_]+|RESTIC_(?:REST_USERNAME|REST_PASSWORD|PASSWORD))=(.+)")
_S3_KEY = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
# restic's S3 client accepts these names too.
_OTHER_NAMES = {"AWS_ACCESS_KEY_ID": "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY": "AWS_SECRET_KEY"}


@dataclass(frozen=True, repr=False)
class Login:
    """The secret that `credentials` names."""

    variables: Mapping[str, str] = field(default_factory=dict)
    ssh_key: str = ""
    certificates: str = ""


def read_login(credentials: Credentials, profile: str | None) -> Login:
    """Read lines like `NAME=value`, and PEM blocks.

    :raises SettingsError: the secret is missing, or has other text.
    """
    text = credentials.secret(profile) if profile else ""
    lines = [_VARIABLE.fullmatch(line.strip()) for line in _PEM.sub("", text).splitlines() if line.strip()]
    if not all(lines):
        key = f"metalswarm:secret-{profile}"
        allowed = "NAME=value for AWS_*, RESTIC_REST_USERNAME, RESTIC_REST_PASSWORD and RESTIC_PASSWORD, and PEM blocks"
        raise SettingsError([f"{key}: is not a login for backups; allowed: {allowed}"], next_step=correction(key))
    blocks = [*_PEM.finditer(text)]
    return Login(
        {line[1]: line[2] for line in lines if line},
        *("".join(f"{one[0]}\n" for one in blocks if kind in one[1]) for kind in ("PRIVATE KEY", "CERTIFICATE")),
    )


def check_logins(fleet: Fleet, credentials: Credentials) -> None:
    """Refuse a login that cannot work, already in the preview. A preview may run without the secret.

    :raises SettingsError: naming the variables, but not their values.
    """
    for cluster in fleet.clusters.values():
        wanted = cluster.backup.volumes
        if not (wanted and wanted.credentials) or credentials.absent([f"secret-{wanted.credentials}"]):
            continue
        key, login = f"metalswarm:secret-{wanted.credentials}", read_login(credentials, wanted.credentials)
        if wanted.url.startswith("s3:") and (faults := [*_s3_faults(login.variables)]):
            raise SettingsError([f"{key}: {fault}" for fault in faults], next_step=correction(key))


def _s3_faults(variables: Mapping[str, str]) -> Iterator[str]:
    given = {name: variables.get(name) or variables.get(_OTHER_NAMES[name]) for name in _S3_KEY}
    others = variables.keys() - {*_S3_KEY, *_OTHER_NAMES.values()}
    for name, value in given.items():
        if not value and (similar := get_close_matches(name, others, cutoff=0.8)):
            yield f"has {similar[0]}, which restic does not know; allowed: {name}"
        elif not value and any(given.values()):
            yield f"has no {name}; allowed: both {' and '.join(_S3_KEY)}"
        elif value and re.fullmatch(r"""(["']).*\1""", value):
            yield f"has quotes around the value of {name}, which would be part of the key; allowed: no quotes"
