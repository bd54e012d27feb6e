"""The members in the firewalls of a cluster, while hosts join and leave."""

from collections.abc import Mapping

from metalswarm.context import Context
from metalswarm.errors import MetalError
from metalswarm.features.contract import Member
from metalswarm.features.firewall.files import SCRIPT
from metalswarm.features.firewall.spec import NAME, cluster_addresses, within
from metalswarm.features.members import MemberLists
from metalswarm.host.firewall import observe_filter
from metalswarm.settings.sections.layout import addresses_of
from metalswarm.ssh.session import Ssh


class Members(MemberLists):
    feature = NAME
    missed = "its firewall may block new members and admit former ones"

    def _write(self, ctx: Context, ssh: Ssh, cluster: str, leaving: Mapping[str, Member]) -> None:
        host, fleet = ssh.access.host, ctx.fleet
        # A host that changes its cluster is in both for a while.
        clusters = {one.cluster for one in (fleet.hosts.get(host), leaving.get(host)) if one}
        found = {each for one in leaving.values() if one.cluster in clusters for each in one.addresses}
        found.update(*(cluster_addresses(fleet, name) for name in fleet.clusters if name in clusters))
        SCRIPT.run(ssh, "members", stdin="".join(f"{address}\n" for address in sorted(found)))

    def _check(self, ctx: Context, ssh: Ssh) -> None:
        check_interface(ctx, ssh)


def check_interface(ctx: Context, ssh: Ssh) -> None:
    """Refuse a host whose address on `swarm.interface` a firewall of its cluster would block."""
    fleet, host = ctx.fleet, ctx.fleet.hosts[ssh.access.host]
    if not (host.cluster and (interface := fleet.clusters[host.cluster].swarm.interface)):
        return
    address = observe_filter(ssh, interface).address
    # `network` or a hook may create the interface later.
    if not address or address in addresses_of(host.access.address, host.network):
        return
    lists = {tuple(one.features[NAME]["members"]) for one in fleet.members(host.cluster) if NAME in one.features}
    if not all(within(address, members) for members in lists):
        raise MetalError(
            "the firewall would block its swarm address, which is not in the configuration",
            host=host.name,
            seen=f"{interface} (swarm.interface) has {address}",
            next_step=f"add the addresses of all hosts on {interface}, or their network, to `firewall.members` in the "
            "stack file",
        )
