"""Jobs on this workstation, run for real."""

import threading
from pathlib import Path

import pytest

from metalswarm.context import Context
from metalswarm.errors import Cancelled, HostError, HostFault
from metalswarm.host.job import Job, run_local_job
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet
from tests.waiting import gone, wait_for


@pytest.fixture
def ctx(tmp_path: Path) -> Context:
    return Context.open(small_fleet(tmp_path), Credentials.from_config({}, {}), Run())


def test_it_has_its_input_and_variables_and_none_of_the_stacks_secrets(ctx, tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("METALSWARM_SEED", "secret")
    out = tmp_path / "out"
    script = f'cat >{out}\necho " $METALSWARM_HOST ${{METALSWARM_SEED:-none}}" >>{out}'
    run_local_job(ctx, "n1", Job("probe", script, 60, stdin="token", variables={"METALSWARM_HOST": "n1"}))
    assert out.read_text() == "token n1 none\n"


@pytest.mark.parametrize(
    ("script", "deadline", "fault", "tried", "seen"),
    [("echo a\nfalse\necho b", 60, HostFault.COMMAND, "false", "exit-code, status 1; last lines:\n    a"),
     ("echo a\nsleep 60 &\nwait", 1, HostFault.TIMEOUT, "wait", "timeout, status 0; last lines:\n    a")],
)  # fmt: skip
def test_a_failure_shows_the_command_and_the_last_lines(ctx, script, deadline, fault, tried, seen) -> None:
    with pytest.raises(HostError) as caught:
        run_local_job(ctx, "n1", Job("probe", script, deadline))
    assert (caught.value.fault, caught.value.host, caught.value.seen) == (fault, "n1", seen)
    assert caught.value.tried == (tried,)


def test_a_cancelled_run_ends_it_with_its_children(ctx, tmp_path) -> None:
    pid = tmp_path / "pid"

    def cancel() -> None:
        wait_for("the child runs", lambda: pid.exists() and bool(pid.read_text()))
        ctx.run.cancel.set()

    threading.Thread(target=cancel).start()
    with pytest.raises(Cancelled):
        run_local_job(ctx, "n1", Job("probe", f"sleep 600 &\necho $! >{pid}\nwait", 60))
    wait_for("the child has ended", lambda: gone(pid))
