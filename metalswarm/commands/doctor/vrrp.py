"""The test of VRRP. No ordinary program can send it, so the floating address shows whether it passes."""

from __future__ import annotations

from metalswarm.context import Context
from metalswarm.features.floating.answers import Candidate
from metalswarm.features.floating.files import SCRIPT
from metalswarm.host.firewall import client_addresses, observe_filter, open_advice
from metalswarm.host.plan import Shortfall
from metalswarm.settings.models.feature_ports import VRRP, feature_ports
from metalswarm.ssh.session import Ssh


def check_vrrp(ctx: Context, ssh: Ssh) -> Shortfall | None:
    """Look for a second holder: a host that gets no advertisements takes the address too."""
    host = ssh.access.host
    needs = feature_ports(ctx.fleet, host) if host in ctx.fleet.hosts else []
    need = next((need for need in needs if need.port == VRRP and need.clients), None)
    if need is None:
        return None
    candidate = SCRIPT.ask(ssh, Candidate, "observe", "rival")
    if not candidate.has_rival:
        return None
    # Advertisements come from the network of the floating address, which may be a VLAN.
    senders = client_addresses(ctx.fleet, need)
    return Shortfall(
        f"it holds {candidate.address} together with the MAC {candidate.other[0].lower()}, so VRRP seems blocked",
        open_advice(observe_filter(ssh), [VRRP], senders, host=host, peer=need.clients[0]),
    )
