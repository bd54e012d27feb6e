"""The RAM system as the workstation sees it: its login, and the files by which ram/over_ssh.sh takes orders."""

import asyncssh

from metalswarm.host.marker import MARKER_PATH, Marker, MarkerState
from metalswarm.netboot.kexec.network import ram_link
from metalswarm.netboot.kexec.survey import Survey, parse_survey
from metalswarm.netboot.server.task_archive import task_archive
from metalswarm.netboot.task import PORT, InstallTask
from metalswarm.ssh.host_key import text_of
from metalswarm.ssh.session import Ssh

TUNNEL_URL = f"http://127.0.0.1:{PORT}"
_MACHINE_ID = "ram-system"
_FROM_RESCUE = "/task/from_rescue"

# sshd drops a dead workstation within a minute, which frees the tunnel's port for the next update.
_SSHD = """\
Port {port}
HostKey /task/host_key
AuthorizedKeysFile /task/authorized_keys
AuthenticationMethods publickey
PermitRootLogin prohibit-password
StrictModes no
PidFile /run/sshd.pid
ClientAliveInterval 15
"""
_SUDO = '#!/bin/sh\n# Each user is root here.\nwhile [ "${1#-}" != "$1" ]; do shift; done\nexec "$@"\n'


def login_archive(owner: str, task: InstallTask, survey: Survey, user: str, keys: str) -> tuple[bytes, str]:
    """Return the archive with which the RAM system accepts the host's usual login, and its new SSH host key.

    Its ownership marker tells every workstation that the server is taken, and that it must be installed.

    :param keys: lines of authorized_keys.
    """
    key = asyncssh.generate_private_key("ssh-ed25519")
    marker = Marker(owner, task.host, 0, f"{task.incarnation}-ram", MarkerState.CLAIMED, True, _MACHINE_ID)
    files = {
        "task/sshd_config": _SSHD.format(port=survey.port),
        "task/host_key": key.export_private_key().decode(),
        "task/authorized_keys": f"{keys}\n",
        "task/users": f"sshd:x:100:65534::/run/sshd:/bin/false\n{user}:x:0:0::/:/bin/sh\n",
        "task/survey": survey.text,
        "usr/bin/sudo": _SUDO,
        MARKER_PATH.lstrip("/"): marker.to_json(),
    }
    if survey.is_rescue:
        files[_FROM_RESCUE.lstrip("/")] = ""
    return task_archive(TUNNEL_URL, "", ram_link(survey), files), text_of(key)


def is_ram_system(marker: Marker) -> bool:
    return marker.machine_id == _MACHINE_ID


def old_survey(ssh: Ssh) -> Survey:
    """Return the survey of the system from which this RAM system was started."""
    return parse_survey(ssh.run(["cat", "/task/survey"]).stdout)


def give_task(ssh: Ssh, task: InstallTask) -> None:
    """Let the RAM system begin a task, unless it has begun this one already."""
    ssh.run(["sh", "-c", "grep . >/task/secret.new && mv /task/secret.new /task/secret"], stdin=task.secret)


def has_written(ssh: Ssh) -> bool:
    """Return True if the old system is lost."""
    return ssh.read("/run/written") is not None


def is_from_rescue(ssh: Ssh) -> bool:
    """Return True if a rescue system has started it. The system on the disk may be a former manager."""
    return ssh.read(_FROM_RESCUE) is not None


def restart(ssh: Ssh) -> None:
    """Restart the server from its disk. sshd stops listening first, so that the next login reaches that system."""
    ssh.run(["sh", "-c", 'touch /task/leave && kill "$(cat /run/sshd.pid)"'])
