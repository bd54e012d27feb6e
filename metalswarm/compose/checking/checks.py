"""Refusals of what cannot work, for all Docker stacks of a cluster together."""

import ipaddress
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from metalswarm.compose.checked import CheckedCluster, CheckedService, CheckedStack
from metalswarm.compose.checking.conversion_checks import check_conversion
from metalswarm.compose.checking.database_checks import check_one_server, check_shared_data
from metalswarm.compose.checking.definition_checks import check_files, check_objects, check_service
from metalswarm.compose.checking.label_checks import check_labels
from metalswarm.compose.checking.overlay_size import check_overlay_sizes
from metalswarm.compose.consul import PREFIX_VARIABLE, lacks_access, unset_variables
from metalswarm.compose.generated.proxy import is_traefik
from metalswarm.compose.remarks import stack_note
from metalswarm.compose.services.min_replicas import check_minimum
from metalswarm.compose.services.replicas import check_replicas
from metalswarm.compose.services.volumes import Consumer, consumers_in
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.constraints import facts_of
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.compose.syntax.objects import object_name
from metalswarm.compose.translating.project_notes import PASSWORD, password_cure
from metalswarm.model.constraints import Constraint
from metalswarm.model.finding import Finding
from metalswarm.model.labels import DOMAIN, STAYS_WITH
from metalswarm.settings.checking.checks import ports_in_use
from metalswarm.settings.checking.networks import overlays, parse_address
from metalswarm.settings.models.features import feature_modules
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import EngineRule, Fleet, HostSpec, ManagerDriver

# A gateway and some tasks. In smaller networks, no task ever starts.
_SMALLEST = 29
# Source: moby, daemon/logger: local/local.go (LogOptKeys) and factory.go (builtInLogOpts). Newer engines have more.
_OF_LOCAL = {"compress", "max-file", "max-size", "max-buffer-size", "mode"}
_FOLLOWS_PATH = ("deploy", "labels", STAYS_WITH)
_OPT_OUT = f'`{STAYS_WITH}: ""` in `deploy.labels` of a service that may run anywhere'


def check_stacks(
    fleet: Fleet,
    cluster: str,
    sources: Sequence[Source],
    normal: Mapping[str, Mapping[str, Any]],
    problems: Problems,
) -> list[Finding]:
    """Add the problems in the Docker stacks of a cluster, between them, and between them and its hosts.

    :param cluster: its id.
    :param normal: results of `docker stack config` by stack. Of a stack without one, only the files are checked.
    :returns: notes and warnings.
    """
    spec, hosts = fleet.clusters[cluster], tuple(fleet.members(cluster))
    stacks = [CheckedStack(source, normal.get(source.name) or {}, problems) for source in sources]
    facts = {host.name: facts_of(host) for host in hosts}
    services = [CheckedService(stack, name, one, facts) for stack in stacks for name, one in stack.services.items()]
    notes: list[Finding] = []
    for stack in stacks:
        check_files(stack)
        check_objects(stack)
        check_labels(stack)
    for service in services:
        check_service(service)
        check_conversion(service)
        _check_log_options(service, fleet)
        _check_consul(service)
        _check_passwords(service)
        check_shared_data(service)
        notes += check_minimum(service)
        if label := _awaited_label(service):
            text = f"{service.name} runs on no host until one gets the label {label}"
            notes.append(stack_note("awaited-label", service.stack.name, text))
        elif _check_constraints(service):
            _check_room(service)
    # A container manager without nodes on the hosts is one of these stacks.
    driver = spec.manager.driver if spec.manager.driver.on_hosts else ManagerDriver.NONE
    taken = ports_in_use(driver, spec.swarm.data_path_port, hosts)
    _check_ports(services, {**taken, spec.swarm.port: "the Docker API"})
    _check_makers(stacks)
    check_one_server(services)
    if not problems.lines:  # it needs valid values
        _check_followers(stacks, services)
    _check_subnets(stacks, hosts, overlays(spec.swarm, {})["ingress"])
    _check_addresses(stacks, services)
    for feature in feature_modules("checks").values():
        notes += feature.check_services(CheckedCluster(fleet, spec, stacks, services, problems))
    return notes + check_overlay_sizes(stacks, services, hosts, spec.swarm)


