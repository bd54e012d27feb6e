"""Spec, result and status of a host's Docker Engine."""

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from metalswarm.docker.limits import with_limits
from metalswarm.pki.renewal import ENGINE_RENEW_DAYS, is_due
from metalswarm.settings.access import Access
from metalswarm.settings.codec import LOCAL
from metalswarm.settings.secrets.seeds import rotation_number
from metalswarm.settings.sections.docker import DATA_ROOT, DockerSpec
from metalswarm.settings.spec import EngineRule, Fleet

TLS_PORT = 2376

PROXY_BOOLEANS = ("systemd_socket_proxyd_bind_any", "systemd_socket_proxyd_connect_any")
"""Without these, SELinux lets the proxy of a manager's port use only ports with its own label."""

# A certificate with fewer days left is renewed, which restarts the engine.
RENEW_BEFORE_DAYS = ENGINE_RENEW_DAYS


FLEET = "fleet"
"""Name of the authority for hosts that run Docker but belong to no cluster."""

ACCEPTS_HOSTS = "accepts the certificates of other hosts, which gives each of them root access"
"""What is wrong with an engine that release 0.3 or earlier has started."""


@dataclass(frozen=True, kw_only=True)
class EngineSpec(DockerSpec):
    """Inputs of `DockerEngine`: the settings of `docker`, with the host's own keys for daemon.json, and these.

    Inputs that equal the default of their field are not stored. So the built-in limits are no defaults here, or an
    engine that was stored without them would seem to have them.

    :ivar authority: cluster whose CA signs the certificate; empty for a host without a cluster.
    :ivar ca: rotation number of that CA.
    :ivar keep: leave package, configuration, unit and port of an existing engine unchanged.
    :ivar floating: address at which the host may also serve the API; empty without one.
    :ivar known: the last update left an engine on this host, so its data must be there.
    :ivar ahead: the caller is not the engine's resource, so the state will not show the change.
    :ivar installs_fixes: the preview has named pending fixes of the engine or its runtime.
    """

    host: str
    access: Access
    authority: str
    ca: int = 1
    keep: bool = False
    keep_images: int | None = None
    floating: str = ""
    known: bool = field(default=False, metadata=LOCAL)
    ahead: bool = field(default=False, metadata=LOCAL)
    installs_fixes: bool = field(default=False, metadata=LOCAL)

    @classmethod
    def of(cls, fleet: Fleet, host: str) -> EngineSpec:
        """Return the spec of a host in a pool."""
        wanted = fleet.hosts[host]
        floating = wanted.features.get("floating", {})
        keep, daemon = wanted.engine is EngineRule.KEEP, {**fleet.docker.daemon, **wanted.daemon}
        own = {"daemon": daemon, "keep_images": None} if keep else {"daemon": with_limits(daemon)}
        return cls(
            host=host,
            access=wanted.access,
            authority=wanted.cluster or "",
            **{**vars(fleet.docker), **own},
            ca=fleet.clusters[wanted.cluster].identity.ca if wanted.cluster else rotation_number(1, fleet.seed_number),
            keep=keep,
            floating=floating["address"] if floating.get("api") else "",
        )

    @property
    def authority_name(self) -> str:
        return self.authority or FLEET

    def subjects(self) -> tuple[tuple[str, ...], tuple[str, ...]]:
        """Return the names and addresses of the engine's certificate, without duplicates."""
        names, addresses = [self.host, "localhost"], ["127.0.0.1", *filter(None, [self.floating, self.access.outer])]
        try:
            addresses.append(str(ipaddress.ip_address(self.access.address)))
        except ValueError:
            names.append(self.access.address)
        return tuple(dict.fromkeys(names)), tuple(dict.fromkeys(addresses))


def describe_fixes(fixes: Mapping[str, str]) -> str:
    return ", ".join(f"{name} {version}" for name, version in sorted(fixes.items()))


