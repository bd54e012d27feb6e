"""Passwords that the image of a database reads only when it creates its data."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any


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


def warn_of_ignored_passwords(service: str, settings: Mapping[str, Any], changed: Collection[str]) -> Iterator[str]:
    """Yield a warning if a service that keeps its data gets a new password.

    :param settings: of the service in its new plan.
    :param changed: keys of the settings that differ from the last plan.
    """
    secrets = [key.removeprefix("secrets.") for key in changed if key.startswith("secrets.") and key in settings]
    for database in _DATABASES:
        if not re.search(database.images, settings.get("image", "")):
            continue
        given = [name for name in database.variables if f"environment.{name}" in settings]
        new = [name for name in given if f"environment.{name}" in changed]
        # The plan does not tell which secret the variable names.
        if secrets and any(f"environment.{name}_FILE" in settings for name in database.variables):
            new.append(f"password in secret {' or '.join(secrets)}")
        if new:
            yield (
                f"warning: service {service} ignores a new {' or '.join(new)}, because its data has the old password. "
                f"Clients with the new password fail, unless you first set it with `{database.command}`"
            )
