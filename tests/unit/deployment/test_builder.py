"""Builds on a real Docker Engine without a network, with BuildKit and with the classic builder."""

import io
import os
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.mirror import ensure_image, ensure_packages
from lab.spec import LabSpec, System
from metalswarm.compose.builds.spec import Build
from metalswarm.deployment.builds.advice import build_advice
from metalswarm.deployment.builds.builder import Builder, DockerFailed
from metalswarm.wait import Run
from tests.unit.compose.projects import prepare
from tests.waiting import wait_for

pytestmark = [pytest.mark.root, pytest.mark.full, pytest.mark.usefixtures("compose_bin")]
COVERS = ("metalswarm/compose/builds", "metalswarm/deployment/builds")

ENGINE = """
mkdir memory; mount -t tmpfs none memory; cd memory; mkdir upper work root
mount -t overlay none -o "lowerdir=$1,upperdir=upper,workdir=work" root; cd root
for name in docker.io containerd runc; do
  dpkg-deb --fsys-tarfile "$2/$name"_*.deb | tar -x --keep-directory-symlink
done
mount --bind . .; cd "$PWD"
mount --rbind /dev dev; mount --rbind /sys sys; mount -t proc none proc; mount -t tmpfs none var/lib
mount --bind ../.. srv; ip link set lo up; pivot_root . mnt
exec dockerd -H unix:///srv/docker.sock --storage-driver vfs --bridge none --iptables=false --ip-forward=false
"""
PRIVATE_TMP = """#!/bin/sh
exec {unshare} --mount /bin/sh -c '/bin/mount -t tmpfs none /tmp; cd "$PWD" || cd /; exec {docker} "$@"' sh "$@"
"""
ONE_SERVICE = {"compose.yaml": "services: {web: {build: .}}", "Dockerfile": "FROM scratch\nCOPY . /"}


@pytest.fixture(scope="module")
def engine() -> Iterator[Path]:
    """Run Debian 13's engine in its own namespaces. Yield a directory outside /tmp with its socket and buildx."""
    image = ensure_image(LabSpec.cache, System.DEBIAN_13, Run())
    packages = ensure_packages(LabSpec.cache, System.DEBIAN_13, Run(), more=("docker-buildx",))
    command = ["unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", ENGINE, "sh", image, packages]
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory, pytest.MonkeyPatch.context() as patch:
        subprocess.run(["dpkg-deb", "--extract", next(packages.glob("docker-buildx_*.deb")), directory], check=True)
        patch.setenv("DOCKER_CONFIG", f"{directory}/usr/libexec/docker")
        patch.setenv("DOCKER_HOST", f"unix://{directory}/docker.sock")
        with subprocess.Popen(command, cwd=directory) as process:
            try:
                wait_for("the engine", lambda: builder().answers(), seconds=120)
                yield Path(directory)
            finally:
                process.kill()


@pytest.fixture(params=["1", "0"], ids=["buildkit", "classic"])
def each_builder(engine: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("DOCKER_BUILDKIT", request.param)
    yield
    docker("system", "prune", "--all", "--force")


def builder() -> Builder:
    return Builder(Run().deadline(120), str)


def docker(*arguments: str) -> bytes:
    return subprocess.run(["docker", *arguments], stdout=subprocess.PIPE, check=True).stdout


def build_web(root: Path, files: dict[str, str]) -> Build:
    builds = prepare(root, files, compose=True, build=True).sources[0].builds
    (build,) = (build for build in builds if "web" in build.services)
    builder().build(build, docker("version", "--format={{.Server.Arch}}").decode().strip())
    return build


def files_below_app(image: str) -> dict[str, bytes]:
    container = docker("create", image, "none").decode().strip()
    with tarfile.open(fileobj=io.BytesIO(docker("cp", f"{container}:/app/.", "-"))) as archive:
        return {os.path.normpath(entry.name): archive.extractfile(entry).read() for entry in archive if entry.isfile()}


def advice_after(root: Path, files: dict[str, str]) -> str:
    with pytest.raises(DockerFailed) as failure:
        build_web(root, ONE_SERVICE | files)
    return build_advice(failure.value.seen or "", "n1")


def test_an_image_has_the_new_code_of_its_base(tmp_path, each_builder):
    files = {
        "compose.yaml": "services: {web: {build: web}, base: {image: acme-base, build: base}}",
        "web/Dockerfile": "ARG BASE=acme-base\nFROM $BASE\nLABEL role=web",
        "base/Dockerfile": "FROM scratch\nCOPY library /app/",
    }
    for version in "12":
        build = build_web(tmp_path, files | {"base/library": version})
        assert files_below_app(build.images[0]) == {"library": version.encode()}


def test_a_service_can_be_an_additional_context(tmp_path, engine):
    files = {
        "compose.yaml": "services: {web: {build: {additional_contexts: {lib: 'service:base'}}}, base: {build: base}}",
        "Dockerfile": "FROM scratch\nCOPY --from=lib /library /app/",
        "base/Dockerfile": "FROM scratch\nCOPY library /",
        "base/library": "3",
    }
    assert files_below_app(build_web(tmp_path, files).images[0]) == {"library": b"3"}


def test_an_image_has_the_files_of_dockers_own_build_without_the_secrets(tmp_path, each_builder):
    files = {"Dockerfile": "FROM scratch\nCOPY . /app", ".dockerignore": "**/*.pem\n!packages/shared", ".env": "A=b"}
    build = build_web(tmp_path, ONE_SERVICE | files | {"packages/shared/dev.pem": "", "packages/shared/a.js": ""})
    docker("build", "--tag=own", str(tmp_path / "shop"))
    assert files_below_app(build.images[0]).keys() == files_below_app("own").keys() - {".env", "compose.yaml"}


def test_the_advice_tells_an_unreachable_registry_from_a_wrong_dockerfile(tmp_path, each_builder):
    advice = advice_after(tmp_path, {"Dockerfile": "FROM 127.0.0.1:9/base:1"})
    assert advice.startswith("check that Docker on n1 reaches the registry 127.0.0.1:9 or its mirror")
    assert advice_after(tmp_path, {"Dockerfile": "FROM scratch\nCOPY missing /"}).startswith("correct the Dockerfile")


def test_the_advice_names_the_api_version_of_an_older_engine(tmp_path, engine, monkeypatch):
    (build,) = prepare(tmp_path, ONE_SERVICE, compose=True, build=True).sources[0].builds
    newest = docker("version", "--format={{.Server.APIVersion}}").decode().strip()
    monkeypatch.setenv("DOCKER_API_VERSION", "1.99")
    monkeypatch.setenv("DOCKER_BUILDKIT", "0")
    with pytest.raises(DockerFailed) as failure:
        builder().build(build, "amd64")
    assert f"`export DOCKER_API_VERSION={newest}`" in build_advice(failure.value.seen or "", "n1")


def test_a_docker_command_with_a_private_tmp_reads_builds_and_saves(tmp_path, engine, monkeypatch):
    """As with Docker's Snap, whose command is a link to the program `snap`."""
    (engine / "snap").write_text(PRIVATE_TMP.format(unshare=shutil.which("unshare"), docker=shutil.which("docker")))
    (engine / "snap").chmod(0o755)
    (engine / "docker").symlink_to("snap")
    monkeypatch.setenv("PATH", str(engine), prepend=":")
    monkeypatch.setenv("HOME", str(engine / "home"))
    builder().save(build_web(tmp_path, ONE_SERVICE).images, tmp_path / "image.tar")
    assert tarfile.is_tarfile(tmp_path / "image.tar")
