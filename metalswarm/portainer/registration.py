"""Registration of a cluster with its Portainer: licence key, and the environment with an agent on each node."""

from collections.abc import Collection

from metalswarm.compose.generated.portainer import AGENTS
from metalswarm.context import Context
from metalswarm.docker.api import EngineSilent, EngineUnready
from metalswarm.errors import ClusterError
from metalswarm.host.connection import connect
from metalswarm.portainer.api import Environment, PortainerApi, PortainerRefused, PortainerSilent, open_api
from metalswarm.portainer.console import console_url
from metalswarm.settings.spec import ClusterSpec, PortainerSpec
from metalswarm.swarm.managers import any_manager
from metalswarm.swarm.tasks.forced_update import replace_tasks
from metalswarm.wait import Deadline, Pending, wait_until

# Swarm resolves this name to the addresses of all agents.
AGENTS_URL = "tcp://tasks.agent:9001"
# Source: Portainer's http/handler/endpoints/endpoint_create.go. An agent obeys the first server that asked it, until
# the agent restarts. A server whose data was lost has a new key.
_PAIRED = ("already paired", "Invalid request signature")


def register(ctx: Context, cluster: str) -> None:
    """Make Portainer manage its cluster. Does nothing for what is there already.

    :param cluster: its id. The tasks of the Docker stack `portainer` run.
    :raises ClusterError: the server has another password, or the rest was not done within the deadline `manager`.
    """
    spec = ctx.fleet.clusters[cluster]
    wanted = spec.manager.portainer
    if wanted is None:
        return
    if hold := ctx.fleet.hosts[wanted.host].hold:
        ctx.run.progress(f"{wanted.host}: on hold ({hold}), so Portainer's registrations were not checked")
        return
    deadline = ctx.run.deadline(ctx.fleet.deadlines.manager)
    with open_api(connect(ctx, wanted.host, ctx.fleet.deadlines.manager)) as api:
        version = wait_until(
            "Portainer answers", api.version, deadline=deadline, host=wanted.host, passing=(PortainerSilent,)
        )
        log_in(ctx, api, wanted, spec)
        if spec.manager.key and (key := ctx.credentials.secret(spec.manager.key).strip()) not in api.licences():
            api.add_licence(key)
            ctx.run.progress(f"{wanted.host}: Portainer has its licence key")
        if _add_environment(ctx, api, spec, wanted.host, deadline):
            ctx.run.progress(f"{wanted.host}: Portainer {version} manages {spec.name}")


def is_registered(environments: Collection[Environment], name: str) -> bool:
    """Return True if the server knows the agents, under any name.

    :param name: for a new environment.
    :raises ClusterError: another environment has the name.
    """
    if any(one.url == AGENTS_URL for one in environments):
        return True
    if other := next((one for one in environments if one.name == name), None):
        raise ClusterError(
            f"Portainer has another environment with the name {name}",
            seen=other.url,
            next_step=f"rename or remove the environment {name} in Portainer's web page",
        )
    return False


def log_in(ctx: Context, api: PortainerApi, wanted: PortainerSpec, cluster: ClusterSpec) -> None:
    # Portainer ignores one newline at the end of the file.
    if api.login(ctx.credentials.secret(wanted.password).removesuffix("\n")):
        return
    secret = f"metalswarm:secret-{wanted.password}"
    raise ClusterError(
        f"Portainer does not accept {secret} as the password of admin",
        host=wanted.host,
        seen="it took the password of its first start, and keeps it until somebody changes it there",
        next_step=f"change the password at {console_url(ctx.fleet, cluster)} to the value of {secret}, "
        f"or set {secret} to the one that is valid there: `pulumi config set --secret {secret}`",
    )


def _add_environment(ctx: Context, api: PortainerApi, cluster: ClusterSpec, host: str, deadline: Deadline) -> bool:
    """Add the environment of the agents, as soon as they answer. Return False if it exists."""
    if is_registered(api.environments(), cluster.name):
        return False
    restarted = False

    def probe() -> bool | Pending:
        nonlocal restarted
        if is_registered(api.environments(), cluster.name):
            return True
        try:
            api.add_environment(cluster.name, AGENTS_URL)
        except PortainerRefused as error:
            seen = error.seen or ""
            if any(sign in seen for sign in _PAIRED) and not restarted:
                ctx.run.progress(f"{cluster.name}: restarting Portainer's agents, which knew another server")
                restart_agents(ctx, cluster.id)
                restarted = True
            return Pending(seen)
        return True

    return wait_until(
        f"Portainer reaches its agents in {cluster.name}",
        probe,
        deadline=deadline,
        next_step=f"run `metalswarm status`, which names what the service {AGENTS} lacks",
        host=host,
        passing=(PortainerSilent, EngineSilent, EngineUnready),
    )


def restart_agents(ctx: Context, cluster: str) -> None:
    with any_manager(ctx, cluster)() as api:
        replace_tasks(api, next(service for service in api.services() if service.name == AGENTS))
