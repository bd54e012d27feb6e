"""Comparison of the wanted daemon.json with what a host and its engine can do."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.docker.api import DockerApi
from metalswarm.docker.open_files import capped, configured_limit
from metalswarm.docker.spec import EngineSpec
from metalswarm.docker.store import chosen_store, hidden_images, store_in_use
from metalswarm.errors import PlanRefused
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run

_SCRIPT = HostScript.load(__package__, "abilities.sh")
# Root may not raise its limit on a host that is itself a container.
_HIGHEST_LIMIT = """
# read the highest limit of open files
highest=$(cat /proc/sys/fs/nr_open)
(ulimit -n "$highest") 2>/dev/null || highest=$(awk '/^Max open files/ {print $5}' /proc/1/limits)
echo "$highest"
"""


@dataclass(frozen=True)
class _Abilities:
    """The answer of `abilities.sh`.

    :ivar unknown: those of the given settings that the installed engine does not have.
    """

    has_classic_data: bool = False
    unknown: tuple[str, ...] = ()


def within_limits(run: Run, ssh: Ssh, daemon: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return daemon.json with a limit of open files that the host allows. With a higher one, no container starts."""
    wanted = configured_limit(daemon)
    if wanted is None:
        return daemon
    highest = int(ssh.script(_HIGHEST_LIMIT).stdout)
    if wanted > highest:
        run.progress(
            f"{ssh.access.host}: containers get {highest} open files, this host's maximum, instead of {wanted}"
        )
    return capped(daemon, highest)


def refuse_other_store(ssh: Ssh, spec: EngineSpec) -> None:
    """Refuse a daemon.json that would hide the images of a running engine."""
    with DockerApi(ssh) as api:
        info = api.info()
    abilities = _SCRIPT.ask(ssh, _Abilities, info["DockerRootDir"])
    chosen = chosen_store(spec.daemon, info["ServerVersion"], has_classic_data=abilities.has_classic_data)
    if info["Images"] and chosen is not store_in_use(info):
        raise hidden_images(spec.host, store_in_use(info))


def refuse_unknown_settings(ssh: Ssh, spec: EngineSpec) -> None:
    """Refuse a firewall backend with which the installed engine would not start."""
    if "firewall-backend" not in spec.daemon:
        return
    if unknown := _SCRIPT.ask(ssh, _Abilities, spec.data_root, "firewall-backend").unknown:
        version = ssh.run(["dockerd", "--version"]).stdout.partition(",")[0]
        raise PlanRefused(
            f"Docker Engine would not start, because {version} does not have {' and '.join(unknown)}",
            host=spec.host,
            next_step="remove `docker.daemon.firewall-backend` from the stack file, or that key from the tuning "
            "profile. Set it again after an update to a `docker.version` that supports it",
        )
