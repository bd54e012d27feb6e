"""Test that a Docker Engine can start a container. It needs no registry."""

from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

_SCRIPT = HostScript.load(__package__, "probe.sh")
_LONGEST = 600


def start_container(ssh: Ssh, *, timeout: float) -> str:
    """Run a test container, then remove it and its image. Return Docker's error, or an empty string.

    :raises HostError: the host does not answer in time.
    """
    done = _SCRIPT.call(ssh, timeout=timeout)
    if not done.rc:
        return ""
    lines = [line for line in done.stderr.splitlines() if line and "--help" not in line]
    return " ".join(lines)[-_LONGEST:] or f"exit status {done.rc}"
