"""Preview lines for changes that depend on a host's system. A preview asks no host, so each names its condition."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from metalswarm.actions import Line
from metalswarm.cluster.preview import names_in_short
from metalswarm.docker.spec import PROXY_BOOLEANS, EngineSpec
from metalswarm.docker.store import CONTAINERD_ROOT, may_use_containerd
from metalswarm.rollout.change import Change, Operation
from metalswarm.settings.spec import EngineRule, Fleet

# The RHEL family does not have this package, and the systems that have it come without SELinux.
_DEBIAN_PACKAGE = "docker.io"


def describe_adaptations(fleet: Fleet, changes: Collection[Change]) -> Iterator[Line]:
    managed = {
        name for name, host in fleet.hosts.items() if host.purpose.has_docker and host.engine is not EngineRule.KEEP
    }
    changes = [change for change in changes if change.host in managed]
    if hosts := sorted(change.host for change in changes if _may_mount_images(fleet, change)):
        yield Line(
            f"{names_in_short(hosts)}: if Docker's data has its own disk, a directory on it may be mounted "
            f"at {CONTAINERD_ROOT} for images"
        )
    if hosts := sorted(change.host for change in changes if _may_set_booleans(fleet, change)):
        booleans = " and ".join(PROXY_BOOLEANS)
        yield Line(f"{names_in_short(hosts)}: if SELinux is enabled, its booleans {booleans} are switched on")


def _may_mount_images(fleet: Fleet, change: Change) -> bool:
    if change.resource != "DockerEngine" or change.operation is Operation.UPDATE:
        return False
    engine = EngineSpec.of(fleet, change.host)
    return may_use_containerd(engine.daemon, engine.version)


def _may_set_booleans(fleet: Fleet, change: Change) -> bool:
    if change.resource != "SwarmNode" or fleet.docker.package == _DEBIAN_PACKAGE:
        return False
    opens_port = change.operation is not Operation.UPDATE or "role" in change.keys or "keep" in change.keys
    return opens_port and fleet.hosts[change.host].is_manager
