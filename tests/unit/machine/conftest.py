"""A site whose only machine is in memory."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from metalswarm.context import Context
from metalswarm.machine import boot, lifecycle, power, reports
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.spec import Fleet, ReadyFloors
from metalswarm.stored.host_records import HostRecords
from metalswarm.wait import Run
from tests.unit.machine.machine import OWNER, Machine, Pools


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Machine:
    machine = Machine()
    for module in (boot, lifecycle, power, reports):
        monkeypatch.setattr(module, "observe_marker", lambda ctx, access, **_: machine.shows())
    return machine


@pytest.fixture
def ctx(machine: Machine) -> Iterator[Context]:
    fleet = Fleet(
        OWNER, {}, {}, Limits(), Deadlines(boot=0.1, probe=0.1), ReadyFloors(), DockerSpec(), None, unmanaged={}
    )
    pools = Pools(machine)
    yield Context(fleet, Credentials.from_config({}, {}), Run(), pools)
    pools.close()


@pytest.fixture
def records(tmp_path: Path) -> HostRecords:
    return HostRecords(tmp_path)
