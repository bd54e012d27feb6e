"""Failures after which a person restores a backup, with the commands of the manual."""

import copy
import re
import shutil
from datetime import UTC, datetime

import yaml

from bench.failures.changes import raise_generation
from bench.failures.observation import Observation
from bench.failures.roles import arrange
from bench.failures.sites import BOUND, DATABASES, REPLICATED, TwoSites
from tests.lab.replicated.site import HOSTS

_UP = "pulumi up --yes"
_VOLUMES = {BOUND: f"{BOUND}_database", REPLICATED: f"{REPLICATED}_postgres-dump"}
_DUMPS = "/var/lib/postgresql/data"


def lose_primary(sites: TwoSites, observation: Observation) -> None:
    """Follow docs/failures/replace-dead-host.md."""
    stack, host = sites.stack, sites.home()
    arrange(sites, address=host, swarm=host, consul=host)
    stack.shell("metalswarm volume backup")
    with observation.clients():
        observation.await_service(*DATABASES, requests=40)
        assert stack.lab.host(host).kill()
        observation.await_service(REPLICATED)
        observation.type(f"metalswarm heal {host}", BOUND)
        edited = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text())
        stack.fleet = edited["config"]["metalswarm:fleet"]
        observation.type(_UP, BOUND)
        observation.await_service(BOUND)

        # Both sites serve again. A new server now takes the dead one's place.
        del stack.fleet["limits"]["restore"]
        raise_generation(stack, host)
        sites.up().expect()


def lose_all_servers(sites: TwoSites, observation: Observation) -> None:
    """Follow "No server left" in docs/failures/lost-cluster.md, on new servers with empty disks."""
    stack = sites.stack
    stack.shell("metalswarm run --write-volumes postgres-dump; metalswarm volume backup; metalswarm backup blue")
    with observation.clients():
        observation.await_service(*DATABASES, requests=40)
        lost_at = datetime.now(UTC)
        for host in HOSTS:
            assert stack.lab.host(host).kill()
        for host in HOSTS:
            shutil.rmtree(stack.lab.spec.machine(host).machine_directory / "disk")
            raise_generation(stack, host)
        volumes = (*_VOLUMES.values(), f"{REPLICATED}_postgres")
        stack.fleet["limits"]["abandon"] = [f"{host}/{volume}" for host in HOSTS for volume in volumes]
        _restore_cluster(sites, observation)
        stack.fleet["limits"]["renew"] = [f"abandon/{entry}@2" for entry in stack.fleet["limits"]["abandon"]]
        _start_empty(sites, observation)
        del stack.fleet["limits"]["abandon"], stack.fleet["limits"]["renew"]
        _restore_data(observation, lost_at)
        for name in DATABASES:
            sites.write_compose(name)
        observation.type(_UP, *DATABASES)


def _restore_cluster(sites: TwoSites, observation: Observation) -> None:
    stack, whole = sites.stack, copy.deepcopy(sites.stack.fleet)
    answer = observation.type("! metalswarm restore blue --yes 2>&1", *DATABASES)
    (host,) = re.findall(r"the swarm can be restored only on (\w+)", " ".join(answer.split()))
    cluster = stack.fleet["clusters"]["blue"]
    cluster["managers"], stack.fleet["pools"]["core"]["hosts"] = [host], [host]
    del cluster["stacks"]
    observation.type("pulumi stack rm --force --preserve-config --yes dev", *DATABASES)
    observation.type("pulumi stack init dev", *DATABASES)
    observation.type(_UP, *DATABASES)
    observation.type("metalswarm restore blue --yes", *DATABASES)
    stack.fleet = whole


def _start_empty(sites: TwoSites, observation: Observation) -> None:
    for name in DATABASES:
        sites.write_compose(name, stopped=True)
    observation.type(f'eval "$(metalswarm consul blue)"; consul kv delete -recurse stacks/{REPLICATED}/', REPLICATED)
    observation.type(f"{_UP} --refresh", *DATABASES)


def _restore_data(observation: Observation, lost_at: datetime) -> None:
    for name, volume in _VOLUMES.items():
        listed = observation.type(f"metalswarm volume snapshots {volume}", name)
        times = [line.split()[1] for line in listed.splitlines() if line.startswith(volume)]
        time = max(time for time in times if datetime.fromisoformat(time) < lost_at)
        observation.type(f"metalswarm volume restore {volume} --time {time}", name)
    observation.type(f"metalswarm run -T postgres-dump cat {_DUMPS}/postgres.dump >site.dump", REPLICATED)
    observation.type("metalswarm exec -T postgres database load <site.dump", REPLICATED)
