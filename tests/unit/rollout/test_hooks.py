import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.cluster.hooks import fingerprint
from metalswarm.context import Context
from metalswarm.host.job import Job
from metalswarm.rollout import hooks
from metalswarm.rollout.hooks import end_hook
from metalswarm.rollout.plan import choose_command, drained_hooks
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import HookSpec, Moment
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet

NTP = HookSpec(Moment.READY, "install", update="restart", delete="remove", stdin="token")
RAN = fingerprint(NTP)


@pytest.mark.parametrize(
    ("changes", "ran", "command"),
    [({}, "", "install"),
     ({}, RAN, ""),
     ({"run": "install more"}, RAN, "restart"),
     ({"run": "install more", "update": ""}, RAN, "install more"),
     ({"stdin": "token-2"}, RAN, "restart"),
     ({"delete": "purge", "deadline": 9.0, "drain": True}, RAN, "")],
)  # fmt: skip
def test_a_system_runs_each_version_of_a_hook_once(changes, ran, command) -> None:
    assert choose_command(replace(NTP, **changes), ran) == command


@pytest.mark.parametrize(("moment", "leaves"), [(Moment.LEAVE, False), (Moment.READY, True)])
def test_a_hook_that_has_nothing_to_run_contacts_nothing(tmp_path, moment, leaves) -> None:
    """Removed alone, a command for leaving does not run. A test that a system has passed stays valid in it."""
    ctx = Context.open(small_fleet(tmp_path), Credentials.from_config({}, {}), Run())
    end_hook(ctx, Access("n1", "10.0.0.1"), "test", HookSpec(moment, "false"), leaves=leaves)


class Disk:
    """SSH session whose host has its files on this machine."""

    def read(self, path: str) -> bytes | None:
        return Path(path).read_bytes() if Path(path).exists() else None

    def remove(self, path: str) -> None:
        Path(path).unlink(missing_ok=True)


def test_a_run_after_a_killed_one_does_not_repeat_the_last_command(tmp_path, monkeypatch) -> None:
    ctx = Context.open(small_fleet(tmp_path), Credentials.from_config({}, {}), Run())
    log, record = tmp_path / "log", tmp_path / "agent"
    record.write_text(RAN)

    def run_and_die(ctx: Context, access: Access, job: Job) -> None:
        subprocess.run(["/bin/sh", "-ec", job.script], check=True)
        raise KeyboardInterrupt

    monkeypatch.setattr(hooks, "RECORDS", str(tmp_path))
    monkeypatch.setattr(hooks, "_connect", lambda ctx, access: Disk())
    monkeypatch.setattr(hooks, "run_job", run_and_die)
    agent = HookSpec(Moment.READY, "install", delete=f"echo removed >>{log}")
    with pytest.raises(KeyboardInterrupt):
        end_hook(ctx, Access("n1", "10.0.0.1"), "agent", agent, leaves=False)
    end_hook(ctx, Access("n1", "10.0.0.1"), "agent", agent, leaves=False)
    assert log.read_text() == "removed\n"


def test_one_drain_has_all_due_hooks_up_to_the_last_that_needs_it() -> None:
    drains = replace(NTP, drain=True)
    wanted = {"agent": replace(drains, moment=Moment.JOIN), "apt": NTP, "kernel": drains, "motd": NTP}
    assert drained_hooks(wanted, {}, [Moment.READY]) == ["apt", "kernel"]
    assert drained_hooks(wanted, {"apt": RAN}, [Moment.READY, Moment.JOIN]) == ["kernel", "motd", "agent"]
    assert drained_hooks(wanted, {"kernel": RAN}, [Moment.READY]) == []
