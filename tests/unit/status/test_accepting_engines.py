"""What `status` says about engines that accept the certificates of hosts."""

from dataclasses import replace

import pytest

from metalswarm.commands.status.ask_host import Answer, HostAnswers
from metalswarm.commands.status.observe import _ClusterAnswers, _observe_host
from metalswarm.commands.status.report import FleetStatus
from metalswarm.docker.spec import EngineStatus
from metalswarm.settings.spec import EngineRule
from tests.unit.small_fleet import small_fleet

ANSWERS = HostAnswers(Answer("on"), engine=Answer(EngineStatus(True, True, "26.1.5", accepts_hosts=True)))


@pytest.fixture
def host(tmp_path):
    """A Docker host without a cluster."""
    return small_fleet(tmp_path).hosts["n3"]


def status_of(host) -> FleetStatus:
    return FleetStatus({host.name: _observe_host(host, ANSWERS, _ClusterAnswers())})


def test_it_is_a_fault_that_an_update_cures(host) -> None:
    found = status_of(host)
    assert (found.good, found.next_step) == (False, "run `pulumi up --refresh`: it restarts Docker Engine on n3")


def test_a_kept_engine_must_be_managed_again(host) -> None:
    kept, manage = replace(host, engine=EngineRule.KEEP), f"remove `pools.{host.pool}.engine` from the stack file"
    assert status_of(kept).next_step == f"{manage}, then run `pulumi up`"
