"""Failures of the replicated database in which a server is only half dead. The bound database is a bystander."""

from concurrent.futures import ThreadPoolExecutor

from bench.failures.observation import Observation
from bench.failures.roles import arrange
from bench.failures.sites import REPLICATED, TwoSites
from tests.lab.advice import Person
from tests.lab.replicated import faults, situations
from tests.lab.replicated.site import others
from tests.waiting import wait_for


def hang_postmaster(sites: TwoSites, observation: Observation) -> None:
    _fail_primary(sites, observation, faults.hung_postmaster)


def lose_overlay(sites: TwoSites, observation: Observation) -> None:
    _fail_primary(sites, observation, faults.lost_overlay)


def _fail_primary(sites: TwoSites, observation: Observation, fault: faults.Fault) -> None:
    """The fault lasts until writes have resumed. It does not move the floating address, so another host has that."""
    primary = sites.home()
    arrange(sites, address=others(primary)[0])
    with observation.clients(), fault(sites.stack.lab.host(primary)):
        sites.await_other_primary(primary)
        observation.await_service(REPLICATED)


def lose_client(sites: TwoSites, observation: Observation) -> None:
    """Its transaction has locked the table that the site writes to."""
    primary = sites.home()
    client = others(primary)[0]
    arrange(sites, address=primary)
    lock = "BEGIN; LOCK TABLE categories; SELECT pg_sleep(3600)"
    holder = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    with observation.clients():
        sites.stack.ssh(client, f"docker exec --detach {sites.container} database psql -c '{lock}'")
        wait_for("the table is locked", lambda: bool(situations.ask_directly(sites, primary, holder)))
        with faults.pulled_cable(sites.stack.lab.host(client)):
            observation.await_service(REPLICATED)


def outlast_wal(sites: TwoSites, observation: Observation) -> None:
    primary = sites.home()
    arrange(sites, address=primary)
    with observation.clients():
        situations.keep_away_for_long(sites, others(primary)[0])


def join_tables(sites: TwoSites, observation: Observation) -> None:
    with observation.clients():
        situations.join_six_times_at_once(sites)


def interrupt_first_start(sites: TwoSites, observation: Observation) -> None:
    """The pause runs from the power cut to the first write, so it includes the rest of the first update."""
    with ThreadPoolExecutor(1) as background:
        update = background.submit(sites.deploy)
        creator = situations.await_creator(sites, "postmaster.opts")
        with observation.clients(serving=False):
            with faults.power_cut(creator):
                pass
            if not update.result().ok:
                observation.type("pulumi up --yes", REPLICATED)
            sites.add_accounts()


def lose_two_hosts(sites: TwoSites, observation: Observation) -> None:
    """Follow "If two hosts are lost" in docs/data/postgres.md. The host of the bound database survives."""
    stack, survivor = sites.stack, sites.home()
    primary, replica = others(survivor)
    arrange(sites, address=survivor)
    sites.database(f"ctl switchover --force --candidate {primary}")
    sites.await_whole()
    with observation.clients():
        for host in (replica, primary):
            assert stack.lab.host(host).kill()
        recovered = observation.type("metalswarm recover blue --yes 2>&1", REPLICATED)
        observation.type(situations.await_decision(Person(stack)), REPLICATED)
        situations.bring_back(sites, [primary, replica], recovered)
        observation.type("pulumi up --yes", REPLICATED)
