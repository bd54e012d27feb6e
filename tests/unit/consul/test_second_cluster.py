"""A client that becomes the only server must not start a second cluster beside its former one."""

from dataclasses import replace

import pytest

from metalswarm.consul import join
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import LocalFiles
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.unit.small_fleet import document, small_fleet


class Bootstrap(Exception):
    pass


@pytest.mark.parametrize(
    ("known", "override", "facts", "result"),
    [
        (True, [], {}, PlanRefused),
        (True, [], {"hold": "RMA"}, PlanRefused),
        (True, [], {"lost": True}, Bootstrap),
        (True, ["last"], {}, Bootstrap),
        (False, [], {}, Bootstrap),
    ],
)
def test_the_former_server_does_not_answer(tmp_path, monkeypatch, known, override, facts, result):
    def write_config(ssh, installed, *, birth):
        assert birth
        raise Bootstrap

    wanted = document()
    wanted["clusters"]["blue"] |= {"managers": ["n2"], "override": override, "manager": {"driver": "none"}}
    wanted["pools"] = {"core": {**wanted["pools"]["core"], "hosts": ["n1", "n2"]}}
    ctx = Context.open(small_fleet(tmp_path, wanted, n1=facts), Credentials.from_config({}, {}), Run())
    monkeypatch.setattr("metalswarm.consul.state._formed", lambda ctx, spec, host: None)
    monkeypatch.setattr(join, "observe_files", lambda ssh: LocalFiles(False, True, False, False, None))
    monkeypatch.setattr(join, "write_config", write_config)
    spec = replace(MemberSpec.of(ctx.fleet, "n2"), known=known)
    with pytest.raises(result):
        join._Ensuring(ctx, spec, None, None, None, None, rotated=False).server()
