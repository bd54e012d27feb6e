"""Stacks of any size with a status and an update, as the page gets them."""

import random
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import yaml

from metalswarm.cluster.verdict import Check
from metalswarm.commands.report.facts import Page, page_of
from metalswarm.commands.status.findings import HostStatus
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import ServiceStatus, StackStatus
from metalswarm.logs.update_log import Operation
from metalswarm.settings.load import load_fleet
from metalswarm.settings.spec import Fleet, PowerState

NOW = datetime(2026, 12, 24, 3, 17, tzinfo=UTC)
_DIGEST = "6d3e2b5c0f0c0e1e1a6f3c0a5b5f8d1e2c3b4a59687766554433221100ffeedd"
_SECONDS = {"BootDevice": 2, "Power": 4, "HostReady": 90, "DockerEngine": 25, "ConsulMember": 8, "SwarmNode": 3}


def fleet_of_size(root: Path, size: int, **facts: Any) -> Fleet:
    """Return a stack with three managers, workers and a tenth of spare servers, in racks of up to twenty."""
    racks = max(3, -(-size // 20))
    hosts = {
        f"r{number % racks + 1:02}-{number // racks + 1:02}": {
            "address": f"10.{number // 250}.{number % 250 + 1}.7",
            "bmc": f"10.9.{number // 250}.{number % 250 + 1}",
            "rack": f"r{number % racks + 1:02}",
            **facts,
        }
        for number in range(size)
    }
    names = [*hosts]
    spare = size // 10
    (root / "inventory.yaml").write_text(
        yaml.safe_dump({"defaults": {"bmc": {"credentials": "default"}}, "hosts": hosts}, sort_keys=False)
    )
    document = {
        "inventory": ["inventory.yaml"],
        "consul": {"version": "1.22.7", "url": "https://mirror.example.net/consul", "sha256": _DIGEST},
        "clusters": {"blue": {"managers": names[:3]}},
        "pools": {
            "core": {"cluster": "blue", "hosts": names[:3], "generation": 1},
            "web": {"cluster": "blue", "hosts": names[3 : size - spare], "generation": 1},
            "spare": {"purpose": "free", "hosts": names[size - spare :], "power": "off"},
        },
    }
    return load_fleet(document, root=root, owner="shop/prod")


def status_of(fleet: Fleet, **changed: HostStatus) -> FleetStatus:
    """Return the status of a stack in order.

    :param changed: other hosts, by name with _ for -.
    """
    hosts = {}
    for name, host in fleet.hosts.items():
        off = host.power is PowerState.OFF
        states = {
            "power": "off" if off else "on",
            "ready": "-" if off else "ready",
            "engine": "-" if off else "26.1.5",
            "consul": "-" if off else "server" if host.is_consul_server else "client",
            "swarm": "-" if off else "manager" if host.is_manager else "worker",
            "manager": "-",
        }
        checks = {layer: Check(state, None if state == "-" else True) for layer, state in states.items()}
        versions = {} if off else {"system": "debian-13", "Docker Engine": "26.1.5", "Consul": "1.22.7"}
        end = "" if off else "2027-11-30"
        hosts[name] = HostStatus(
            name, host.access.address, host.purpose.value, host.cluster, **checks, versions=versions, certificate=end
        )
    leader = next(iter(hosts))
    hosts[leader] = replace(hosts[leader], swarm=Check("leader", True), consul=Check("leader", True))
    services = (
        ServiceStatus("shop_web", 12, 12, image="registry.example.net/shop:4.2"),
        ServiceStatus("shop_search", 3, 3, image="registry.example.net/search:1.9"),
        ServiceStatus("shop_redis", 1, 1, image="redis:8"),
    )
    stacks = (StackStatus("shop", "blue", services),)
    return FleetStatus(hosts | {name.replace("_", "-"): one for name, one in changed.items()}, stacks=stacks)


def update_of(fleet: Fleet) -> list[Operation]:
    """Return the log of an update that has installed all hosts in service."""
    chance, began = random.Random(1), NOW.timestamp() - 3600
    found = []
    for name, host in fleet.hosts.items():
        at = began
        for resource, seconds in _SECONDS.items() if host.cluster else ():
            ended = at + seconds * chance.uniform(0.8, 1.3)
            urn = (
                f"urn:pulumi:prod::shop::metalswarm:index:ReadyHost$pulumi-python:dynamic/metalswarm:{resource}::{name}"
            )
            says = ((at + 0.2, f"{name}: waiting until SSH answers (refused), 0 s of 300 s"),)
            found.append(Operation(urn, name, "create", at, ended, says if resource == "HostReady" else ()))
            at = ended + 0.01
    return found


def page_of_size(root: Path, size: int) -> Page:
    """Return a page with one dead host, one on hold, and a service that lacks a task."""
    fleet = fleet_of_size(root, size)
    found = status_of(fleet)
    dead, changed = [*fleet.hosts][4], [*fleet.hosts][7]
    silent = Check("unreachable", False, "SSH does not answer")
    off = Check("no answer", False, "the BMC does not answer")
    mute = Check("-", None)
    hosts = dict(found.hosts)
    hosts[dead] = replace(
        hosts[dead],
        power=off,
        ready=silent,
        engine=mute,
        consul=Check("client, failed", False),
        swarm=Check("worker, down", False),
    )
    edited = Check("26.1.5, other daemon.json", False, "its daemon.json was changed by hand")
    hosts[changed] = replace(hosts[changed], engine=edited)
    held = [*fleet.hosts][9]
    fleet = replace(fleet, hosts={**fleet.hosts, held: replace(fleet.hosts[held], hold="new fan")})
    return page_of(fleet, replace(found, hosts=hosts), update_of(fleet), {}, NOW)
