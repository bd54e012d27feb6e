"""Packages that come before a new engine. The kernel's files are in a directory."""

from types import SimpleNamespace

import pytest

from metalswarm.docker import package
from metalswarm.errors import HostError
from metalswarm.wait import Run
from tests.unit.host.replay import Replay

BOTH = ("apparmor", "ca-certificates")


def ensure(folder, monkeypatch, *, enabled, present=(), offered=BOTH):
    """Return the installed packages and the progress."""
    if enabled:
        (folder / "kernel/security/apparmor").mkdir(parents=True)
        (folder / "module/apparmor/parameters").mkdir(parents=True)
        (folder / "module/apparmor/parameters/enabled").write_text(f"{enabled}\n")
    monkeypatch.setattr(package, "_HAS_APPARMOR", package._HAS_APPARMOR.replace("/sys/", f"{folder}/"))
    installed, told = [], []
    apt = SimpleNamespace(
        installed=lambda name: name in present,
        available=lambda name, _: name in offered,
        ensure=lambda name, *_, pin: installed.append(name),
    )
    package.ensure_recommended(Replay(folder).ssh, apt, Run(progress=told.append).deadline(60))
    return tuple(installed), told


@pytest.mark.parametrize(("enabled", "installed"), [("Y", BOTH), ("N", BOTH[1:]), ("", BOTH[1:])])
def test_apparmor_is_installed_only_if_the_kernel_has_it_enabled(tmp_path, monkeypatch, enabled, installed):
    assert ensure(tmp_path, monkeypatch, enabled=enabled) == (installed, [])


def test_containers_do_not_run_unconfined_because_a_mirror_lacks_apparmor(tmp_path, monkeypatch):
    with pytest.raises(HostError, match="no package source has apparmor") as refused:
        ensure(tmp_path, monkeypatch, enabled="Y", offered=BOTH[1:])
    assert "apparmor=0" in refused.value.next_step


def test_a_kernel_without_apparmor_needs_neither_package(tmp_path, monkeypatch):
    assert ensure(tmp_path, monkeypatch, enabled="N", offered=()) == ((), [])
