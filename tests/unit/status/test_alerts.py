"""Prometheus evaluates the sample alerts of the manual with the metrics of `metalswarm status`."""

import json
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from metalswarm.commands.status.prometheus import format_metrics
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import ServiceStatus, StackStatus
from metalswarm.features.backups.status import ClusterBackups, compare_backups
from metalswarm.model.finding import Cure, Finding
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.inspecting.status import VolumeStatus
from tests.unit.docs.markdown import CHECKOUT
from tools.promtool import promtool

pytestmark = pytest.mark.integration


def with_service(running: int, wanted: int) -> FleetStatus:
    return FleetStatus({}, stacks=(StackStatus("shop", "blue", (ServiceStatus("shop_db", running, wanted),)),))


def with_backups(*hours_ago: int) -> FleetStatus:
    now, volume = 10**6, VolumeStatus("shop_data", "blue", ("n2",), home="n2", copy="a")
    snapshots = tuple(Snapshot(now - hours * 3600, "shop_data", "a", "n1", "") for hours in hours_ago)
    backup = compare_backups(volume, Catalog(snapshots, {"n1": "n1"}), 3600, now, 0, "")
    return FleetStatus({}, volumes=(replace(volume, backup=backup),))


@pytest.mark.parametrize(
    ("found", "alert", "minutes"),
    [
        pytest.param(with_service(0, 1), "ServiceDown", 5, id="service is down"),
        pytest.param(with_service(1, 2), "", 60, id="one task is left"),
        pytest.param(with_service(0, 0), "", 60, id="scaled to zero"),
        pytest.param(with_backups(2), "VolumeBackupOverdue", 15, id="overdue"),
        pytest.param(with_backups(), "VolumeBackupOverdue", 15, id="never saved"),
        pytest.param(with_backups(2, 1), "", 60, id="recent"),
        pytest.param(
            FleetStatus(
                {},
                features=(
                    ClusterBackups("blue", {}, (Finding.fault("repository-full", "repository n1", "full", Cure("")),)),
                ),
            ),
            "BackupRepositoryFaulty",
            15,
            id="full",
        ),
    ],
)
def test_the_right_alert_fires_after_its_delay(tmp_path: Path, found: FleetStatus, alert: str, minutes: int) -> None:
    (rules,) = re.findall(r"^groups:\n(?: .*\n)+", (CHECKOUT / "docs/operations/alerts.md").read_text(), re.MULTILINE)
    (tmp_path / "rules.yml").write_text(rules)
    metrics = format_metrics(found, "dev")
    subprocess.run([promtool(), "check", "metrics"], input=metrics, text=True, check=True)
    samples = [line.rpartition(" ") for line in metrics.splitlines() if not line.startswith("#")]
    firing = 'count by (alertname) (ALERTS{alertstate="firing"})'
    expected = [{"labels": f"{{alertname={json.dumps(alert)}}}", "value": 1}] if alert else []
    test = {
        "interval": "1m",
        "input_series": [{"series": series, "values": f"{value}+0x60"} for series, _, value in samples],
        "promql_expr_test": [
            {"expr": firing, "eval_time": f"{minutes - 1}m", "exp_samples": []},
            {"expr": firing, "eval_time": f"{minutes}m", "exp_samples": expected},
        ],
    }
    (tmp_path / "test.yml").write_text(yaml.safe_dump({"rule_files": ["rules.yml"], "tests": [test]}))
    subprocess.run([promtool(), "test", "rules", "test.yml"], cwd=tmp_path, check=True)
