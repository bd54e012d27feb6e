"""Hosts that do not answer a census."""

from types import SimpleNamespace

from metalswarm.errors import HostError, HostFault
from metalswarm.volumes.stock import census
from metalswarm.volumes.stock.census_spec import UNREACHABLE
from metalswarm.wait import Run


def test_a_spare_that_is_off_raises_no_alarm_but_stays_unknown(monkeypatch):
    def time_out(*_):
        raise HostError("no answer", fault=HostFault.UNREACHABLE)

    monkeypatch.setattr(census, "off_limits", lambda *_: "")
    monkeypatch.setattr(census, "read_stock", time_out)
    lines = []
    ctx = SimpleNamespace(run=Run(progress=lines.append), access=str)
    assert census.take_census(ctx, ["n1", "n2"], newcomers=["n2"]).silent == {"n1": UNREACHABLE, "n2": UNREACHABLE}
    assert sorted(lines) == [
        "n1: cannot list its volumes (no answer)",
        "n2: has yet to join, and does not answer so far",
    ]
