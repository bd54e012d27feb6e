"""The reference of metrics, from the output of `metalswarm status --prometheus` for a stack that has all of them."""

import re
from datetime import UTC, datetime
from unittest.mock import Mock

from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import NOT_ASKED, HostStatus
from metalswarm.commands.status.prometheus import format_metrics
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import ServiceStatus, StackStatus
from metalswarm.features.notify.status import NotifyStatus
from metalswarm.features.schedules.status import ClusterJobs, JobStatus
from metalswarm.volumes.inspecting.status import BackupStatus, VolumeStatus

_HEAD = """\
# Metrics

<!-- `make docs` writes this page from the output of `metalswarm status --prometheus`. -->

Each metric is a gauge with the label `stack`. [Alert with Prometheus](../operations/alerts.md) shows how to use them.

| metric | other labels | meaning |
|---|---|---|
"""


def metrics_reference() -> str:
    printed, lines = format_metrics(_status_with_all_metrics(), "dev"), []
    for name, meaning, first_sample in re.findall(r"^# HELP (\w+) (.*)\n# TYPE .*\n(.*)", printed, re.MULTILINE):
        labels = ", ".join(f"`{label}`" for label in re.findall(r'(\w+)="', first_sample) if label != "stack")
        lines.append(f"| `{name}` | {labels or '-'} | {meaning} |\n")
    states = ", ".join(f"`{state}`" for state in re.findall(r'state="(\w+)"', printed))
    return f"{_HEAD}{''.join(lines)}\nThe label `state` is one of {states}.\n"


def _status_with_all_metrics() -> FleetStatus:
    checks = (Check("off", False), *[NOT_ASKED] * 5)
    expiry = Mock(layer="engine", end=datetime.now(UTC))
    host = HostStatus("n1", "10.0.0.1", "swarm", "blue", *checks, hardware=Check("unknown"), expiries=(expiry,))
    jobs = ClusterJobs("blue", "n1", (JobStatus("shop_report", "0 3 * * *", False, 1, "", ""),))
    return FleetStatus(
        {"n1": host},
        stacks=(StackStatus("shop", "blue", (ServiceStatus("shop_web", 2, 3, restarts=4),)),),
        volumes=(VolumeStatus("shop_data", "blue", ("n1",), backup=BackupStatus(age=60)),),
        features=(jobs, NotifyStatus("blue", "ops")),
    )
