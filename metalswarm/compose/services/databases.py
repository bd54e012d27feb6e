"""The images of common databases."""

import posixpath
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Any


@dataclass(frozen=True)
class Database:
    """A family of images.

    :ivar images: pattern of their names.
    :ivar directories: where they keep their data. An image that is built on one has them too.
    :ivar variables: hold the passwords that they read only when they create their data.
    :ivar command: changes a password in the running database.
    """

    images: str
    directories: tuple[str, ...]
    variables: tuple[str, ...]
    command: str


DATABASES = {
    "postgres": Database(
        "postgres|postgis|pgvector|timescale",
        ("/var/lib/postgresql", "/bitnami/postgresql"),
        ("POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"),
        "ALTER ROLE",
    ),
    "mysql": Database(
        "mysql|mariadb|percona",
        ("/var/lib/mysql", "/bitnami/mysql", "/bitnami/mariadb"),
        ("MYSQL_PASSWORD", "MYSQL_ROOT_PASSWORD", "MARIADB_PASSWORD", "MARIADB_ROOT_PASSWORD"),
        "ALTER USER",
    ),
    "mongo": Database(
        "mongo", ("/data/db", "/bitnami/mongodb"), ("MONGO_INITDB_ROOT_PASSWORD",), "db.changeUserPassword"
    ),
    "rabbitmq": Database("rabbitmq", ("/var/lib/rabbitmq",), ("RABBITMQ_DEFAULT_PASS",), "rabbitmqctl change_password"),
}

# The server's program by the whole name of its image, because `postgres-backup` is no server.
_SERVER_IMAGES = {
    **dict.fromkeys(("postgres", "postgresql", "postgis", "pgvector", "pgvecto-rs"), "postgres"),
    **dict.fromkeys(("timescaledb", "timescaledb-ha"), "postgres"),
    **dict.fromkeys(("redis", "redis-stack", "redis-stack-server"), "redis-server"),
    **dict.fromkeys(("mongo", "mongodb"), "mongod"),
    "mysql": "mysqld",
    "mariadb": "mariadbd",
    "rabbitmq": "rabbitmq-server",
    "valkey": "valkey-server",
}
# By image or program, where `DATABASES` does not tell the exact directory.
_DATA_DIRECTORIES = {
    "timescaledb-ha": "/home/postgres/pgdata/data",
    "postgres": "/var/lib/postgresql/data",
    "redis-server": "/data",
    "valkey-server": "/data",
}
# A server's program where a command begins, also in a script and behind the entry point of its image.
_SERVER_COMMAND = re.compile(
    r"(^|[;&]|(?<!\\)\n|\b(ba)?sh -\w*c )\s*(exec\s+)?(\S*entrypoint\.sh\s+)?(\S*/)?"
    rf"(?P<program>{'|'.join(sorted({*_SERVER_IMAGES.values()}))})(\s|$)"
)


def database_of(paths: Collection[str], image: str = "") -> str:
    """Return the key in `DATABASES` for a service that writes these paths, or has this image; empty without one."""
    by_path = (
        key
        for key, database in DATABASES.items()
        if any(PurePosixPath(path).is_relative_to(directory) for path in paths for directory in database.directories)
    )
    return next(by_path, "") or next((key for key, one in DATABASES.items() if re.search(one.images, image)), "")


def runs_database(service: Mapping[str, Any]) -> bool:
    """Return True if a container runs the server of a database. Such an image also has the clients, which jobs use."""
    return bool(_server_of(service))


def data_directory(service: Mapping[str, Any]) -> str:
    """Return the directory of a server's files, if its variables or its kind tell it; else an empty string."""
    server = _server_of(service)
    usual = server and _DATA_DIRECTORIES.get(_image_of(service), _DATA_DIRECTORIES.get(server, ""))
    return (service.get("environment") or {}).get("PGDATA") or usual


def _server_of(service: Mapping[str, Any]) -> str:
    command = [*(service.get("entrypoint") or ()), *(service.get("command") or ())]
    if command and not command[0].startswith("-"):
        match = _SERVER_COMMAND.search(" ".join(command))
        return match["program"] if match else ""
    return _SERVER_IMAGES.get(_image_of(service), "")


def _image_of(service: Mapping[str, Any]) -> str:
    return re.split("[:@]", posixpath.basename(service.get("image") or ""))[0]
