"""Daily removal of old images, by a timer on each host."""

from __future__ import annotations

from metalswarm.host.service import ensure_active, ensure_units, remove_unit
from metalswarm.ssh.session import File, Ssh
from metalswarm.wait import Deadline

__all__ = ["SCRIPT", "ensure_cleanup"]

_NAME = "metalswarm-images"
_PATH = "/var/lib/metalswarm/docker/remove-images"

# The argument is the number of tags to keep. Docker lists the newest image first, and refuses to remove one that a
# container uses. A tag without a digest came from no registry, so the host could not download it again.
SCRIPT = """set -eu
export DOCKER_HOST=unix:///var/run/docker.sock
docker image ls --digests --format '{{.Repository}} {{.Tag}} {{.Digest}}' |
  awk -v keep="$1" '$2 != "<none>" && !seen[$1 ":" $2]++ && ++tags[$1] > keep && $3 != "<none>" {print $1 ":" $2}' |
  while read -r image; do docker image rm "$image" || true; done
docker image prune --force
"""

_SERVICE = """[Unit]
Description=Remove old Docker images
Requisite=docker.service
After=docker.service

[Service]
Type=oneshot
ExecStart=/bin/sh {path} {keep}
"""
_TIMER = """[Unit]
Description=Remove old Docker images daily

[Timer]
OnCalendar=daily
RandomizedDelaySec=6h

[Install]
WantedBy=timers.target
"""


def ensure_cleanup(ssh: Ssh, keep: int | None, *, deadline: Deadline) -> None:
    """Install or remove the timer.

    :param keep: tags to keep of each repository; None removes the timer.
    """
    if keep is None:
        if ssh.remove(_PATH):
            remove_unit(ssh, f"{_NAME}.timer", f"{_NAME}.service", deadline=deadline)
        return
    units = {f"{_NAME}.service": _SERVICE.format(path=_PATH, keep=keep), f"{_NAME}.timer": _TIMER}
    ensure_units(ssh, units, [File(_PATH, SCRIPT, 0o644)], enabled=[f"{_NAME}.timer"])
    ensure_active(ssh, f"{_NAME}.timer", deadline=deadline)
