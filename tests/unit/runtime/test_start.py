"""The provider exports the state beside its imports."""

import threading
from functools import cache

import pytest

from metalswarm.errors import SettingsError
from metalswarm.runtime.command import cli_process, saved_state, selected
from tests.unit.providers.test_imports import loaded


def test_the_export_does_not_wait_for_slow_imports() -> None:
    assert loaded(["metalswarm.providers.server.__main__"], ("grpc", "pulumi", "metalswarm.settings.spec")) == []


def test_the_early_export_is_the_only_one_and_serves_no_other_stack(monkeypatch: pytest.MonkeyPatch) -> None:
    commands, begun = [], threading.Event()

    def ask_pulumi(*arguments: str) -> str:
        commands.append(" ".join(arguments))
        begun.set()
        return '{"deployment": null}'

    monkeypatch.setattr(cli_process, "find_cli", lambda: cli_process.CliProcess("pulumi", ("up", "-s", "acme/prod")))
    monkeypatch.setattr(saved_state, "ask_pulumi", ask_pulumi)
    monkeypatch.setattr(saved_state, "_export", cache(saved_state._export.__wrapped__))
    monkeypatch.setattr(selected.RUN, "stack", "")
    saved_state.read_ahead()
    assert begun.wait(60)
    assert saved_state.read_state("shop/prod") == {"deployment": None}
    with pytest.raises(SettingsError, match="its organisation is unknown"):
        saved_state.read_state("shop/dev")
    assert commands == ["stack export --stack acme/prod"]
