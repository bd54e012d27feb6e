"""Benchmark of a site with a bound and with a replicated database, through failures (`make bench-failures`)."""

import argparse
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from bench.failures.events import EVENTS, Cluster, Event
from bench.failures.observation import Observation
from bench.failures.sites import TwoSites
from bench.failures.table import updated_table
from bench.figures import memory_gib, put_section, say
from lab.install import docker_compose
from lab.spec import LabSpec
from metalswarm.wait import Run
from tests.acme import Pebble
from tests.engine.project import CHECKOUT
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tools.consul import consul
from tools.kernel import kernel
from tools.pulumi import pulumi

COMMAND = "make bench-failures"
_PAGE = CHECKOUT / "docs" / "failures" / "downtime.md"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.failures", description=__doc__)
    parser.add_argument("events", nargs="*", metavar="EVENT", help=f"measure only these rows: {', '.join(EVENTS)}")
    names = parser.parse_args().events
    if unknown := {*names} - EVENTS.keys():
        parser.error(f"unknown event {min(unknown)!r}; choose from {', '.join(EVENTS)}")
    if os.geteuid() != 0:
        parser.error("virtual servers need root")
    events = [event for name, event in EVENTS.items() if name in names or not names]
    missed = [event for cluster in Cluster for event in _measure_all(events, cluster)]
    for event in missed:
        say(f"goal missed: {event.title}")
    return 1 if missed else 0


def _measure_all(events: Sequence[Event], cluster: Cluster) -> list[Event]:
    """Play the events of one cluster. Return the events that have missed their goals."""
    events = [event for event in events if event.cluster is cluster]
    if not events:
        return []
    with _described_sites(own_kernel=cluster is Cluster.OWN_KERNEL) as sites:
        say("installing the cluster")
        sites.install_cluster()
        if not events[0].deploys:
            sites.deploy().expect()
            sites.add_accounts()
        return [event for event in events if not _measure(sites, event)]


@contextmanager
def _described_sites(*, own_kernel: bool) -> Iterator[TwoSites]:
    os.environ["PATH"] += f":{docker_compose(LabSpec.cache, Run()).parent}:{consul().parent}"
    if own_kernel:  # Debian's build is too slow for three hosts with databases
        os.environ["METALSWARM_LAB_KERNEL"] = os.environ.get("METALSWARM_LAB_KERNEL") or str(kernel())
    with (
        small_lab(hosts=3 if own_kernel else 4, own_kernel=own_kernel) as lab,
        Pebble(lab.spec.directory / "pebble", str(lab.spec.mirror_address)) as pebble,
    ):
        sites = TwoSites(LabStack(lab.spec.directory / "stack", pulumi(), lab), pebble.start())
        sites.describe()
        yield sites


def _measure(sites: TwoSites, event: Event) -> bool:
    """Write the event's row at once, so that a later error does not cost it. Return whether it meets the goals."""
    say(event.title)
    observation = Observation(sites)
    event.play(sites, observation)
    assert observation.row
    say(f"  {' | '.join(observation.row.cells)}")
    titles = [event.title for event in EVENTS.values()]
    table = updated_table(_PAGE.read_text(encoding="utf-8"), titles, {event.title: observation.row})
    source = f"`{COMMAND}` measured each row once, on {os.cpu_count()} cores with {memory_gib()} GiB."
    put_section(_PAGE, COMMAND, f"{source}\n\n{table}")
    return event.is_met_by(observation.row)


if __name__ == "__main__":
    sys.exit(main())
