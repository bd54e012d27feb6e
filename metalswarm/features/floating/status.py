"""The holders of a cluster's floating address."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any

from metalswarm.advice import TEST_CONNECTIONS
from metalswarm.context import Context
from metalswarm.features.floating.answers import Candidate
from metalswarm.features.floating.peers import ask_hosts
from metalswarm.features.floating.spec import ADMIT_VRRP, NAME, candidates
from metalswarm.features.status import ClusterView, FeatureStatus
from metalswarm.model.finding import REFRESH, Cure, Finding, Look


@dataclass(frozen=True)
class FloatingStatus(FeatureStatus):
    """A floating address.

    :ivar holders: names of hosts, or the MAC of a machine that was not asked.
    """

    key = NAME

    cluster: str
    address: str
    holders: tuple[str, ...]
    problem: Finding | None = None

    def __str__(self) -> str:
        return f"{self.cluster}: floating address {self.address} is on {' and '.join(self.holders) or 'no host'}"

    @property
    def subject(self) -> str:
        return f"the floating address {self.address}"

    def problems(self) -> list[Finding]:
        return [self.problem] if self.problem else []

    def lines(self) -> list[str]:
        return [] if self.problem else [str(self)]

    def to_dict(self) -> dict[str, Any]:
        return {"cluster": self.cluster, "address": self.address, "holders": [*self.holders], "good": not self.problem}


def observe(ctx: Context, view: ClusterView) -> FloatingStatus | None:
    """Return None for a cluster without a floating address."""
    if not (hosts := candidates(ctx.fleet, view.cluster.id)):
        return None
    address = next(iter(hosts.values())).address
    evicted = [name for name in hosts if ctx.fleet.hosts[name].given_up]
    return count_holders(view.cluster.name, address, hosts, ask_hosts(ctx, hosts, "observe", "network"), evicted)


def count_holders(
    cluster: str, address: str, hosts: Collection[str], answers: Mapping[str, Candidate], evicted: Collection[str] = ()
) -> FloatingStatus:
    """Decide from the answers of those `hosts` that could be asked."""
    seen = {name: one for name, one in answers.items() if one.address == address}
    own = [name for name in seen if seen[name].holds]
    # A host does not answer its own ARP request, so an answer to the only holder comes from a second machine.
    macs = sorted({mac.lower() for name in own or seen for mac in seen[name].other}) if len(own) < 2 else []
    found = FloatingStatus(cluster, address, (*own, *macs))

    def with_fault(code: str, text: str, cure: Cure) -> FloatingStatus:
        return replace(found, problem=Finding.fault(code, found.subject, text, cure))

    if not answers:
        what = f"{cluster}: the holder of the floating address {address} is unknown, because no host could be asked"
        return with_fault("floating-unknown", what, TEST_CONNECTIONS)
    if len(own) > 1:
        return with_fault("floating-twice", f"{found} at once", Cure(Look(f"{ADMIT_VRRP} {' and '.join(own)}")))
    if macs and evicted and {*hosts} <= {*answers, *evicted}:
        names = " or ".join(evicted)
        cure = Cure(
            Look(f"disconnect the power of {names}"), ", whose services may take writes that the cluster never gets"
        )
        return with_fault("floating-evicted", f"{found}, which is no member, and may be the evicted host {names}", cure)
    if macs and (len(found.holders) > 1 or len(answers) == len(hosts)):
        cure = Cure(Look(f"remove {address} from the machine with the MAC {' or '.join(macs)}"))
        return with_fault("floating-stranger", f"{found}, an unknown machine", cure)
    if not found.holders:
        reasons = dict.fromkeys(hosts, "not asked") | dict.fromkeys(answers, "not installed")
        reasons |= {name: ", ".join(filter(None, (*one.fault, one.unfit))) or "starting" for name, one in seen.items()}
        why = "; ".join(f"{name}: {reason}" for name, reason in reasons.items())
        return with_fault("floating-nowhere", f"{found} ({why})", Cure("run ", REFRESH))
    return found
