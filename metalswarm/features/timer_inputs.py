"""The inputs of the timers that follow from Compose files and secrets, which the configuration does not have."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from metalswarm.compose.digest import digest_with
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries, read_document
from metalswarm.compose.syntax.variables import substitute
from metalswarm.features.https.credentials import with_method
from metalswarm.features.https.plan import FEATURE as HTTPS
from metalswarm.features.notify.plan import FEATURE as NOTIFY
from metalswarm.features.notify.spec import read_urls
from metalswarm.features.schedules.plan import FEATURE as SCHEDULES
from metalswarm.model.labels import SCHEDULE_LABEL
from metalswarm.settings.codec import encode
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import Fleet


def has_schedules(source: Source) -> bool:
    """Read the files themselves, so that a machine without Docker gets the same result."""
    documents = (read_document(text) for text in source.files.values() if "labels" in text)
    services = (service for document in documents for _, service in entries(document, "services"))
    return any(SCHEDULE_LABEL in _label_names(service, source.environment) for service in services)


def _label_names(service: Mapping[str, Any], variables: Mapping[str, str]) -> list[str]:
    """Return the names in `deploy.labels`. Docker replaces variables in a list, but not in the keys of a map."""
    deploy = service.get("deploy")
    labels = deploy.get("labels") if isinstance(deploy, Mapping) else None
    if isinstance(labels, list):
        return [substitute(str(label), variables).partition("=")[0] for label in labels]
    return list(labels or ())


def with_timers(fleet: Fleet, scheduling: Collection[str], credentials: Credentials) -> Fleet:
    """Return the fleet from which the inputs of `HostReady` are made.

    :param scheduling: ids of the clusters with scheduled jobs.
    :raises SettingsError: a secret of `notify` or `https.dns` is missing or malformed.
    """
    hosts = {}
    for name, host in fleet.hosts.items():
        features = dict(host.features)
        if host.is_manager and host.cluster in scheduling:
            features[SCHEDULES.name] = True
        if spec := NOTIFY.spec(fleet, name):
            digest = digest_with(credentials.seed(), ["metalswarm/notify", *read_urls(spec, credentials)])
            features[NOTIFY.name] = encode(replace(spec, digest=digest))
        if role := HTTPS.spec(fleet, name):
            features[HTTPS.name] = encode(with_method(role, credentials))
        hosts[name] = replace(host, features=features)
    return replace(fleet, hosts=hosts)
