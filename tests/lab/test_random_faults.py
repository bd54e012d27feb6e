"""`examples/postgres` under a string of random faults, while clients write."""

import os
import random
import time

import pytest

from tests.lab.replicated import faults
from tests.lab.replicated.site import HOSTS
from tests.lab.replicated.small_site import SMALL_SITE, SmallSite
from tests.lab.replicated.writers import Writes
from tests.lab.snapshot import running

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.lengthy, pytest.mark.alone]
COVERS = ("examples/postgres",)

MINUTES = float(os.environ.get("METALSWARM_TEST_FAULT_MINUTES", "30"))
SEED = int(os.environ.get("METALSWARM_TEST_SEED", "1"))
FAULTS = {
    "power cut": faults.power_cut,
    "pulled cable": faults.pulled_cable,
    "flapping link": faults.flapping_link,
    "lost overlay": faults.lost_overlay,
    "hung postmaster": faults.hung_postmaster,
    "hung Patroni": faults.hung_patroni,
}
UNNOTICED_SECONDS = 30
"""A health check needs some of this time to notice an outage."""


def watch_status(site: SmallSite, writes: Writes, end: float) -> None:
    """Ask `status` until the time is over. It may be green only if the site has accepted a write lately."""
    while (asked := time.monotonic()) < end:
        status = site.status()
        assert status.returncode or writes.since(asked - UNNOTICED_SECONDS), f"green in an outage:\n{status.stdout}"


def test_no_row_is_lost_and_no_outage_hides_behind_a_green_status() -> None:
    chance = random.Random(SEED)
    with running(SMALL_SITE) as stack:
        site = SmallSite(stack)
        site.await_whole()
        with site.written_to() as writes:
            end, names = time.monotonic() + 60 * MINUTES, []
            while (began := time.monotonic()) < end:
                names = names or chance.sample(sorted(FAULTS), len(FAULTS))
                name, seconds, primary = names.pop(), chance.uniform(5, 75), site.primary()
                host = chance.choice([primary, primary, *HOSTS])
                print(f"seed {SEED}: {name} on {host} for {seconds:.0f} s; {primary} is the primary", flush=True)
                with FAULTS[name](stack.lab.host(host)):
                    watch_status(site, writes, began + seconds)
                watch_status(site, writes, time.monotonic() + 1)
                # The next fault does not wait for the proxies, the application or the other repairs.
                site.await_copies()
                writes.await_more()
                acknowledged = {*writes.acknowledged.copy()}
                assert acknowledged <= {note for (note,) in site.query("SELECT text FROM notes", site.primary())}
                print(f"  {len(acknowledged)} writes, longest pause {writes.longest_pause(began):.0f} s", flush=True)
            site.await_whole()
        assert writes.acknowledged.keys() <= site.notes()
