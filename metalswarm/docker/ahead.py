"""Changes of an engine ahead of its resource, while the host is out of service for another change."""

import json
from dataclasses import replace
from typing import NoReturn

from metalswarm.context import Context
from metalswarm.docker import spec as paths
from metalswarm.docker.config import as_text
from metalswarm.docker.engine import ensure_engine
from metalswarm.docker.spec import EngineSpec, moved_data
from metalswarm.host.packages import Downloaded
from metalswarm.ssh.session import Ssh


def may_change_ahead(ssh: Ssh, spec: EngineSpec) -> bool:
    """Return True if the engine is ours, and the edit is none that only the preview of `DockerEngine` refuses."""
    found, written = map(as_text, ssh.read_all(paths.DAEMON_JSON, paths.WRITTEN))
    return bool(found) and found == written and not spec.keep and not moved_data(json.loads(str(found)), spec.daemon)


class _RestartDueError(Exception):
    pass


def prepare_restart(ctx: Context, spec: EngineSpec) -> str:
    """Run the checks and downloads of an engine's update, and return why it must restart; empty if it need not.

    A running engine is not interrupted. A stopped one is updated and started.
    """

    def stop_here(why: str) -> NoReturn:
        raise _RestartDueError(why)

    try:
        ensure_engine(ctx, spec, disrupt=stop_here)
    except _RestartDueError as due:
        return str(due)
    return ""


def as_prepared(spec: EngineSpec, why: str) -> EngineSpec:
    """Return the spec with the version that :func:`prepare_restart` has downloaded, if its result names one."""
    package, _, version = why.partition(" ")
    return replace(spec, version=Downloaded(version)) if package == spec.package else spec
