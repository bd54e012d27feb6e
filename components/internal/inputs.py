"""Inputs of the resources: the spec of each, and the inputs that all resources of a host or cluster share."""

import json
import os
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Protocol

import pulumi

from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.cluster.quorum import abandons_data
from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.output_cache import OutputCache
from metalswarm.compose.prepare import Prepared, prepare_stacks
from metalswarm.compose.syntax.names import secret_name
from metalswarm.errors import SettingsError
from metalswarm.features.backups.login import check_logins
from metalswarm.features.timer_inputs import has_schedules, with_timers
from metalswarm.model.finding import Finding
from metalswarm.runtime.command.cli_process import may_update
from metalswarm.runtime.command.selected import for_stack
from metalswarm.runtime.program.emptied import hosts_registered
from metalswarm.settings.codec import encode
from metalswarm.settings.secrets.credentials import Credentials, secret_names
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.swarm.stacks_values import digest_logins, read_values

Secrets = Mapping[str, tuple[str, str]]
"""Name in Docker and value of each secret of a cluster's services."""


class Spec(Protocol):
    """A frozen dataclass whose fields are the inputs of a resource."""

    @classmethod
    def of(cls, fleet: Fleet, host: str) -> Any: ...


def host_inputs(kind: type[Spec], fleet: Fleet, host: str, **outputs: Any) -> dict[str, Any]:
    """Return the inputs of a host's resource.

    :param outputs: outputs of other resources. If the resource in `parent_id` is replaced, this one is replaced too.
    """
    return {**_common(fleet, host), **encode(kind.of(fleet, host)), **outputs}


def hook_inputs(fleet: Fleet, host: str, hook: str, **outputs: Any) -> dict[str, Any]:
    """Return the inputs of a host's hook, as :func:`host_inputs` does."""
    wanted = fleet.hosts[host]
    place = {"host": host, "hook": hook, "assignment": wanted.assignment}
    return {**_common(fleet, host), **place, **encode(wanted.hooks[hook]), **outputs}


def _common(fleet: Fleet, host: str) -> dict[str, Any]:
    wanted = fleet.hosts[host]
    hold = {"hold": wanted.hold} if wanted.hold else {}
    evict = {"evict": True} if wanted.hold and wanted.evict else {}
    return {"owner": fleet.owner, "access": encode(wanted.access), **hold, **evict}


def cluster_inputs(cluster: ClusterSpec, fleet: Fleet) -> dict[str, Any]:
    return {"owner": fleet.owner, "cluster": cluster.id}


def _credentials(fleet: Fleet, environment: Mapping[str, str]) -> Credentials:
    keys = [f"metalswarm:{name}" for name in secret_names(fleet) if name.startswith(("seed", "secret-", "registry-"))]
    config = {key: str(value) for key in keys if (value := pulumi.runtime.get_config(key)) is not None}
    return Credentials.from_config(config, environment)


def fleet_for_hosts(fleet: Fleet, secrets: Mapping[str, Secrets]) -> Fleet:
    """Add the host features that follow from Compose files and secrets."""
    scheduling = [name for name, own in secrets.items() if isinstance(own, StackSecrets) and own.has_schedules]
    return with_timers(fleet, scheduling, _credentials(fleet, os.environ))


def read_secrets(fleet: Fleet, environment: Mapping[str, str] = os.environ) -> dict[str, Secrets]:
    """Read the secrets of each cluster's services and check its Docker stacks. Return the secrets by cluster id.

    :raises SettingsError: with everything that is missing or wrong.
    """
    credentials = _credentials(fleet, environment)
    check_logins(fleet, credentials)
    found: dict[str, Secrets] = {name: {} for name in fleet.clusters}
    failed: list[SettingsError] = []
    for name, cluster in fleet.clusters.items():
        try:
            if cluster.has_stacks:
                found[name] = StackSecrets.read(fleet, cluster, credentials)
        except SettingsError as error:
            failed.append(error)
    if failed:
        steps = dict.fromkeys(error.next_step for error in failed if error.next_step)
        problems = dict.fromkeys(line for error in failed for line in error.problems)
        raise SettingsError([*problems], next_step="\n    ".join(steps))
    return found


