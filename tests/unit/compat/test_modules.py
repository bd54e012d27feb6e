"""Import paths of earlier releases."""

import subprocess
import sys
from importlib import import_module

import pytest

from metalswarm.compat.modules import MOVED
from metalswarm.runtime.provider.process import process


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
