"""Docker's repository for each system. tests/lab/test_dnf.py runs apt and dnf with it."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.docker.repository import choose_repository
from metalswarm.docker.spec import EngineSpec
from metalswarm.settings.codec import encode
from metalswarm.settings.models.boot_model import SYSTEMS
from metalswarm.settings.sections.docker import DockerSpec
from tests.unit.docs.markdown import CHECKOUT
from tests.unit.small_fleet import small_fleet

DOCKER = "https://download.docker.com/linux"


@pytest.mark.parametrize(
    ("release", "directory", "line", "key"),
    [
        (("debian", "13", "trixie"), "debian", f"] {DOCKER}/debian trixie stable\n", "0EBFCD88"),
        (("ubuntu", "24.04", "noble"), "ubuntu", f"] {DOCKER}/ubuntu noble stable\n", "0EBFCD88"),
        (("centos", "10", ""), "centos", f"={DOCKER}/centos/10/$basearch/stable\ngpgcheck=1\n", "621E9F35"),
        (("rocky", "9.6", ""), "rhel", f"={DOCKER}/rhel/9/$basearch/stable\ngpgcheck=1\n", "621E9F35"),
        (("almalinux", "10.1", ""), "rhel", f"={DOCKER}/rhel/10/$basearch/stable\ngpgcheck=1\n", "621E9F35"),
    ],
)
def test_a_system_gets_the_packages_of_its_release_and_the_key_in_the_manual(
    release: tuple[str, str, str], directory: str, line: str, key: str
) -> None:
    found = choose_repository(DockerSpec().repository, *release)
    assert found is not None
    assert line in str(found.source.content)
    assert found.key_path in str(found.source.content)
    assert found.key_url == f"{DOCKER}/{directory}/gpg"
    assert found.fingerprint.endswith(key)
    assert " ".join(re.findall("....", found.fingerprint)) in (CHECKOUT / "docs/servers/upgrade-docker.md").read_text()


@pytest.mark.parametrize("system", SYSTEMS)
def test_every_offered_system_has_a_repository(system: str) -> None:
    assert choose_repository(DOCKER, *system.split("-"), "codename")


def test_another_distribution_gets_none() -> None:
    assert choose_repository(DOCKER, "linuxmint", "22", "wilma") is None


def test_only_a_mirror_changes_the_inputs_of_an_engine(tmp_path: Path) -> None:
    spec = EngineSpec.of(small_fleet(tmp_path), "n1")
    assert "repository" not in encode(spec)
    assert encode(replace(spec, repository="https://mirror"))["repository"] == "https://mirror"
