import subprocess
from types import SimpleNamespace

from metalswarm.cli import watch
from metalswarm.local.local_processes import identity_of, is_running
from metalswarm.runtime.command.cli_process import CliProcess
from metalswarm.runtime.provider import presence
from metalswarm.settings.data_folder import DataFolder
from metalswarm.wait import Run
from tests.waiting import wait_for


def test_the_watch_outlasts_the_program_and_ends_with_pulumi(tmp_path, monkeypatch):
    data = DataFolder.of(tmp_path, "shop/dev")
    fleet = SimpleNamespace(data=lambda _: data, owner="shop/dev", clusters={}, hosts={})
    monkeypatch.setattr(watch, "open_stack", lambda _: (fleet, None))
    monkeypatch.setattr(watch, "project_folder", lambda: tmp_path)
    monkeypatch.setattr(watch, "begin_run", Run)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as pulumi:
        cli, identity = CliProcess("pulumi", ["up"], pid=pulumi.pid), identity_of(pulumi.pid)
        assert not is_running(f"{pulumi.pid} 1.0"), "another process with the same ID"
        monkeypatch.setattr(presence, "find_cli", lambda: cli)
        provider = presence.Presence(SimpleNamespace(at_exit=lambda *_, **__: None))
        provider.announce(data.lock)

        def end_pulumi():
            pulumi.stdin.close()
            wait_for("it has ended", lambda: not is_running(identity))

        events = [data.lock.unlink, provider._held.close, end_pulumi]
        monkeypatch.setattr(Run, "pause", lambda _, seconds, **__: seconds == watch._SECONDS and events.pop(0)())
        assert watch.watch_update("dev")
        assert not events
