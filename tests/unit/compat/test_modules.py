"""Import paths of earlier releases."""

import os
import subprocess
import sys
from importlib import import_module
from pkgutil import iter_modules

import pytest

from metalswarm.compat.modules import MOVED, MOVED_PACKAGES
from metalswarm.runtime.provider.process import process
from tests.engine.project import CHECKOUT


@pytest.mark.parametrize("former", [name for name, present in MOVED.items() if ":" not in present])
def test_a_former_name_is_the_present_module(former: str) -> None:
    assert import_module(f"metalswarm.{former}") is import_module(f"metalswarm.{MOVED[former]}")


def test_functions_that_have_become_methods_keep_their_paths() -> None:
    from metalswarm.providers.process import ctx

    from metalswarm.providers import preview
    from metalswarm.providers.server import runtime

    assert ctx == process.ctx
    assert runtime is process.session
    assert callable(preview.note_line)


def test_the_paths_of_release_0_1_lead_to_moved_modules() -> None:
    program = (
        "from components.settle import settle\nfrom providers.server import runtime\n"
        "print(settle.__module__, type(runtime).__name__)"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["metalswarm.runtime.program.settle", "Session"], done.stderr


def test_an_unknown_module_stays_unknown() -> None:
    with pytest.raises(ModuleNotFoundError):
        import_module("metalswarm.providers.nothing")


@pytest.mark.parametrize("former", MOVED_PACKAGES)
def test_the_modules_of_a_moved_package_are_loaded_once(former):
    package = import_module(f"metalswarm.{MOVED_PACKAGES[former]}")
    assert import_module(f"metalswarm.{former}") is package
    for module in iter_modules(package.__path__):
        assert import_module(f"metalswarm.{former}.{module.name}").__name__ == f"{package.__name__}.{module.name}"
    with pytest.raises(ModuleNotFoundError):
        import_module(f"metalswarm.{former}.nothing")


def test_a_module_that_left_a_moved_package_is_still_imported_from_it():
    program = "from metalswarm.status import volumes; print(volumes.__name__)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["metalswarm.volumes.inspecting.status"], done.stderr


def test_the_command_of_the_first_launcher_starts_the_provider_server():
    command, environment = [sys.executable, "-m", "providers.server"], os.environ | {"METALSWARM_WORKERS": "0"}
    done = subprocess.run(command, cwd=CHECKOUT, env=environment, capture_output=True, text=True, check=False)
    assert "METALSWARM_WORKERS=0: must be a positive number" in done.stderr
