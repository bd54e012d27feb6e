"""The rows of the table of failures."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from bench.failures import accidents, changes, losses
from bench.failures.accidents import ALL_HOSTS_SECONDS, CONSUL_SECONDS, ONE_HOST_SECONDS
from bench.failures.observation import Observation
from bench.failures.sites import TwoSites
from bench.failures.table import Row

_FAILOVER_SECONDS, _PLANNED_SECONDS = 30.0, 5.0


@dataclass(frozen=True)
class Event:
    """A failure or a planned change. It begins and ends with a whole cluster.

    :ivar goal: the longest pause that the replicated database should have.
    :ivar loses_all_copies: the replicated database comes from a backup too.
    """

    title: str
    play: Callable[[TwoSites, Observation], None]
    goal: float = float("inf")
    own_kernel: bool = False
    loses_all_copies: bool = False

    def is_met_by(self, row: Row) -> bool:
        damage = row.replicated
        return damage.pause <= self.goal and (self.loses_all_copies or not (damage.lost or damage.commands))


EVENTS = {
    "primary": Event(
        f"power cut of the primary, which leads the swarm, for {ONE_HOST_SECONDS} s",
        accidents.cut_power_of_primary,
        _FAILOVER_SECONDS,
    ),
    "replica": Event(
        f"power cut of a replica that leads the swarm and Consul, for {ONE_HOST_SECONDS} s",
        accidents.cut_power_of_replica,
        _FAILOVER_SECONDS,
    ),
    "cable": Event(
        f"cable of the primary, which leads Consul, out for {ONE_HOST_SECONDS} s",
        accidents.pull_cable_of_primary,
        _FAILOVER_SECONDS,
    ),
    "consul-restart": Event("Consul restarts on each host in turn", accidents.restart_consul_in_turn, _PLANNED_SECONDS),
    "consul-stop": Event(f"Consul stops on all hosts for {CONSUL_SECONDS} s", accidents.stop_consul),
    "blackout": Event(f"power cut of all hosts for {ALL_HOSTS_SECONDS} s", accidents.cut_power_of_all),
    "own-kernel": Event(
        "power cut of all hosts, each with its own kernel", accidents.cut_power_of_all, own_kernel=True
    ),
    "release": Event("release of the databases", changes.release_databases, _PLANNED_SECONDS),
    "reboot": Event("rolling reboot", changes.reboot_all, _PLANNED_SECONDS),
    "reinstall": Event("reinstall of all three hosts", changes.reinstall_all, _PLANNED_SECONDS),
    "broken-replica": Event(
        "reinstall of the primary while a replica is broken, which is refused",
        changes.reinstall_beside_broken_replica,
        _PLANNED_SECONDS,
    ),
    "dead-primary": Event(
        "the primary, which leads the swarm and Consul, dies for good", losses.lose_primary, _FAILOVER_SECONDS
    ),
    "no-server": Event("all servers are lost", losses.lose_all_servers, loses_all_copies=True),
}
