"""Pending fixes of the engine and its runtime, with real apt and dpkg."""

from types import SimpleNamespace

import pytest

from metalswarm.docker.fixes import choose_fixes, find_fixes, install_fixes
from metalswarm.docker.package import ensure_package
from metalswarm.docker.spec import STARTED, EngineSpec
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.wait import Run
from tests.unit.host.debian_root import debian_root

CTX = SimpleNamespace(run=Run(), fleet=SimpleNamespace(deadlines=Deadlines(packages=60)))
COMMAND = {"usr/bin/docker": b""}


@pytest.fixture
def host(tmp_path):
    with debian_root(tmp_path) as root:
        for name in ("containerd", "docker.io", "runc"):
            root.has(name, "1.0", files=COMMAND if name == "docker.io" else {})
        root.sh("apt-mark hold docker.io")
        yield root


@pytest.mark.root
def test_a_fix_has_the_same_major_version_or_comes_from_a_security_suite(host):
    for name, version in (("docker.io", "1.1"), ("docker.io", "1.2"), ("docker.io", "2.0"), ("runc", "2.0")):
        host.offer(name, version)
    host.offer("containerd", "1.1")
    assert find_fixes(host, "docker.io", "*") == {}, "no package source is contacted"
    host.sh("apt-get update")
    assert find_fixes(host, "docker.io", "*") == {"containerd": "1.1", "docker.io": "1.2"}
    host.sh("apt-mark hold containerd")
    assert find_fixes(host, "docker.io", "1.1*") == {"docker.io": "1.1"}
    assert find_fixes(host, "docker.io", "1.0") == {}
    host.sh(
        "d=/srv/dists/stable-security/main/binary-$(dpkg --print-architecture); mkdir -p $d; cp /srv/Packages* $d; "
        "echo 'deb [trusted=yes] copy:/srv stable-security main' >/etc/apt/sources.list; apt-get update"
    )
    assert find_fixes(host, "docker.io", "1.0") == {"runc": "2.0"}


@pytest.mark.root
def test_all_fixes_are_downloaded_before_the_drain_and_the_engine_is_held_again(host):
    def drain(why):
        if not reasons:
            assert set(host.versions().values()) == {"1.0"}
            host.sh("rm /srv/*")
        reasons.append(why)

    for name in ("containerd", "docker.io", "runc"):
        host.offer(name, "1.1", files=COMMAND if name == "docker.io" else {})
    host.write(STARTED, "{}", mode=0o600)
    spec, reasons = EngineSpec(host="n1", access=host.access, authority="blue", package="docker.io"), []
    fixed = install_fixes(CTX, host, spec, drain)
    assert ensure_package(CTX, host, fixed, started="1.0", before=drain) == "1.1"
    assert (set(host.versions().values()), host.sh("apt-mark showhold")) == ({"1.1"}, "docker.io")
    assert (reasons[0], host.read(STARTED)) == ("fixes of containerd and runc", None)
    assert find_fixes(host, "docker.io", "*") == {}
    assert '"1"' in host.sh("apt-config dump APT::Periodic::Update-Package-Lists")


def test_the_list_of_dnf_is_read():
    listed = """dnf
installed docker-ce 3:28.1.0-1.el9
package runc is not installed
installed containerd.io 0:1.7.27-3.1.el9
Installed Packages
containerd.io.x86_64  1.7.27-3.1.el9  @docker-ce-stable
docker-ce.x86_64      3:28.1.0-1.el9  @docker-ce-stable
Available Packages
containerd.io.x86_64  1.7.27-3.1.el9  docker-ce-stable
docker-ce.x86_64      3:28.0.4-1.el9  docker-ce-stable
docker-ce.x86_64      3:28.5.2-1.el9  docker-ce-stable
docker-ce.x86_64      3:29.0.0-1.el9  docker-ce-stable
runc.x86_64           4:1.2.4-1.el9   appstream
"""
    assert choose_fixes(listed, "docker-ce", "*") == {"docker-ce": "3:28.5.2-1.el9"}
