"""Network change on a running host, which rolls back by itself unless it is confirmed in time."""

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from ipaddress import ip_address, ip_interface
from typing import Any

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError, HostFault, PlanRefused
from metalswarm.features.network.plan import FILE, Seen
from metalswarm.features.network.uplink import answering, lost_uplink, refuse_removal
from metalswarm.host.connection import connect
from metalswarm.host.facts import observe_facts
from metalswarm.host.firewall import was_ready
from metalswarm.host.network_plan import (
    Target,
    choose_cards,
    configured_cards,
    further_addresses,
    ipv6_addresses,
    link_cards,
    network_document,
    objection,
    targets,
)
from metalswarm.script_files import read_script
from metalswarm.settings.access import Access
from metalswarm.settings.sections.layout import BOND, TAGGED, NetworkSpec
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, wait_until

_TRIAL = "/run/metalswarm-network.sh"
_STATE = f"[ ! -e {_TRIAL} ] || exec sh {_TRIAL} state; echo none"
_ADVERTISED = "! systemctl -q is-active docker || docker info --format '{{.Swarm.NodeAddr}}'"
# Seconds for one connection attempt, and for a card to get its link.
_LOOK_SECONDS, _LINK_SECONDS = 10.0, 30.0
# Bytes of the IPv4 and ICMP headers.
_HEADERS = 28
_PEERS = 4
_USUAL_MTU = 1500


@dataclass(frozen=True)
class NetworkChange:
    """The netplan documents of a host before and after a change.

    :ivar cards: names of the cards of `links` in either document.
    """

    old: Mapping[str, Any]
    new: Mapping[str, Any]
    cards: tuple[str, ...] = ()

    @property
    def links(self) -> list[str]:
        """VLANs and bonds of both, in the order of their removal."""
        names = (name for kind in ("vlans", "bonds") for each in (self.old, self.new) for name in each.get(kind, ()))
        return list(dict.fromkeys(names))


def prepare_network(ctx: Context, ssh: Ssh, wanted: NetworkSpec, seen: Seen) -> NetworkChange:
    """Choose the cards for a configuration, and check that the host can try it.

    :raises PlanRefused: the host has another kind of configuration, or its cards do not match.
    """
    host, old, cards = ssh.access.host, seen.document, seen.cards or ()
    macs, new = configured_cards(old).get(""), seen.with_same_cards(wanted)
    others = ssh.script(f"ls /etc/netplan/*.yaml 2>/dev/null | grep -vxF {FILE} || true").stdout.split()
    if others or not macs:
        raise PlanRefused(
            "its network was not configured by Metalswarm's installation, so it is not changed",
            host=host,
            seen=f"netplan also reads {', '.join(others)}" if others else f"{FILE} names no card by its MAC",
            next_step=f"remove `network` from the pool of {host} in the stack file; or increase its `generation`, "
            "which reinstalls it and erases its disks",
        )
    new = new or network_document(wanted, _await_cards(ctx, ssh, wanted, macs[0]))
    advertised = ssh.script(_ADVERTISED).stdout.strip()
    if why := objection(old, new, _links(ssh), advertised):
        raise PlanRefused(
            f"its network is not changed, because {why}",
            host=host,
            next_step="correct `network` of its pool in the stack file. To move a swarm to another network, add the "
            "new VLAN, then change `swarm.interface`, then remove the old VLAN, each in an update of its own",
        )
    has_subnet = any(boot.subnet for boot in ctx.fleet.boot)
    refuse_removal(ssh, old, new, "boot" if has_subnet else f"pools.{ctx.fleet.hosts[host].pool}.network")
    further = link_cards(old) | link_cards(new)
    return NetworkChange(old, new, tuple(card.name for card in cards if card.mac in further))


def _await_cards(ctx: Context, ssh: Ssh, wanted: NetworkSpec, first: str) -> list[str]:
    """Choose the cards. An unused one tells its speed only after it is switched on."""
    if any(nics and nics.speed for nics in (wanted.nics, *(link.nics for link in wanted.links))):
        ssh.script('for card in /sys/class/net/*; do [ ! -e "$card/device" ] || ip link set "${card##*/}" up; done')

    def probe() -> list[str] | Pending:
        facts = observe_facts(ssh)
        try:
            return choose_cards(wanted, [card for card in facts.nics if card.mac in facts.own_macs], first)
        except ValueError as why:
            return Pending(str(why))

    return wait_until(
        "its network cards match",
        probe,
        deadline=ctx.run.deadline(_LINK_SECONDS),
        fail=lambda _, seen: PlanRefused(
            "its network is not changed, because its cards do not match",
            seen=seen,
            next_step="correct `nics` in `network` of its pool in the stack file, or its cables",
        ),
        interval=2,
        host=ssh.access.host,
    )


