"""The state's record of each Docker stack. The preview and the update both take their scope from it."""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.cluster.diff import BEGUN
from metalswarm.compose.consul import CONSUL
from metalswarm.compose.previews.changes import Plans, StacksUpdate
from metalswarm.compose.previews.first_start import databases_in
from metalswarm.compose.previews.image_data import with_image_data
from metalswarm.compose.previews.recorded import recorded_services
from metalswarm.compose.remarks import subject_of
from metalswarm.compose.services.image_volumes import Names

_Props = Mapping[str, Any]
# Key in a stack's plan for the images of its unfinished release. Pulumi encrypts that output if it holds a secret.
_TRIED_IMAGES = "tried"


@dataclass(frozen=True)
class Scope:
    """The stacks and services that the preview has named, and that an update may therefore deploy.

    :ivar stacks: all their services are deployed, and their jobs run.
    :ivar repairs: services that a refresh has found to differ.
    :ivar recorded: digest of each service after its last release.
    :ivar may_be_empty: the swarm may have started anew, so missing services are created.
    :ivar stopped: stacks that stay as they are, with the services that have failed in their last release.
    :ivar retried: stacks whose failed version the user wants to try again.
    :ivar proved: stacks whose files are those of their last release that succeeded.
    :ivar unfinished: stacks whose last release did not finish, so that any of their services may restart.
    :ivar restarts: services whose tasks get other settings.
    :ivar failed: the version of each service that is known to fail, except in stacks that are tried again.
    :ivar has_tokens: Consul may have tokens of stacks from earlier updates.
    """

    stacks: frozenset[str] = frozenset()
    repairs: frozenset[str] = frozenset()
    recorded: Mapping[str, str] = field(default_factory=dict)
    may_be_empty: bool = False
    stopped: Mapping[str, Sequence[str]] = field(default_factory=dict)
    retried: frozenset[str] = frozenset()
    proved: frozenset[str] = frozenset()
    unfinished: frozenset[str] = frozenset()
    restarts: frozenset[str] = frozenset()
    failed: Mapping[str, str] = field(default_factory=dict)
    has_tokens: bool = False


