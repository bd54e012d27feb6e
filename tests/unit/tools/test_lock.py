"""Agreement between requirements.lock, pyproject.toml and the versions of the tools."""

import re
import tomllib
from pathlib import Path

from packaging.requirements import Requirement

ROOT = Path(__file__).resolve().parents[3]
LOCK = (ROOT / "requirements.lock").read_text()


def _canonical(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def test_every_dependency_is_locked_at_a_version_that_it_allows() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    locked = {_canonical(n): v for n, v in re.findall(r"^([A-Za-z0-9._-]+)==(\S+)", LOCK, re.MULTILINE)}
    for requirement in [*project["dependencies"], *project["optional-dependencies"]["dev"]]:
        wanted = Requirement(requirement)
        if wanted.marker is None or wanted.marker.evaluate({"sys_platform": "linux"}):
            assert locked[_canonical(wanted.name)] in wanted.specifier


def test_only_an_intel_mac_gets_the_last_cryptography_with_a_wheel_for_it() -> None:
    requirements = map(Requirement, tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"])
    choices = [wanted for wanted in requirements if wanted.name == "cryptography"]
    for system, machine in (("darwin", "x86_64"), ("darwin", "arm64"), ("linux", "x86_64")):
        platform = {"sys_platform": system, "platform_machine": machine}
        (wanted,) = (choice for choice in choices if choice.marker.evaluate(platform))
        assert ("48.0.1" in wanted.specifier) == ((system, machine) == ("darwin", "x86_64"))


def test_every_package_has_sums_and_no_host_is_named() -> None:
    blocks = re.split(r"^(?=[A-Za-z0-9])", LOCK, flags=re.MULTILINE)[1:]
    assert blocks
    assert all("--hash=sha256:" in block for block in blocks)
    assert "://" not in LOCK


def test_the_engine_that_is_built_is_the_oldest_that_projects_allow() -> None:
    from metalswarm.project.new_project import OLDEST_PULUMI
    from tools.pulumi import VERSION as PULUMI_VERSION

    assert PULUMI_VERSION == OLDEST_PULUMI
    assert f"pulumi/pkg/v3 v{PULUMI_VERSION}" in (ROOT / "tools/go/pulumi/go.mod").read_text()


def test_the_lab_offers_the_consul_that_is_built() -> None:
    from lab import mirror
    from tools import consul

    assert mirror.CONSUL_VERSION == consul.VERSION
    assert f"hashicorp/consul@v{consul.VERSION}" in (ROOT / "tools/go/consul/trim.toml").read_text()


def test_no_build_can_download_the_consul_modules_that_are_not_open_source() -> None:
    # Go refuses a module without a checksum.
    sums = "".join(path.read_text() for path in ROOT.glob("tools/go/**/go.sum"))
    assert set(re.findall(r"hashicorp/consul (v[\d.]+) ", sums)) == {"v1.15.4"}
    assert not re.findall("consul/(?:envoyextensions|troubleshoot)", sums)