def change_network(ctx: Context, access: Access, change: NetworkChange) -> None:
    """Apply a configuration, and keep it if SSH, full-size packets to a peer, the gateway and DNS work with it.

    :raises HostError: it was not confirmed, and the host has its old configuration again.
    """
    host, limits = access.host, ctx.fleet.deadlines
    _await_no_trial(ctx, access)
    try:
        peers = _find_peers(ctx, host)
    except PlanRefused as error:
        error.untouched = True
        raise
    ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(limits.ssh))
    routed, uplink = _routed(ctx, ssh, peers), answering(ssh, change.old)
    ssh.write(_TRIAL, read_script(__package__, "trial.sh"), mode=0o600)
    ctx.run.progress(f"{host}: changing its network; it rolls back after {limits.network:.0f} s unless confirmed")
    ctx.run.record(Action(Verb.CHANGE_NETWORK, host))
    deadline = ctx.run.deadline(limits.network)
    document = json.dumps({"network": change.new}, indent=2)
    renewed = (" ".join(change.links), " ".join(change.cards))
    ssh.run(["sh", _TRIAL, "try", f"{limits.network:.0f}", *renewed], stdin=document)
    lost, wanted = "", further_addresses(change.new)
    tested: list[Target] = []

    def confirm() -> bool | Pending:
        nonlocal lost, tested
        fresh, state = _look(ctx, access)
        if fresh is None or state != "applied":
            return False if state == "none" else Pending(lost or state)
        own = _addresses(fresh)
        tested = targets(own, peers, routed)
        # An interface gets its address only when it has a link.
        down = (f"the {name} has no link" for address, name in wanted.items() if address not in own)
        silent = (why for target in tested if (why := _ping(fresh, target)))
        lost = next(down, "") or _missing_ipv6(fresh, change.new) or next(silent, "")
        if lost := lost or lost_uplink(fresh, uplink, change.new):
            return Pending(lost)
        if fresh.run(["sh", _TRIAL, "keep"], check=False).rc:
            lost = f"it passed the checks, but was not confirmed within `deadlines.network` ({limits.network:.0f} s)"
        return not lost

    def refusal(_: str, seen: str) -> HostError:
        return HostError(
            "the new network configuration did not work, and the host has rolled it back",
            fault=HostFault.NOT_READY,
            host=host,
            seen=lost or f"no new SSH connection within {limits.network:.0f} s: {seen}",
            next_step="correct or revert `network` of its pool, `boot.gateway` or `boot.dns` in the stack file; "
            "or configure the switch for it",
        )

    try:
        if not wait_until(
            "its new network is confirmed", confirm, deadline=deadline, fail=refusal, interval=2, host=host
        ):
            raise refusal("", "the trial has ended")
    except HostError as error:
        _await_no_trial(ctx, access)
        # The answer to `keep` may have been lost.
        error.untouched = error.fault is HostFault.NOT_READY
        raise
    packets = ", ".join(f"{target.size} bytes to {target.address}" for target in tested)
    how = f"SSH and packets of {packets}" if packets else "SSH only, because no peer shares a network with it"
    ctx.run.progress(f"{host}: new network confirmed by {how}")


def _look(ctx: Context, access: Access) -> tuple[Ssh | None, str]:
    """Return a new connection and the state of the trial, or None and the reason."""
    ctx.ssh.forget(access.host)
    try:
        ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(_LOOK_SECONDS).look(_LOOK_SECONDS))
        return ssh, ssh.script(_STATE).stdout.strip()
    except HostError as error:
        if error.fault not in SILENT:
            raise
        return None, error.seen or error.what


def _await_no_trial(ctx: Context, access: Access) -> None:
    """Wait until the host answers with its lasting configuration. A killed run may have left a trial."""
    wait_until(
        "it answers with its old network configuration",
        lambda: (state := _look(ctx, access)[1]) == "none" or Pending(state),
        deadline=ctx.run.deadline(ctx.fleet.deadlines.network + ctx.fleet.deadlines.ssh),
        fault=HostFault.UNREACHABLE,
        next_step=f"run `metalswarm power {access.host} cycle`, which boots it with its old network configuration",
        interval=2,
        host=access.host,
    )