@dataclass(frozen=True)
class Record:
    """The outputs of `DockerStacks`.

    :ivar stacks, plans: digest of the files, and plan, of each stack's last release that succeeded.
    :ivar deployed, refreshed: digest of each service after that release, and at the last refresh.
    :ivar leftovers: services of earlier releases that the last refresh has found.
    :ivar unfinished: stacks whose last release failed or was killed, with the image that each service was to get.
    :ivar tried: services in the files of those updates; None if the last update has succeeded.
    :ivar stopped: unfinished stacks whose version has failed, with the `digest` of its files and the failed `services`.
    :ivar retried: stacks that the user has named in this run. They are not stored.
    :ivar failed: the version of each service that has failed since the last release of its stack.
    :ivar has_tokens: see :class:`Scope`.
    :ivar image_volumes: those that the services have; None if no update has looked for them.
    :ivar databases: digests of the passwords in each stack's last release that succeeded.
    """

    stacks: Mapping[str, str]
    plans: Plans
    logins: str
    rejoin: str
    deployed: Mapping[str, str]
    refreshed: Mapping[str, str]
    leftovers: frozenset[str]
    unfinished: Mapping[str, Mapping[str, str]]
    tried: frozenset[str] | None
    stopped: Mapping[str, _Props] = field(default_factory=dict)
    retried: frozenset[str] = frozenset()
    failed: Mapping[str, str] = field(default_factory=dict)
    has_tokens: bool = False
    image_volumes: Names | None = None
    databases: _Props = field(default_factory=dict)

    @classmethod
    def of(cls, outputs: _Props, killed: _Props | None = None, retried: frozenset[str] = frozenset()) -> Record:
        """Read the outputs.

        :param killed: properties in the journal of a killed update, which the state lacks.
        """
        plans, stacks, failed = plans_in(outputs), outputs.get("stacks") or {}, bool(outputs.get(BEGUN))
        record = cls(
            stacks=stacks,
            plans=plans,
            logins=outputs.get("logins") or "",
            rejoin=outputs.get("rejoin") or "",
            deployed=outputs.get("deployed") or {},
            refreshed=outputs.get("services") or {},
            leftovers=frozenset(outputs.get("leftovers") or ()),
            unfinished={name: _images(plans.get(name, {})) for name in outputs.get("unfinished", ())},
            tried=frozenset([*outputs.get("tried", ()), *services_in(plans)]) if failed else None,
            has_tokens=bool(outputs.get("has_tokens") or with_consul_in(plans)),
            image_volumes=outputs.get("image_volumes"),
            databases=outputs.get("databases") or {},
        )
        stopped = outputs.get("stopped") or {}
        if killed is not None:
            record, stopped = record.beginning(killed), killed.get("stopped", stopped)
        return replace(record, stopped=stopped, retried=retried, failed=outputs.get("failed") or {})

    @property
    def drifted(self) -> list[str]:
        return [name for name, digest in self.deployed.items() if self.refreshed.get(name) != digest]

    @property
    def finished(self) -> dict[str, str]:
        """`deployed` without the services that an unfinished release may have changed."""
        return {
            name: digest for name, digest in self.deployed.items() if stack_of(name, self.stacks) not in self.unfinished
        }

    def stays_stopped(self, digests: Mapping[str, str]) -> set[str]:
        """Return the stacks whose files are still those that have failed, and that the user has not named."""
        return {name for name, failure in self.stopped.items() if digests.get(name) == failure["digest"]} - self.retried

    def has_other_logins(self, inputs: _Props) -> bool:
        """Return True if all stacks need new registry logins. The removal of the last one waits for an edit."""
        is_due = "logins" in inputs or self.stacks != inputs["stacks"]
        return is_due and self.logins != (inputs.get("logins") or "")

    def scope(self, inputs: _Props) -> Scope:
        """Return the scope of an update with these inputs."""
        wanted = inputs["stacks"]
        edited = {name for name in wanted if self.stacks.get(name) != wanted[name] or self.has_other_logins(inputs)}
        stopped = self.stays_stopped(wanted)
        return Scope(
            stacks=frozenset(edited | (wanted.keys() & self.unfinished.keys())) - stopped,
            stopped={name: self.stopped[name]["services"] for name in stopped},
            retried=self.retried,
            proved=frozenset(name for name in wanted if self.stacks.get(name) == wanted[name]),
            unfinished=frozenset(self.unfinished),
            repairs=self.leftovers.union(self.drifted),
            recorded=self.deployed,
            may_be_empty=inputs.get("rejoin", self.rejoin) != self.rejoin,
            restarts=StacksUpdate(self.plans, plans_in(inputs)).restarted,
            failed={name: one for name, one in self.failed.items() if stack_of(name, wanted) not in self.retried},
            has_tokens=self.has_tokens,
        )

    def completing(self, update: StacksUpdate) -> StacksUpdate:
        """Add this record to the preview's comparison of old and new inputs."""
        update, names = self._with_failures(update), self.image_volumes or {}
        return replace(update, last=with_image_data(update.last, names), now=with_image_data(update.now, names))

    def _with_failures(self, update: StacksUpdate) -> StacksUpdate:
        update = replace(update, drifted=(*self.drifted, *sorted(self.leftovers)), unfinished=self.unfinished)
        if self.tried is None:
            return update
        # The old inputs lack the releases that succeeded in an update that failed.
        newer = {
            name: plan for name, plan in self.plans.items() if plan["digest"] != update.last.get(name, {}).get("digest")
        }
        # After a failed creation, they are those of that attempt.
        unreleased = frozenset(update.last.keys() - self.plans.keys())
        update = replace(update, last={**update.last, **newer}, unreleased=unreleased, tried=tuple(sorted(self.tried)))
        return _leaving_alone(update, self.stays_stopped({name: plan["digest"] for name, plan in update.now.items()}))

    def beginning(self, inputs: _Props) -> Record:
        """Return the record of an update that has begun: each stack that it may change is unfinished."""
        plans, wanted = plans_in(inputs), inputs["stacks"]
        removed = self.stacks.keys() - wanted.keys()
        # A stack's new network also stops the services of other stacks that use it.
        recreated = {stack_of(name, wanted) for name in StacksUpdate(self.plans, plans).recreated}
        scope = self.scope(inputs)
        # A restored job matches its record even if it fails, so a second repair would leave it out.
        with_jobs = {stack for stack, plan in plans.items() if _may_restore_job(stack, plan, scope)}
        names = {*scope.stacks, *removed, *recreated, *with_jobs, *inputs.get("unfinished", ())}
        return replace(
            self,
            unfinished={**self.unfinished, **{name: _images(plans.get(name, {})) for name in names}},
            tried=frozenset([*(self.tried or ()), *inputs.get("tried", ()), *services_in(plans)]),
            stopped={name: self.stopped[name] for name in scope.stopped},
            has_tokens=self.has_tokens or bool(with_consul_in(plans)),
        )

    def with_failure(self, stack: str, services: Collection[str], inputs: _Props) -> Record:
        """Return the record after the version of a stack has failed."""
        failure = {"digest": inputs["stacks"][stack], "services": sorted(services)}
        return replace(self, stopped={**self.stopped, stack: failure})

    def with_release(self, stack: str, digests: Mapping[str, str], inputs: _Props) -> Record:
        """Return the record after one stack's release has succeeded.

        :param digests: of all its services.
        """
        known = {*self.stacks, *inputs["stacks"]}

        def renewed(before: Mapping[str, str]) -> dict[str, str]:
            return {**{name: digest for name, digest in before.items() if stack_of(name, known) != stack}, **digests}

        return replace(
            self,
            stacks={**self.stacks, stack: inputs["stacks"][stack]},
            plans={**self.plans, stack: plans_in(inputs)[stack]},
            logins=inputs.get("logins") or "",
            deployed=renewed(self.deployed),
            refreshed=renewed(self.refreshed),
            leftovers=self.leftovers.difference(digests),
            unfinished={name: images for name, images in self.unfinished.items() if name != stack},
            failed={name: version for name, version in self.failed.items() if stack_of(name, known) != stack},
        )

    def with_databases(self, plans: Plans) -> Record:
        """Return the record with the passwords of these stacks, which have been released."""
        others = {stack: own for stack, own in self.databases.items() if stack not in plans}
        return replace(self, databases=others | databases_in(plans, self.image_volumes or {}))

    def outputs(self) -> dict[str, Any]:
        """Return the outputs of an update that does not finish. Pulumi then keeps none of the new inputs."""
        plans = dict(self.plans)
        for name in plans.keys() & self.unfinished.keys():
            plans[name] = {**plans[name], _TRIED_IMAGES: self.unfinished[name]}
        return {
            "stacks": dict(self.stacks),
            "plan": json.dumps(plans, sort_keys=True),
            "logins": self.logins,
            "deployed": dict(self.deployed),
            "services": dict(self.refreshed),
            "leftovers": sorted(self.leftovers),
            "unfinished": sorted(self.unfinished),
            "tried": sorted(self.tried or ()),
            "stopped": dict(self.stopped),
            **({"failed": dict(self.failed)} if self.failed else {}),
            **({"databases": dict(self.databases)} if self.databases else {}),
            **({"has_tokens": True} if self.has_tokens else {}),
            **({} if self.image_volumes is None else {"image_volumes": dict(self.image_volumes)}),
        }


