"""Decisions of an installation over SSH. No BMC vouches for the server, so they rest on the system that answers."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import Enum
from ipaddress import ip_address, ip_interface
from operator import attrgetter
from typing import Any

from metalswarm.errors import PlanRefused
from metalswarm.host.network_plan import network_document, sections
from metalswarm.netboot.kexec.network import copied_network, needs_netplan, ram_link
from metalswarm.netboot.kexec.survey import Entry, Survey
from metalswarm.netboot.server.machine import parse_machine
from metalswarm.netboot.server.task_archive import RamLink
from metalswarm.netboot.task import InstallTask

_SSH_PORT = 22
_ANYWHERE = "0.0.0.0/0"
_DHCP_METRIC = 100


class Step(Enum):
    START = "start the RAM system"
    REPEAT = "give the RAM system a new task"
    RESUME = "let the RAM system finish its task"
    NOTHING = "the new system answers"


@dataclass(frozen=True)
class Answering:
    """The system at the host's address.

    :ivar is_ram: a RAM system.
    :ivar is_ours: it has an ownership marker of this stack.
    :ivar is_wanted: that marker has the wanted generation, and nothing asks for an installation.
    :ivar claimed_as: the other host or stack whose valid marker it has; empty for none.
    """

    host_key: str
    is_ram: bool = False
    is_ours: bool = False
    is_wanted: bool = False
    claimed_as: str = ""


@dataclass(frozen=True)
class Known:
    """Facts about the host from the stack and the boot service.

    :ivar system_keys: SSH host keys of the systems that this stack has set up; none before the first contact.
    :ivar ram_key, installed_key: host keys of the last task's RAM system, and of the system that it has installed.
    :ivar has_begun: that task is for the wanted incarnation, has begun, and has not failed.
    :ivar is_outdated: the settings have changed since that task was armed.
    :ivar given_up: the inventory has `blank` or `lost`.
    """

    system_keys: Collection[str] = ()
    ram_key: str = ""
    installed_key: str = ""
    has_begun: bool = False
    is_outdated: bool = False
    given_up: bool = False


def from_rescue(host: str) -> str:
    """Return the advice for a server whose own system cannot start the installation."""
    return (
        f"start the rescue system of {host} with your SSH key, and set `hosts.{host}.blank: true` in the inventory, "
        "which erases its disks"
    )


def start_from_disk(host: str) -> str:
    """Return the advice for a server that was installed, and has started another system."""
    return (
        f"in its provider's panel, select the boot from disk, restart {host}, and run the same command again: some "
        "providers start their rescue system until you change that. If the new system does not boot, increase the "
        f"`generation` of {host} in the stack file, which installs it again and erases its disks"
    )


def choose_step(host: str, found: Answering, known: Known) -> Step:
    """Decide how an installation continues.

    :raises PlanRefused: nothing allows erasing the machine that answers.
    """
    if found.claimed_as:
        step = f"correct `hosts.{host}.address` in the inventory, or remove that server from its pool first"
        raise PlanRefused(f"the server at its address is {found.claimed_as}", host=host, next_step=step)
    if found.host_key == known.ram_key:
        return Step.RESUME if known.has_begun and not known.is_outdated else Step.REPEAT
    is_installed = found.host_key == known.installed_key
    if found.is_wanted or (is_installed and known.has_begun and not found.is_ours):
        return Step.NOTHING
    if known.installed_key and known.has_begun and not (is_installed or known.is_outdated or found.is_ram):
        # The same installation would end in the same way, and `blank` would allow it in every run.
        what = "is installed already, but its rescue system or another system answers"
        raise PlanRefused(what, host=host, seen=f"host key {found.host_key}", next_step=start_from_disk(host))
    if not (is_installed or known.given_up):
        _refuse_stranger(host, found, known.system_keys)
    return Step.REPEAT if found.is_ram else Step.START


def _refuse_stranger(host: str, found: Answering, keys: Collection[str]) -> None:
    if found.is_ram:
        what = "runs the RAM system of an installation that another boot host has begun"
    elif not found.is_ours:
        what = "is running without our ownership marker"
    elif keys and found.host_key not in keys:
        what = "has another SSH host key than its last system"
    else:
        return
    step = f"if this is the right server, set `hosts.{host}.blank: true` in the inventory, which erases its disks"
    raise PlanRefused(what, host=host, seen=f"host key {found.host_key}", next_step=step)


def is_same_work(one: InstallTask, other: InstallTask) -> bool:
    """Return True if two tasks erase the same disks and install the same system."""
    work = attrgetter("system", "disk", "wipe", "storage", "data_root", "network", "user_data")
    return bool(work(one) == work(other))


def fit_task(task: InstallTask, survey: Survey, address: str, *, has_own_network: bool) -> InstallTask:
    """Return the task with the card and the network of the running system.

    :param address: in the inventory.
    :param has_own_network: the pool's `user_data` has the key `network`, which is taken as it is.
    :raises PlanRefused: the RAM system or the new system would not run, or not be reachable.
    """
    _refuse_machine(task, survey)
    link = ram_link(survey)
    if task.network:
        # The RAM system chooses the cards. Only their number matters here.
        cards = link.macs * (1 + sum(each.nics.count.exactly or 0 for each in task.network.links))
        refuse_lockout(survey, link, network_document(task.network, cards), address)
    elif not has_own_network:
        document = copied_network(survey)
        refuse_lockout(survey, link, document, address)
        task = replace(task, network_config=json.dumps(document, indent=2), needs_netplan=needs_netplan(document))
    return replace(task, macs=link.macs)


def _refuse_machine(task: InstallTask, survey: Survey) -> None:
    host = task.host
    if survey.is_container or survey.cpu != "x86_64":
        what = "it is a container" if survey.is_container else f"its CPU is {survey.cpu}"
        step = f"keep {host} in a pool without `system` and `generation`, and install it by other means"
        raise PlanRefused(f"{what}, and the boot service installs only x86-64 servers", next_step=step)
    present = parse_machine(survey.hardware).macs
    if task.macs and not set(task.macs) & set(present):
        raise PlanRefused(
            "the server at its address has none of its `macs`",
            seen=", ".join(present),
            next_step=f"correct `hosts.{host}.address` or `hosts.{host}.macs` in the inventory",
        )
    if survey.port != _SSH_PORT and not re.search(
        rf"(?<!#)(?<!# )(Port |ListenStream=){survey.port}\b", task.user_data
    ):
        raise PlanRefused(
            f"its sshd has port {survey.port}, and the new system's sshd would have {_SSH_PORT}",
            next_step=f"let the pool's `user_data` write `Port {survey.port}` to /etc/ssh/sshd_config.d/port.conf. "
            "With SELinux, it must also label that port",
        )


def refuse_lockout(survey: Survey, link: RamLink, document: Mapping[str, Any], inventory_address: str) -> None:
    """Refuse a new system that may not answer where the running one does, or could not fetch packages.

    Nothing rolls an installation back.

    :param document: its network, for netplan.
    :raises PlanRefused: with the difference.
    """
    parts = sections(document)
    found = {address: _part_with(survey, parts, address) for address in (survey.address, inventory_address)}
    faults = [f"lacks the address {address}" for address, part in found.items() if part is None]
    if (own := found[survey.address]) is not None:
        faults += [*_other_link(survey, link, parts, own), *_other_reply(survey, link, parts, own)]
        faults += _lost_services(survey, parts)
    if faults:
        raise PlanRefused(
            f"the new system could be cut off, because its network {' and '.join(faults)}",
            seen=f"the running system answers {survey.client} from {link.address} on {survey.reply['dev']}",
            next_step="install the host in a pool whose `network` describes the running one. Change the network "
            "afterwards, when a faulty change is rolled back",
        )


def _part_with(survey: Survey, parts: Mapping[str, Entry], address: str) -> Entry | None:
    for part in parts.values():
        if any(each.partition("/")[0] == address for each in part.get("addresses", ())):
            return part
    is_leased = any(each["local"] == address and each.get("dynamic") for _, each in survey.addresses)
    return next((part for part in parts.values() if part.get("dhcp4") and is_leased), None)


def _other_link(survey: Survey, link: RamLink, parts: Mapping[str, Entry], own: Entry) -> Iterator[str]:
    if own.get("id", 0) != link.vlan:
        yield f"lacks VLAN {link.vlan}" if link.vlan else f"adds VLAN {own['id']}"
    running = survey.links[survey.reply["dev"]]
    running = survey.links[running["link"]] if link.vlan else running
    was = running.get("linkinfo", {}).get("info_data", {}).get("mode")
    mode = parts.get(own.get("link", ""), own).get("parameters", {}).get("mode")
    if mode != was and (mode or link.lacp):
        yield "lacks the LACP bond" if link.lacp else f"has an untried bond ({mode})"
    if own["mtu"] > link.mtu:
        yield f"raises the MTU from {link.mtu} to {own['mtu']}"


def _other_reply(survey: Survey, link: RamLink, parts: Mapping[str, Entry], own: Entry) -> Iterator[str]:
    """Compare the routes that the kernel would choose for the SSH client."""
    client, gateway = ip_address(survey.client), survey.reply.get("gateway")
    if survey.reply.get("protocol") == "ra" and own.get("accept-ra", True):
        return
    ranked: dict[tuple[int, int], list[bool]] = {}
    for part in parts.values():
        for route in _routes(part, link):
            if client in (network := ip_interface(route["to"]).network):
                is_same = part is own and route.get("via") in (gateway, link.gateway)
                ranked.setdefault((-network.prefixlen, route.get("metric", 0)), []).append(is_same)
    if not (ranked and all(ranked[min(ranked)])):
        yield f"lacks the route to {client}" + (f" via {gateway}" if gateway else "")


def _routes(part: Entry, link: RamLink) -> list[Entry]:
    leased = [{"to": _ANYWHERE, "via": link.gateway, "metric": _DHCP_METRIC}] if part.get("dhcp4") else []
    return [*({"to": address} for address in part.get("addresses", ())), *part.get("routes", ()), *leased]


def _lost_services(survey: Survey, parts: Mapping[str, Entry]) -> Iterator[str]:
    if any(part.get("dhcp4") for part in parts.values()):
        return
    if survey.has_dns and not any("nameservers" in part for part in parts.values()):
        yield "lacks DNS servers"
    # Only routes of IPv6 have a preference.
    had_default = any(route["dst"] == "default" and "pref" not in route for route in survey.routes)
    if had_default and _ANYWHERE not in (route["to"] for part in parts.values() for route in part.get("routes", ())):
        yield "lacks a default route"
