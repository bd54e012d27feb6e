"""A Compose project that the state does not know counts as new. The swarm may know better, as after a lost state."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from metalswarm.compose.prepare import Prepared
from metalswarm.compose.services.volumes import STAYS_WITH
from metalswarm.deployment.objects import Entry, labels_of, name_of
from metalswarm.deployment.plan import Refusal

__all__ = ["unasked_adaptations"]


def unasked_adaptations(prepared: Prepared, services: Sequence[Entry], recorded: Collection[str]) -> Iterator[Refusal]:
    """Yield a refusal for each stack whose running services would be adapted, although no setting asks for it.

    :param services: of the swarm, as the API lists them.
    :param recorded: services whose release the state has.
    """
    unknown = {name_of(entry): entry for entry in services if name_of(entry) not in recorded}
    for stack in (source.name for source in prepared.sources if source.adapts_by_default):
        effects = [
            f"{name} would {effect}"
            for name, wanted in prepared.normal[stack]["services"].items()
            if (entry := unknown.get(f"{stack}_{name}"))
            for effect in _effects(entry, wanted)
        ]
        if effects:
            yield Refusal(
                f"stack {stack} runs already, but the state has no release of it: {'; '.join(effects)}",
                f"set `adapt: false` in stack {stack} to translate it as release 0.4 did; "
                "or `adapt: true` to accept these changes",
            )


def _effects(entry: Entry, wanted: Entry) -> Iterator[str]:
    container = entry["Spec"]["TaskTemplate"]["ContainerSpec"]
    yield from _named_volumes(container, wanted)
    yield from _shared_host(entry, wanted)
    yield from _start_period(container, wanted)
    yield from _configs_as_secrets(container, wanted)


def _named_volumes(container: Entry, wanted: Entry) -> Iterator[str]:
    """Name the anonymous volumes that an empty named one would replace."""
    named = {mount["target"] for mount in wanted.get("volumes") or () if mount.get("source")}
    for mount in container.get("Mounts") or ():
        if mount.get("Type") == "volume" and not mount.get("Source") and mount["Target"] in named:
            yield f"lose the data in {mount['Target']}"


def _shared_host(entry: Entry, wanted: Entry) -> Iterator[str]:
    labels = (wanted.get("deploy") or {}).get("labels") or {}
    if labels.get(STAYS_WITH) and STAYS_WITH not in labels_of(entry):
        yield f"move to the host of {labels[STAYS_WITH]}"


def _start_period(container: Entry, wanted: Entry) -> Iterator[str]:
    check, start_period = container.get("Healthcheck"), (wanted.get("healthcheck") or {}).get("start_period", "0s")
    if check and not check.get("StartPeriod") and start_period != "0s":
        yield "restart with a `start_period`"


def _configs_as_secrets(container: Entry, wanted: Entry) -> Iterator[str]:
    configs = {config["File"]["Name"] for config in container.get("Configs") or () if config.get("File")}
    for secret in wanted.get("secrets") or ():
        if secret.get("target") in configs:
            yield f"restart with {secret['target']} as a secret"
