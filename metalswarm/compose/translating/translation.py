"""Translation of Compose's reading into the keys of `docker stack`. `_RULES` has a row for each key of a service."""

import copy
import ipaddress
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.normal_form import MTU_OPTION
from metalswarm.compose.translating import translated_mounts as mounts
from metalswarm.compose.translating.adaptation import adapt_services
from metalswarm.compose.translating.restrictions import (
    FIXED_ADDRESSES,
    NEEDS,
    RESTRICTIONS,
    dropped_need,
    dropped_restriction,
    restricts_bridge,
)
from metalswarm.compose.translating.translated import Local, Service, Translated
from metalswarm.compose.translating.translated_jobs import RESTART_CONDITIONS, find_job
from metalswarm.model.service import is_job_mode

OVERLAY_OPTIONS = ("encrypted", MTU_OPTION, "com.docker.network.driver.overlay.vxlanid_list")
"""Options of a network without a driver that its overlay network keeps."""

_Rule = Callable[[Service, str, Any], None]
"""Called with the service, a key and its value."""

_HOST = "host"
# Names of `uname -m`, which constraints compare.
_MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
_SWARM_TEMPLATE = re.compile(r"\{\{-?\s*(index )?\.(Service|Node|Task)\.")


def local_paths(read: Mapping[str, Any]) -> Iterator[str]:
    """Yield the paths on this machine that :func:`translate` needs."""
    for service in (read.get("services") or {}).values():
        yield from (mount["source"] for mount in service.get("volumes") or () if mounts.is_local(mount))
    for kind in ("secrets", "configs"):
        yield from (entry["file"] for entry in (read.get(kind) or {}).values() if entry.get("file"))


def translate(
    stack: str,
    read: Mapping[str, Any],
    local: Mapping[str, Local],
    variables: Mapping[str, str],
    *,
    one_host: bool = False,
) -> Translated:
    """Return the document for Swarm. Each setting that it lacks has a note or a fault.

    :param read: result of `docker compose config`.
    :param local: what is at each of :func:`local_paths`.
    :param variables: values for secrets and configs with `environment`.
    :param one_host: as in the settings of the stack.
    """
    result = Translated(stack, read, local)
    services = [Service(result, name, keys) for name, keys in sorted((read.get("services") or {}).items())]
    result.document["services"] = {service.name: service.settings for service in services}
    if not services:
        result.refuse(("services",), "has no active service", "COMPOSE_PROFILES in `environment` of the stack")
    for service in services:
        _service(service)
    for name, entry in (read.get("networks") or {}).items():
        _network(result, name, _named(result, name, entry))
    for name, entry in (read.get("volumes") or {}).items():
        _volume(result, name, _named(result, name, entry))
    for kind in ("secrets", "configs"):
        for name, entry in (read.get(kind) or {}).items():
            _content(result, kind, name, _named(result, name, entry), variables)
    adapt_services(result, services, one_host=one_host)
    result.notes[:0] = _summaries(result)
    return result


def _summaries(result: Translated) -> Iterator[str]:
    """Yield one note for each matter that many services may have."""
    if keys := [f"{key} ({names_in_short(owners)})" for key, owners in result.ignored.items()]:
        yield f"Swarm ignores {' and '.join(filter(None, (', '.join(keys[:-1]), keys[-1])))}"
    if result.may_end:
        names, which = ", ".join(result.may_end), "it" if len(result.may_end) == 1 else "one"
        yield f"{names} must keep running. If {which} is meant to end, set `deploy.mode: replicated-job`"


def _service(service: Service) -> None:
    # In the order of the table, so that the result is the same with each version of Compose.
    for key, rule in _RULES.items():
        if service.read.get(key) is not None:
            rule(service, key, copy.deepcopy(service.read[key]))
    for key in sorted(service.read.keys() - _RULES.keys()):
        if not key.startswith("x-"):
            service.refuse(key, "has no equivalent in Swarm", "a service without it")
    _aliases(service)
    find_job(service)
    deploy = service.settings.get("deploy", {})
    if is_job_mode(deploy.get("mode", "")):
        # A job often inherits this key from the application's anchor, and Swarm refuses it.
        deploy.pop("update_config", None)


def _same(service: Service, key: str, value: Any) -> None:
    service.settings[key] = value


