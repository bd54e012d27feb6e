"""The rows of the table of failures."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto

from bench.failures import accidents, changes, losses, partial
from bench.failures.accidents import ALL_HOSTS_SECONDS, CONSUL_SECONDS, ONE_HOST_SECONDS
from bench.failures.observation import Observation
from bench.failures.sites import TwoSites
from bench.failures.table import Row

_FAILOVER_SECONDS, _PARTIAL_SECONDS, _PLANNED_SECONDS = 30.0, 60.0, 5.0


class Cluster(Enum):
    """The events of each kind share a new cluster. A consent works only once on it."""

    MAIN = auto()
    SECOND = auto()
    OWN_KERNEL = auto()


@dataclass(frozen=True)
class Event:
    """A failure or a planned change. It begins and ends with a whole cluster.

    :ivar goal: the longest pause that the replicated database should have.
    :ivar deploys: the event is the first update of the sites, so it comes first on its cluster.
    :ivar loses_majority: a person must act, and the replicated database may lose writes too.
    """

    title: str
    play: Callable[[TwoSites, Observation], None]
    goal: float = float("inf")
    cluster: Cluster = Cluster.MAIN
    deploys: bool = False
    loses_majority: bool = False

    def is_met_by(self, row: Row) -> bool:
        damage = row.replicated
        return damage.pause <= self.goal and (self.loses_majority or not (damage.lost or damage.commands))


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
        "power cut of all hosts, each with its own kernel", accidents.cut_power_of_all, cluster=Cluster.OWN_KERNEL
    ),
    "postmaster": Event("the postmaster of the primary hangs", partial.hang_postmaster, _PARTIAL_SECONDS),
    "client": Event("a client with a lock on the table loses its network", partial.lose_client, _PARTIAL_SECONDS),
    "overlay": Event("the primary's host loses only the overlay network", partial.lose_overlay, _PARTIAL_SECONDS),
    "wal-gone": Event("a replica is away until its WAL is gone", partial.outlast_wal, _FAILOVER_SECONDS),
    "joins": Event("six large joins at once", partial.join_tables, _PARTIAL_SECONDS),
    "first-start": Event(
        "power cut during the first start", partial.interrupt_first_start, cluster=Cluster.SECOND, deploys=True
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
    "two-hosts": Event(
        "the primary and a replica die for good", partial.lose_two_hosts, cluster=Cluster.SECOND, loses_majority=True
    ),
    "no-server": Event("all servers are lost", losses.lose_all_servers, loses_majority=True),
}
