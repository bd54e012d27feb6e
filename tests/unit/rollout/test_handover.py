"""The stop of a leader's engine until another manager leads."""

from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from metalswarm.rollout import handover
from metalswarm.wait import Run

NEEDED_BY = {
    "docker.socket": "docker.service",
    "docker.service": "app.service idle.service",
    "app.service": "log.service",
}


@pytest.mark.parametrize("later", [False, True])
def test_units_that_stop_with_the_engine_start_with_it(monkeypatch, later) -> None:
    commands: list[list[str]] = []

    def run(command, **_):
        commands.append(command)
        return SimpleNamespace(rc=0, stdout="\n".join(NEEDED_BY.get(word, "") for word in command))

    def observe(_, *names):
        return {name: SimpleNamespace(up=name != "idle.service") for name in names}

    monkeypatch.setattr(handover, "observe_units", observe)
    for name in ("stop", "wait_until", "may_restart"):
        monkeypatch.setattr(handover, name, MagicMock())
    health, ctx = MagicMock(), MagicMock(run=Run())
    ctx.fleet.deadlines.engine = ctx.fleet.deadlines.swarm = 1
    health.ssh().run = run
    start = handover.hand_over(ctx, health, MagicMock(managers=("a", "b", "c")), leave_stopped=later)
    (timer,) = (command for command in commands if command[0] == "systemd-run")
    assert timer[-3:] == ["docker.service", "app.service", "log.service"]
    if later:
        assert commands[-1] == timer
        start()
        assert commands.pop() == ["systemctl", "stop", "metalswarm-engine-start.timer"]
    engine = ["docker.socket", "docker.service"] if later else []
    assert commands[-1] == ["systemctl", "start", "--no-block", "--", *engine, "app.service", "log.service"]


def test_the_timer_stays_if_the_start_is_refused() -> None:
    ssh = MagicMock()
    ssh.run.return_value.rc = 1
    handover._resume(MagicMock(run=Run()), ssh, [])
    assert [call.args[0][1] for call in ssh.run.call_args_list] == ["start"]
