"""A restore of the swarm while no manager reports a leader."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path

import pytest

from metalswarm.commands.cluster_backup import recover
from metalswarm.commands.cluster_backup.plan import Voter
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.small_fleet import document, small_fleet


class Begun(Exception):
    """The restore has got as far as its host."""


@pytest.mark.parametrize(
    ("answers", "power", "ends_with"),
    [(False, "", PlanRefused), (False, "on", PlanRefused), (False, "off", Begun), (True, "", Begun)],
)
def test_a_restore_is_refused_while_an_unreachable_manager_may_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, answers: bool, power: str, ends_with: type[Exception]
) -> None:
    def connect(*_: object, **__: object) -> None:
        raise Begun

    wanted = document()
    wanted["pools"]["core"]["hosts"] = wanted["clusters"]["blue"]["managers"] = ["n1", "n2", "n5"]
    monkeypatch.setattr(SshPool, "connect", connect)
    monkeypatch.setattr(recover, "open_backup", lambda *_, **__: b"")
    monkeypatch.setattr(recover, "_key_file", lambda _: b"")
    monkeypatch.setattr(recover.ReachableManagers, "open", lambda *_: nullcontext())
    monkeypatch.setattr(recover, "_voter", lambda ctx, cluster, name: Voter(name, True, True, answers, power))
    fleet = small_fleet(tmp_path, wanted)
    with Context.open(fleet, Credentials.from_config({}, {}), Run()) as ctx, pytest.raises(ends_with):
        recover.restore_swarm(ctx, "blue", "n1", b"")
