"""The roles of the database, with the passwords from the container's environment."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

import psycopg2
from psycopg2 import Error, sql
from psycopg2.extensions import cursor, encrypt_password

__all__ = ["Error", "ask", "change_admin_password", "keep_asking", "log_in"]

ADMIN, ADMIN_PASSWORD = os.environ["PATRONI_SUPERUSER_USERNAME"], os.environ["PATRONI_SUPERUSER_PASSWORD"]
APP, APP_PASSWORD, DATABASE = os.environ["DB_APP_USER"], os.environ["DB_APP_PASSWORD"], os.environ["DB_NAME"]
_SOCKET = "/tmp"  # noqa: S108
_LAST_PASSWORD = Path("/var/lib/postgresql/data/last-password")


@contextmanager
def _session(host: str, user: str = ADMIN, password: str = ADMIN_PASSWORD, name: str = "postgres") -> Iterator[cursor]:
    """Its commits wait for no replica, which may need them to log in. The next primary repeats those that get lost."""
    options = "-c synchronous_commit=local -c search_path=pg_catalog -c statement_timeout=60s"
    login = {"host": host, "user": user, "password": password, "dbname": name}
    with closing(psycopg2.connect(**login, connect_timeout=10, options=options)) as connection:
        connection.autocommit = True
        yield connection.cursor()


def ask(host: str, question: str, *values: str) -> bool:
    with _session(host) as session:
        session.execute(question, values)
        return session.fetchone()[0]


def keep_asking(question: str) -> Iterator[Any]:
    """Ask this replica again and again, on one connection."""
    with _session(_SOCKET) as session:
        while True:
            session.execute(question)
            yield session.fetchone()[0]


def log_in(host: str, *, prepare: bool) -> None:
    """Connect as the application does.

    :param prepare: if that fails, create what is missing, set the password, and try again.
    """
    try:
        with _session(host, APP, APP_PASSWORD, DATABASE):
            return
    except Error:
        if not prepare:
            raise
    _prepare()
    log_in(host, prepare=False)


def _prepare() -> None:
    """The application's role comes last, so its login shows that a first start is complete."""
    app, database = sql.Identifier(APP), sql.Identifier(DATABASE)
    with _session(_SOCKET) as session:
        session.execute("SELECT rolname FROM pg_roles")
        roles = {name for (name,) in session}
        if "replicator" not in roles:
            session.execute("CREATE ROLE replicator LOGIN REPLICATION PASSWORD %s", [_hashed(session, ADMIN_PASSWORD)])
        session.execute("SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = %s", [DATABASE])
        owner = session.fetchone()
        if not owner:
            session.execute(sql.SQL("CREATE DATABASE {}").format(database))
        change = "ALTER ROLE {0} PASSWORD %s" if APP in roles else "CREATE ROLE {0} LOGIN PASSWORD %s"
        if APP not in roles and owner in (None, (ADMIN,)):
            change += "; ALTER DATABASE {1} OWNER TO {0}"
        session.execute(sql.SQL(change).format(app, database), [_hashed(session, APP_PASSWORD)])


def change_admin_password(own: str, primary: str | None) -> None:
    """If this container has a new password, set it on the primary, with the password that has last worked here.

    The release could not go on otherwise, because its first new replica cannot stream with an unknown password.
    """
    last = _LAST_PASSWORD.read_text() if _LAST_PASSWORD.exists() else None
    if last == ADMIN_PASSWORD:
        return
    if last and primary:
        with suppress(Error), _session(primary, password=last) as session:  # another replica may have been first
            change = sql.SQL("ALTER ROLE {} PASSWORD %s; ALTER ROLE replicator PASSWORD %s")
            session.execute(change.format(sql.Identifier(ADMIN)), [_hashed(session, ADMIN_PASSWORD) for _ in range(2)])
    with suppress(Error, OSError), _session(own):  # until the new password has reached this copy
        partial = _LAST_PASSWORD.with_suffix(".partial")
        partial.touch(0o600)
        partial.write_text(ADMIN_PASSWORD)
        partial.rename(_LAST_PASSWORD)


def _hashed(session: cursor, password: str) -> str:
    """Keep the password out of the server's log."""
    return encrypt_password(password, "", session, "scram-sha-256")
