"""The step before an update of Portainer's Docker stack: a new password."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from metalswarm.compose.generated.portainer import SERVER
from metalswarm.context import Context
from metalswarm.host.connection import connect
from metalswarm.portainer.api import open_api
from metalswarm.settings.spec import HOST_LABEL
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.managers import any_manager
from metalswarm.swarm.tasks.listing import read_candidates, task_of
from metalswarm.swarm.tasks.placement import NodeCandidate, Task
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
        entry = next((one for one in api.services() if one["Spec"]["Name"] == SERVER), None)
        if wanted is None or entry is None:
            return
        tasks = [task_of(task) for task in api.service_tasks([entry["ID"]])]
        host = data_host(entry, tasks, read_candidates(api))
    if host is None or off_limits(ctx, host):
        return
    ssh = connect(ctx, host, ctx.fleet.deadlines.ssh)
    _change_password(ctx, ssh, host, ctx.credentials.secret(wanted.password).removesuffix("\n"))


def data_host(entry: Mapping[str, Any], tasks: Sequence[Task], nodes: Collection[NodeCandidate]) -> str | None:
    """Return the host with the server's data: the one of its constraint, or else of its newest task.

    A stack that was deployed by hand has no such constraint.
    """
    placement = entry["Spec"]["TaskTemplate"].get("Placement") or {}
    for constraint in placement.get("Constraints") or ():
        if constraint.startswith(_CONSTRAINT):
            return str(constraint.removeprefix(_CONSTRAINT))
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