def _links(ssh: Ssh) -> list[dict[str, Any]]:
    return list(json.loads(ssh.run(["ip", "-json", "-details", "address"]).stdout))


def _addresses(ssh: Ssh) -> dict[str, int]:
    """Return the MTU at each IPv4 address of the host's cards, bonds and VLANs. A container's cards are veths."""
    return {
        f"{entry['local']}/{entry['prefixlen']}": link["mtu"]
        for link in _links(ssh)
        if link.get("linkinfo", {}).get("info_kind", "bond") in ("bond", "veth", "vlan")
        for entry in link.get("addr_info", ())
        if entry["family"] == "inet" and entry["scope"] == "global"
    }


def _missing_ipv6(ssh: Ssh, document: Mapping[str, Any]) -> str:
    """Return why the host cannot use an IPv6 address of a document; empty if it can use all."""
    for address in ipv6_addresses(document):
        shown = ssh.run(["ip", "-6", "-oneline", "address", "show", "to", address.partition("/")[0]]).stdout
        if "dadfailed" in shown:
            return f"another machine has its address {address}"
        if "tentative" in shown or not shown.strip():
            return f"its address {address} does not come up"
    return ""


def _find_peers(ctx: Context, host: str) -> dict[str, dict[str, int]]:
    """Return some other hosts of the pool or cluster with their addresses.

    :raises PlanRefused: there are such hosts, and none answers.
    """
    own = ctx.fleet.hosts[host]
    mates = [each for each in ctx.fleet.hosts.values() if each.pool == own.pool or each.cluster == (own.cluster or "")]
    mates = [each for each in mates if each.name != host and was_ready(ctx, each)]
    mates.sort(key=lambda each: int(ip_address(each.access.own_address)) ^ int(ip_address(own.access.own_address)))
    found: dict[str, dict[str, int]] = {}
    # The nearest address is probably in the same rack. Hosts of the same pool get the same new networks.
    for mate in (*mates[:1], *sorted(mates[1:], key=lambda each: each.pool != own.pool)):
        with suppress(HostError):
            ssh = connect(ctx, mate.name, _LOOK_SECONDS)
            found[mate.name] = _addresses(ssh)
        if len(found) == _PEERS or any(_has_networks(each, own.network) for each in found.values()):
            break
    if mates and not found:
        raise PlanRefused(
            f"its network is not changed, because no peer answers to test it: {', '.join(one.name for one in mates)}",
            host=host,
            next_step="run `metalswarm status`, which shows why",
        )
    return found


def _routed(ctx: Context, ssh: Ssh, peers: Collection[str]) -> Target | None:
    """Return a peer that answers now at its inventory address, and the packet size that routers must carry to it."""
    cluster = ctx.fleet.clusters.get(ctx.fleet.hosts[ssh.access.host].cluster or "")
    size = cluster.swarm.mtu if cluster and cluster.swarm.interface in (None, BOND, TAGGED) else None
    each = (Target(name, ctx.access(name).own_address, size or _USUAL_MTU) for name in peers)
    each = (target for target in each if ip_address(target.address).version == 4)
    return next((target for target in each if not _ping(ssh, replace(target, size=2 * _HEADERS))), None)


def _has_networks(addresses: Mapping[str, int], wanted: NetworkSpec | None) -> bool:
    """Return True if a peer has all VLANs, all links and the MTU of a configuration."""
    has = {ip_interface(address).network: mtu for address, mtu in addresses.items()}
    further = wanted.further if wanted else ()
    return all(has.get(ip_interface(each.address).network, 0) >= each.mtu for each in further) and (
        wanted is None or max(has.values(), default=0) >= wanted.mtu
    )


def _ping(ssh: Ssh, target: Target) -> str:
    """Return why an unfragmented packet and its answer do not arrive; empty if they do."""
    peer, address, size = target.peer, target.address, target.size
    done = ssh.run(["ping", "-M", "do", "-s", str(size - _HEADERS), "-c", "1", "-w", "5", address], check=False)
    return f"packets of {size} bytes do not reach {peer} at {address} {done.stderr}".strip() if done.rc else ""
