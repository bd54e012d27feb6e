"""The holders of a cluster's floating address."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.context import Context
from metalswarm.features.floating.control import ask_hosts
from metalswarm.features.floating.plan import Seen
from metalswarm.features.floating.spec import candidates
from metalswarm.settings.spec import ClusterSpec
from metalswarm.status.stacks import Problem


@dataclass(frozen=True)
class FloatingStatus:
    """A floating address.

    :ivar holders: names of hosts, or the MAC of a machine that was not asked.
    """

    cluster: str
    address: str
    holders: tuple[str, ...]
    problem: Problem | None = None

    def __str__(self) -> str:
        return f"{self.cluster}: floating address {self.address} is on {' and '.join(self.holders) or 'no host'}"

    def to_dict(self) -> dict[str, Any]:
        return {"cluster": self.cluster, "address": self.address, "holders": [*self.holders], "good": not self.problem}


def observe_floating(ctx: Context, cluster: ClusterSpec) -> FloatingStatus | None:
    """Return None for a cluster without a floating address."""
    if not (hosts := candidates(ctx.fleet, cluster.id)):
        return None
    address = next(iter(hosts.values())).address
    return count_holders(cluster.name, address, hosts, ask_hosts(ctx, hosts, "observe", "network"))


def count_holders(cluster: str, address: str, hosts: Collection[str], answers: Mapping[str, Seen]) -> FloatingStatus:
    """Decide from the answers of those `hosts` that could be asked."""
    seen = {name: one for name, one in answers.items() if one["address"] == [address]}
    own = [name for name in seen if seen[name]["holds"]]
    # A host does not answer its own ARP request, so an answer to the only holder comes from a second machine.
    macs = sorted({mac.lower() for name in own or seen for mac in seen[name]["other"]}) if len(own) < 2 else []
    found = FloatingStatus(cluster, address, (*own, *macs))
    if len(own) > 1:
        step = f"let VRRP (IP protocol 112, multicast) pass the firewalls and switches between {' and '.join(own)}"
        problem = Problem(f"{found} at once", step)
    elif macs and (len(found.holders) > 1 or len(answers) == len(hosts)):
        step = f"remove {address} from the machine with the MAC {' or '.join(macs)}"
        problem = Problem(f"{found}, an unknown machine", step)
    elif not found.holders:
        reasons = dict.fromkeys(hosts, "not asked") | dict.fromkeys(answers, "not installed")
        reasons |= {name: ", ".join(one["fault"] + one["unfit"]) or "starting" for name, one in seen.items()}
        why = "; ".join(f"{name}: {reason}" for name, reason in reasons.items())
        problem = Problem(f"{found} ({why})", "run `pulumi up --refresh`")
    else:
        return found
    return FloatingStatus(cluster, address, found.holders, problem)
