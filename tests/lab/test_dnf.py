"""Packages of the RHEL family: real dnf and rpm on a host, with a repository of our own."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.mirror import ensure_packages
from lab.process import put_link
from metalswarm.errors import HostError, HostFault
from metalswarm.features.upgrade.packages import download_packages, left_over, upgrade_packages
from metalswarm.host.facts import observe_facts
from metalswarm.host.package_managers import packages_of
from metalswarm.settings.access import Access
from metalswarm.settings.credentials import Credentials
from metalswarm.settings.spec import Deadlines
from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run
from tests.lab.labs import small_lab

pytestmark = pytest.mark.lab
COVERS = ("metalswarm/host/package_managers.py", "metalswarm/host/packages.py", "metalswarm/features/upgrade")

DEBIAN = ("createrepo-c", "dnf", "dnf-plugins-core", "rpm")
VERSIONS = ("20.10.23", "20.10.24", "27.3.1")

# rpm knows nothing of the Debian packages below it, so one package provides what others ask for.
REPOSITORY = """
export DEBIAN_FRONTEND=noninteractive
echo "deb [trusted=yes] $1/rpm ./" >/etc/apt/sources.list
apt-get -qq update
apt-get -qq install --yes --no-install-recommends {debian} >/dev/null
mkdir -p /srv/repo /root/specs
cat >/root/specs/base.spec <<'END'
Name: lab-base
Version: 1
Release: 1
Summary: What the system has already
License: none
BuildArch: noarch
Provides: /bin/sh
%description
%{{summary}}
%files
END
for version in {versions}; do
    sed -e 's/lab-base/docker-ce/; /^Provides/d' -e "s/^Version:.*/Epoch: 3\\nVersion: $version/" \\
        /root/specs/base.spec >"/root/specs/docker-$version.spec"
done
sed 's/^Version:.*/Version: 2/' /root/specs/base.spec >/root/specs/base-2.spec
for spec in /root/specs/*.spec; do
    rpmbuild --quiet -bb --define '_rpmdir /srv/repo' "$spec" 2>/dev/null
done
createrepo_c --quiet /srv/repo
mkdir -p /etc/yum.repos.d
printf '[own]\\nname=own\\nbaseurl=file:///srv/repo\\ngpgcheck=0\\n' >/etc/yum.repos.d/own.repo
# This plug-in keeps copies in a repository of its own, which it does not sign.
printf '[main]\nenabled = False\n' >/etc/dnf/plugins/local.conf
printf 'ID=almalinux\\nID_LIKE="rhel centos fedora"\\nVERSION_ID=9.4\\n' >/etc/os-release.new
mv /etc/os-release.new /etc/os-release
""".format(debian=" ".join(DEBIAN), versions=" ".join(VERSIONS))


@pytest.fixture(scope="module")
def ssh() -> Iterator[Ssh]:
    with small_lab(hosts=1) as lab:
        offer_packages(lab)
        host = lab.host("n1")
        host.set_boot("pxe")
        host.power(PowerAct.ON)
        host.wait_for_ssh()
        credentials = Credentials.from_config({"metalswarm:ssh-default": lab.ssh_key.read_text()}, {})
        with SshPool(credentials) as pool:
            ssh = pool.connect(Access("n1", str(host.spec.address)), deadline=Run().deadline(30))
            ssh.script(REPOSITORY, lab.spec.mirror_url, timeout=300)
            yield ssh


def offer_packages(lab: Lab) -> Path:
    """Let the lab's mirror offer the tools of the RHEL family."""
    folder = lab.spec.directory / "mirror" / "www" / "rpm"
    put_link(folder, ensure_packages(lab.spec.cache, lab.spec.system, Run(), more=DEBIAN))
    return folder


def test_docker_is_installed_held_raised_and_removed(ssh: Ssh) -> None:
    facts = observe_facts(ssh)
    assert (facts.family, facts.release) == ("redhat", "almalinux-9.4")
    packages = packages_of(ssh, facts)

    def ensure(glob: str, *, downgrade: bool = False) -> str:
        return packages.ensure("docker-ce", glob, Run().deadline(120), downgrade=downgrade)

    assert ensure("20.10.*") == "3:20.10.24-1"
    ssh.run(["dnf", "-q", "-y", "upgrade"], timeout=120)
    assert packages.installed("docker-ce") == "3:20.10.24-1", "held"
    assert ensure("27.*") == "3:27.3.1-1"
    with pytest.raises(HostError, match="downgraded") as refused:
        ensure("20.10.*")
    assert refused.value.fault is HostFault.NOT_READY
    assert ensure("20.10.23*", downgrade=True) == "3:20.10.23-1"
    assert packages.remove("docker-ce", Run().deadline(120))
    assert not packages.remove("docker-ce", Run().deadline(120))
    assert packages.installed("docker-ce") is None


def test_an_upgrade_is_downloaded_first_and_names_the_engine_as_kept_back(ssh: Ssh) -> None:
    pool = SimpleNamespace(connect=lambda access, deadline: ssh)
    ctx = SimpleNamespace(run=Run(), fleet=SimpleNamespace(deadlines=Deadlines(packages=120)), ssh=pool)
    packages = packages_of(ssh)
    packages.ensure("lab-base", "1-*", Run().deadline(120), pin=False)
    packages.ensure("docker-ce", "20.10.23*", Run().deadline(120), pin=False)
    packages.download("docker-ce", "3:27.3.1-1", Run().deadline(120))
    download_packages(ctx, ssh, "patch-1")
    assert packages.installed("lab-base") == "1-1"
    upgrade_packages(ctx, ssh, "patch-1")
    assert (packages.installed("lab-base"), packages.installed("docker-ce")) == ("2-1", "3:20.10.23-1")
    assert left_over(ctx, ssh)[0].startswith("not upgraded: docker-ce (")
