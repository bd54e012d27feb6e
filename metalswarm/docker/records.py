"""Records of former containers, which have their environment variables. They are erased with the engine."""

from metalswarm.docker.data import data_folder
from metalswarm.docker.store import CONTAINERD_ROOT
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run

_REMOVE_TASKS = HostScript.load(__package__, "stopped-tasks.sh")
_ERASE_RECORDS = HostScript.load(__package__, "container-records.sh")


def remove_stopped_tasks(ssh: Ssh) -> None:
    """Remove the stopped containers of services from an engine that has left its swarm. Their volumes stay."""
    _REMOVE_TASKS.run(ssh, what="cannot remove the stopped containers of services", timeout=180)


def erase_container_records(run: Run, ssh: Ssh, data_root: str) -> None:
    """Delete the database of containerd after the engine has stopped, unless something on the host still needs it.

    containerd has no command that erases the records of removed containers.
    """
    what = "cannot delete containerd's records of removed containers"
    folders = data_folder(ssh, data_root).path, CONTAINERD_ROOT
    if reason := _ERASE_RECORDS.run(ssh, *folders, what=what, timeout=180).strip():
        run.progress(
            f"{ssh.access.host}: containerd's meta.db in {CONTAINERD_ROOT} stays, because {reason}. It may have the "
            "environment variables of removed containers; a reinstall erases it"
        )
