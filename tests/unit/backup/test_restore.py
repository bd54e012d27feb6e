"""The guards against a restore that would create a second swarm."""

from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from metalswarm.commands.cluster_backup import recover
from metalswarm.commands.cluster_backup.plan import Voter
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.model.labels import NAMESPACE, OWNER_LABEL
from metalswarm.model.service import Service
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


def entry(stack: str, owner: str = "metalswarm/dev") -> dict:
    return {"Spec": {"Name": f"{stack}_thing", "Labels": {NAMESPACE: stack, OWNER_LABEL: owner}}}


@pytest.mark.parametrize(
    ("https", "contents", "is_accepted"),
    [
        (False, {}, True),
        (True, {"services": [entry("https")], "secrets": [entry("https")]}, True),
        (False, {"services": [entry("https")]}, False),
        (True, {"services": [entry("https", owner="")]}, False),
        (True, {"services": [entry("https"), entry("shop")]}, False),
        (True, {"secrets": [entry("shop")]}, False),
        (True, {"configs": [entry("shop")]}, False),
    ],
)
def test_a_restore_replaces_a_new_swarm_that_has_only_its_proxy(tmp_path, monkeypatch, https, contents, is_accepted):
    wanted = document()
    wanted["clusters"]["blue"] |= {"https": {"email": "ops@shop.test"}} if https else {}
    lists = {kind: contents.get(kind, []).copy for kind in ("secrets", "configs")}
    lists["services"] = lambda: [Service("1", one["Spec"]) for one in contents.get("services", [])]
    view = SimpleNamespace(swarm="new", nodes=[SimpleNamespace(is_of="n1".__eq__)])
    manager = nullcontext((SimpleNamespace(host="n1", **lists), view))
    monkeypatch.setattr(recover.ReachableManagers, "open", lambda *_: manager)
    with (
        Context.open(small_fleet(tmp_path, wanted), Credentials.from_config({}, {}), Run()) as ctx,
        nullcontext() if is_accepted else pytest.raises(PlanRefused, match="second swarm"),
    ):
        recover.refuse_living_swarm(ctx, "blue", "n1")
