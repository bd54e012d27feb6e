"""CPU and memory of containers, from the engines of their hosts."""

from collections.abc import Collection
from dataclasses import dataclass

from metalswarm.commands.containers.listing import DOCKER, Container
from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.image_supply.images import on_engines


@dataclass(frozen=True)
class Usage:
    """Values as `docker stats` prints them. 100% is one core."""

    cpu: str = ""
    memory: str = ""


def read_usage(ctx: Context, containers: Collection[Container]) -> dict[str, Usage]:
    """Return the usage by container ID, and warn of hosts that do not answer."""
    usage = {}

    def measure(_host: str, ssh: Ssh, _api: DockerApi) -> None:
        stats = ssh.run([*DOCKER, "stats", "--no-stream", "--no-trunc", "--format={{.ID}} {{.CPUPerc}} {{.MemUsage}}"])
        for line in stats.stdout.splitlines():
            id_, cpu, memory, *_ = line.split(" ")
            usage[id_] = Usage(cpu, memory)

    hosts = reachable_hosts(ctx, {container.host for container in containers if container.is_running})
    for host, error in on_engines(ctx, hosts, measure).items():
        ctx.run.progress(f"{host}: warning: CPU and memory are unknown: {error.brief}")
    return usage
