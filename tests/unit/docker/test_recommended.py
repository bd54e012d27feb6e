"""Packages that come before a new engine. The kernel's files are in a directory."""

from types import SimpleNamespace

import pytest

from metalswarm.docker import package
from metalswarm.wait import Run
from tests.unit.host.replay import Replay

BOTH = ("ca-certificates", "apparmor")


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


@pytest.mark.parametrize(("enabled", "installed"), [("Y", BOTH), ("N", BOTH[:1]), ("", BOTH[:1])])
def test_apparmor_is_installed_only_if_the_kernel_has_it_enabled(tmp_path, monkeypatch, enabled, installed):
    assert ensure(tmp_path, monkeypatch, enabled=enabled) == (installed, [])


def test_a_package_that_no_source_offers_is_named(tmp_path, monkeypatch):
    installed, told = ensure(tmp_path, monkeypatch, enabled="Y", present=BOTH[:1], offered=())
    assert not installed
    assert told == ["n1: warning: no package source has apparmor, so containers run without an AppArmor profile"]
