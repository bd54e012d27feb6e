"""Passwords that the image of a database reads only when it creates its data."""

from __future__ import annotations

import hashlib
import json
import posixpath
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

LOGIN_FILES = "login_files"
"""Key of a stack's plan. By service, it has a digest of each secret and config that holds such a password."""

WITHOUT_TARGET = "without_target"
"""Key of a stack's plan. By service, it has the digests of its secrets without the default target that Compose adds."""

_Settings = Mapping[str, Any]


@dataclass(frozen=True)
class _Database:
    """A family of images.

    :ivar images: pattern of their names.
    :ivar command: changes a password in the running database.
    """

    images: str
    variables: tuple[str, ...]
    command: str


_DATABASES = (
    _Database("postgres|postgis|pgvector|timescale", ("POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"), "ALTER ROLE"),
    _Database(
        "mysql|mariadb|percona",
        ("MYSQL_PASSWORD", "MYSQL_ROOT_PASSWORD", "MARIADB_PASSWORD", "MARIADB_ROOT_PASSWORD"),
        "ALTER USER",
    ),
    _Database("mongo", ("MONGO_INITDB_ROOT_PASSWORD",), "db.changeUserPassword"),
    _Database("rabbitmq", ("RABBITMQ_DEFAULT_PASS",), "rabbitmqctl change_password"),
)


def password_files(service: _Settings) -> Iterator[tuple[str, str]]:
    """Yield kind and name of each secret or config from which a database reads its password."""
    database, environment = _database_of(service), service.get("environment") or {}
    paths = {environment.get(f"{name}_FILE") for name in database.variables} if database else set()
    for kind, directory in (("secrets", "/run/secrets"), ("configs", "/")):
        for used in service.get(kind) or ():
            if posixpath.join(directory, used.get("target") or used["source"]) in paths:
                yield kind, used["source"]


def in_same_form(service: str, last: _Settings, now: _Settings) -> _Settings:
    """Return the last settings of a service, with the new digest of each secret that has only got its default target.

    :param last, now: plans of its stack.
    """
    was, will = last["services"][service], now["services"][service]
    shortened = now.get(WITHOUT_TARGET, {}).get(service, {})
    return {**was, **{key: will[key] for key, digest in shortened.items() if was.get(key) == digest}}


def _database_of(service: _Settings) -> _Database | None:
    return next((one for one in _DATABASES if re.search(one.images, service.get("image") or "")), None)


@dataclass(frozen=True)
class _NewPassword:
    """A password that a service would ignore.

    :ivar keys: of the service's plan.
    :ivar consent: names the service, and stands for the old and the new values.
    """

    service: str
    keys: Sequence[str]
    command: str
    consent: str

    def is_allowed(self, consents: Collection[str]) -> bool:
        """Another entry for the service voids the consent, because it could cover a later change."""
        prefix = self.consent.rpartition("@")[0]
        return {entry for entry in consents if entry.rpartition("@")[0] == prefix} == {self.consent}


def ignored_passwords(
    cluster: str, last: Mapping[str, _Settings], now: Mapping[str, _Settings], consents: Collection[str]
) -> Iterator[str]:
    """Yield a refusal for each database that keeps its data, and gets a new password without consent.

    :param cluster: its id.
    :param last, now: plans by stack.
    """
    changes = [one for stack in sorted(last.keys() & now.keys()) for one in _changes(cluster, last[stack], now[stack])]
    others = [entry for entry in consents if not entry.startswith(f"{cluster}/")]
    entries = ", ".join([*others, *(change.consent for change in changes)])
    for change in (change for change in changes if not change.is_allowed(consents)):
        yield (
            f"service {change.service} would ignore its new password ({', '.join(change.keys)}), because its data has "
            "the old one, so clients with the new one would fail\n"
            f"  next: undo that edit; or set the new password in the running database with `{change.command}`, then "
            f"set `limits.new_passwords: [{entries}]` in the stack file"
        )


def _changes(cluster: str, last: _Settings, now: _Settings) -> Iterator[_NewPassword]:
    for name, settings in now.get("services", {}).items():
        before, database = last.get("services", {}).get(name), _database_of(settings)
        if before is None or database is None or _starts_empty(name, last, now):
            continue
        old_files, files = (plan.get(LOGIN_FILES, {}).get(name, {}) for plan in (last, now))
        # A service's own digest of a file also covers the way in which it is mounted. Earlier releases have only that.
        was = {**in_same_form(name, last, now), **old_files}
        will = {**settings, **{key: files[key] for key in files.keys() & old_files.keys()}}
        variables = (f"environment.{variable}{end}" for variable in database.variables for end in ("", "_FILE"))
        given = [key for key in (*variables, *files) if key in will]
        if keys := [key for key in given if was.get(key) != will[key]]:
            # The values are digests with the seed, so the ID tells nothing about a password.
            values = json.dumps([[key, was.get(key), will[key]] for key in keys])
            consent = f"{cluster}/{name}@{hashlib.sha256(values.encode()).hexdigest()[:8]}"
            yield _NewPassword(name, keys, database.command, consent)


def _starts_empty(service: str, last: _Settings, now: _Settings) -> bool:
    """Return True if the files replace all of a service's data. Without a mount, the image's volume has it."""
    before, after = (
        {place for data in plan.get("data", ()) if data["name"] == service for place in data.get("written", ())}
        for plan in (last, now)
    )
    return bool(before and after) and before.isdisjoint(after)
