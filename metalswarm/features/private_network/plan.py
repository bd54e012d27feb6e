"""Decisions about the tunnel of a host."""

from collections.abc import Collection, Iterator, Mapping
from ipaddress import IPv4Network

from metalswarm.actions import Step
from metalswarm.advice import on_host
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.features.private_network.files import TABLE, UNITS, Survey
from metalswarm.features.private_network.spec import NAME, TunnelSpec
from metalswarm.features.program_plan import ProgramFeature
from metalswarm.host.script import revision_of
from metalswarm.settings.checking.exposure import is_public
from metalswarm.settings.checking.networks import parse_address
from metalswarm.settings.sections.private_network import INTERFACE
from metalswarm.settings.spec import ClusterSpec, Fleet, HostSpec, OnLeave, Purpose

# The headers of IP, UDP and WireGuard.
_IPV4_BYTES, _IPV6_BYTES = 60, 80


class PrivateNetworkFeature(ProgramFeature[TunnelSpec]):
    name = NAME
    subject = "private network"
    is_removed_last = True  # a keeper hands over its backups through the tunnels
    spec_type = TunnelSpec
    revision = revision_of(TABLE, *UNITS.values())

    def describe(self, old: TunnelSpec | None, new: TunnelSpec | None, *, first: bool) -> Step | None:
        if new is None:
            return Step("the private network is removed")
        if old is None:
            return Step(
                f"wireguard-tools and nftables are installed, and it gets {new.own.address} in the private network "
                f"({new.port}/udp, MTU {new.mtu}); the cluster's ports are closed outside it"
            )
        changes = {
            f"its address becomes {new.own.address}": old.own.address != new.own.address,
            f"the MTU becomes {new.mtu}": old.mtu != new.mtu,
            "all hosts get new keys at once, which pauses their traffic briefly": old.seed_number != new.seed_number,
            "the list of peers is updated": old.peers != new.peers,
        }
        return Step(f"private network: {'; '.join(text for text, due in changes.items() if due) or 'it is updated'}")

    def describe_services(self, old: Fleet, new: Fleet, updates: Mapping[str, StacksUpdate]) -> Iterator[Step]:
        return (Step(text) for _, text in _new_clear_text(old, new))

    def refusals(self, old: Fleet, new: Fleet, erased: Collection[str]) -> Iterator[str]:
        """Refuse clear text that nobody has chosen, and a direct move into or out of a private network.

        A host gets its features before it leaves.
        """
        for exposed, text in _new_clear_text(old, new):
            if exposed.lacks_private_network:
                yield (
                    f"{text}\n  next: give these hosts a private `address`, and the public one as `ssh.address`; or "
                    f"put them into a new cluster. To accept clear text, set `clusters.{exposed.name}.{NAME}: false`"
                )
        for cluster in sorted(old.clusters.keys() & new.clusters.keys()):
            for was in old.members(cluster):
                name, now = was.name, new.hosts.get(was.name)
                if now is None or not (was.access.outer or now.access.outer):
                    continue
                if now.cluster == cluster:
                    yield from _other_tunnel_address(was, now)
                    continue
                # In these cases, all resources of the host are deleted first.
                restarts = now.purpose is Purpose.FREE or now.power is not was.power
                if not (restarts or was.on_leave is OnLeave.REINSTALL or name in erased):
                    yield (
                        f"{name} cannot move from {new.clusters[cluster].name} to the pool {now.pool} in one update, "
                        "because the change of its private network would cut it off before it is drained\n"
                        f"  next: put {name} into a pool with `purpose: free` for one update, and then into {now.pool}"
                    )


def _new_clear_text(old: Fleet, new: Fleet) -> Iterator[tuple[ClusterSpec, str]]:
    """Name the first hosts with a public `address` in each running cluster without a private network."""
    for id_ in sorted(old.clusters.keys() & new.clusters.keys()):
        cluster = new.clusters[id_]
        was, will = ([one.name for one in fleet.members(id_) if is_public(one.access.address)] for fleet in (old, new))
        if will and not (was or cluster.private_network):
            what = f"its traffic to the public addresses of {', '.join(will)} is not encrypted"
            yield cluster, f"{cluster.name}: {what}, because only a new cluster can get a private network"


def _other_tunnel_address(was: HostSpec, now: HostSpec) -> Iterator[str]:
    """Refuse a new entry in `addresses`. A host with a new address in the inventory is cut off already."""
    if was.access.outer == now.access.outer and was.access.address != now.access.address:
        yield (
            f"{was.name} cannot change its tunnel address from {was.access.address} to {now.access.address}, because "
            "that would cut it off before it is drained\n"
            f"  next: undo that edit; or put {was.name} into a pool with `purpose: free` for one update first"
        )


def objections(cluster: str, spec: TunnelSpec, survey: Survey, *, first: bool) -> Iterator[tuple[str, str]]:
    """Yield the reasons against the tunnel on a host, each with its cure.

    :param cluster: its name.
    :param first: the host is new to the stack.
    """
    setting, host = f"clusters.{cluster}.{NAME}", spec.own.host
    if first and (others := {*survey.member} - {spec.own.address}):
        yield (
            f"it is in a cluster already, with the address {min(others)}, which cannot change",
            f"set `{setting}: false` in the stack file; or create a new cluster with it, and move the hosts there",
        )
    for destination, link in (route.split() for route in survey.route):
        network = IPv4Network(destination)
        # Two routes of /1 are how VPNs replace the default route.
        if link != INTERFACE and network.prefixlen > 1 and network.overlaps(IPv4Network(spec.range)):
            yield (
                f"the range {spec.range} overlaps its route to {network} on {link}",
                f"remove that network from {host}; or, for a new cluster, choose an unused `{setting}.range`",
            )
    # The host may reach them by its default route. The rules would cut them off, and do not roll back.
    needed = {**dict.fromkeys(survey.nameserver, "its name server"), survey.client: "the client of this SSH connection"}
    for text, what in needed.items():
        if (address := parse_address(text)) and address in IPv4Network(spec.range):
            yield (
                f"the range {spec.range} contains {what} ({address}), which would be cut off",
                f"use an address outside the range for it; or, for a new cluster, choose an unused `{setting}.range`",
            )
    if survey.port_taken:
        yield (
            f"another program listens on {spec.port}/udp",
            f"stop it; {on_host(host, 'ss -lunp')} names it. A new cluster can also have another `{setting}.port`",
        )
    headers = _IPV6_BYTES if ":" in spec.own.outer else _IPV4_BYTES
    mtu, link = min(((int(mtu), link) for link, mtu in map(str.split, survey.link)), default=(0, ""))
    if link and mtu < spec.mtu + headers:
        yield (
            f"{link} has MTU {mtu}, and the tunnel's packets have up to {spec.mtu + headers} bytes",
            f"set `{setting}: {{mtu: {mtu - headers}}}` in the stack file, and keep the other keys that it has",
        )


FEATURE = PrivateNetworkFeature()