def _check_consul(service: CheckedService) -> None:
    if lacks_access(service.name, service.settings, service.stack.source.consul):
        allowed = f"{service.name} in `consul: [...]` of the Docker stack {service.stack.name} in the stack file"
        what = "has no value, so the service needs Consul, which it does not get"
        service.refuse_update(("environment", PREFIX_VARIABLE), what, allowed)


def _check_passwords(service: CheckedService) -> None:
    """Refuse a password that only a name passes on, as in a new clone. With a `.env`, it counts as optional."""
    source = service.stack.source
    unset = unset_variables(source.name, service.name, service.settings, source.consul)
    for variable in filter(PASSWORD.search, unset) if source.missing_dotenv else ():
        what = f"has no value, and there is no {source.missing_dotenv}, so the service would run without it"
        allowed = f"{password_cure(source.read_as)}; an empty {source.missing_dotenv} accepts that"
        service.refuse_update(("environment", variable), what, allowed)


def _awaited_label(service: CheckedService) -> str:
    """Return a label that a global service needs and no host has in the settings. An agent may set it later."""
    constraints = service.constraints.values()
    if service.mode != "global" or service.fitting or any(one.fault for one in constraints):
        return ""
    hosts = service.hosts.values()
    unset = [one for one in constraints if one.label and not any(one.key in host or one.fits(host) for host in hosts)]
    possible = any(all(one.fits(host) for one in constraints if one not in unset) for host in hosts)
    return unset[0].label if unset and possible else ""


def _check_constraints(service: CheckedService) -> bool:
    """Check that a host meets all constraints. Return False after adding a problem."""
    path = ("deploy", "placement", "constraints")
    for text, constraint in service.constraints.items():
        if fault := constraint.fault:
            service.refuse(path, *fault, value=text)
            return False
    left = list(service.hosts.values())
    for text, constraint in () if service.fitting else service.constraints.items():
        left = [host for host in left if constraint.fits(host)]
        if not left:
            service.refuse(path, *_explain(service, constraint), value=text)
            return False
    return True


def _explain(service: CheckedService, constraint: Constraint) -> tuple[str, str]:
    """Return why no host is left after a constraint, and what is allowed."""
    if any(constraint.fits(host) for host in service.hosts.values()):
        return "matches no host that meets the constraints before it", "constraints that one host meets together"
    values = sorted({host[constraint.key] for host in service.hosts.values() if constraint.key in host})
    if values or not constraint.label:
        return "matches no host of the cluster", ", ".join(values)
    return (
        "matches no host, because no host of the cluster has the label",
        f'`labels: {{{constraint.label}: "{constraint.value}"}}` in a pool or for a host',
    )


def _check_room(service: CheckedService) -> None:
    """Check that the hosts take all tasks, and one more where a new one starts before an old one stops."""
    fixed = [port["published"] for port in service.ports if port.get("mode") == "host" and port.get("published")]
    most = int((service.deploy.get("placement") or {}).get("max_replicas_per_node") or 0)
    each = 1 if fixed else most
    if not each or not service.tasks:
        return
    room = each * len(service.fitting)
    why = f"port {fixed[0]} is in host mode" if fixed else f"max_replicas_per_node is {most}"
    if service.tasks > room:
        what = f"is more than the {len(service.fitting)} hosts that fit can run, because {why}"
        service.refuse(("deploy", "replicas"), what, f"at most {room}", value=service.tasks)
    elif service.tasks == room and service.declared.starts_first:
        what = f"needs a host where the new task can start first, and none is free, because {why}"
        allowed = "stop-first" + (", or fewer replicas" if service.mode == "replicated" and room > 1 else "")
        service.refuse(("deploy", "update_config", "order"), what, allowed, value="start-first")


