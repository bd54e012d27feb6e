"""The output of containers. It is read from their hosts, because `docker service logs` can wait for a dead one."""

import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from metalswarm.commands.containers.listing import DOCKER, Container
from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import ClusterError
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.image_supply.images import on_engines

_LONGEST, _SECONDS = 256 * 2**20, 300
# The end of one follower ends all, so that no service falls silent unnoticed.
_FOLLOW = "trap 'kill $(jobs -p) 2>/dev/null' EXIT; {followers} wait -n"


@dataclass(frozen=True)
class LogLine:
    """A line of output. Its time sorts as text."""

    time: str
    origin: str
    text: bytes

    def shown(self, *, prefix: bool, timestamps: bool) -> bytes:
        origin = f"{self.origin} | " if prefix else ""
        time = f"{self.time} " if timestamps and self.time else ""
        return f"{origin}{time}".encode() + self.text


def read_logs(
    ctx: Context, containers: Sequence[Container], down: Collection[str], options: Sequence[str]
) -> tuple[list[LogLine], dict[str, str]]:
    """Return the lines in the order of their times, and why hosts or containers are missing, by name.

    :param options: of `docker logs`.
    """
    created = [container for container in containers if container.id and container.host]
    hosts = {container.host for container in created}
    asked = reachable_hosts(ctx, hosts.difference(down))
    lines: list[LogLine] = []
    missing = dict.fromkeys(hosts.difference(asked), "it is down, on hold or not in the inventory")

    def read(host: str, ssh: Ssh, _api: DockerApi) -> None:
        for container in (container for container in created if container.host == host):
            try:
                lines.extend([*_read_container(ssh, container, options)])
            except ClusterError as error:
                missing[container.name] = error.what

    failures = on_engines(ctx, asked, read)
    return sorted(lines, key=lambda line: line.time), missing | {host: error.brief for host, error in failures.items()}


def _read_container(ssh: Ssh, container: Container, options: Sequence[str]) -> Iterator[LogLine]:
    command = [*DOCKER, "logs", "--timestamps", *options, container.id]
    done = ssh.script('exec "$@" 2>&1', *command, timeout=_SECONDS, check=False, longest=_LONGEST)
    if done.rc and "No such container" in done.stdout:  # Swarm has cleaned it up
        return
    if done.rc:
        raise ClusterError(done.stdout.strip().rpartition("\n")[2])
    origin = f"{container.name}@{container.host}"
    for line in filter(None, done.raw.split(b"\n")):
        time, _, text = line.partition(b" ")
        yield LogLine(time.decode(errors="replace"), origin, text)


def follow_command(subjects: Sequence[str], options: Sequence[str]) -> str:
    """Return the command for a manager that follows services or tasks. It includes a service's later tasks."""
    commands = [
        shlex.join([*DOCKER, "service", "logs", "--follow", "--no-task-ids", *options, id_]) for id_ in subjects
    ]
    followers = " ".join(f"{command} 2>&1 &" for command in commands)
    return shlex.join(["exec", "bash", "-c", _FOLLOW.format(followers=followers)])
