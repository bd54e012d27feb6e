"""Rules for the keys of daemon.json that the settings may have."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from metalswarm.settings.checking.networks import wrong_keys
from metalswarm.settings.models.tuning import PROFILES
from metalswarm.settings.problems import REMOVE, Problems
from metalswarm.settings.values.keys import Path

if TYPE_CHECKING:  # `swarm_conflicts` is for operations too, which need no models
    from metalswarm.settings.reading.parse import Intent


# Keys that Metalswarm sets.
_OURS = ("hosts", "tls", "tlscacert", "tlscert", "tlskey", "tlsverify")
_STACK: Path = ("docker", "daemon")


def swarm_conflicts(daemon: Mapping[str, Any]) -> dict[str, str]:
    """Return the keys that a node of a swarm cannot have, and what is allowed instead.

    Docker 29.10 accepts nftables in swarm mode, but `forwarding.sh` reads only iptables.
    Source: moby, daemon/config/config_linux.go: IsSwarmCompatible.
    """
    found = {}
    if daemon.get("live-restore"):
        found["live-restore"] = "false"
    if daemon.get("firewall-backend") == "nftables" and daemon.get("iptables", True):
        found["firewall-backend"] = "iptables, because Metalswarm cannot read Swarm's rules in nftables"
    return found


def check_daemon(intent: Intent, problems: Problems) -> None:
    """Check `docker.daemon` and the tuning profiles, and both together for the hosts of swarms."""
    common: Mapping[str, Any] = intent.docker.daemon if intent.docker else {}
    profiles = {name: profile.daemon for name, profile in {**PROFILES, **intent.tuning}.items() if profile}
    for name, daemon in profiles.items():
        path: Path = ("tuning", name, "daemon")
        if "data-root" in daemon:
            problems.add((*path, "data-root"), "is one for all hosts", "docker.daemon of the stack")
        _check_keys(path, daemon, problems)
    _check_keys(_STACK, common, problems)
    refused: dict[Path, tuple[str, Any]] = {}
    tunings = {pool.tuning: None for pool in intent.pools.values() if pool and pool.cluster}
    for tuning in tunings or ([None] if intent.clusters else []):
        own = profiles.get(tuning or "", {})
        whole = {**common, **own}
        for key, allowed in swarm_conflicts(whole).items():
            # A key of the stack is refused in the profile that takes its exception away.
            path = _STACK if key not in own and key in swarm_conflicts(common) else ("tuning", tuning or "", "daemon")
            refused[(*path, key)] = (allowed, whole[key])
    for path, (allowed, value) in refused.items():
        problems.harms.add(path, "does not work in swarm mode", allowed, value=value)


def _check_keys(path: Path, daemon: Mapping[str, Any], problems: Problems) -> None:
    for key in _OURS:
        if key in daemon:
            problems.add((*path, key), "is set by Metalswarm", "other keys of daemon.json", edit=REMOVE)
    if not isinstance(daemon.get("features", {}), Mapping):
        problems.add((*path, "features"), "is no map", "like {containerd-snapshotter: true}", value=daemon["features"])
    for key, what, allowed in wrong_keys(daemon):
        problems.add((*path, key), what, allowed, value=daemon[key])
