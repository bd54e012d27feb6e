"""What a preview has to load: a provider process that reaches nothing pays for no client."""

import subprocess
import sys
from pathlib import Path

import pytest

CHECKOUT = Path(__file__).resolve().parents[3]
CLIENTS = ("asyncssh", "httpx", "pyghmi", "cryptography")

LOAD = """
import sys
from importlib import import_module

for name in {names!r}:
    import_module(name)
print(*(name for name in {unwanted!r} if name in sys.modules))
"""


def modules(room: str) -> list[str]:
    files = [path.relative_to(CHECKOUT) for path in sorted((CHECKOUT / room).rglob("*.py"))]
    return [".".join(path.with_suffix("").parts) for path in files if path.stem != "__init__"]


def loaded(names: list[str], unwanted: tuple[str, ...]) -> list[str]:
    program = LOAD.format(names=names, unwanted=unwanted)
    done = subprocess.run([sys.executable, "-c", program], cwd=CHECKOUT, capture_output=True, text=True, check=True)
    return done.stdout.split()


@pytest.mark.parametrize(
    ("room", "unwanted"),
    [("providers", (*CLIENTS, "pydantic")), ("components", CLIENTS)],
)
def test_resource_classes_load_no_client(room: str, unwanted: tuple[str, ...]) -> None:
    names = modules(room)
    assert len(names) > 5
    assert loaded(names, unwanted) == []


def test_what_the_program_reads_its_settings_with_loads_no_client() -> None:
    assert loaded(["metalswarm.settings.load", "metalswarm.cluster.diff", "metalswarm.errors"], CLIENTS) == []


def test_the_secrets_that_a_preview_compares_are_read_without_pydantic() -> None:
    assert loaded(["metalswarm.settings.secrets.credentials", "metalswarm.pki.authority"], ("pydantic",)) == []


def test_the_list_would_find_one() -> None:
    assert loaded(["metalswarm.context", "metalswarm.ssh.pool"], CLIENTS) == ["asyncssh", "cryptography"]
