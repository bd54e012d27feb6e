"""A new daemon.json for the engine of a host that is out of service for another change."""

from __future__ import annotations

import hashlib
import json

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.docker import spec as paths
from metalswarm.docker.config import as_text, daemon_json
from metalswarm.docker.networks import changes_networks
from metalswarm.docker.spec import EngineSpec
from metalswarm.host.package_managers import packages_of
from metalswarm.host.packages import matches
from metalswarm.host.service import ensure_active, forget_failure
from metalswarm.ssh.session import File, Ssh


def can_reconfigure(ssh: Ssh, spec: EngineSpec) -> bool:
    """Return True if daemon.json changes, and needs none of the checks with which `DockerEngine` refuses an edit."""
    found, written, started = map(as_text, ssh.read_all(paths.DAEMON_JSON, paths.WRITTEN, paths.STARTED))
    if spec.keep or not (found and found == written):
        return False
    wanted = _wanted(spec)
    try:
        old, new, last = json.loads(found), json.loads(wanted), json.loads(started or "")["configuration"]
    except (KeyError, TypeError, ValueError):
        return False
    moves_data = any(old.get(key) != new.get(key) for key in ("data-root", "userns-remap"))
    return (found != wanted or not last) and not (moves_data or changes_networks(found, wanted))


def changes_nothing_else(ssh: Ssh, spec: EngineSpec) -> bool:
    """Return True if the engine has the wanted package and version, and refuses the certificates of hosts.

    Another version may not start with the wanted daemon.json.
    """
    started = json.loads(ssh.read(paths.STARTED) or b"{}")
    version = started.get("package", "")
    if not (started.get("refuses_hosts") and matches(version=version, glob=spec.version)):
        return False
    return bool(packages_of(ssh).installed(spec.package) == version)


def reconfigure(ctx: Context, ssh: Ssh, spec: EngineSpec) -> None:
    """Write daemon.json and restart the engine. :func:`ensure_engine` then finds it started with this file."""
    wanted, started = _wanted(spec), json.loads(ssh.read(paths.STARTED) or b"{}")

    def record(digest: str) -> None:
        ssh.write(paths.STARTED, json.dumps(started | {"configuration": digest}), mode=0o600)

    record("")
    ssh.write_all([File(paths.WRITTEN, wanted, 0o600), File(paths.DAEMON_JSON, wanted, 0o644)])
    ctx.run.progress(f"{spec.host}: starting Docker Engine: configuration changed")
    ctx.run.record(Action(Verb.RESTART_ENGINE, spec.host))
    deadline = ctx.run.deadline(ctx.fleet.deadlines.engine)
    forget_failure(ssh, paths.UNIT, paths.SOCKET)
    ensure_active(ssh, paths.SOCKET, deadline=deadline)
    ensure_active(ssh, paths.UNIT, deadline=deadline, restarted=True)
    record(hashlib.sha256(wanted.encode()).hexdigest())


def _wanted(spec: EngineSpec) -> str:
    return daemon_json(spec.daemon, host=spec.host, in_swarm=bool(spec.authority))