def _needless(service: Service, key: str, value: Any) -> None:
    """Leave out a key that Compose has applied already, or that makes no difference."""


def _ignored(service: Service, key: str, value: Any) -> None:
    service.ignore(key)


def _need(service: Service, key: str, value: Any) -> None:
    if value and dropped_need(key, [str(value)]):
        service.refuse(key, "has no equivalent in Swarm", NEEDS[key])


def _restriction(service: Service, key: str, value: Any) -> None:
    if dropped_restriction(key, [*map(str, value if isinstance(value, list) else [value])]):
        service.refuse(key, "confines the service, and Swarm would run it without that", RESTRICTIONS[key])
    else:
        service.ignore(key)


def _build(service: Service, key: str, value: Any) -> None:
    """Without `image`, use the name that `docker compose build` gives."""
    service.settings.setdefault("image", f"{service.stack.stack.lower()}-{service.name}")


def _deploy(service: Service, key: str, deploy: dict[str, Any]) -> None:
    for kind, amounts in (deploy.pop("resources", None) or {}).items():
        if amounts.pop("devices", None):
            service.refuse(f"deploy.resources.{kind}.devices", "has no equivalent in Swarm", "generic_resources")
        for name, amount in amounts.items():
            _limit(kind, name)(service, key, amount)
    service.at("deploy").update({name: one for name, one in deploy.items() if one != {} and name[:2] != "x-"})


def _limit(kind: str, name: str) -> _Rule:
    def rule(service: Service, key: str, amount: Any) -> None:
        # 0 and -1 mean no limit.
        if not re.match(r"-|0$", str(amount)):
            service.at("deploy", "resources", kind)[name] = str(amount) if name in ("cpus", "memory") else amount

    return rule


def _cpu_quota(service: Service, key: str, quota: int) -> None:
    _limit("limits", "cpus")(service, key, round(quota / (service.read.get("cpu_period") or 100_000), 4))


def _scale(service: Service, key: str, replicas: int) -> None:
    service.at("deploy")["replicas"] = replicas


def _platform(service: Service, key: str, platform: str) -> None:
    if machine := _MACHINES.get(platform.removeprefix("linux/").partition("/")[0]):
        service.at("deploy", "placement").setdefault("constraints", []).append(f"node.platform.arch == {machine}")
    else:
        service.ignore(key)


def _restart(service: Service, key: str, restart: str) -> None:
    """Keep `on-failure`, which Docker translates itself, and typos for a later check. Swarm's default is `always`."""
    if restart and restart not in RESTART_CONDITIONS:
        service.settings[key] = restart


def _entrypoint(service: Service, key: str, entrypoint: list[str]) -> None:
    """Swarm takes an empty entrypoint for that of the image, so the command replaces it."""
    if any(entrypoint):
        service.settings[key] = entrypoint
    elif service.settings.get("command"):
        service.settings[key] = service.settings.pop("command")
    else:
        service.refuse(key, "is empty, and Swarm would run the image's entrypoint", "a `command` too")


def is_literal_template(value: str) -> bool:
    """Swarm reads each value as a Go template. Only those with its own placeholders are meant as one."""
    return "{{" in value and not _SWARM_TEMPLATE.search(value)


def _environment(service: Service, key: str, variables: Mapping[str, str | None]) -> None:
    service.settings[key] = {
        name: value.replace("{{", '{{"{{"}}') if value and is_literal_template(value) else value
        for name, value in variables.items()
    }


def _extra_hosts(service: Service, key: str, hosts: Sequence[str]) -> None:
    service.settings[key] = sorted(host.replace("=", ":", 1) for host in hosts)


def _ulimits(service: Service, key: str, limits: Mapping[str, Any]) -> None:
    """Compose leaves out a limit of 0."""
    service.settings[key] = {
        name: {"soft": 0, "hard": 0, **limit} if isinstance(limit, dict) else limit for name, limit in limits.items()
    }


