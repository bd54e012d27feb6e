"""Copying of images from host to host over SSH.

The target pulls with a temporary key. Its script deletes itself, so the key works once, even if nobody removes it.
"""

import secrets
import shlex
from collections.abc import Collection
from contextlib import ExitStack

from metalswarm.ssh.session import Ssh
from metalswarm.ssh.temporary_key import REMOVE_KEY, TemporaryKey

_ENGINE = "docker -H unix:///var/run/docker.sock"

# A pipe hides the status of its first command.
_PULL = f"""
# copy images from another host
exec 3>&1
failed=$({{ {{ $1 </dev/null || echo $? >&4; }} | {_ENGINE} image load --quiet >&3; }} 4>&1)
exit "${{failed:-0}}"
"""


def copy_images(source: Ssh, target: Ssh, names: Collection[str], *, seconds: float) -> None:
    """Copy images from the engine of one host to that of another.

    :raises HostError: the target cannot log in, the source lacks an image, or the copy took longer than `seconds`.
    """
    copy_archive(source, target, names, f"{_ENGINE} image save -- {shlex.join(names)}", seconds=seconds)


def copy_archive(source: Ssh, target: Ssh, names: Collection[str], command: str, *, seconds: float) -> None:
    """Load the archive that a command prints on the source into the engine of the target."""
    name = f"metalswarm-image {secrets.token_hex(8)}"
    key = TemporaryKey(source, target, name)
    with ExitStack() as cleanup:
        for ssh in (target, source):
            cleanup.callback(ssh.script, REMOVE_KEY, name, ssh.access.user)
        key.authorize(f'rm -- "$0" && exec {command}', seconds=seconds)
        target.checked(key.pull(_PULL, timeout=seconds), f"copy {', '.join(names)} from {source.access.host}")
