"""Fixtures for tests on the real Pulumi engine."""

import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.engine.project import Project


@pytest.fixture(scope="session", autouse=True)
def same_python(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Make `python3` the Python of the tests. With another one, `tools/ci.sh` would rebuild their environment."""
    script = tmp_path_factory.mktemp("python") / "python3"
    script.write_text(f'#!/bin/sh\nexec {shlex.quote(str(Path(sys.executable).resolve()))} "$@"\n')
    script.chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(script.parent), prepend=":")
        yield


@pytest.fixture
def project(tmp_path: Path, pulumi_bin: Path) -> Project:
    """Give an empty project; call `create` on it."""
    return Project(tmp_path / "project", pulumi_bin)