def _ports(service: Service, key: str, ports: Sequence[Mapping[str, Any]]) -> None:
    for port in () if service.read.get("network_mode") == _HOST else ports:
        try:
            address = ipaddress.ip_address(port.get("host_ip") or "::")
        except ValueError:
            service.refuse(key, "is not an IP address", "no host_ip, or 127.0.0.1", port["host_ip"])
            continue
        published = str(port.get("published") or "0")
        entry = {name: port[name] for name in ("mode", "target", "protocol") if name in port}
        if address.is_loopback:
            others = service.stack.read["services"]
            outside = sorted(name for name in others if others[name].get("network_mode") == _HOST)
            but = f", but {' and '.join(outside)} cannot reach it with `network_mode: host`" if outside else ""
            service.note(
                f"port {port['target']} of {service.name} is not published, because Swarm cannot limit it to "
                f"{address}. Other services reach it as {service.name}:{port['target']}{but}. "
                "To publish it on all addresses of the hosts, remove the address from the port"
            )
        elif not address.is_unspecified:
            what = "is one address, but Swarm publishes a port on all addresses of each host"
            service.refuse(key, what, "no address, or 127.0.0.1 for no published port", str(address))
        elif not published.isdigit():
            service.refuse(key, f"is a range for port {port['target']}", "one published port", published)
        else:
            entry |= {"published": int(published)} if int(published) else {}
            if entry not in service.settings.get(key, ()):
                service.add(key, entry)


def _networks(service: Service, key: str, networks: Mapping[str, Any]) -> None:
    for name, options in networks.items():
        service.at(key)[name] = {"aliases": list((options or {}).get("aliases") or ())}
        for option in sorted((options or {}).keys() - {"aliases", "priority"}):
            if option in FIXED_ADDRESSES:
                what = "is a fixed address, which Swarm gives to no task"
                service.refuse(f"{key}.{name}.{option}", what, f"none; other services use the name {service.name}")
            else:
                service.ignore(option)


def _network_mode(service: Service, key: str, mode: str) -> None:
    if mode == _HOST:
        service.settings["networks"] = {_HOST: None}
        service.stack.section("networks")[_HOST] = {"external": True, "name": _HOST}
        service.note(f"{service.name} uses the network of whichever host runs it; `deploy.placement` selects one")
    elif mode in ("bridge", "default"):
        service.settings["networks"] = {"default": {"aliases": []}}
    else:
        service.refuse(key, "has no equivalent in Swarm", "host, bridge, or `networks`", mode)


def _aliases(service: Service) -> None:
    """Give a service the other names that Compose makes known in its networks."""
    links = [link for other in service.stack.read["services"].values() for link in other.get("links") or ()]
    linked = [alias for name, _, alias in (link.partition(":") for link in links) if name == service.name]
    names = (service.read.get("container_name"), service.read.get("hostname"), *linked)
    wanted = [name for name in names if name and name != service.name and "{{" not in name]
    networks = service.settings.get("networks", {})
    for name, options in networks.items():
        if options is not None:
            aliases = list(dict.fromkeys([*options["aliases"], *wanted]))
            networks[name] = {"aliases": aliases} if aliases else None