def _check_ports(services: Sequence[CheckedService], taken: Mapping[int, str]) -> None:
    """Check that each port has one user on each host.

    :param taken: ports in use on the hosts, with their users.
    """
    users: dict[tuple[int, str], list[tuple[CheckedService, str]]] = {}
    for service in services:
        for port in service.ports:
            published, mode = int(port.get("published") or 0), port.get("mode") or "ingress"
            if not published:
                continue
            others = users.setdefault((published, port.get("protocol") or "tcp"), [])
            clash = next((other for other, its in others if _meet(service, mode, other, its)), None)
            if clash and _is_https_proxy(clash.stack):
                _refuse_port_of_proxy(service, port)
            elif user := taken.get(published) or clash:
                what, allowed = "is given twice" if user is service else f"is in use by {user}", "a free port"
                if isinstance(user, CheckedService) and user is not service:
                    # The order of the settings does not tell which of the two was changed.
                    what += f" ({user.stack.place_of(('services', user.name, 'ports'))})"
                    allowed = "a free port for one of the two"
                service.refuse(("ports",), what, allowed, value=published)
            others.append((service, mode))


def _is_https_proxy(stack: CheckedStack) -> bool:
    return stack.name == HTTPS and bool(stack.source.place)


def _refuse_port_of_proxy(service: CheckedService, port: Mapping[str, Any]) -> None:
    """Another port would be no cure, because visitors come to this one."""
    if is_traefik(service.settings.get("image") or ""):
        what = "belongs to a Traefik of your own, which `https` replaces"
        allowed = (
            "no such service, or `profiles: [local]` in it. The proxy of `https` gets the other services' labels"
            if service.stack.source.written
            else "no such service, and the other services' Traefik labels in `deploy.labels`, with their ports"
        )
    else:
        what = "is in use by service https_proxy"
        label = f"`{DOMAIN}: YOUR-DOMAIN:{port.get('target')}`"
        allowed = f"{label} in `deploy.labels` instead of this port. `https` also replaces a proxy of your own"
    service.refuse(("ports",), what, allowed, value=int(port["published"]))


def _meet(one: CheckedService, mode: str, other: CheckedService, its: str) -> bool:
    """Return True if two users of a port need it on the same host. Swarm keeps tasks in host mode apart."""
    if one is other or not mode == its == "host":
        return True
    return one.tasks + other.tasks > len(one.fitting | other.fitting)


def _check_makers(stacks: Sequence[CheckedStack]) -> None:
    """Check that one stack creates each network, because Docker refuses to create it for another one."""
    makers: dict[str, str] = {}
    for stack in stacks:
        for name, known, _ in stack.networks():
            if (maker := makers.setdefault(known, stack.name)) != stack.name:
                what = f"is created by stack {maker} too"
                stack.refuse(("networks", name), what, "external: true in one of the two", value=known)


def _check_subnets(stacks: Sequence[CheckedStack], hosts: Sequence[HostSpec], ingress: Any) -> None:
    """Check that the subnets of networks overlap neither with each other nor with the hosts."""
    # In a private network, a host has two addresses.
    addresses = [
        (host.name, parse_address(text)) for host in hosts for text in (host.access.address, host.access.own_address)
    ]
    seen = {"ingress": ingress}
    for stack in stacks:
        for name, known, entry in stack.networks():
            for part in (entry.get("ipam") or {}).get("config") or ():
                path, text = _subnet_path(stack, name), part.get("subnet")
                try:
                    subnet = ipaddress.ip_network(text, strict=False)
                except ValueError:
                    stack.refuse(path, "is not a subnet", "like 172.31.8.0/24", value=text)
                    continue
                inside = [host for host, address in addresses if address and address in subnet]
                others = [
                    other for other, its in seen.items() if its.version == subnet.version and its.overlaps(subnet)
                ]
                if subnet.version == 4 and subnet.prefixlen > _SMALLEST:
                    stack.refuse(path, "is too small", f"/{_SMALLEST} or larger", value=text)
                if others or inside:
                    what = f"overlaps with network {others[0]}" if others else f"contains the address of {inside[0]}"
                    stack.refuse(path, what, "a subnet of its own", value=text)
                seen[known] = subnet


def _subnet_path(stack: CheckedStack, network: str) -> tuple[str, ...]:
    return ("subnet",) if _is_https_proxy(stack) else ("networks", network, "ipam", "config")


