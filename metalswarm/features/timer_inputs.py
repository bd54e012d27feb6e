"""The inputs of the timers that follow from Compose files and secrets, which the configuration does not have."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from metalswarm.cluster.scheduled_job import SCHEDULE_LABEL
from metalswarm.compose.digest import digest_with
from metalswarm.compose.document import entries, read_document
from metalswarm.compose.schedules import is_scheduled
from metalswarm.compose.source import Source
from metalswarm.features.notify.plan import FEATURE as NOTIFY
from metalswarm.features.notify.spec import read_urls
from metalswarm.features.schedules.plan import FEATURE as SCHEDULES
from metalswarm.settings.codec import encode
from metalswarm.settings.credentials import Credentials
from metalswarm.settings.spec import Fleet


def has_schedules(source: Source) -> bool:
    """Read the files themselves, so that a machine without Docker gets the same result."""
    documents = (read_document(text) for text in source.files.values() if SCHEDULE_LABEL in text)
    return any(is_scheduled(service) for document in documents for _, service in entries(document, "services"))


def with_timers(fleet: Fleet, scheduling: Collection[str], credentials: Credentials) -> Fleet:
    """Return the fleet from which the inputs of `HostReady` are made.

    :param scheduling: ids of the clusters with scheduled jobs.
    :raises SettingsError: a secret of `notify` is missing, or is no URL.
    """
    hosts = {}
    for name, host in fleet.hosts.items():
        features = dict(host.features)
        if host.is_manager and host.cluster in scheduling:
            features[SCHEDULES.name] = True
        if spec := NOTIFY.spec(fleet, name):
            digest = digest_with(credentials.seed(), ["metalswarm/notify", *read_urls(spec, credentials)])
            features[NOTIFY.name] = encode(replace(spec, digest=digest))
        hosts[name] = replace(host, features=features)
    return replace(fleet, hosts=hosts)