def _named(result: Translated, name: str, entry: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return an entry without the name that Compose has given it, because Docker gives its own."""
    kept = {key: value for key, value in (entry or {}).items() if value not in ({}, None) and key[:2] != "x-"}
    if not kept.get("external") and kept.get("name") == f"{result.stack.lower()}_{name}":
        del kept["name"]
    return kept


def _bridge_as_overlay(result: Translated, name: str, entry: dict[str, Any]) -> None:
    entry.pop("driver", None)
    options = entry.pop("driver_opts", {})
    if shared := {option: options.pop(option) for option in OVERLAY_OPTIONS if option in options}:
        entry["driver_opts"] = shared
    for option, value in options.items():
        if restricts_bridge(option, value):
            allowed = "a network without it; `internal: true` and unpublished ports work in Swarm"
            result.refuse(("networks", name, "driver_opts", option), "confines a bridge only", allowed)
        else:
            result.ignore(option, f"network {name}")


def _network(result: Translated, name: str, entry: dict[str, Any]) -> None:
    if entry.get("driver", "bridge") == "bridge":
        _bridge_as_overlay(result, name, entry)
    ipam = entry.pop("ipam", {})
    parts = ipam.get("config") or ()
    if ipam.get("driver", "default") != "default":
        result.ignore("ipam.driver", f"network {name}")
    if any(":" in part.get("subnet", "") for part in parts):
        result.ignore("an IPv6 subnet", f"network {name}")
    subnets = [{"subnet": part["subnet"]} for part in parts if "." in part.get("subnet", "")]
    unknown = entry.keys() - {"name", "driver", "driver_opts", "external", "internal", "attachable", "labels"}
    for key in sorted({key for key in unknown if entry[key]} | {key for part in parts for key in part} - {"subnet"}):
        result.ignore(key, f"network {name}")
    kept = {key: value for key, value in entry.items() if key not in unknown}
    result.section("networks").setdefault(name, {**kept, **({"ipam": {"config": subnets}} if subnets else {})})


def _volume(result: Translated, name: str, entry: dict[str, Any]) -> None:
    options = entry.get("driver_opts", {})
    if "bind" in options.get("o", "") and not options.get("device", "/").startswith("/"):
        allowed = "a volume without driver_opts, or an absolute path on the hosts"
        result.refuse(("volumes", name, "driver_opts", "device"), "is not on the hosts", allowed, options["device"])
    result.section("volumes")[name] = entry


def _content(result: Translated, kind: str, name: str, entry: dict[str, Any], variables: Mapping[str, str]) -> None:
    """Give a secret or config a file, which is the only source that `docker stack` has."""
    text, variable, written = (entry.pop(key, None) for key in ("content", "environment", "file"))
    path, content = f".{kind}/{name}", None
    if written:
        local = result.local[written]
        if "" in local.files:
            path, content = local.path, local.files[""].content
        else:
            why = local.error or "it is a directory"
            result.refuse((kind, name, "file"), f"cannot be read ({why})", "a file on this machine", written)
    elif variable and variable not in variables:
        allowed = "a variable of .env, or of `environment` or `secrets` of the stack"
        result.refuse((kind, name, "environment"), f"names {variable}, which has no value", allowed)
    elif not entry.get("external"):
        content = (variables[variable] if variable else text or "").encode()
    if content is not None:
        result.attached[path] = content
    # A refused one stays defined, so that its services are not refused too.
    result.section(kind)[name] = {"external": True, **entry} if content is None else {**entry, "file": path}


_RULES: Mapping[str, _Rule] = {
    **dict.fromkeys(
        (
            *("cap_add", "cap_drop", "command", "credential_spec", "dns", "dns_search", "healthcheck", "hostname"),
            *("image", "init", "isolation", "labels", "logging", "read_only", "stdin_open", "stop_grace_period"),
            *("stop_signal", "sysctls", "tty", "user", "working_dir"),
        ),
        _same,
    ),
    "build": _build,
    "entrypoint": _entrypoint,
    "environment": _environment,
    "extra_hosts": _extra_hosts,
    "ulimits": _ulimits,
    "restart": _restart,
    # Limits and placement.
    "deploy": _deploy,
    "cpu_quota": _cpu_quota,
    "cpus": _limit("limits", "cpus"),
    "mem_limit": _limit("limits", "memory"),
    "mem_reservation": _limit("reservations", "memory"),
    "pids_limit": _limit("limits", "pids"),
    "scale": _scale,
    "platform": _platform,
    # Mounts.
    "configs": lambda service, key, _: mounts.files(service, key),
    "secrets": lambda service, key, _: mounts.files(service, key),
    "volumes": lambda service, _, value: mounts.volumes(service, value),
    "tmpfs": lambda service, _, value: mounts.tmpfs(service, value),
    "shm_size": lambda service, _, value: mounts.shm_size(service, value),
    # Networks. `_aliases` reads `container_name` and `links`.
    "networks": _networks,
    "network_mode": _network_mode,
    "ports": _ports,
    **dict.fromkeys(("container_name", "links"), _needless),
    # The deployment takes the order of jobs from Compose's reading.
    "depends_on": _needless,
    **dict.fromkeys(("attach", "cpu_period", "develop", "env_file", "expose", "label_file", "profiles"), _needless),
    **dict.fromkeys(
        (
            *("annotations", "cpu_count", "cpu_percent", "cpu_rt_period", "cpu_rt_runtime", "cpu_shares", "dns_opt"),
            *("domainname", "external_links", "mac_address", "mem_swappiness", "oom_kill_disable", "oom_score_adj"),
            "pull_policy",
        ),
        _ignored,
    ),
    **dict.fromkeys(RESTRICTIONS, _restriction),
    **dict.fromkeys(NEEDS, _need),
}
SERVICE_KEYS = frozenset(_RULES)
