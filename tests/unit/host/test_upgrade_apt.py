"""Upgrades and engine changes with real apt and dpkg. The lab's tests add systemd and needrestart."""

import os
from types import SimpleNamespace

import pytest

from metalswarm.docker.ahead import as_prepared
from metalswarm.docker.package import RUNTIME_RULE, ensure_package, is_runtime_exposed
from metalswarm.docker.spec import STARTED, EngineSpec
from metalswarm.errors import Cancelled, HostError, HostFault
from metalswarm.features.upgrade.host import download_packages, left_over, upgrade_packages
from metalswarm.host.job import JobFailed
from metalswarm.host.package_managers import Apt
from metalswarm.host.packages import PROXY
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.wait import Run
from tests.unit.host.debian_root import debian_root

pytestmark = pytest.mark.root

CTX = SimpleNamespace(run=Run(), fleet=SimpleNamespace(deadlines=Deadlines(packages=60)))
RUNNING = os.uname().release


@pytest.fixture
def host(tmp_path, monkeypatch):
    with debian_root(tmp_path) as root:

        def run_without_systemd(ctx, access, job):
            done = root.script(job.script, check=False)
            if done.rc:
                raise JobFailed("upgrade failed", fault=HostFault.COMMAND, seen=done.stdout + done.stderr)

        monkeypatch.setattr("metalswarm.features.upgrade.host.run_job", run_without_systemd)
        yield root


def upgrade(host):
    download_packages(CTX, host, "p1")
    return upgrade_packages(CTX, host, "p1")


def test_the_upgrade_needs_no_source_and_names_the_packages_that_it_kept_back(host):
    needs = {"rival": "Conflicts: other", "needy": "Depends: held (>= 2)"}
    names = ("containerd", "docker.io", "held", "other", *needs)
    for name in names:
        host.has(name, "1")
        host.offer(name, "1" if name == "other" else "2", needs.get(name, ""))
    host.sh("apt-mark hold held")
    download_packages(CTX, host, "p1")
    assert host.versions() == dict.fromkeys(names, "1")
    host.sh("rm /srv/*; apt-get clean")
    assert upgrade_packages(CTX, host, "p1") == ""
    assert host.versions() == dict.fromkeys(names, "1") | {"containerd": "2"}
    assert host.sh("apt-mark showhold; find /var/cache -name '*.deb'") == "held"
    assert left_over(CTX, host) == [
        "not upgraded: docker.io (Docker Engine changes only with `docker.version`)",
        "not upgraded: held (held with apt-mark)",
        "not upgraded: needy (a dependency is held or unavailable)",
        "not upgraded: rival (the new version would remove other)",
        "could not determine which services need a restart: needrestart cannot be installed from the package sources",
    ]


def test_needrestart_is_installed_and_decides_on_the_reboot(host):
    says = b"#!/bin/sh\nprintf 'NEEDRESTART-%s\\n' 'KSTA: 2' 'SVC: cron.service' 'SESS: root @ session #1'\n"
    host.offer("needrestart", "1", files={"usr/sbin/needrestart": says})
    download_packages(CTX, host, "p1")
    host.sh("rm /srv/*")
    why = "old code still runs in the kernel, cron.service"
    assert upgrade_packages(CTX, host, "p1") == why
    assert left_over(CTX, host) == [f"a restart is still needed: {why}"]


def test_an_unreachable_source_fails_the_download_and_the_proxy_is_tried(host):
    host.sh("echo 'deb [trusted=yes] http://127.0.0.2:9/extra ./' >/etc/apt/sources.list")
    with pytest.raises(HostError, match=r"(?s)could not download.*connect to 127\.0\.0\.2:9"):
        download_packages(CTX, host, "p1")
    host.write("/etc/environment", "http_proxy=http://me:s3cret@127.0.0.3:9\n", mode=0o644)
    with pytest.raises(HostError, match=r"connect to 127\.0\.0\.3:9") as caught:
        download_packages(CTX, host, "p1")
    assert "s3cret" not in str(caught.value)


def test_only_proxies_are_taken_from_the_environment_file_and_nothing_is_expanded(host):
    lines = ["PATH=/no", "#ftp_proxy=no", 'export https_proxy="http://a:$b`c@d"', " NO_PROXY='a, b'", "http_proxy=e "]
    host.write("/etc/environment", "\n".join(lines), mode=0o644)
    found = host.sh(f"{PROXY}env | grep -i _proxy | sort").splitlines()
    assert found == ["NO_PROXY=a, b", "http_proxy=e", "https_proxy=http://a:$b`c@d"]


def kernel(release, version="1"):
    return f"linux-image-{release}", version, "", {f"boot/vmlinuz-{release}": version.encode() * 2_000_000}


