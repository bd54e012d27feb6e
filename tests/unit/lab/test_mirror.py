"""Artifact mirror: package index, programs with their digests, and a first start after long builds."""

import gzip
import hashlib
import re
import shutil
import subprocess
import time
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

import pytest

from lab import api, mirror
from lab.api import Lab, Part
from lab.mirror import CONSUL_VERSION, index_repository, offer
from lab.spec import LabSpec
from metalswarm.netboot.server import prepare
from metalswarm.wait import Run


@pytest.mark.skipif(shutil.which("dpkg-deb") is None, reason="dpkg-deb is not on this machine")
def test_each_package_is_listed_with_its_place_size_and_digest(tmp_path: Path) -> None:
    tree = tmp_path / "tree"
    (tree / "DEBIAN").mkdir(parents=True)
    (tree / "DEBIAN/control").write_text(
        "Package: thing\nVersion: 1:2.0-1\nArchitecture: all\n"
        "Maintainer: nobody <n@example.org>\nDescription: a thing\n"
    )
    pool = tmp_path / "pool"
    pool.mkdir()
    package = pool / "thing_1.2.0-1_all.deb"
    subprocess.run(["dpkg-deb", "--build", str(tree), str(package)], check=True, capture_output=True)
    index_repository(pool)
    index = (pool / "Packages").read_text()
    assert index.startswith("Package: thing\nVersion: 1:2.0-1\n")
    assert "Filename: ./thing_1.2.0-1_all.deb\n" in index
    assert f"Size: {package.stat().st_size}\n" in index
    assert f"SHA256: {hashlib.sha256(package.read_bytes()).hexdigest()}\n" in index
    assert gzip.decompress((pool / "Packages.gz").read_bytes()).decode() == index


def test_a_binary_is_offered_with_its_digest_and_follows_a_new_one(tmp_path: Path) -> None:
    place = tmp_path / "www/tool/1.0/tool"
    for content in (b"one", b"two"):
        binary = tmp_path / content.decode()
        binary.write_bytes(content)
        offer(binary, place)
        offer(binary, place)
        assert place.read_bytes() == content
        digest = place.with_name("tool.sha256").read_text()
        assert digest == f"{hashlib.sha256(content).hexdigest()}  tool\n"


def test_stacks_that_name_an_earlier_build_or_a_supplied_consul_find_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for version in ("1.22.7", CONSUL_VERSION):
        binary = tmp_path / "cache" / f"consul-{version}-0123456789ab" / "consul"
        binary.parent.mkdir(parents=True)
        binary.write_text(version)
    monkeypatch.setattr(mirror, "ensure_packages", lambda *_, **__: tmp_path)
    monkeypatch.setattr(mirror, "write_registry", lambda *_: None)
    monkeypatch.setattr(mirror, "ensure_program", lambda name: binary)
    own = tmp_path / "own consul"
    own.write_text("#!/bin/sh\necho Consul v1.23.1\n")
    own.chmod(0o755)
    monkeypatch.setenv("METALSWARM_LAB_CONSUL", str(own))
    www = mirror.fill_mirror(LabSpec(directory=tmp_path / "lab", cache=tmp_path / "cache"), Run())
    for version in ("1.22.7", CONSUL_VERSION):
        assert (www / "consul" / version / "consul").read_text() == version
    assert (www / "consul/1.23.1/consul").samefile(own)


@pytest.mark.parametrize("path", ["/no/consul", "/", "/bin/true", __file__])
def test_a_supplied_file_that_is_not_consul_is_refused(monkeypatch: pytest.MonkeyPatch, path: str) -> None:
    monkeypatch.setenv("METALSWARM_LAB_CONSUL", path)
    with pytest.raises(mirror.LabError, match="is not a Consul binary"):
        mirror.supplied_consul()


pytestmark = pytest.mark.root


def test_the_mirror_starts_after_a_build_of_four_minutes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    built = 0.0

    def build(spec: LabSpec, run: Run) -> Path:
        nonlocal built
        built = 240.0
        packages = tmp_path / "www" / spec.system / "Packages"
        packages.parent.mkdir(parents=True)
        packages.touch()
        return tmp_path / "www"

    monkeypatch.setattr(mirror, "fill_mirror", build)
    monkeypatch.setattr(api, "missing", lambda **_: [])
    spec = LabSpec(
        name="slow",
        hosts=1,
        subnet=IPv4Network("127.0.99.0/24"),
        bmc_base=IPv4Address("127.0.98.0"),
        directory=tmp_path / "lab",
    )
    lab = Lab(spec, Run(clock=lambda: time.monotonic() + built))
    try:
        assert lab.up([Part.MIRROR]) == [Part.MIRROR]
    finally:
        # Whole, or the next run finds another lab of this name.
        lab.down()


def test_the_mirror_has_every_package_of_a_boot_host() -> None:
    script = Path(prepare.__file__).parents[1] / "ram" / "build.sh"
    (programs,) = re.findall(r"^programs='(.*?)'", script.read_text(), re.DOTALL | re.MULTILINE)
    assert {*prepare._PACKAGES, *programs.split()} <= {*mirror._BOOT_HOST}
