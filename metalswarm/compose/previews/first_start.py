"""Passwords that the image of a database reads only when it creates its data."""

import hashlib
import json
import posixpath
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from metalswarm.compose.services.databases import DATABASES, Database, database_of
from metalswarm.compose.services.image_volumes import Names

FAMILIES = "families"
"""Key of a stack's plan. By service, it has the key in `DATABASES` that its mounts or its image's name show."""

LOGIN_FILES = "login_files"
"""Key of a stack's plan. By service, it has a digest of each secret and config that holds such a password."""

WITHOUT_TARGET = "without_target"
"""Key of a stack's plan. By service, it has the digests of its secrets without the default target that Compose adds."""

_Settings = Mapping[str, Any]


def password_files(service: _Settings) -> Iterator[tuple[str, str]]:
    """Yield kind and name of each secret or config that holds the password of a database."""
    environment = service.get("environment") or {}
    paths = {environment.get(f"{name}_FILE") for database in DATABASES.values() for name in database.variables}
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


def databases_in(plans: Mapping[str, _Settings], image_volumes: Names) -> dict[str, _Settings]:
    """Return the part of each plan that :func:`ignored_passwords` needs of a last update. Its values are digests."""
    found: dict[str, _Settings] = {}
    for stack, plan in plans.items():
        if names := [name for name in plan.get("services", ()) if _database_of(name, plan, image_volumes)]:
            found[stack] = {
                "services": {name: _inputs(plan["services"][name]) for name in names},
                LOGIN_FILES: plan.get(LOGIN_FILES, {}),
                "data": [{"name": name, "written": sorted(_written(name, plan))} for name in names],
            }
    return found


def _inputs(service: _Settings) -> _Settings:
    return {key: digest for key, digest in service.items() if key.startswith(("environment.", "secrets.", "configs."))}


def _database_of(service: str, plan: _Settings, image_volumes: Names) -> Database | None:
    return DATABASES.get(plan.get(FAMILIES, {}).get(service) or database_of(image_volumes.get(service, {})))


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
    cluster: str,
    last: Mapping[str, _Settings],
    now: Mapping[str, _Settings],
    consents: Collection[str],
    image_volumes: Names | None = None,
) -> Iterator[str]:
    """Yield a refusal for each database that keeps its data, and gets a new password without consent.

    :param cluster: its id.
    :param last, now: plans by stack.
    :param image_volumes: of the last update. Their paths show a database whose image has a name of its own.
    """
    stacks = sorted(last.keys() & now.keys())
    changes = [one for stack in stacks for one in _changes(cluster, last[stack], now[stack], image_volumes or {})]
    others = [entry for entry in consents if not entry.startswith(f"{cluster}/")]
    entries = ", ".join([*others, *(change.consent for change in changes)])
    for change in (change for change in changes if not change.is_allowed(consents)):
        yield (
            f"service {change.service} would ignore its new password ({', '.join(change.keys)}), because its data has "
            "the old one, so clients with the new one would fail\n"
            f"  next: undo that edit; or set the new password in the running database with `{change.command}`, then "
            f"set `limits.new_passwords: [{entries}]` in the stack file"
        )


def _changes(cluster: str, last: _Settings, now: _Settings, image_volumes: Names) -> Iterator[_NewPassword]:
    for name, settings in now.get("services", {}).items():
        before, database = last.get("services", {}).get(name), _database_of(name, now, image_volumes)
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
    before, after = _written(service, last), _written(service, now)
    return bool(before and after) and before.isdisjoint(after)


def _written(service: str, plan: _Settings) -> set[str]:
    return {volume for data in plan.get("data", ()) if data["name"] == service for volume in data.get("written", ())}