def test_old_kernels_make_room_and_a_full_boot_partition_fails_the_download(host):
    for release in ("1.0.0-1", "1.0.0-2", RUNNING):
        host.has(*kernel(release))
    host.has("linux-image-any", "1", f"Depends: linux-image-{RUNNING}")
    host.offer(*kernel("99.0.0-1"))
    host.offer("linux-image-any", "2", "Depends: linux-image-99.0.0-1")
    host.sh("mount -o remount,size=7000000 /boot")
    with pytest.raises(HostError, match=r"(?s)/boot has too little space.*1 MB free, about 2 MB needed"):
        download_packages(CTX, host, "p1")
    host.sh(f"apt-mark auto linux-image-1.0.0-1 linux-image-{RUNNING}")
    assert upgrade(host) == "kernel 99.0.0-1 is installed"
    assert set(host.sh("ls /boot").split()) == {f"vmlinuz-{release}" for release in ("1.0.0-2", RUNNING, "99.0.0-1")}


def test_a_fix_that_keeps_the_name_of_the_kernel_needs_a_reboot_also_in_the_next_run(host):
    host.has(*kernel(RUNNING))
    host.offer(*kernel(RUNNING, "2"))
    assert upgrade(host) == upgrade(host) == "a new build of its kernel is installed"


def test_a_host_is_untouched_only_until_a_package_has_changed(host):
    def fails_untouched():
        with pytest.raises(JobFailed) as caught:
            upgrade(host)
        return caught.value.untouched

    host.has("tool", "1")
    host.offer("tool", "2", files={"DEBIAN/postinst": b"#!/bin/sh\ntest -e /run/cured\n"})
    host.sh("""echo 'DPkg::Pre-Invoke { "false"; };' >/etc/apt/apt.conf.d/refuse""")
    assert fails_untouched()
    host.remove("/etc/apt/apt.conf.d/refuse")
    assert not fails_untouched()
    assert not fails_untouched(), "the earlier run has changed it"
    host.sh("touch /run/cured /var/lib/dpkg/updates/0000")  # dpkg's journal, as after a power cut
    upgrade(host)
    assert host.versions() == {"tool": "2"}


@pytest.mark.parametrize("package", ["docker.io", "docker-ce"])
def test_an_engine_is_downloaded_with_its_runtime_before_the_drain(host, package):
    def drain(why):
        assert (host.versions(), host.sh("apt-mark showhold")) == ({"containerd": "1", "docker.io": "1"}, "docker.io")
        host.sh("rm /srv/*")

    host.has("containerd", "1")
    host.has("docker.io", "1")
    host.sh("apt-mark hold docker.io")
    host.offer("containerd", "2")
    host.offer(package, "2", "Depends: containerd (>= 2)\nConflicts: docker.io", {"usr/bin/docker": b""})
    spec = SimpleNamespace(package=package, version="2", host="n1", repository="http://127.0.0.1:1")
    assert ensure_package(CTX, host, spec, started="1", before=drain) == "2"
    assert (host.versions(), host.sh("ls /srv")) == ({"containerd": "2", package: "2"}, "")
    assert "containerd" in host.sh("apt-config dump Unattended-Upgrade::Package-Blacklist")


def test_an_engine_that_shares_the_drain_of_an_upgrade_needs_no_source_in_it(host):
    def prepare(why):
        prepared.append(as_prepared(spec, why))
        raise Cancelled("the host waits for its turn")

    for name, files in (("containerd", {}), ("docker.io", {"usr/bin/docker": b""})):
        host.has(name, "1", files=files)
        host.offer(name, "2.1", files=files)
    host.sh("apt-mark hold docker.io")
    spec, prepared = EngineSpec(host="n1", access=host.access, authority="blue", version="2.*"), []
    with pytest.raises(Cancelled):
        ensure_package(CTX, host, spec, started="1", before=prepare)
    download_packages(CTX, host, "p1")
    host.sh("rm /srv/*")
    upgrade_packages(CTX, host, "p1")
    assert ensure_package(CTX, host, prepared[0], started="1", before=lambda why: None) == "2.1"
    assert host.versions() == {"containerd": "2.1", "docker.io": "2.1"}


def test_an_engine_of_an_earlier_release_is_protected_from_unattended_upgrades(host):
    host.has("unattended-upgrades", "1", files={"usr/bin/unattended-upgrade": b""})
    host.has("docker.io", "1", files={"usr/bin/docker": b""})
    assert not is_runtime_exposed(host), "not our engine"
    host.write(STARTED, "{}", mode=0o644)
    assert is_runtime_exposed(host)
    ensure_package(CTX, host, SimpleNamespace(package="docker.io", version="*"), started="1", before=pytest.fail)
    assert host.read(RUNTIME_RULE)
    assert not is_runtime_exposed(host)


def test_a_deadline_does_not_kill_dpkg_and_the_next_run_waits_for_it(host):
    host.offer("tool", "1", files={"DEBIAN/postinst": b"#!/bin/sh\necho begun >>/run/log; cat /run/gate; echo over\n"})
    host.sh("mkfifo /run/gate; apt-get update")
    with pytest.raises(HostError, match="may still be running"):
        Apt(host).install("tool", "1", Run().deadline(1), downgrade=False)
    waits = []

    def open_gate(line):
        if "holds /var/lib/dpkg" in line and not waits:
            waits.append(host.sh("echo >/run/gate"))

    assert Apt(host).ensure("tool", "1", Run(progress=open_gate).deadline(60)) == "1"
    assert waits
    assert host.sh("cat /run/log") == "begun"
