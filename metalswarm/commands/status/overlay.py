"""Hosts that have lost only the overlay network. Their nodes stay ready, and the services on other hosts suffer."""

from collections.abc import Mapping, Sequence

from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.overlay import probe_overlay
from metalswarm.commands.status.ask_host import try_ask
from metalswarm.commands.status.findings import Code, faulty
from metalswarm.context import Context
from metalswarm.parallel import in_parallel
from metalswarm.settings.spec import ClusterSpec

_Pair = tuple[str, str]


def find_cut_off(ctx: Context, cluster: ClusterSpec, hosts: Sequence[str]) -> dict[str, list[str]]:
    """Test the overlay from each host to the next two. Return what :func:`cut_off` makes of that."""
    pairs = {
        (min(host, other), max(host, other))
        for place, host in enumerate(hosts)
        for other in [*hosts, *hosts][place + 1 : place + 3]
        if other != host
    }

    def probe(pair: _Pair) -> bool | None:
        return try_ask(lambda: probe_overlay(ctx, cluster, *pair)).value

    return cut_off({pair: works for pair, works in in_parallel(probe, sorted(pairs)).items() if works is not None})


def cut_off(results: Mapping[_Pair, bool]) -> dict[str, list[str]]:
    """Return the hosts that are at fault, each with those that it does not reach.

    They are the hosts that reach no other one. A failure between two hosts that both reach others counts for both.
    """
    connected = {host for pair, works in results.items() if works for host in pair}
    found: dict[str, list[str]] = {}
    for first, second in (pair for pair, works in results.items() if not works):
        for host, other in ((first, second), (second, first)):
            if host not in connected or other in connected:
                found.setdefault(host, []).append(other)
    return found


def without_overlay(node: Check, cluster: ClusterSpec, host: str, peers: Sequence[str]) -> Check:
    """Describe the node of such a host."""
    port = f"{cluster.swarm.data_path_port}/udp"
    return faulty(
        node.state,
        Code.NO_OVERLAY,
        f"its containers do not reach {names_in_short(peers)}: the overlay network ({port}) gets no answer",
        f"run `metalswarm doctor {host}`, which finds out what drops the overlay network ({port}) of {host}. "
        "Restart no service, because the tasks on other hosts may fail only for this reason",
    )
