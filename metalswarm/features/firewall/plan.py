"""Decisions about the firewall of a host."""

import hashlib
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from metalswarm.actions import Step
from metalswarm.advice import on_host
from metalswarm.cluster.verdict import Difference
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.features.contract import Feature, Plan
from metalswarm.features.firewall.files import PROGRAM, Installed, Survey, render_rules
from metalswarm.features.firewall.published import describe_ports, firewalls_of
from metalswarm.features.firewall.spec import BOOT_PORTS, NAME, FirewallSpec, covers, digest
from metalswarm.host.script import revision_of
from metalswarm.settings.spec import Fleet

_DOCKER_BRIDGE = re.compile(r"docker0|docker_gwbridge|br-[0-9a-f]{12}")
_DHCP = ("68/udp", "546/udp")
# It gets each kind of rule, so any change of their text gives a new revision.
_SAMPLE = FirewallSpec(("::1",), ("127.0.0.1",), {"1/udp": ("all",)}, apis=(22,), overlay=4789, boot=("lo",), vrrp=True)


class Firewall(Feature[FirewallSpec, Installed]):
    name = NAME
    removable = True
    first_revision = "ports that are published in host mode are opened by IPv6, to the same clients as by IPv4"
    spec_type = FirewallSpec
    revision = revision_of(PROGRAM.digest, render_rules(_SAMPLE))

    def describe(self, old: FirewallSpec | None, new: FirewallSpec | None, *, first: bool) -> Step | None:
        if new is None:
            return Step("the firewall is removed")
        if old and replace(old, peers=new.peers) == new:
            return Step("the firewall's list of members is updated")
        ports = {", ".join(str(port) for port in new.apis if f"{port}/tcp" not in new.ports): new.admins, **new.ports}
        parts = [f"{port} from {', '.join(sources)}" for port, sources in ports.items() if port and sources]
        parts += [f"the APIs also from {', '.join(guests)}" for guests in {*new.guests.values()}]
        parts += [f"the private network's {new.tunnel}/udp"] if new.tunnel else []
        parts += [f"the boot service on {name}" for name in new.boot]
        parts += ["VRRP from the local network"] if new.vrrp else []
        parts += ["other published ports from all", f"all ports from {', '.join(('members', *new.members))}"]
        how = "" if old else "nftables is installed, its service is masked, and "
        return Step(f"{how}the firewall admits only ({'; '.join(parts)}), tried on one host first")

    def describe_services(self, old: Fleet, new: Fleet, updates: Mapping[str, StacksUpdate]) -> Iterator[Step]:
        """List all published ports of a cluster if the update changes one of them, or the rules."""
        for cluster, update in updates.items():
            old_rules, new_rules = _written_rules(old, cluster), _written_rules(new, cluster)
            if not (old_rules or new_rules):
                continue
            ports = describe_ports(new, cluster, update.now)
            if old_rules != new_rules or ports != describe_ports(old, cluster, update.last):
                yield from (Step(f"{new.clusters[cluster].name}: {text}") for text in ports)

    def refusals(self, old: Fleet, new: Fleet, erased: Collection[str]) -> Iterator[str]:
        """Refuse a join in the update that removes a cluster's firewall, because no step would admit that host."""
        for id_ in old.clusters.keys() & new.clusters.keys():
            had, has = (any(NAME in host.features for host in fleet.members(id_)) for fleet in (old, new))
            if had and not has and (joining := sorted({*new.clusters[id_].hosts} - {*old.clusters[id_].hosts})):
                yield (
                    f"{', '.join(joining)} cannot join {new.clusters[id_].name} while its firewall is removed\n"
                    "  next: remove `firewall` in one update, and add the hosts in the next"
                )

    def plan(self, spec: FirewallSpec | None, seen: Installed) -> Plan:
        if spec is None:
            return Plan((Difference("firewall", "installed", "none"),) if seen.installed else ())
        if not seen.rules:
            return Plan((Difference("firewall", "none", "installed"),), trial=True)
        rules = [*seen.fault]
        if seen.rules != hashlib.sha256(render_rules(spec).encode()).hexdigest():
            rules.append("its rules differ from the configuration")
        if seen.files != PROGRAM.digest:
            rules.append("its script or units differ from this release's files")
        members = [] if digest(seen.member) == spec.peers else ["its members differ from the cluster's hosts"]
        return Plan(tuple(Difference("firewall", line) for line in (*rules, *members)), trial=bool(rules))


def _written_rules(fleet: Fleet, cluster: str) -> set[tuple[object, ...]]:
    """Return the different values that the key `firewall` has in a cluster."""
    specs = firewalls_of(fleet, cluster).values()
    return {(spec.admins, spec.members, *sorted({**spec.guests, **spec.ports}.items())) for spec in specs}


def objections(host: str, spec: FirewallSpec, survey: Survey) -> Iterator[tuple[str, str]]:
    """Yield the reasons against new rules on a host, each with its cure."""
    for rival in survey.rival:
        command = "ufw disable" if rival == "ufw" else f"systemctl disable --now {rival}"
        yield (
            f"{rival} also manages its packet filter",
            f"run {on_host(host, command)}, then `pulumi up --refresh`, which restores Docker's rules if they are lost",
        )
    for name in survey.link:
        if name.startswith("br-") and not _DOCKER_BRIDGE.fullmatch(name) and name not in survey.bridge:
            yield f"its interface {name} would be trusted like a Docker bridge", "give it a name without `br-`"
    for name in survey.bridge:
        if not (name.startswith("br-") or _DOCKER_BRIDGE.fullmatch(name)):
            yield f"the containers on the bridge {name} would be cut off", "give it a name that begins with `br-`"
    yield from _lock_out(spec, survey.ssh)


def _lock_out(spec: FirewallSpec, connection: str) -> Iterator[tuple[str, str]]:
    if not connection:
        yield "the address of this SSH client is unknown", "let the login shell keep the variable SSH_CONNECTION"
        return
    client, _, _, number = connection.split()
    if not spec.admits(client, port := f"{number}/tcp"):
        usual = int(number) in spec.apis and not any(covers(entry, port) for entry in spec.ports)
        yield (
            f"it would lock out this SSH connection, which comes from {client} to port {number}",
            f"add {client} to `firewall.{'admins' if usual else f'ports.{number}'}` in the stack file",
        )


def closed_listeners(spec: FirewallSpec, survey: Survey, ours: Collection[str] = ()) -> list[str]:
    """Return the ports of other programs that only members will reach.

    :param ours: the ports of the host's features.
    """
    known = (*spec.sources, *spec.cluster_ports, *_DHCP, *(BOOT_PORTS if spec.boot else ()))
    return sorted(port for port in {*survey.listens} - {*ours} if not any(covers(entry, port) for entry in known))


FEATURE = Firewall()