def stack_of(service: str, stacks: Collection[str]) -> str:
    """Return the stack that a service's name begins with. The name of a stack may have the character _ too."""
    return max((stack for stack in stacks if service.startswith(f"{stack}_")), key=len, default="")


def _leaving_alone(update: StacksUpdate, stacks: Collection[str]) -> StacksUpdate:
    """Return the comparison for an update that does not touch some stacks."""
    if not stacks:
        return update

    def others(services: Collection[str]) -> tuple[str, ...]:
        return tuple(name for name in services if stack_of(name, {*update.last, *update.now}) not in stacks)

    unchanged = {name: update.last.get(name, update.now[name]) for name in stacks}
    return replace(
        update,
        last={**update.last, **unchanged},
        now={**update.now, **unchanged},
        findings=tuple(finding for finding in update.findings if finding.subject not in map(subject_of, stacks)),
        drifted=others(update.drifted),
        tried=others(update.tried or ()),
        unfinished={name: images for name, images in update.unfinished.items() if name not in stacks},
        unreleased=update.unreleased.difference(stacks),
    )


def _may_restore_job(stack: str, plan: _Props, scope: Scope) -> bool:
    if "services" not in plan:  # without the docker command, any service may be a job
        return scope.may_be_empty or any(name.startswith(f"{stack}_") for name in scope.repairs)
    jobs = (service.name for service in recorded_services({stack: plan}) if service.is_job)
    return any(scope.may_be_empty or name in scope.repairs for name in jobs)


def plans_in(props: _Props) -> Plans:
    """Return the plan of each stack in the inputs or outputs of `DockerStacks`."""
    plans: Plans = json.loads(str(props.get("plan") or "{}"))
    return plans


def with_consul_in(plans: Plans) -> list[str]:
    """Return the stacks whose services use Consul."""
    return [name for name, plan in plans.items() if CONSUL in plan]


def services_in(plans: Plans) -> list[str]:
    return [name for plan in plans.values() for name in plan.get("services", ())]


def _images(plan: _Props) -> Mapping[str, str]:
    """Return the image of each service in the latest attempt that a plan knows."""
    released = {name: service.get("image", "") for name, service in plan.get("services", {}).items()}
    return dict(plan.get(_TRIED_IMAGES, released))
