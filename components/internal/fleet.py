"""Registration of all components of a stack."""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

import pulumi

from metalswarm.components.internal.consul_cluster import ConsulCluster
from metalswarm.components.internal.docker_host import DockerHost
from metalswarm.components.internal.inputs import Secrets, fleet_for_hosts, fleet_plan_inputs, hook_inputs, read_secrets
from metalswarm.components.internal.ready_host import ReadyHost
from metalswarm.components.internal.secrecy import encrypt_inputs, stack_file_secrecy
from metalswarm.components.internal.stackengine import StackEngine
from metalswarm.components.internal.swarm_cluster import SwarmCluster
from metalswarm.components.internal.workloads import Workloads
from metalswarm.errors import SettingsError
from metalswarm.providers.boot_service import BootService
from metalswarm.providers.docker_engine import DockerEngine
from metalswarm.providers.fleet_plan import FleetPlan
from metalswarm.providers.hook import Hook
from metalswarm.providers.host_ready import HostReady
from metalswarm.providers.used_consents import UsedConsents
from metalswarm.runtime.command.selected import for_stack
from metalswarm.runtime.program.docker_objects import keep_docker_objects
from metalswarm.runtime.program.registration import skip_dependents
from metalswarm.runtime.program.settle import register_last
from metalswarm.runtime.program.turns import take_turns
from metalswarm.settings.codec import plain_values
from metalswarm.settings.reading.in_components import Kind
from metalswarm.settings.secrets.secrecy import Secrecy
from metalswarm.settings.spec import ClusterSpec, Fleet, HostSpec, Moment

SWARM = "metalswarm:index:Swarm"
"""Type of the component that holds those of a cluster if the program describes it."""

Waits = Mapping[tuple[Kind, str], pulumi.Input[Sequence[pulumi.Input[pulumi.Resource]]] | None]
"""Resources of the program that a host or a layer of a cluster waits for, by the name of the host or cluster."""


@dataclass
class BuiltFleet:
    """The components, by host or cluster name.

    :ivar fleet: the settings.
    :ivar plan: refuses changes that would cost a cluster its quorum or its data.
    """

    fleet: Fleet
    plan: FleetPlan
    hosts: dict[str, ReadyHost] = field(default_factory=dict)
    docker: dict[str, DockerHost] = field(default_factory=dict)
    consul: dict[str, ConsulCluster] = field(default_factory=dict)
    swarms: dict[str, SwarmCluster] = field(default_factory=dict)
    managers: dict[str, StackEngine] = field(default_factory=dict)
    workloads: dict[str, Workloads] = field(default_factory=dict)

    def cluster(self, name: str) -> ClusterSpec:
        """Return the cluster with this name. A renamed one has another id."""
        return next(cluster for cluster in self.fleet.clusters.values() if cluster.name == name)

    def swarm(self, name: str) -> SwarmCluster:
        """Return the swarm of the cluster with this name."""
        return self.swarms[self.cluster(name).id]


