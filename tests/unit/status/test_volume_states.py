"""Volumes in `metalswarm status`."""

from dataclasses import replace

import pytest

from metalswarm.cli.status import _print
from metalswarm.commands.status.report import FleetStatus
from metalswarm.compose.services.volumes import Consumer
from metalswarm.model.constraints import with_volumes
from metalswarm.model.volume import Binding
from metalswarm.settings.sections.limits import Limits
from metalswarm.volumes.decisions.doubts import Doubt
from metalswarm.volumes.decisions.locate import Evidence, locate
from metalswarm.volumes.inspecting.review import Review
from metalswarm.volumes.inspecting.status import compare_volumes
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.spec import Group
from tests.docker_entries import plain_service
from tests.unit.volumes.census_text import census_of

DB = Consumer("db", volumes=("data",), written=("data",))
BOUND = Binding("n1", copy="b")


@pytest.mark.parametrize(
    ("binding", "constrained", "copies", "row", "good"),
    [
        (BOUND, True, "data:ab stale:a", "n1 db bound n2", True),
        (BOUND, True, "data:ab silent", "n1 db bound -", True),
        (BOUND, True, "data:ab absent", "n1 db bound -", True),
        (Binding("n1", stale=("n2",)), True, "data stale", "n1 db bound n2", True),
        (BOUND, True, "silent stale:a", "n1 db unknown n2", True),
        (replace(BOUND, target="n2"), True, "data:ab incoming", "n1 db moving n2", False),
        (BOUND, True, "stale:ab absent", "n1 db missing n1", False),
        (BOUND, True, "absent absent", "n1 db missing -", False),
        (BOUND, True, "data:ab data", "n1, n2 db diverged -", False),
        (BOUND, True, "data absent", "n1 db missing -", False),
        (BOUND, False, "data:ab absent", "n1 db not bound yet -", False),
        (None, False, "data absent", "n1 db not bound yet -", False),
    ],
)
def test_a_volume_is_shown_with_its_host_and_stale_copies(binding, constrained, copies, row, good, capsys):
    db = plain_service("1", "db", 1, *with_volumes((), ["data"] if constrained else []))
    seen = SwarmVolumes([db], bindings={"data": binding} if binding else {}, consumers=[DB])
    census = census_of(copies)
    answer = {"data": locate(Evidence("data", binding, ("n1", "n2")), census, Limits())}
    answers = ({}, answer) if isinstance(answer["data"], Doubt) else (answer, {})
    now = Review(seen, census, [Group(("data",), (DB,))], *answers)
    found = FleetStatus({}, volumes=tuple(compare_volumes("blue", now)))
    _print(found)
    assert f"data blue {row}" in " ".join(capsys.readouterr().out.split())
    assert found.good is good
