"""Files of the package that `pip install` gets."""

import os
import subprocess
import sysconfig
from pathlib import Path
from zipfile import ZipFile

import pytest

from tests.package import CHECKOUT, build, copy_sources
from tests.unit.docs.markdown import Document

pytestmark = pytest.mark.integration

# Pulumi.yaml of the checkout names it. Projects get the one of `metalswarm/project/launcher`.
_OF_THE_CHECKOUT = "metalswarm/providers/server/pulumi-resource-pulumi-python"


@pytest.fixture(scope="module")
def sources(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return copy_sources(tmp_path_factory.mktemp("sources"))


@pytest.fixture(scope="module")
def wheel(sources: Path) -> dict[str, bytes]:
    return contents(build("wheel", sources))


def contents(wheel: Path) -> dict[str, bytes]:
    with ZipFile(wheel) as archive:
        return {name: archive.read(name) for name in archive.namelist() if ".dist-info/" not in name}


def shared(wheel: dict[str, bytes]) -> dict[str, bytes]:
    """Return the files that are beside the package, by their path in `share/metalswarm`."""
    return {name.partition("/data/share/metalswarm/")[2]: text for name, text in wheel.items() if ".data/" in name}


def test_the_wheel_has_every_file_of_the_package_and_the_schemas_for_editors(wheel: dict[str, bytes]) -> None:
    folders = [CHECKOUT / "metalswarm", *(CHECKOUT / "metalswarm" / link for link in ("components", "providers"))]
    files = {path for folder in folders for path in folder.rglob("*") if path.is_file()}
    wanted = {str(path.relative_to(CHECKOUT)): path.read_bytes() for path in files if path.parent.name != "__pycache__"}
    del wanted[_OF_THE_CHECKOUT]
    assert {name: text for name, text in wheel.items() if ".data/" not in name} == wanted
    schemas = {path.name: path.read_bytes() for path in CHECKOUT.glob("schema/*")}
    assert schemas.items() <= shared(wheel).items()


def test_the_wheel_puts_its_start_file_where_this_python_reads_it(wheel: dict[str, bytes]) -> None:
    site = Path(sysconfig.get_path("purelib")).relative_to(sysconfig.get_path("data"))
    assert any(name.endswith(f".data/data/{site}/metalswarm-newer-pulumi.pth") for name in wheel)


def test_the_wheel_has_the_manual_with_all_files_that_it_links(wheel: dict[str, bytes]) -> None:
    files = shared(wheel)
    pages = {str(path.relative_to(CHECKOUT / "docs")) for path in CHECKOUT.glob("docs/**/*.md")}
    assert {name.removeprefix("docs/") for name in files if name.startswith("docs/")} >= pages
    for name in [name for name in files if name.endswith(".md")]:
        links = Document(CHECKOUT / name, files[name].decode()).links
        targets = {link.partition("#")[0] for link in links if not link.startswith("https://")} - {""}
        assert {os.path.normpath(Path(name).parent / target) for target in targets} <= files.keys(), name


def test_the_source_distribution_builds_the_same_wheel(sources: Path, wheel: dict[str, bytes], tmp_path: Path) -> None:
    subprocess.run(["tar", "-xf", build("sdist", sources), "-C", tmp_path], check=True)
    (unpacked,) = tmp_path.iterdir()
    assert contents(build("wheel", unpacked)) == wheel
