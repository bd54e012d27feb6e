"""The delivery of a cluster's notifications."""

import json
from dataclasses import dataclass
from typing import Any

from metalswarm.context import Context
from metalswarm.features.notify.plan import FEATURE, PROGRAM
from metalswarm.features.notify.spec import NAME
from metalswarm.features.notify.tick import MEMORY, SPARE_MEMORY
from metalswarm.features.status import ClusterView, FeatureStatus
from metalswarm.features.timers.host import check_timers
from metalswarm.model.finding import UPDATE, Cure, Finding
from metalswarm.ssh.session import Ssh


@dataclass(frozen=True)
class NotifyStatus(FeatureStatus):
    """The notifications of a cluster.

    :ivar webhook: name of the secret.
    """

    key = NAME

    cluster: str
    webhook: str
    faults: tuple[Finding, ...] = ()

    @property
    def subject(self) -> str:
        return f"the notifications of {self.cluster}"

    def problems(self) -> tuple[Finding, ...]:
        return self.faults

    def lines(self) -> list[str]:
        return [] if self.faults else [f"{self.cluster}: notifications go to the URL in secret {self.webhook}"]

    def to_dict(self) -> dict[str, Any]:
        return {"cluster": self.cluster, "good": not self.faults, "faults": [fault.text for fault in self.faults]}


def observe(ctx: Context, view: ClusterView) -> NotifyStatus | None:
    """Return None for a cluster without `notify`."""
    name = view.cluster.name
    specs = {host: FEATURE.spec(view.fleet, host) for host in view.fleet.hosts}
    secrets = {host: spec.webhook for host, spec in specs.items() if spec and spec.cluster == name}
    if not secrets:
        return None
    return NotifyStatus(name, min(secrets.values()), check_timers(ctx, secrets, PROGRAM, _check_delivery))


def _check_delivery(ssh: Ssh) -> Finding | None:
    host = ssh.access.host
    if errors := json.loads(ssh.read(SPARE_MEMORY) or ssh.read(MEMORY) or "{}").get("errors"):
        cure = Cure(t"let {host} reach that server, or correct the secret that `notify` names and run {UPDATE}")
        return Finding.fault("notify-fails", f"host {host}", f"{host}: {'; '.join(errors)}", cure)
    return None
