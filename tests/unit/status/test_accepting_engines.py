"""What `status` says about engines that accept the certificates of hosts."""

from __future__ import annotations

from dataclasses import replace

import pytest

from metalswarm.cli.status import _print
from metalswarm.commands.status.ask_host import Answer, HostAnswers
from metalswarm.commands.status.observe import _ClusterAnswers, _observe_host
from metalswarm.commands.status.report import Check, FleetStatus
from metalswarm.docker.spec import EngineStatus
from metalswarm.settings.spec import EngineRule
from tests.unit.small_fleet import small_fleet

EDIT = "set `docker.refuse_host_certificates: true` in the stack file"
ANSWERS = HostAnswers(Answer("on"), engine=Answer(EngineStatus(True, True, "26.1.5", accepts_hosts=True)))


@pytest.fixture
def host(tmp_path):
    """A Docker host without a cluster."""
    return small_fleet(tmp_path).hosts["n3"]


def status_of(host, *, must_refuse: bool = False) -> FleetStatus:
    return FleetStatus({host.name: _observe_host(host, ANSWERS, _ClusterAnswers(), must_refuse=must_refuse)})


def test_it_is_a_warning_with_the_edit_as_the_next_step(host, capsys) -> None:
    found = status_of(host)
    assert found.good
    assert found.to_dict()["hosts"]["n3"]["engine"]["next_step"] == EDIT
    _print(found)
    assert capsys.readouterr().out.splitlines()[-2:] == [
        "warning: n3: Docker Engine accepts the certificates of other hosts, which gives each of them root access",
        f"next: {EDIT}, then run `pulumi up`",
    ]


def test_a_fault_comes_first_and_the_warning_still_names_the_edit(host, capsys) -> None:
    found = FleetStatus({"n3": replace(status_of(host).hosts["n3"], consul=Check("stopped", False))})
    assert "starts Consul" in found.next_step
    _print(found)
    assert f"root access; {EDIT}" in capsys.readouterr().out


def test_after_the_edit_it_is_a_fault(host) -> None:
    found = status_of(host, must_refuse=True)
    assert (found.good, found.next_step) == (False, "run `pulumi up --refresh`: it restarts Docker Engine on n3")


def test_a_kept_engine_must_be_managed_again(host) -> None:
    kept, manage = replace(host, engine=EngineRule.KEEP), f"remove `pools.{host.pool}.engine` from the stack file"
    assert status_of(kept).next_step == f"{manage}, {EDIT}, then run `pulumi up`"
    assert status_of(kept, must_refuse=True).next_step == f"{manage}, then run `pulumi up`"
