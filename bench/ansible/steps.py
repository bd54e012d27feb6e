"""Steps of the benchmark: the settings of the cluster before and after each one."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

MANAGERS = ("n1", "n2", "n3")


@dataclass(frozen=True)
class Cluster:
    """Settings that both tools apply.

    :ivar pools: workers of each pool; its name is their label `tier`.
    :ivar labels: more labels of single nodes.
    :ivar log_size: `log-opts: max-size` in daemon.json of all hosts.
    """

    pools: Mapping[str, tuple[str, ...]] = field(default_factory=lambda: {"web": ("n4", "n5"), "app": ()})
    labels: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    log_size: str = "10m"

    @classmethod
    def of(cls, hosts: int) -> Cluster:
        """Describe a cluster with that many hosts."""
        return cls({"web": tuple(f"n{number}" for number in range(len(MANAGERS) + 1, hosts + 1)), "app": ()})

    def grown(self) -> Cluster:
        """Add the next host as a worker."""
        return replace(self, pools={**self.pools, "app": (f"n{len(self.hosts) + 1}",)})

    @property
    def workers(self) -> tuple[str, ...]:
        return tuple(host for hosts in self.pools.values() for host in hosts)

    @property
    def hosts(self) -> tuple[str, ...]:
        return (*MANAGERS, *self.workers)

    def node_labels(self) -> dict[str, dict[str, str]]:
        """Return all labels of each node."""
        tiers = {host: {"tier": pool} for pool, hosts in self.pools.items() for host in hosts}
        return {host: {**tiers.get(host, {}), **self.labels.get(host, {})} for host in self.hosts}


@dataclass(frozen=True)
class Step:
    """Change of the cluster that is measured.

    :ivar goal: lowest ratio of Ansible's time to that of `pulumi up`.
    :ivar change: makes the new settings from the present ones.
    :ivar options: of `pulumi up`.
    :ivar against: step whose Ansible run counts here too, because there is no other way to run the playbook.
    :ivar served: a service runs meanwhile, and a client counts the requests that fail.
    """

    title: str
    goal: float | None
    change: Callable[[Cluster], Cluster] = lambda cluster: cluster
    options: tuple[str, ...] = ()
    against: str = ""
    served: bool = False


STEPS = {
    "first": Step("five bare hosts to a swarm", 1.5),
    "none": Step("no change", None),
    "refresh": Step("`up --refresh`", 3.5, options=("--refresh",), against="none"),
    "worker": Step("one more worker", 2.2, Cluster.grown),
    "label": Step("one label", None, lambda cluster: replace(cluster, labels={"n4": {"disk": "ssd"}})),
    "daemon": Step("a rolling change", 1.6, lambda cluster: replace(cluster, log_size="20m"), served=True),
    "remove": Step("a worker removed", None, lambda cluster: replace(cluster, pools={**cluster.pools, "app": ()})),
}

MAIN_STEPS = tuple(name for name, step in STEPS.items() if step.goal)

RACK_STEPS = {
    **{name: STEPS[name] for name in ("first", "none", "refresh", "worker", "label")},
    "first": Step("bare hosts to a swarm", 1.5),
}
