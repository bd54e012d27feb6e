"""The `docker` command, which some systems have in a package of its own."""

from types import SimpleNamespace

import pytest

from metalswarm.docker import package
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.wait import Run


@pytest.mark.parametrize(("status", "installed"), [(0, ["moby-engine"]), (127, ["moby-engine", "docker-cli"])])
def test_the_command_is_installed_where_the_engine_came_without_it(monkeypatch, status, installed):
    asked = []
    ssh = SimpleNamespace(script=lambda text, *, check: SimpleNamespace(rc=status))
    monkeypatch.setattr(
        package, "packages_of", lambda _: SimpleNamespace(ensure=lambda name, *_, **__: asked.append(name))
    )
    ctx = SimpleNamespace(run=Run(), fleet=SimpleNamespace(deadlines=Deadlines()))
    package.ensure_package(ctx, ssh, SimpleNamespace(package="moby-engine", version="*"), started="", before=None)
    assert asked == installed