def moved_data(old: Mapping[str, Any], new: Mapping[str, Any]) -> list[str]:
    """Return the keys of daemon.json whose change gives the engine another data directory."""
    usual = {"data-root": DATA_ROOT, "userns-remap": ""}
    return [key for key, default in usual.items() if (old.get(key) or default) != (new.get(key) or default)]


@dataclass(frozen=True)
class EngineResult:
    """Running engine.

    With `keep`, all fields except `version` are empty.

    :ivar version: reported by the engine.
    :ivar package_version: of the engine's package.
    :ivar certificate: SHA-256 of the server certificate, 64 hex digits.
    :ivar not_after: end of the certificate, ISO 8601, UTC.
    :ivar authority: SHA-256 of the CA certificate, 64 hex digits.
    :ivar endpoint: URL for clients with a certificate of the same CA.
    :ivar restarted: reasons for a restart by this call; empty without a restart.
    """

    version: str
    package_version: str
    certificate: str
    not_after: str
    authority: str
    endpoint: str
    restarted: tuple[str, ...] = ()


@dataclass(frozen=True)
class EngineStatus:
    """Observed state of an engine.

    :ivar installed: the host has the engine's unit.
    :ivar active: the unit runs.
    :ivar version: None if the engine does not answer.
    :ivar swarm: inactive, pending, active, error or locked; None if the engine does not answer.
    :ivar certificate: see :class:`EngineResult`; None if there is none.
    :ivar not_after: see :class:`EngineResult`; None if there is none.
    :ivar drained: drained for a change and not active again yet.
    :ivar lost_rules: the packet filter has lost rules of the engine.
    :ivar edited: daemon.json is no longer the file that Metalswarm wrote.
    :ivar no_forwarding: IP forwarding was switched off after the engine's start.
    :ivar accepts_hosts: see :data:`ACCEPTS_HOSTS`.
    :ivar runtime_exposed: unattended-upgrades may replace containerd and runc.
    :ivar reconfigured: changed in the drain for features, and not checked by its resource since.
    :ivar lost_certificates: a TLS file that Metalswarm wrote is gone, so the engine could not start again.
    :ivar swarm_error: the engine's message for the swarm state `error`; empty in other states.
    :ivar fixes: see :mod:`metalswarm.docker.fixes`; the version for each package.
    :ivar fixes_unknown: the reason if the package manager does not tell.
    """

    installed: bool
    active: bool
    version: str | None = None
    swarm: str | None = None
    certificate: str | None = None
    not_after: str | None = None
    drained: bool = False
    lost_rules: bool = False
    edited: bool = False
    no_forwarding: bool = False
    accepts_hosts: bool = False
    runtime_exposed: bool = False
    reconfigured: bool = False
    lost_certificates: bool = False
    swarm_error: str = ""
    fixes: Mapping[str, str] = field(default_factory=dict)
    fixes_unknown: str = ""

    def renewal_due(self, now: datetime) -> bool:
        """Return True if the certificate is lost, or ends within :data:`RENEW_BEFORE_DAYS`."""
        return self.lost_certificates or is_due(self.not_after, now, days=RENEW_BEFORE_DAYS)


UNIT = "docker.service"
SOCKET = "docker.socket"
DROP_IN = "docker.service.d/10-metalswarm.conf"
DAEMON_JSON = "/etc/docker/daemon.json"
WRITTEN = "/var/lib/metalswarm/docker/daemon.json"
"""Copy of the daemon.json that Metalswarm wrote last."""
DATA_RECORD = "/var/lib/metalswarm/docker/data"
"""See :class:`metalswarm.host.data.DataFolder`."""
RECONFIGURED = "/var/lib/metalswarm/docker/reconfigured"
"""Exists from a change in the drain for features until the engine's own resource has applied its inputs."""
STARTED = "/var/lib/metalswarm/docker/started.json"
"""Fingerprints of the files that the engine was started with."""
