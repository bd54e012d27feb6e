"""The pairs of hosts that cannot reach each other through the private network."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from metalswarm.context import Context
from metalswarm.features.private_network.reach import admit_tunnel, describe_unreached, probe_from
from metalswarm.features.private_network.spec import NAME
from metalswarm.features.status import ClusterView, FeatureStatus
from metalswarm.model.finding import Cure, Finding
from metalswarm.parallel import in_parallel
from metalswarm.settings.spec import ClusterSpec


@dataclass(frozen=True)
class MeshStatus(FeatureStatus):
    """The private network of a cluster.

    :ivar addresses: in the tunnel, by host.
    :ivar asked: number of hosts that have tested their peers.
    :ivar broken: pairs of these hosts.
    :ivar admit: result of `admit_tunnel` if all their tunnels work.
    """

    key = NAME

    cluster: ClusterSpec
    addresses: Mapping[str, str]
    asked: int
    broken: Sequence[tuple[str, str]]
    admit: str = ""

    @property
    def subject(self) -> str:
        return f"the private network of {self.cluster.name}"

    def problems(self) -> list[Finding]:
        return [self._unreached(host, others) for host, others in _by_host(self.broken)]

    def _unreached(self, host: str, others: list[str]) -> Finding:
        gap = describe_unreached(self.cluster, host, others, self.admit)
        text = f"{self.cluster.name}: {gap.seen}"
        return Finding.fault("private-network", f"host {host}", text, Cure.from_text(gap.next_step))

    def lines(self) -> list[str]:
        connects = f"{self.cluster.name}: the private network connects {self.asked} of {len(self.addresses)} hosts"
        return [] if self.broken else [connects]

    def to_dict(self) -> dict[str, Any]:
        return {
            "cluster": self.cluster.name,
            "addresses": dict(self.addresses),
            "unreachable": [list(pair) for pair in self.broken],
            "good": not self.broken,
        }


def _by_host(pairs: Collection[tuple[str, str]]) -> Iterator[tuple[str, list[str]]]:
    """Group the pairs, so that a host that is cut off from all others gets one line."""
    while pairs:
        host = Counter(name for pair in pairs for name in pair).most_common(1)[0][0]
        yield host, sorted(name for pair in pairs if host in pair for name in pair if name != host)
        pairs = [pair for pair in pairs if host not in pair]


def observe(ctx: Context, view: ClusterView) -> MeshStatus | None:
    """Return None for a cluster without a private network. A host that does not answer has a finding of its own."""
    if view.cluster.private_network is None:
        return None
    members = list(ctx.fleet.members(view.cluster.id))
    names = sorted(host.name for host in members if not (host.hold or host.given_up))
    # A connection needs both directions, so one host of each pair is enough.
    answers = in_parallel(lambda name: probe_from(ctx, name, names[names.index(name) + 1 :]), names)
    silent = {name: others for name, others in answers.items() if others is not None}
    broken = [(name, other) for name, others in silent.items() for other in others if other in silent]
    have_tunnels = all(silent[name][other] for name, other in broken)
    admit = admit_tunnel(ctx, sorted({other for _, other in broken})) if have_tunnels else ""
    return MeshStatus(view.cluster, {host.name: host.access.address for host in members}, len(silent), broken, admit)
