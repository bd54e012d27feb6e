"""A host gets a Consul binary that runs on its CPU, through a real sshd from a real HTTP server."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from metalswarm.consul import binary
from metalswarm.consul.binary import choose_artifact, install_binary
from metalswarm.errors import HostError, SettingsError
from metalswarm.settings.sections.artifact import Artifact
from metalswarm.settings.sections.consul_release import BUILT_IN
from metalswarm.ssh.process import Completed
from metalswarm.ssh.session import Ssh
from tests.unit.host.releases import zip_of
from tests.unit.host.test_archive_install import Web, stamps, web
from tests.unit.small_fleet import document, small_fleet

__all__ = ["stamps", "web"]

RUNS = b'#!/bin/sh\n[ "$1" = version ]\n'
# The header of a program for a CPU that does not exist.
FOREIGN = b"\x7fELF\2\1\1" + bytes(9) + b"\2\0\xff\x7f" + bytes(200)


@pytest.mark.parametrize(
    ("amd64", "arm64"),
    [
        (BUILT_IN.sha256, "eb34b81592e25eadb3fbc553afb2036004dcd316d99a1a8e40a177fde4e0e537"),
        (
            "fe25cecd8dd3552a8e5b0941cde1d79bb6004eac384aa45679dd1398f947201d",
            "db54c5fb7c5ceaef97a38ca45dcc0f649ff592a48c73ab320e2d535c78e136cc",
        ),
    ],
)
def test_a_mirror_of_a_known_release_serves_both_architectures(amd64: str, arm64: str) -> None:
    artifact = Artifact("1", "https://amd64.example.net/consul_linux_amd64.zip", amd64)
    assert choose_artifact(artifact, "x86_64") == artifact
    chosen = choose_artifact(artifact, "aarch64")
    assert (chosen.url, chosen.sha256) == ("https://amd64.example.net/consul_linux_arm64.zip", arm64)


def test_a_digest_for_arm64_needs_a_url_that_names_amd64(tmp_path: Path) -> None:
    wanted = document()
    wanted["consul"]["sha256_arm64"] = "A" * 64
    with pytest.raises(SettingsError, match="has sha256_arm64, but its url does not name amd64"):
        small_fleet(tmp_path, wanted)
    wanted["consul"]["url"] += "_amd64"
    consul = small_fleet(tmp_path, wanted).consul
    assert consul is not None
    assert choose_artifact(consul, "aarch64").sha256 == "a" * 64


@pytest.mark.root
@pytest.mark.usefixtures("stamps")
@pytest.mark.parametrize("ending", ["", ".zip"])
def test_an_arm64_host_keeps_its_binary_until_the_download_runs(
    ssh: Ssh, web: Web, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ending: str
) -> None:
    def run(self: Ssh, argv: list[str], **options: Any) -> Completed:
        return real_run(self, ["echo", "aarch64"] if argv == ["uname", "-m"] else argv, **options)

    real_run, target = Ssh.run, tmp_path / "bin" / "consul"
    monkeypatch.setattr(Ssh, "run", run)
    monkeypatch.setattr(binary, "BINARY", str(target))
    target.parent.mkdir()
    target.write_bytes(b"old")
    amd64, arm64 = (
        web.offer(f"consul_linux_{name}{ending}", zip_of({"consul": program}) if ending else program)
        for name, program in (("amd64", FOREIGN), ("arm64", RUNS))
    )

    with pytest.raises(HostError, match=r"does not run on this host \(aarch64\)") as refused:
        install_binary(ssh, amd64)
    assert f"set `consul.sha256_arm64` in the stack file to the SHA-256 of {arm64.url}" in refused.value.next_step
    with pytest.raises(HostError, match="wrong digest") as refused:
        install_binary(ssh, replace(amd64, sha256_arm64="0" * 64))
    assert f"`sha256_arm64: {arm64.sha256}`" in refused.value.next_step
    assert [path.read_bytes() for path in target.parent.iterdir()] == [b"old"]

    for settings in (replace(amd64, sha256_arm64=arm64.sha256), arm64):
        target.unlink()
        install_binary(ssh, settings)
        assert target.read_bytes() == RUNS
