"""Metrics of `metalswarm status --prometheus`."""

import re
from dataclasses import replace

from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import NOT_ASKED, HostStatus
from metalswarm.commands.status.prometheus import format_metrics
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import ServiceStatus, StackStatus
from tests.unit.docs.markdown import CHECKOUT

N1 = HostStatus("n1", "10.0.0.1", "swarm", "blue", Check("off", False), *[NOT_ASKED] * 5, hardware=Check("unknown"))
FOUND = FleetStatus({"n1": N1}, stacks=(StackStatus("shop", "blue", (ServiceStatus("shop_web", 2, 3, restarts=4),)),))


def samples(found: FleetStatus, stack: str = "dev") -> list[str]:
    return [line for line in format_metrics(found, stack).splitlines() if not line.startswith("#")]


def test_hosts_and_services_have_a_sample_for_each_known_value() -> None:
    host, service = 'stack="dev",host="n1",cluster="blue"', 'stack="dev",cluster="blue",service="shop_web"'
    assert samples(FOUND) == [
        'metalswarm_good{stack="dev"} 0',
        'metalswarm_updating{stack="dev"} 0',
        f"metalswarm_host_good{{{host}}} 0",
        f"metalswarm_host_on_hold{{{host}}} 0",
        f'metalswarm_host_check_good{{{host},check="power"}} 0',
        f'metalswarm_host_hardware_health{{{host},state="ok"}} 0',
        f'metalswarm_host_hardware_health{{{host},state="warning"}} 0',
        f'metalswarm_host_hardware_health{{{host},state="critical"}} 0',
        f'metalswarm_host_hardware_health{{{host},state="unknown"}} 1',
        f"metalswarm_service_tasks_running{{{service}}} 2",
        f"metalswarm_service_tasks_desired{{{service}}} 3",
        f"metalswarm_service_recent_restarts{{{service}}} 4",
    ]


def test_a_host_without_sensors_has_no_health_metric() -> None:
    assert "hardware" not in format_metrics(FleetStatus({"n1": replace(N1, hardware=NOT_ASKED)}), "dev")


def test_label_values_are_escaped() -> None:
    assert samples(FleetStatus({}), 'a"b\\c\n')[0] == r'metalswarm_good{stack="a\"b\\c\n"} 1'


def test_the_guide_uses_only_metrics_of_the_reference() -> None:
    guide, reference = (CHECKOUT / "docs" / page for page in ("operations/alerts.md", "reference/metrics.md"))
    used, listed = ({*re.findall(r"metalswarm_\w+", page.read_text())} for page in (guide, reference))
    assert used
    assert used <= listed
