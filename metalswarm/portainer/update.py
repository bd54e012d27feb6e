"""The step before an update of Portainer's Docker stack: a new password."""

from collections.abc import Collection, Sequence

from metalswarm.compose.generated.portainer import SERVER
from metalswarm.context import Context
from metalswarm.host.connection import connect
from metalswarm.model.labels import HOST_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.portainer.api import open_api
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.managers import any_manager
from metalswarm.volumes.stock.copies import off_limits

_CONSTRAINT = f"node.labels.{HOST_LABEL} == "

# Argument: service. Prints the password that its container got. The image has no program that could.
_READ_FILE = """
container=$(docker ps --quiet --filter "label=com.docker.swarm.service.name=$1" | head -n 1)
cat "/proc/$(docker inspect --format '{{.State.Pid}}' "$container")/root/run/secrets/admin_password"
"""


def prepare_update(ctx: Context, cluster: str) -> None:
    """Give a running server the password of the settings.

    :param cluster: its id.
    """
    wanted = ctx.fleet.clusters[cluster].manager.portainer
    with any_manager(ctx, cluster)() as api:
        service = next((service for service in api.services() if service.name == SERVER), None)
        if wanted is None or service is None:
            return
        tasks = api.service_tasks([service.id])
        host = data_host(service, tasks, api.nodes())
    if host is None or off_limits(ctx, host):
        return
    ssh = connect(ctx, host, ctx.fleet.deadlines.ssh)
    _change_password(ctx, ssh, host, ctx.credentials.secret(wanted.password).removesuffix("\n"))


def data_host(service: Service, tasks: Sequence[Task], nodes: Collection[Node]) -> str | None:
    """Return the host with the server's data: the one of its constraint, or else of its newest task.

    A stack that was deployed by hand has no such constraint.
    """
    for constraint in service.constraints:
        if constraint.startswith(_CONSTRAINT):
            return constraint.removeprefix(_CONSTRAINT)
    hosts = {node.id: node.host for node in nodes}
    known = sorted((task for task in tasks if task.node in hosts), key=lambda task: task.created)
    return hosts[known[-1].node] if known else None


def _change_password(ctx: Context, ssh: Ssh, host: str, password: str) -> None:
    """Give the server the new password. By itself, it reads its password file only at the first start.

    Somebody may have changed the password in the console. Then nothing happens here, and the registration says so.
    """
    # Without check, so that no error can show the password.
    found = ssh.script(_READ_FILE, SERVER, check=False)
    old = found.stdout.removesuffix("\n")
    if found.rc or old == password:
        return
    with open_api(ssh) as api:
        if api.login(old):
            api.change_password(old, password)
            ctx.run.progress(f"{host}: Portainer has the new password")
