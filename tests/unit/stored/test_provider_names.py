"""States of earlier releases open in this one."""

import re
import subprocess
import sys
from base64 import b64decode
from pathlib import Path

import dill
import pytest

from metalswarm.stored.migrations.provider_names import accept_former_names, present_name

STATE = Path(__file__).parents[2] / "released" / "4067d1b" / "dev.json"


@pytest.fixture(autouse=True)
def _former_names(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dill.Unpickler, "find_class", dill.Unpickler.find_class)
    accept_former_names()


def test_every_provider_in_a_released_state_opens() -> None:
    found = set(re.findall(r'"__provider": "([^"]+)"', STATE.read_text()))
    classes = {type(dill.loads(b64decode(text))) for text in found}
    assert len(classes) >= 10
    assert {each.__module__.rpartition(".")[0] for each in classes} == {"metalswarm.providers"}


def test_packages_of_the_user_keep_their_names() -> None:
    assert present_name("providers.mine.dns", "Mine") == "providers.mine.dns"
    with pytest.raises(ModuleNotFoundError, match=r"providers\.mine"):
        dill.loads(b"cproviders.mine\nMine\n.")


def python(folder: Path, program: str) -> list[str]:
    """Run a program in a new process, because imports cannot be undone."""
    return subprocess.check_output([sys.executable, "-c", program], cwd=folder, text=True).split()


def test_a_provider_of_the_user_may_be_in_a_module_with_one_of_our_names(tmp_path: Path) -> None:
    (tmp_path / "providers").mkdir()
    (tmp_path / "providers" / "__init__.py").touch()
    (tmp_path / "providers" / "power.py").write_text("class Pdu: pass\n")
    program = """
import dill
from metalswarm.stored.migrations.provider_names import accept_former_names

accept_former_names()
for stored in (b"power\\nPdu", b"power\\nPowerProvider", b"hook\\nHookProvider"):
    print(dill.loads(b"cproviders." + stored + b"\\n.").__module__)
"""
    assert python(tmp_path, program) == ["providers.power", "metalswarm.providers.power", "metalswarm.providers.hook"]
