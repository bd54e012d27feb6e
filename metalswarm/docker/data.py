"""Folders in which a host's engine keeps its data and the state of its swarm."""

from dataclasses import replace
from pathlib import PurePosixPath

from metalswarm.docker import spec as paths
from metalswarm.host.data import DataFolder, refuse_lost_data
from metalswarm.settings.sections.docker import DATA_ROOT
from metalswarm.ssh.session import Ssh

# With userns-remap, an engine keeps its data in `<data-root>/<user>.<group>`. It writes to its swarm folder when it
# starts in a swarm, so the latest one is in use. Source: moby, daemon/daemon_unix.go: setupDaemonRoot;
# daemon/cluster/noderunner.go: start.
_FIND = r"""
own=$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' "$2" 2>/dev/null || :)
root=${own:-$1}
last=$(cat -- "$3" 2>/dev/null || :)
last=${last:-$root}
latest=$(ls -td "$root/swarm" "$root"/[0-9]*.[0-9]*/swarm "$last/swarm" 2>/dev/null | head -n 1)
printf %s "${latest:-$last/swarm}"
"""


_STRANDED = """
[ -e "$1/swarm/docker-state.json" ] || exit 0
for data in "$1"/volumes/*/_data; do
  [ ! -d "$data" ] || [ -z "$(ls -A "$data")" ] || basename "${data%/_data}"
done
"""


def swarm_folder(ssh: Ssh, data_root: str) -> str:
    """Return the folder with the state of the engine's swarm. The engine may be stopped.

    :param data_root: `data-root` of the settings. A kept engine may have another one in its daemon.json.
    """
    # The engine's unit may set another folder too, which the engine has named in the last update.
    record = paths.DATA_RECORD if data_root == DATA_ROOT else ""
    return ssh.script(_FIND, data_root, paths.DAEMON_JSON, record).stdout


def data_folder(ssh: Ssh, data_root: str) -> DataFolder:
    """Return the folder with all data of the host's engine, which may be stopped.

    :param data_root: see :func:`swarm_folder`.
    """
    return data_folder_at(str(PurePosixPath(swarm_folder(ssh, data_root)).parent))


def stranded_volumes(ssh: Ssh, data_root: str) -> list[str]:
    """Return the volumes with data on a host whose stopped engine is still in a swarm.

    :param data_root: see :func:`swarm_folder`.
    """
    return ssh.script(_STRANDED, data_folder(ssh, data_root).path).stdout.split()


def data_folder_at(folder: str) -> DataFolder:
    return DataFolder(folder, paths.UNIT, record=paths.DATA_RECORD, used=paths.STARTED)


def refuse_lost_membership(ssh: Ssh, data: DataFolder) -> None:
    """Refuse to let a host join its swarm as a new node if the engine's data is gone.

    An engine that left the swarm by hand still has its other data.

    :raises HostError: see :func:`metalswarm.host.data.refuse_lost_data`.
    """
    if ssh.read(f"{data.path}/swarm/docker-state.json") is not None:
        return
    # Engines that were not updated since there are records have at least that of their last start.
    recorded = ssh.run(["test", "-e", data.record], check=False).rc == 0
    refuse_lost_data(ssh, data if recorded else replace(data, record=paths.STARTED))
