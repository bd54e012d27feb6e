"""Hosts that are not empty, and engines that change their package, with the engine of Debian's testing release."""

import subprocess

import pytest

from lab.mirror import index_repository
from lab.modern import ENGINE_PACKAGES, download_testing
from lab.process import made_once, put_link
from metalswarm.docker.probe import start_container
from metalswarm.errors import PlanRefused
from metalswarm.features.contract import FeatureChange
from metalswarm.features.host import change_features
from metalswarm.features.images.plan import FEATURE
from tests.lab.fleets import Rack, advised, reinstall
from tests.lab.labs import small_lab
from tests.unit.compose.test_as_docker import REFUSED_BY_DOCKER
from tests.unit.compose.test_checks import WEB

pytestmark = pytest.mark.lab
COVERS = ("metalswarm/docker/package.py", "metalswarm/features/images", "metalswarm/host/packages.py")

# Docker's own packages are in no Debian archive. These have their names and relations, and Debian's content.
STAND_INS = {
    "containerd.io": (("containerd", "runc"), "Provides: containerd, runc\nConflicts: containerd, runc"),
    "docker-ce-cli": (("docker-cli",), "Conflicts: docker.io, docker-cli"),
    "docker-ce": (("docker.io",), "Depends: containerd.io, docker-ce-cli, iptables, tini-static\nConflicts: docker.io"),
}


def download(folder, system):
    """Fill a repository with the packages of the testing release, and with the stand-ins."""
    download_testing(folder, system, ENGINE_PACKAGES)
    state = folder / "stand-ins"
    for name, (parts, relations) in STAND_INS.items():
        files = [next(folder.glob(f"{part}_*.deb")) for part in parts]
        version = subprocess.check_output(["dpkg-deb", "--field", files[0], "Version"], text=True).strip()
        (state / name / "DEBIAN").mkdir(parents=True)
        for file in files:
            subprocess.run(["dpkg-deb", "--extract", file, state / name], check=True)
        fields = f"Package: {name}\nVersion: 5:{version}\nArchitecture: amd64\nMaintainer: lab <lab@example.net>"
        replaces = f"Replaces: {', '.join(parts)}"
        (state / name / "DEBIAN/control").write_text(f"{fields}\n{relations}\n{replaces}\nDescription: stand-in\n")
        script = state / name / "DEBIAN/postinst"
        script.write_text("#!/bin/sh\ngroupadd --force --system docker\nsystemctl daemon-reload\n")
        script.chmod(0o755)
        subprocess.run(["dpkg-deb", "-Zzstd", "-z1", "--build", state / name, folder / f"{name}.deb"], check=True)
    subprocess.run(["rm", "-r", state], check=True)
    index_repository(folder)


@pytest.fixture(scope="module")
def lab():
    with small_lab(hosts=1) as lab:
        folder = made_once(lab.spec.cache / "packages-testing-1", lambda new: download(new, lab.spec.system))
        put_link(lab.spec.directory / "mirror/www/testing", folder)
        yield lab


@pytest.fixture
def rack(lab):
    reinstall(lab, "n1")
    rack = Rack(lab, ["n1"])
    yield rack
    rack.ctx.close()


def offer_testing(rack):
    line = f"deb [trusted=yes] {rack.lab.spec.mirror_url}/testing ./\n"
    rack.ssh("n1").write("/etc/apt/sources.list.d/testing.list", line, mode=0o644)


def major(made):
    return int(made.version.partition(".")[0])


def test_one_update_upgrades_the_engine_and_containerd(rack):
    old = rack.engine("n1")
    offer_testing(rack)
    new = rack.engine("n1", version="2[89].*", known=True)
    assert major(new) > major(old)
    assert start_container(rack.ssh("n1"), timeout=60) == ""


def test_one_update_changes_the_package_and_the_way_back_is_refused(rack):
    rack.engine("n1")
    rack.docker("n1", "volume", "create", "orders")
    offer_testing(rack)
    assert major(rack.engine("n1", package="docker-ce", known=True)) >= 28
    assert start_container(rack.ssh("n1"), timeout=60) == ""
    assert rack.docker("n1", "volume", "ls", "--quiet") == "orders"
    with pytest.raises(PlanRefused, match="would be downgraded from docker-ce"):
        rack.engine("n1", version="26.*", known=True)
    assert rack.engine("n1", package="docker-ce", known=True).restarted == ()


def test_an_engine_and_a_command_of_the_operator_are_not_replaced_unasked(rack):
    offer_testing(rack)
    ssh = rack.ssh("n1")
    ssh.script("apt-get -qq update; apt-get -qq -y install docker-ce; systemctl start docker", timeout=300)
    running = ssh.run(["pidof", "dockerd"]).stdout
    with pytest.raises(PlanRefused, match=r"would remove .*docker-ce") as refused:
        rack.engine("n1", version="26.*")
    assert "`docker.package: docker-ce`" in refused.value.next_step
    assert "`pools.core.engine: keep`" in refused.value.next_step

    own = "/etc/systemd/system/docker.service.d/override.conf"
    ssh.write(own, "[Service]\nExecStart=\nExecStart=/usr/sbin/dockerd \\\n  -H fd://\nNice=1\n", mode=0o644)
    with pytest.raises(PlanRefused, match=own) as refused:
        rack.engine("n1", package="docker-ce")
    assert ssh.run(["pidof", "dockerd"]).stdout == running
    ssh.script(advised(refused.value))
    assert ssh.read(own) == b"[Service]\nNice=1\n"
    rack.engine("n1", package="docker-ce")
    assert start_container(ssh, timeout=60) == ""


def test_old_images_are_removed_unless_no_registry_has_them(rack):
    registry = f"{rack.lab.spec.mirror_address}:{rack.lab.spec.mirror_port}"
    settings = {"daemon": {"insecure-registries": [registry]}}
    rack.engine("n1", keep_images=1, **settings)
    change_features(rack.ctx, rack.access("n1"), [FeatureChange(FEATURE, None, 1)], pytest.fail)
    ssh = rack.ssh("n1")
    rack.docker("n1", "pull", f"{registry}/library/busybox:latest")
    make = 'echo $1 >/tmp/v; tar -C /tmp -cf - v | docker import - "$2"'
    newer = f"{registry}/library/busybox:latest".rpartition(":")[0] + ":newer"
    for number, name in enumerate(("shop:1", "shop:live", "shop:live", newer)):
        ssh.script(make, str(number), name)
    assert ssh.run(["systemctl", "is-active", "metalswarm-images.timer"]).stdout == "active\n"
    ssh.run(["systemctl", "start", "metalswarm-images.service"])
    left = rack.docker("n1", "image", "ls", "--format", "{{.Repository}}:{{.Tag}}").split()
    assert sorted(left) == sorted(["shop:1", "shop:live", newer])
    assert rack.engine("n1", **settings).restarted == ()
    change_features(rack.ctx, rack.access("n1"), [FeatureChange(FEATURE, 1, None)], pytest.fail)
    assert ssh.run(["systemctl", "is-active", "metalswarm-images.timer"], check=False).rc


def test_a_real_deployment_refuses_what_validate_refuses(rack):
    rack.engine("n1")
    rack.docker("n1", "swarm", "init", "--advertise-addr", rack.access("n1").address)

    def deploys(text):
        command = ["docker", "stack", "deploy", "--detach", "--resolve-image=never", "--compose-file", "-", "a"]
        return rack.ssh("n1").run(command, stdin=text, check=False).rc == 0

    assert deploys(WEB % "restart: always")
    assert [text for text, _ in REFUSED_BY_DOCKER if deploys(text)] == []
