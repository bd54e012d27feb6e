"""A provider process in a project of its own, with the metal's acts replaced where real machines would be needed."""

import json
from collections.abc import Callable
from contextlib import nullcontext
from importlib import import_module
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock, create_autospec

import pytest

from metalswarm.cluster.rollout_state.disrupt import at_once
from metalswarm.features.host import change_features, remove_features
from metalswarm.machine.lifecycle import find_end
from metalswarm.rollout.system import change_system
from metalswarm.runtime.command import cli_process
from metalswarm.runtime.provider.process import process
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import Fleet
from metalswarm.volumes.updating.update import ClusterVolumes
from tests.unit.small_fleet import document, small_fleet

Act = Callable[..., MagicMock]
# Shared, because the mock of a class takes longer to create than most of these tests take to run.
_VOLUMES = create_autospec(ClusterVolumes)


class Told:
    """The warnings of a provider process, and its lines of progress."""

    def __init__(self) -> None:
        self.warnings: list[str] = []
        self.lines: list[str] = []

    def tell(self, urn: str | None, line: str) -> bool:
        self.lines.append(line)
        return True

    def warn(self, urn: str | None, line: str) -> bool:
        self.warnings.append(line)
        return True


@pytest.fixture
def told(monkeypatch: pytest.MonkeyPatch) -> Told:
    told = Told()
    monkeypatch.setattr(process.session, "_warner", told.warn)
    monkeypatch.setattr(process.session, "_teller", told.tell)
    return told


@pytest.fixture
def begin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, told: Told) -> Callable[..., Fleet]:
    """Begin a new provider process on a fleet; again for the next run of the engine."""

    # The waves have tests of their own; here every act may disrupt its host at once.
    monkeypatch.setattr("metalswarm.rollout.rolling.rolling", lambda ctx, host, access, layer: nullcontext(at_once))
    monkeypatch.setattr("metalswarm.rollout.system.change_system", create_autospec(change_system, return_value=[]))
    monkeypatch.setattr("metalswarm.features.host.change_features", create_autospec(change_features))
    monkeypatch.setattr("metalswarm.features.host.remove_features", create_autospec(remove_features))
    monkeypatch.setattr("metalswarm.features.closed_ports.members.Members.admit_changed", lambda *_: None)
    monkeypatch.setattr("metalswarm.machine.lifecycle.find_end", create_autospec(find_end, return_value=""))
    monkeypatch.setattr("metalswarm.machine.observe.is_off", lambda ctx, bmc: False)
    monkeypatch.setattr("metalswarm.volumes.updating.update.ClusterVolumes", _VOLUMES)
    _VOLUMES.reset_mock()

    def begin(wanted: dict[str, Any] | None = None, **facts: dict[str, Any]) -> Fleet:
        monkeypatch.chdir(tmp_path)
        monkeypatch.setattr(cli_process, "find_cli", lambda: cli_process.CliProcess("pulumi", ("destroy",)))
        last, session = process.unsaved._file, process.session
        if last is not None and not last.closed:
            Path(last.name).unlink(missing_ok=True)  # the engine has saved the state of the run before
        monkeypatch.setattr(process, "__dict__", {})
        process.__init__(session)
        monkeypatch.setattr("metalswarm.providers.resource.prepare_destroy", lambda owner: None)
        wanted = wanted or document()
        fleet = small_fleet(tmp_path, wanted, **facts)
        # Without keys, no test can contact a host by mistake.
        monkeypatch.setattr(Credentials, "check", lambda self, names: None)
        process.configure({"metalswarm:fleet": json.dumps(wanted), "metalswarm:seed": "QUJD" * 10 + "QUI="})
        return fleet

    return begin


@pytest.fixture
def fleet(begin: Callable[..., Fleet]) -> Fleet:
    return begin()


@pytest.fixture
def act(monkeypatch: pytest.MonkeyPatch) -> Act:
    """Replace one act of `metal`; calls that its real signature would refuse are refused."""

    real: dict[str, Any] = {}

    def replace(path: str, result: Any = None) -> MagicMock:
        module, _, name = path.rpartition(".")
        spy: MagicMock = create_autospec(real.setdefault(path, getattr(import_module(module), name)))
        if isinstance(result, Exception):
            spy.side_effect = result
        else:
            spy.return_value = result
        monkeypatch.setattr(import_module(module), name, spy)
        return spy

    return replace
