"""Helpers for the tests of volume backups."""

import json

from lab.mirror import ensure_packages
from lab.process import put_link
from metalswarm.wait import Run
from tests.lab.database import VOLUME
from tests.lab.two_pools import two_pools

REPOSITORY = "/var/lib/metalswarm-backup/repository"
HOME = f"/var/lib/docker/volumes/{VOLUME}"
LOCKED = "flock /run/metalswarm-backup.lock"
"""Prefix of a command that must wait for a backup, because Docker runs nothing in a paused container."""
PAUSED = "docker ps --quiet --filter status=paused"


def offer_backup_server(lab):
    spec, more = lab.spec, ("restic-rest-server",)
    put_link(spec.directory / "mirror/www" / spec.system, ensure_packages(spec.cache, spec.system, Run(), more=more))


def backup_stack(lab, pulumi):
    offer_backup_server(lab)
    stack = two_pools(lab, pulumi)
    stack.fleet["clusters"]["blue"] |= {"stacks": {}, "backup": {"automatic": False, "volumes": "none"}}
    return stack


def configure(stack, **keys):
    backup = stack.fleet["clusters"]["blue"]["backup"]
    if backup.get("volumes", "none") == "none":
        backup["volumes"] = {"max_pause": 30}  # the hosts of several labs share a few processors
    backup["volumes"] |= keys


def says(stack, command, code=0):
    done = stack.metalswarm(*command.split(), "--stack", "dev", timeout=400)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr if code else done.stdout


def latest(stack):
    """Return the time of the last backup in `metalswarm status`."""
    volumes = json.loads(stack.metalswarm("status", "--json", "--stack", "dev", timeout=400).stdout)["volumes"]
    return next(one for one in volumes if one["name"] == VOLUME)["backup"]["time"]


def sftp_server(stack, host):
    address = stack.address(host)
    key = stack.ssh(
        host,
        """useradd -m -p '*' box; su box -c 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/key'
        cd /home/box/.ssh; cp key.pub authorized_keys; cat key""",
    )
    host_key = stack.ssh(host, "cut -d ' ' -f -2 /etc/ssh/ssh_host_ed25519_key.pub")
    return {"to": f"sftp://box@{address}//home/box/blue", "host_key": host_key}, key, 22