async def build_fleet(
    fleet: Fleet,
    secrets: Mapping[str, Secrets] | None = None,
    options: Mapping[str, pulumi.ResourceOptions] | None = None,
    waits: Waits | None = None,
    secrecy: Secrecy | None = None,
) -> BuiltFleet:
    """Register every resource that the settings ask for.

    :param secrets: result of :func:`metalswarm.components.internal.inputs.read_secrets`; None reads them here.
    :param options: for the components of a cluster, by its name. Its hosts wait for the same resources.
    :param waits: further dependencies of single components.
    :param secrecy: the secrets among the settings; None takes those of the stack file.
    """
    secrecy = stack_file_secrecy() if secrecy is None else secrecy
    try:
        secrets = read_secrets(fleet) if secrets is None else secrets
        for_hosts = fleet_for_hosts(fleet, secrets)
    except SettingsError as error:
        raise pulumi.RunError(for_stack(secrecy.masked(str(error)), pulumi.get_stack())) from None
    skip_dependents()
    encrypted = encrypt_inputs(secrecy.traced(plain_values(fleet)) if secrecy else secrecy)
    inherited = pulumi.ResourceOptions.merge(take_turns(fleet), encrypted)
    built = BuiltFleet(fleet, FleetPlan(fleet.owner.rpartition("/")[2], fleet_plan_inputs(fleet, secrets)))
    keep_docker_objects(built.plan)
    # Resources wait for their component, so a refused plan registers nothing.
    after = pulumi.ResourceOptions(depends_on=[built.plan])
    register_last(fleet.owner, lambda: UsedConsents(fleet.owner, after))
    ready: dict[str, HostReady] = {}
    engines: dict[str, DockerEngine] = {}
    hooks: dict[str, list[Hook]] = {}

    def waiting(opts: pulumi.ResourceOptions, kind: Kind, *names: str) -> pulumi.ResourceOptions:
        """Add the dependencies that the program gives for components."""
        for name in names:
            if (first := (waits or {}).get((kind, name))) is not None:
                opts = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=first))
        return opts

    # A boot host of this stack is ready before it serves, and is released after its service.
    for name in sorted({boot.place for boot in fleet.boot} & set(fleet.hosts)):
        built.hosts[name] = ReadyHost(fleet.hosts[name], for_hosts, waiting(after, Kind.DOCKER_HOST, name))
    services = {}
    for boot in fleet.boot:
        server = built.hosts[boot.place].ready if boot.place in built.hosts else None
        first = [built.plan, *([server] if server else [])]
        services[boot] = BootService(fleet, boot, pulumi.ResourceOptions(depends_on=first))

    # The program may have had a `Swarm` for the cluster. URNs inside it name its type only, so any name will do.
    in_swarm = pulumi.Alias(parent=f"urn:pulumi:{pulumi.get_stack()}::{pulumi.get_project()}::{SWARM}::swarm")

    def after_boot(*hosts: HostSpec) -> pulumi.ResourceOptions:
        """Wait for the boot services that install one of the hosts."""
        needed = {fleet.boot_service(host.access) for host in hosts if host.install}
        return pulumi.ResourceOptions(
            depends_on=[built.plan, *(services[boot] for boot in fleet.boot if boot in needed)]
        )

    def of_cluster(name: str | None, opts: pulumi.ResourceOptions) -> pulumi.ResourceOptions:
        """Add what the program gives for a cluster."""
        given = (options or {}).get(fleet.clusters[name].name) if name else None
        if given is None:
            return pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(aliases=[in_swarm]))
        return pulumi.ResourceOptions.merge(pulumi.ResourceOptions.merge(opts, given), inherited)

    for name, host in fleet.hosts.items():
        await asyncio.sleep(0)  # the engine works on the first hosts while the others are built
        if name not in built.hosts:
            needed = waiting(of_cluster(host.cluster, after_boot(host)), Kind.DOCKER_HOST, name).depends_on
            built.hosts[name] = ReadyHost(host, for_hosts, pulumi.ResourceOptions(depends_on=needed))
        host_ready = built.hosts[name].ready
        if host_ready is None:
            continue
        ready[name] = host_ready
        hooks[name] = _register_hooks(host, fleet, [Moment.READY], host_ready, host_ready, built.hosts[name])
        if host.purpose.has_docker:
            built.docker[name] = DockerHost(host, fleet, host_ready, hooks[name], after)
            engines[name] = built.docker[name].engine
    for name, cluster in fleet.clusters.items():
        # It waits for its servers, which never come without their boot service.
        opts = of_cluster(name, after)
        consul_opts = of_cluster(name, after_boot(*fleet.members(name)))
        # The barriers would time out while a voter waits for a resource of the program.
        voters = sorted({*cluster.consul_servers, *cluster.managers, *cluster.container_managers})
        consul_opts = waiting(waiting(consul_opts, Kind.DOCKER_HOST, *voters), Kind.CONSUL_CLUSTER, cluster.name)
        consul = built.consul[name] = ConsulCluster(cluster, fleet, ready, hooks, consul_opts, engines)
        swarm_opts = waiting(opts, Kind.SWARM_CLUSTER, cluster.name)
        swarm = built.swarms[name] = SwarmCluster(cluster, fleet, ready, engines, consul, swarm_opts)
        if cluster.manager.driver.on_hosts:
            manager_opts = waiting(opts, Kind.STACKENGINE, cluster.name)
            built.managers[name] = StackEngine(cluster, fleet, ready, swarm, manager_opts)
        if cluster.has_stacks:
            built.workloads[name] = Workloads(cluster, fleet, swarm, secrets.get(name, {}), opts)
    for name, host_ready in ready.items():
        host = fleet.hosts[name]
        below = built.swarms[host.cluster].nodes[name] if host.cluster else engines.get(name, host_ready)
        _register_hooks(host, fleet, [Moment.JOIN, Moment.LEAVE], below, host_ready, built.hosts[name])
    return built


def _register_hooks(
    host: HostSpec,
    fleet: Fleet,
    moments: Collection[Moment],
    below: pulumi.CustomResource,
    ready: HostReady,
    parent: ReadyHost,
) -> list[Hook]:
    """Register the hooks of these moments, which run one after the other.

    :param below: they run when this resource exists, and again when it is replaced.
    """
    hooks: list[Hook] = []
    for name, spec in host.hooks.items():
        if spec.moment in moments:
            inputs = hook_inputs(fleet, host.name, name, parent_id=below.id, host_key=ready.host_key)
            own = pulumi.ResourceOptions(parent=parent, depends_on=hooks[-1:], protect=host.protected)
            hooks.append(Hook(f"{host.name}.{name}", inputs, own))
    return hooks
