"""The private network is the default of a new cluster with a public address. The state tells which cluster is new."""

from pathlib import Path

import pytest
import yaml

from tests.engine.project import Project
from tests.engine.test_released import NEWEST
from tests.engine.test_released import stack as stack  # the fixture

pytestmark = pytest.mark.engine

TUNNEL = "in the private network"
PROGRAM = """import metalswarm
host = metalswarm.DockerHost("n1", address="10.77.1.11", bmc="none", ssh={"address": "203.0.113.11"})
metalswarm.SwarmCluster("blue", consul=metalswarm.ConsulCluster("blue", servers=[host]), managers=[host])
"""


@pytest.fixture
def release() -> Path:
    return NEWEST


def test_components_get_it(tmp_path: Path, pulumi_bin: Path) -> None:
    assert TUNNEL in " ".join(Project(tmp_path, pulumi_bin).create(PROGRAM).preview().expect().output.split())


def test_a_released_cluster_that_gets_a_public_address_stays_without_it(stack: Project) -> None:
    file = stack.folder / "inventory/lab.yaml"
    inventory = yaml.safe_load(file.read_text())
    inventory["hosts"]["n5"]["ssh"] = {"address": "203.0.113.15"}
    file.write_text(yaml.safe_dump(inventory))
    shown = stack.preview().expect()
    assert TUNNEL not in " ".join(shown.output.split())
    assert "the cluster's ports are closed to strangers" in " ".join(shown.output.split())
    assert set(shown.changes) <= {"create", "same", "update"}, shown.output


def test_a_released_cluster_refuses_clear_text_to_a_new_public_host(stack: Project) -> None:
    file = stack.folder / "inventory/lab.yaml"
    inventory = yaml.safe_load(file.read_text())
    inventory["hosts"]["n9"] = {"address": "203.0.113.19", "bmc": "none"}
    file.write_text(yaml.safe_dump(inventory))
    file = stack.folder / "Pulumi.dev.yaml"
    settings = yaml.safe_load(file.read_text())
    settings["config"]["metalswarm:fleet"]["pools"]["rented"] = {"cluster": "blue", "hosts": ["n9"]}
    file.write_text(yaml.safe_dump(settings))
    shown = stack.preview()
    assert not shown.ok, shown.output
    assert "the public addresses of n9 is not encrypted" in " ".join(shown.output.split())
    assert "clusters.blue.private_network: false" in " ".join(shown.output.split())
