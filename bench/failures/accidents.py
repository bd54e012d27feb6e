"""Failures that end without a person: the power, the network or Consul returns."""

import time
from collections.abc import Sequence

from bench.failures.observation import Observation
from bench.failures.roles import arrange, swarm_leader
from bench.failures.sites import TwoSites
from lab.bmc.client import PowerAct
from tests.lab.replicated.site import HOSTS, others
from tests.lab.stack import ApiRefusedError
from tests.waiting import wait_for

# How long each fault lasts. One host stays away for longer than a failover takes.
ONE_HOST_SECONDS, ALL_HOSTS_SECONDS, CONSUL_SECONDS = 45, 5, 30


def cut_power_of_primary(sites: TwoSites, observation: Observation) -> None:
    host = sites.home()
    arrange(sites, address=host, swarm=host, consul=others(host)[0])
    with observation.clients():
        _cut_power(sites, [host], ONE_HOST_SECONDS)


def cut_power_of_replica(sites: TwoSites, observation: Observation) -> None:
    replicas, leader = others(sites.home()), swarm_leader(sites.stack)
    host = leader if leader in replicas else replicas[0]
    arrange(sites, address=host, swarm=host, consul=host)
    with observation.clients():
        _cut_power(sites, [host], ONE_HOST_SECONDS)


def cut_power_of_all(sites: TwoSites, observation: Observation) -> None:
    with observation.clients():
        _cut_power(sites, HOSTS, ALL_HOSTS_SECONDS)


def _cut_power(sites: TwoSites, names: Sequence[str], seconds: float) -> None:
    hosts = [*map(sites.stack.lab.host, names)]
    for host in hosts:
        assert host.kill()
    time.sleep(seconds)
    for host in hosts:
        host.power(PowerAct.ON)
    for host in hosts:
        host.wait_for_ssh()


def pull_cable_of_primary(sites: TwoSites, observation: Observation) -> None:
    name = sites.home()
    arrange(sites, address=name, consul=name)
    host = sites.stack.lab.host(name)
    with observation.clients():
        host.unplug_network()
        time.sleep(ONE_HOST_SECONDS)
        host.plug_network()
        host.wait_for_ssh()


def restart_consul_in_turn(sites: TwoSites, observation: Observation) -> None:
    with observation.clients():
        for host in HOSTS:
            sites.stack.ssh(host, "systemctl restart consul")
            _await_consul(sites, host)


def _await_consul(sites: TwoSites, host: str) -> None:
    def has_leader() -> bool:
        try:
            return bool(sites.stack.consul("/v1/status/leader", host=host))
        except ApiRefusedError:
            return False

    wait_for(f"Consul on {host} has a leader", has_leader)


def stop_consul(sites: TwoSites, observation: Observation) -> None:
    with observation.clients():
        for host in HOSTS:
            sites.stack.ssh(host, "systemctl stop consul")
        time.sleep(CONSUL_SECONDS)
        for host in HOSTS:
            sites.stack.ssh(host, "systemctl start --no-block consul")