def _check_addresses(stacks: Sequence[CheckedStack], services: Sequence[CheckedService]) -> None:
    """Check that each network has an address for every task and every virtual IP."""
    needed: Counter[str] = Counter()
    for service in services:
        virtual = str(service.deploy.get("endpoint_mode")).lower() != "dnsrr"
        # The settings do not tell for certain on how many hosts a global service runs.
        tasks = service.tasks if service.mode == "replicated" else 0
        for name in service.settings.get("networks") or ("default",):
            needed[object_name(service.stack.name, "networks", name, service.stack.normal)] += tasks + virtual
    for stack in stacks:
        for name, known, entry in stack.networks():
            try:
                subnets = [ipaddress.IPv4Network(one.get("subnet"), False) for one in entry["ipam"]["config"]]
            except KeyError, TypeError, ValueError:
                continue
            # Without the addresses of network, broadcast and gateway, and that of one node's load balancer.
            free = sum(subnet.num_addresses - 3 for subnet in subnets) - 1
            if subnets and min(subnet.prefixlen for subnet in subnets) <= _SMALLEST and needed[known] > free:
                what = f"has {free} addresses for services and tasks, which need {needed[known]}"
                stack.refuse(_subnet_path(stack, name), what, "a larger subnet", value=str(subnets[0]))


def _check_log_options(service: CheckedService, fleet: Fleet) -> None:
    """Refuse log options that the built-in log driver lacks. With them, no task would start."""
    logging = service.settings.get("logging") or {}
    options = sorted(key for key in logging.get("options") or () if key not in _OF_LOCAL and key[:6] != "cache-")
    if options and not logging.get("driver") and any(_has_built_in_driver(fleet, host) for host in service.fitting):
        what = f"has {', '.join(options)}, which the default log driver `local` refuses"
        allowed = "`docker.daemon.log-driver: json-file` in the stack file, or `driver: json-file` for a new service"
        service.refuse_update(("logging", "options"), what, allowed)


def _has_built_in_driver(fleet: Fleet, name: str) -> bool:
    host = fleet.hosts[name]
    is_chosen = {"log-driver", "log-opts"} & {*fleet.docker.daemon, *host.daemon}
    return host.engine is not EngineRule.KEEP and not is_chosen


def _check_followers(stacks: Sequence[CheckedStack], services: Sequence[CheckedService]) -> None:
    """Check that each followed volume gets a binding, on a host that takes all of its services."""
    if not all(stack.normal for stack in stacks):
        return
    consumers = [consumer for stack in stacks for consumer in consumers_in(stack.name, stack.normal)]
    pairs = list(zip(services, consumers, strict=True))
    bound = {volume for consumer in consumers if consumer.is_bindable for volume in consumer.written}
    for service, consumer in pairs:
        if not consumer.follows:
            check_replicas(service, consumer, bound)
            continue
        if consumer.obstacle:
            service.refuse(
                _FOLLOWS_PATH, f"has no effect on a {consumer.obstacle}", "no such label, or mode: replicated"
            )
        elif consumer.follows not in bound:
            allowed = ", ".join(sorted(bound)) or "the name in Docker of a local volume that a service writes"
            service.refuse(_FOLLOWS_PATH, "is no bound volume", allowed, value=consumer.follows)
        else:
            _check_room_with_volume(service, consumer)
    for volume in sorted(bound & {consumer.follows for consumer in consumers}):
        _check_common_host([service for service, user in pairs if volume in user.volumes and not user.obstacle])


def _check_room_with_volume(service: CheckedService, consumer: Consumer) -> None:
    limit = int((service.deploy.get("placement") or {}).get("max_replicas_per_node") or 0)
    if consumer.ports:
        limit = 1
    if not limit:
        return
    why = f"a host takes {limit} of its tasks, and all stay with {consumer.follows}"
    if service.tasks > limit:
        service.refuse(("deploy", "replicas"), f"is too many: {why}", f"{limit}, or {_OPT_OUT}", value=service.tasks)
    elif service.tasks == limit and service.declared.starts_first and not consumer.exclusive:
        service.refuse(("deploy", "update_config", "order"), f"needs room for another task, but {why}", "stop-first")


def _check_common_host(group: Sequence[CheckedService]) -> None:
    # A service that fits no host at all has its own refusal.
    constrained = [service for service in group if service.constraints and service.fitting]
    if constrained and not frozenset.intersection(*(service.fitting for service in constrained)):
        *others, last = constrained
        what = f"match no host that also takes {', '.join(map(str, others))}, but these services stay together"
        last.refuse(("deploy", "placement", "constraints"), what, f"constraints that one host meets, or {_OPT_OUT}")
