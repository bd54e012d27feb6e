"""Settings and fixtures that all tests share."""

import gc
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

# Containers often forbid bytecode. Each worker and each `pulumi up` would then compile every module again.
sys.dont_write_bytecode = False
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# The default looks for garbage after every 700 objects.
gc.set_threshold(50_000)


def pytest_configure() -> None:
    """Load Hypothesis without a deadline per example, which a busy machine would miss."""
    from hypothesis import settings

    settings.register_profile("metalswarm", deadline=None)
    settings.load_profile("metalswarm")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Look for no garbage while tests are collected, and never among them: that is a quarter of the time."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.fixture(autouse=True)
def no_earlier_secrets() -> None:
    """Forget the secrets of other tests, as a new process would."""
    from metalswarm import masking

    masking._known = masking._Known()


@pytest.fixture(scope="session")
def pulumi_bin() -> Path:
    """Give the path of the Pulumi CLI, which the first run on a machine may have to build."""
    from tools.pulumi import pulumi

    return pulumi()


@pytest.fixture(scope="session")
def compose_bin() -> Iterator[Path]:
    """Give the path of Docker Compose. On a machine without it, Debian's build is unpacked and added to PATH."""
    from lab.install import docker_compose
    from lab.spec import LabSpec
    from metalswarm.compose.projects.program import find_compose
    from metalswarm.wait import Run

    with pytest.MonkeyPatch.context() as patch:
        if find_compose() is None:
            patch.setenv("PATH", str(docker_compose(LabSpec.cache, Run()).parent), prepend=":")
            find_compose.cache_clear()
        found = find_compose()
        assert found is not None
        yield Path(found)
