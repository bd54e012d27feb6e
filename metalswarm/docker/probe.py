"""Test that a Docker Engine can start a container. It needs no registry."""

from __future__ import annotations

from metalswarm.ssh.session import Ssh

__all__ = ["start_container"]

# The image is the host's own shell with its libraries. The container has the engine's default runtime, network, limits
# and logging driver, because these are what a change may have broken.
_SCRIPT = """
# start a test container
name=metalswarm-check
engine() { docker -H unix:///var/run/docker.sock "$@" >/dev/null; }
clean() { engine rm --force "$name" 2>/dev/null || :; engine rmi "$name" 2>/dev/null || :; }
trap clean EXIT
trap 'exit 1' HUP INT TERM
clean
libraries=$(ldd /bin/sh | grep -o '/[^ ]*' | cut -c 2-)
tar -C / -chf - bin/sh $libraries | engine import - "$name"
engine run --name "$name" --pull never "$name" /bin/sh -c :
"""
_LONGEST = 600


def start_container(ssh: Ssh, *, timeout: float) -> str:
    """Run a test container, then remove it and its image. Return Docker's error, or an empty string.

    :raises HostError: the host does not answer in time.
    """
    done = ssh.script(_SCRIPT, timeout=timeout, check=False)
    if not done.rc:
        return ""
    lines = [line for line in done.stderr.splitlines() if line and "--help" not in line]
    return " ".join(lines)[-_LONGEST:] or f"exit status {done.rc}"
