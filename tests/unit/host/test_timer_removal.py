"""Removal of a timer that fires while it is being removed."""

from types import SimpleNamespace

import pytest

from metalswarm.host import service
from metalswarm.wait import Run


@pytest.mark.parametrize("names", [("job.timer", "job.service"), ("job.service", "job.timer")])
def test_a_run_that_starts_at_the_last_moment_is_stopped_too(monkeypatch, names):
    active = {"job.timer": "active", "job.service": "inactive"}

    def observe(_ssh, *units):
        return {unit: service.UnitState("loaded", active[unit], "", True, 0, False, False) for unit in units}

    def stop(_ssh, unit, **_):
        if unit == "job.timer":
            active["job.service"] = "activating"
        active[unit] = "inactive"

    monkeypatch.setattr(service, "observe_units", observe)
    monkeypatch.setattr(service, "stop", stop)
    monkeypatch.setattr(service, "_REMOVE", SimpleNamespace(run=lambda *_: "removed"))
    assert service.remove_unit(None, *names, deadline=Run().deadline(10))
    assert set(active.values()) == {"inactive"}