class StackSecrets(dict[str, tuple[str, str]]):
    """Secrets of a cluster, with its checked Docker stacks.

    :ivar stacks: digest of each stack.
    :ivar logins: digest of the logins of registries; empty without any.
    :ivar plan: settings of all stacks for the preview.
    :ivar findings: notes and warnings for the preview.
    """

    stacks: Mapping[str, str]
    logins: str
    plan: Mapping[str, Any]
    findings: tuple[Finding, ...]
    has_schedules: bool = False

    @classmethod
    def read(cls, fleet: Fleet, cluster: ClusterSpec, credentials: Credentials) -> StackSecrets:
        values, seed = read_values(cluster, credentials), credentials.seed()
        found = cls({name: (secret_name(name, value.encode(), seed), value) for name, value in values.items()})
        prepared = _prepare(fleet, cluster, values, OutputCache(seed))
        found.stacks, found.plan = prepared.digests(seed), prepared.plan(seed)
        found.findings = prepared.findings
        found.has_schedules = any(map(has_schedules, prepared.sources))
        found.logins = digest_logins(fleet.registries, credentials)
        return found


def _prepare(fleet: Fleet, cluster: ClusterSpec, values: Mapping[str, str], outputs: OutputCache) -> Prepared:
    """Read the Docker stacks. A refresh and a destroy keep the stored inputs, so no problem of the files stops them."""
    # A machine without the command leaves the check of the files to a manager.
    normalise = partial(normalise_here, outputs=outputs) if has_docker() else None
    try:
        prepared = prepare_stacks(fleet, cluster.id, Path.cwd(), values, normalise=normalise, outputs=outputs)
        prepared.refuse_harms()
    except SettingsError:
        if may_update():
            raise
        warning = "an update would refuse the Docker stacks\n  next: run `metalswarm validate`, which names the edits"
        pulumi.log.warn(for_stack(warning, pulumi.get_stack()))
        return Prepared()
    return prepared


def stacks_inputs(cluster: ClusterSpec, fleet: Fleet, secrets: Secrets) -> dict[str, Any]:
    """Return the inputs of `DockerStacks`. They hold neither a file's content nor a secret.

    :param secrets: of this cluster, from :func:`read_secrets`.
    """
    found = secrets if isinstance(secrets, StackSecrets) else read_secrets(fleet)[cluster.id]
    assert isinstance(found, StackSecrets)
    # As text, because the engine would make floats of whole numbers.
    shown: dict[str, Any] = {"plan": json.dumps(found.plan, sort_keys=True)}
    shown["findings"] = [finding.to_dict() for finding in found.findings]
    if fleet.limits.new_passwords:
        shown["new_passwords"] = list(fleet.limits.new_passwords)
    # Services keep the login with which their hosts download images.
    logins = {"logins": found.logins} if found.logins else {}
    return {**cluster_inputs(cluster, fleet), "stacks": found.stacks, **logins, **shown}


def fleet_plan_inputs(fleet: Fleet, secrets: Mapping[str, Secrets] | None = None) -> dict[str, Any]:
    """Return the inputs of `FleetPlan`.

    :param secrets: result of :func:`read_secrets`.
    """
    hosts_registered.set()
    read = {name: found for name, found in (secrets or {}).items() if isinstance(found, StackSecrets)}
    plan = FleetPlan.of(fleet, stacks={name: found.stacks for name, found in read.items()})
    plans = {name: json.dumps(found.plan) for name, found in read.items()}
    return {"owner": fleet.owner, **encode(plan), **({"plans": plans} if plans else {})}


def swarm_rotation(cluster: ClusterSpec) -> dict[str, int]:
    """Return the rotation numbers of the swarm that are above 1."""
    numbers = {"join": cluster.identity.join, "swarm": cluster.identity.swarm}
    return {kind: number for kind, number in numbers.items() if number > 1}


def rejoin(
    cluster: ClusterSpec, voters: Sequence[str], host: str, members: Mapping[str, pulumi.CustomResource]
) -> dict[str, Any]:
    """Return the input that makes a host join a new cluster after the only voter's data was abandoned.

    The input exists only while the rule `last` is waived, so other previews do not change.

    :param members: resources of the voter's layer, by host; a new id of the voter's resource means new data.
    """
    if len(voters) != 1 or host in voters or not abandons_data(cluster.override, voters, voters[0]):
        return {}
    return {"rejoin": members[voters[0]].id}
