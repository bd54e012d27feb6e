"""The first start of `examples/postgres` is interrupted, on Debian 12 with its Docker Engine 20.10."""

from pathlib import Path

import pytest

from lab.spec import System
from tests.lab.advice import Person
from tests.lab.labs import small_lab
from tests.lab.replicated.faults import power_cut
from tests.lab.replicated.situations import await_creator
from tests.lab.replicated.small_site import SmallSite
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("examples/postgres", "metalswarm/deployment/documents.py")


@pytest.mark.parametrize(
    ("file", "returns_late"),
    [
        pytest.param("postmaster.opts", False, id="unfinished"),
        pytest.param("first-identifier", True, id="superseded", marks=pytest.mark.job("superseded")),
    ],
)
def test_a_power_cut_while_the_database_is_created(pulumi_bin: Path, file: str, returns_late: bool) -> None:
    """:param returns_late: the host stays off until the others have created a database of their own."""
    with small_lab(hosts=3, system=System.DEBIAN_12) as lab:
        site = SmallSite(LabStack(lab.spec.directory / "stack", pulumi_bin, lab))
        site.describe()
        site.stack.fleet["ready"]["os"] = ["debian-12"]
        site.stack.fleet["docker"]["version"] = "20.10.*"
        site.edit("postgres/compose.yaml", "check-proxy],", "check-proxy], start_interval: 2s,")
        update = RunningUp(site.stack)
        try:
            with power_cut(creator := await_creator(site, file)):
                if returns_late:
                    site.await_other_primary(creator.name)
            assert update.ends_within(900), "".join(update.output)
        finally:
            update.end()
        assert site.stack.docker("/version")["Version"].startswith("20.10.")
        Person(site.stack).cure("pulumi up --yes", steps=0)  # the first one may have lost its host
        with site.written_to() as writes:
            site.await_whole()
            writes.await_more()
        assert writes.acknowledged.keys() <= site.notes()
