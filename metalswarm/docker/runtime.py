"""A default runtime that bypasses the wrapper of runc, which keeps a second container from a bound volume."""

from metalswarm.advice import on_host
from metalswarm.docker.spec import DAEMON_JSON, EngineSpec
from metalswarm.errors import HostError, HostFault
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

_SCRIPT = HostScript.load(__package__, "runtime.sh")


def bypassing_runtime(ssh: Ssh, *, briefly: bool = False) -> str:
    """Return its name; empty if the engine calls the wrapper, or is stopped.

    :param briefly: also empty if the engine hangs, for which `status` has a finding of its own.
    """
    return _SCRIPT.run(ssh, *(("3", "0") if briefly else ("25", "1")), timeout=120).strip()


def refuse_bypass(ssh: Ssh, spec: EngineSpec) -> None:
    """Refuse the runtime of a member's running engine, unless the settings are about to replace it."""
    wanted = spec.daemon.get("default-runtime")
    runtime = bypassing_runtime(ssh) if spec.authority and (spec.keep or wanted) else ""
    if not runtime or not (spec.keep or runtime == wanted):
        return
    key = "`docker.daemon.default-runtime` from the stack file, or that key from the tuning profile"
    if spec.keep:
        key = f"`default-runtime` from {DAEMON_JSON}, and run {on_host(spec.host, 'systemctl restart docker')}"
    raise HostError(
        f"two containers could write one volume, because Docker's default runtime {runtime} does not call runc",
        fault=HostFault.NOT_READY,
        host=spec.host,
        next_step=f"remove {key}. To use a program like crun in place of runc, link /usr/local/bin/runc to it",
    )
