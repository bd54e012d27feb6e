"""Refresh and repair of the cluster's environment in Portainer.

An agent reads its node's role and looks up its peers only when it starts. So it needs a restart after a promotion or
demotion, and after a start without a network, as may happen after a power cut.
"""

from collections.abc import Callable

from metalswarm.actions import Action, Verb
from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.generated.portainer import AGENTS
from metalswarm.context import Context
from metalswarm.docker.api import EngineSilent, EngineUnready
from metalswarm.errors import HostError
from metalswarm.portainer.health import observe_console, server_in_service, serving_nodes
from metalswarm.portainer.registration import register, restart_agents
from metalswarm.settings.spec import ClusterSpec
from metalswarm.swarm.managers import any_manager, open_manager
from metalswarm.swarm.state import observe_view
from metalswarm.wait import Pending, wait_until

# Time for an agent that has just started to join the others.
_JOIN_SECONDS = 10.0
# Swarm replaces one agent at a time.
_RESTART_SECONDS_PER_HOST = 15.0
_PASSING = (EngineSilent, EngineUnready, HostError)


def find_fault(ctx: Context, cluster: str) -> str:
    """Return why Portainer does not show its cluster as it is; empty if it does."""
    spec = ctx.fleet.clusters.get(cluster)
    if spec is None or not server_in_service(ctx.fleet, spec):
        return ""
    with open_manager(ctx, cluster) as (_, view):
        return observe_console(ctx, spec, view.nodes).fault


def ensure_environment(ctx: Context, cluster: str) -> None:
    """Make Portainer show its cluster as it is. Agents restart only if it does not.

    :raises ClusterError: it still does not after their restart.
    """
    spec = ctx.fleet.clusters[cluster]
    if not server_in_service(ctx.fleet, spec):
        ctx.run.progress(f"{spec.name}: Portainer was not checked, because its host is out of service")
        return
    _wait(ctx, spec, f"Portainer's agents run in {spec.name}", lambda: _starting_agents(ctx, spec) or "")
    register(ctx, cluster)
    if fault := _lasting_fault(ctx, spec):
        ctx.run.progress(f"{spec.name}: restarting Portainer's agents: {fault}")
        ctx.run.record(Action(Verb.UPDATE_SERVICE, cluster, AGENTS))
        restart_agents(ctx, cluster)
        _await_repair(ctx, spec)


def _fault_now(ctx: Context, cluster: ClusterSpec) -> str:
    with any_manager(ctx, cluster.id)() as manager:
        nodes = observe_view(manager).nodes
    return observe_console(ctx, cluster, nodes).fault


def _lasting_fault(ctx: Context, cluster: ClusterSpec) -> str:
    patience = ctx.run.deadline(_JOIN_SECONDS)

    def probe() -> str | Pending:
        fault = _fault_now(ctx, cluster)
        return Pending(fault) if fault and not patience.passed else fault

    return _wait(ctx, cluster, f"Portainer's view of {cluster.name} is known", probe)


def _await_repair(ctx: Context, cluster: ClusterSpec) -> None:
    def probe() -> str | Pending:
        if starting := _starting_agents(ctx, cluster):
            return starting
        fault = _fault_now(ctx, cluster)
        return Pending(fault) if fault else ""

    _wait(ctx, cluster, f"Portainer shows all nodes of {cluster.name}", probe)


def _starting_agents(ctx: Context, cluster: ClusterSpec) -> Pending | None:
    with any_manager(ctx, cluster.id)() as manager:
        service = manager.service(AGENTS)
        if service is None:
            return Pending(f"the service {AGENTS} is missing")
        if service.update_state == "updating":
            return Pending("Swarm is replacing the agents")
        running = {task.node for task in manager.running_tasks(service.id) if task.is_serving}
        nodes = serving_nodes(ctx.fleet, cluster, observe_view(manager).nodes)
    lacking = sorted(node.host for node in nodes if node.id not in running)
    return Pending(f"no agent runs on {names_in_short(lacking)}") if lacking else None


def _wait(ctx: Context, cluster: ClusterSpec, what: str, probe: Callable[[], str | Pending]) -> str:
    return wait_until(
        what,
        probe,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.manager + _RESTART_SECONDS_PER_HOST * len(cluster.hosts)),
        next_step="run `metalswarm status`, which names the fault of Portainer's services. If they run, "
        "`metalswarm doctor` checks the network between the hosts",
        # A probe may log in, and Portainer bans an address that does so too often.
        interval=2,
        soon=False,
        passing=_PASSING,
    )
