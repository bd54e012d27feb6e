"""Planned changes. The update is the event itself, so it does not count as a command."""

from bench.failures.observation import Observation
from bench.failures.sites import BOUND, TwoSites
from tests.lab.labs import host_identity
from tests.lab.replicated.site import HOSTS, others
from tests.lab.stack import LabStack


def reboot_all(sites: TwoSites, observation: Observation) -> None:
    before = sites.identities("boot id")
    sites.stack.fleet["pools"]["core"]["reboot"] = "once"
    with observation.clients():
        sites.up().expect()
    assert before.isdisjoint(sites.identities("boot id"))


def release_databases(sites: TwoSites, observation: Observation) -> None:
    """Replace the tasks of the bound PostgreSQL, of Patroni and of HAProxy."""
    sites.edit("postgres/Dockerfile", "USER postgres", "ENV RELEASE=2\nUSER postgres")
    sites.edit("news/compose.yaml", "{POSTGRES_PASSWORD:", "{RELEASE: '2', POSTGRES_PASSWORD:")
    sites.write_compose(BOUND)
    with observation.clients():
        sites.up().expect()


def reinstall_all(sites: TwoSites, observation: Observation) -> None:
    """The hosts are the managers, so an update may reinstall only one of them."""
    before = sites.identities("machine id")
    with observation.clients():
        for host in HOSTS:
            raise_generation(sites.stack, host)
            sites.up().expect()
    assert before.isdisjoint(sites.identities("machine id"))


def reinstall_beside_broken_replica(sites: TwoSites, observation: Observation) -> None:
    """The update must refuse, because only one copy would be left."""
    stack, primary = sites.stack, sites.primary()
    replica, system, settings = others(primary)[0], host_identity(stack.lab, primary), {**stack.fleet.get("hosts", {})}
    with observation.clients():
        stack.ssh(replica, f"docker pause {sites.container}")
        raise_generation(stack, primary)
        refusal = sites.up().expect(ok=False).output
        assert "its minimum is 2" in refusal, refusal
        stack.ssh(replica, f"docker unpause {sites.container}")
        stack.fleet["hosts"] = settings
        sites.up().expect()
    assert host_identity(stack.lab, primary) == system


def raise_generation(stack: LabStack, host: str) -> None:
    """Replace the host's settings with the request for a new system."""
    hosts = stack.fleet.setdefault("hosts", {})
    hosts[host] = {"generation": hosts.get(host, {}).get("generation", 1) + 1}
