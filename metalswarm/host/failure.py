"""The reason why a service does not start: a line of its journal, and the cure for files that a power cut damaged."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.ssh.session import Ssh


@dataclass(frozen=True)
class Failure:
    """Failure of a unit that has stopped or that systemd starts again and again.

    :ivar cause: line of its journal.
    :ivar cure: command for a known damage, with its effect; empty if the cause is not known.
    """

    unit: str
    cause: str
    cure: str = ""

    def __str__(self) -> str:
        return f"{self.unit} does not start: {self.cause}"


# Without the messages of systemd, which do not have the cause. A crash of a Go program prints hundreds of lines.
# Consul repeats an error of its start for a minute before it ends.
_LOOK = """
state=$(systemctl show --property=ActiveState,SubState --value -- "$1" | tr '\\n' ' ')
case $state in
  failed*|*auto-restart*) echo "$state" ;;
  *)
    pid=$(systemctl show --property=MainPID --value -- "$1")
    journalctl --no-pager --output=cat --lines=1 "_SYSTEMD_UNIT=$1" "_PID=$pid" | grep -q 'startup error' || exit 0
    echo "$state" ;;
esac
journalctl --no-pager --output=cat --lines=1000 "_SYSTEMD_UNIT=$1"
"""

_FATAL = re.compile(r"^panic: |^fatal error: |level=fatal|failed to start|error starting|startup error", re.IGNORECASE)
_WRONG = re.compile(r"error|fail|denied|invalid|cannot", re.IGNORECASE)
_CONSUL_STARTS = "==> Starting Consul agent"
_RAFT_FAILS = "Failed to start Raft: "
_METADATA_FAILS = "error reading server metadata"
_HAS_STARTED = re.compile(r"^.*(Consul agent running!|Daemon has completed initialization)", re.MULTILINE)


def _since_last_good_start(journal: str) -> str:
    """Drop the failures that are over. Their cure would set sound files aside."""
    return journal[max((line.start() for line in _HAS_STARTED.finditer(journal)), default=0) :]


def _until_raft_failure(journal: str) -> str:
    """Drop Consul's latest starts if they failed only on the metadata that a failure of Raft has left empty."""
    starts = journal.split(_CONSUL_STARTS)
    while len(starts) > 1 and _METADATA_FAILS in starts[-1]:
        starts.pop()
    return _CONSUL_STARTS.join(starts) if _RAFT_FAILS in starts[-1] else journal


def cause_of(journal: Sequence[str]) -> str:
    """Return the latest line that tells why the service ended."""
    lines = [line.strip() for line in reversed(journal) if line.strip()]
    found = (line for sign in (_FATAL, _WRONG) for line in lines if sign.search(line))
    return next(found, lines[0] if lines else "its journal is empty")


@dataclass(frozen=True)
class _Damage:
    """A damaged file of a service.

    :ivar message: pattern for the line of the journal.
    :ivar path: file or folder to set aside; `{data}` is the service's data folder.
    :ivar effect: what happens without it.
    :ivar more: what to do if that effect is not acceptable.
    :ivar also: another command of the repair, with `{data}` as in `path`.
    """

    service: str
    message: str
    path: str
    effect: str
    more: str = ""
    also: str = ""


_DAMAGED = r".*(unexpected end of JSON|invalid character|invalid database|checksum error|version mismatch|file size)"
_RAFT = (
    "the other servers of the cluster send its data again",
    "If no other server runs, restore a backup instead",
    # An agent that fails at its start may end while it rewrites this file, and cannot read an empty one.
    "find {data} -maxdepth 1 -name server_metadata.json -empty -delete",
)
# Sources: Consul 1.15.4 and 1.22.7 with damaged files; moby 20.10.24, 26.1 and 29: cmd/dockerd, daemon, volume and
# libnetwork.
_DAMAGES = (
    _Damage("consul", _RAFT_FAILS, "{data}/raft", *_RAFT),
    _Damage("consul", r"^panic: .*(freelist|page)", "{data}/raft", *_RAFT),
    _Damage("consul", r"^panic: (.*\n)+.*raft-wal\.Open", "{data}/raft", *_RAFT),
    _Damage(
        "consul",
        r"server_rejoin_age_max",
        "{data}/server_metadata.json",
        "the server, which was off for longer than server_rejoin_age_max, joins again and gets the current data",
    ),
    _Damage("consul", _METADATA_FAILS, "{data}/server_metadata.json", "the agent writes it again"),
    _Damage("consul", r"configure keyring: ", "{data}/serf", "the agent reads the key from its configuration"),
    _Damage(
        "docker",
        r"cluster component: " + _DAMAGED,
        "{data}/swarm",
        "the next update joins the host to its swarm as a new node; containers, images and volumes stay",
        "If it is the only manager, restore a backup instead",
    ),
    _Damage("docker", r"volume store metadata", "{data}/volumes/metadata.db", "volumes stay without their labels"),
    _Damage(
        "docker",
        r"(network controller|controller instance): " + _DAMAGED,
        "{data}/network",
        "networks that were created by hand on this host are lost",
    ),
    _Damage(
        "docker",
        r"reference store repository: ",
        "{data}/image/overlay2/repositories.json",
        "images lose their names and are pulled again",
    ),
    _Damage("docker", r"loading key file", "/etc/docker/key.json", "the engine makes a new key"),
)


def cure_for(host: str, unit: str, cause: str, data: str) -> str:
    """Return the cure for a damage that the journal names, or an empty string.

    :param cause: line of the journal; for a crash with the lines that follow.
    :param data: data folder of the service.
    """
    service = unit.removesuffix(".service")
    for damage in _DAMAGES:
        if damage.service == service and re.search(damage.message, cause, re.IGNORECASE):
            path = damage.path.format(data=data)
            stopped = "docker.socket docker" if service == "docker" else service
            repair = "; ".join(filter(None, (f"mv {path} {path}.damaged", damage.also.format(data=data))))
            # systemd may drop a stopped unit from its memory, and then reports an error for the reset.
            steps = f"systemctl stop {stopped}; {repair}; systemctl reset-failed {service} 2>/dev/null || true"
            cure = f"run {on_host(host, f'{steps}; systemctl start {service}')} ({damage.effect})"
            return f"{cure}. {damage.more}" if damage.more else cure
    return ""


def find_failure(ssh: Ssh, unit: str, data: str = "") -> Failure | None:
    """Return the failure of a unit. None if it runs, starts or was stopped, and if the host does not answer.

    :param data: data folder of the service; without it, the failure has no cure.
    """
    try:
        state, _, journal = ssh.script(_LOOK, unit).stdout.partition("\n")
    except HostError:
        return None
    if not state:
        return None
    journal = _until_raft_failure(_since_last_good_start(journal))
    cause = cause_of(journal.splitlines())
    crash = journal[journal.rindex(cause) :] if cause.startswith("panic: ") else cause
    return Failure(unit, cause, cure_for(ssh.access.host, unit, crash, data) if data else "")


def refuse_damaged(ssh: Ssh, unit: str, data: str) -> None:
    """Refuse to wait for a service whose files are damaged, because it never starts.

    :param data: see :func:`find_failure`.
    :raises HostError: NOT_READY with the line of its journal and the cure.
    """
    failure = find_failure(ssh, unit, data)
    if failure and failure.cure:
        raise HostError(
            f"{unit} does not start, because a file is {'too old' if 'rejoin_age' in failure.cause else 'damaged'}",
            fault=HostFault.NOT_READY,
            host=ssh.access.host,
            tried=[f"journalctl -u {unit}"],
            seen=failure.cause,
            next_step=failure.cure,
        )
