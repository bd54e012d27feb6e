"""The order within a release: what the awaited jobs need, then those jobs, then all other services."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.compose.syntax.service import declared_services
lazy from metalswarm.compose.source import Source


@dataclass(frozen=True)
class Stage:
    """Services that are deployed together, by their names in Docker.

    :ivar awaited: those that must run, or have completed, before the next stage begins.
    """

    services: frozenset[str]
    awaited: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Dependencies:
    """`depends_on` of each service of a Docker stack, and its jobs, by their names in Docker."""

    needs: Mapping[str, frozenset[str]]
    jobs: frozenset[str]

    @classmethod
    def of(cls, source: Source, normal: Mapping[str, Any]) -> Dependencies:
        """Read them from the result of `docker stack config`."""
        services = normal.get("services") or {}
        needs = {}
        for name, service in services.items():
            needed = source.depends.get(name) or service.get("depends_on") or ()
            needs[f"{source.name}_{name}"] = frozenset(f"{source.name}_{other}" for other in services.keys() & needed)
        return cls(needs, frozenset(job.name for job in declared_services(source.name, normal) if job.is_job))

    @property
    def awaited_jobs(self) -> frozenset[str]:
        return self.jobs & self.needed_by(self.needs)

    def stages(self, services: Collection[str], existing: Collection[str]) -> list[Stage]:
        """Sort the services of a release into stages. Without an awaited job, there is only one.

        :param existing: services that the swarm has. Unless a job needs them, they keep their version to the end.
        """
        left = frozenset(services)
        # A job may need a new service without saying so, and Docker Compose would start that at once too.
        new = {name for name in left - self.jobs if name not in existing and not self.needed_by([name]) & self.jobs}
        stages = []
        while jobs := self.awaited_jobs & left:
            # `docker stack` accepts jobs that wait for each other. They run together.
            ready = frozenset(job for job in jobs if not self.needed_by([job]) & jobs) or jobs
            needed = (self.needed_by(ready) & left) - ready
            if first := needed | (left & new):
                stages.append(Stage(first, awaited=needed))
            stages.append(Stage(ready, awaited=ready))
            left -= first | ready
        return [*stages, Stage(left)]

    def self_sufficient(self, new: frozenset[str], others: frozenset[str]) -> frozenset[str]:
        """Return the new services that are no jobs, and that can start before the other services of their stage."""
        return frozenset(name for name in new - self.jobs if not self.needed_by([name]) & (others | new & self.jobs))

    def needed_by(self, services: Collection[str]) -> frozenset[str]:
        """Return what these services depend on, directly or through others."""
        needed: set[str] = set()
        while services := {other for name in services for other in self.needs[name]} - needed:
            needed.update(services)
        return frozenset(needed)
