"""Packages of the RHEL family, and Docker's repository: real dnf, rpm and apt, with repositories of our own."""

import subprocess
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.mirror import ensure_packages
from lab.process import put_link
from metalswarm.docker import repository
from metalswarm.docker.package import ensure_package
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import HostError, HostFault
from metalswarm.features.upgrade.host import download_packages, left_over, upgrade_packages
from metalswarm.host.facts import observe_facts
from metalswarm.host.package_managers import packages_of
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run
from tests.lab.labs import small_lab

pytestmark = pytest.mark.lab
COVERS = (
    "metalswarm/docker/repository.py",
    "metalswarm/features/upgrade",
    "metalswarm/host/openpgp.py",
    "metalswarm/host/package_managers.py",
    "metalswarm/host/packages.py",
)

DEBIAN = ("createrepo-c", "dnf", "dnf-plugins-core", "gpg", "gpg-agent", "rpm")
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
def lab() -> Iterator[Lab]:
    with small_lab(hosts=1) as lab:
        offer_packages(lab)
        yield lab


@pytest.fixture(scope="module")
def ssh(lab: Lab) -> Iterator[Ssh]:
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


# Makes three copies of a repository with the layout of Docker's, and prints the fingerprint of the key `docker`.
# `good` is signed with that key. `forged` shows that key, but is signed with another. `foreign` shows the other key.
SIGNED = r"""
mkdir -p /srv/signed/package/DEBIAN
cd /srv/signed
printf 'Package: docker-ce\nVersion: 5:28.0-1\nArchitecture: all\nMaintainer: lab\nDescription: stand-in\n' \
    >package/DEBIAN/control
dpkg-deb --build package docker-ce.deb >/dev/null
for key in docker other; do gpg --quiet --batch --passphrase '' --quick-generate-key "$key" rsa2048 sign never; done
publish() { # DIRECTORY SIGNER SHOWN
    rpms=$1/rhel/9/x86_64/stable suite=$1/debian/dists/lab list=stable/binary-amd64/Packages
    mkdir -p "$rpms" "$suite/stable/binary-amd64"
    gpg --armor --export "$3" | tee "$1/rhel/gpg" >"$1/debian/gpg"
    cp /srv/repo/noarch/docker-ce-27*.rpm "$rpms"
    rpmsign --define '__gpg /usr/bin/gpg' --define "_gpg_name $2" --addsign "$rpms"/*.rpm >/dev/null
    createrepo_c --quiet "$rpms"
    cp docker-ce.deb "$1/debian"
    printf '%s\nFilename: docker-ce.deb\nSize: %s\nSHA256: %s\n\n' "$(cat package/DEBIAN/control)" \
        "$(wc -c <docker-ce.deb)" "$(sha256sum <docker-ce.deb | cut -c 1-64)" >"$suite/$list"
    printf 'Suite: lab\nComponents: stable\nArchitectures: amd64\nDate: %s\nSHA256:\n %s %s %s\n' "$(date -Ru)" \
        "$(sha256sum <"$suite/$list" | cut -c 1-64)" "$(wc -c <"$suite/$list")" "$list" |
        gpg --local-user "$2" --clearsign >"$suite/InRelease"
}
publish good docker docker
publish forged other docker
publish foreign other other
tar -c -f /srv/signed.tar good forged foreign
gpg --with-colons --list-keys docker | awk -F: '$1 == "fpr" { print $10 }'
"""
# Arguments: ID and VERSION_ID. The host has neither the engine, nor a source of it, nor a key.
BARE = r"""
rpm --quiet --query docker-ce && rpm --erase docker-ce
rpm --quiet --query gpg-pubkey && rpm --erase --allmatches gpg-pubkey
dpkg --force-hold --purge docker-ce
rm -rf /etc/apt/sources.list.d/*docker* /etc/yum.repos.d/*docker* /var/lib/apt/lists/*_dists_* /var/cache/dnf
: >/etc/dnf/plugins/versionlock.list
printf '[own]\nname=own\nbaseurl=file:///srv/repo\ngpgcheck=0\nexclude=docker-ce\n' >/etc/yum.repos.d/own.repo
case $1 in debian) like= ;; *) like=rhel ;; esac
printf 'ID=%s\nID_LIKE=%s\nVERSION_ID=%s\nVERSION_CODENAME=lab\n' "$1" "$like" "$2" >/etc/os-release
ln -sf /bin/true /usr/local/bin/docker
"""
ENGINES = {"debian": "5:28.0-1", "almalinux": "3:27.3.1-1"}


@pytest.fixture(scope="module")
def fingerprint(lab: Lab, ssh: Ssh) -> str:
    made = ssh.script(SIGNED, timeout=120).stdout.strip()
    subprocess.run(
        ["tar", "-x", "-C", lab.spec.directory / "mirror/www"], input=ssh.read("/srv/signed.tar"), check=True
    )
    return made


@pytest.fixture(params=ENGINES)
def system(request: pytest.FixtureRequest, ssh: Ssh, fingerprint: str, monkeypatch: pytest.MonkeyPatch) -> str:
    ssh.script(BARE, request.param, "9.4")
    monkeypatch.setattr(repository, "_DEB_KEY" if request.param == "debian" else "_RPM_KEY", fingerprint)
    return str(request.param)


def install_engine(lab: Lab, ssh: Ssh, copy: str) -> str:
    ctx = SimpleNamespace(run=Run(), fleet=SimpleNamespace(deadlines=Deadlines(packages=120)))
    url = f"{lab.spec.mirror_url}/{copy}"
    spec = EngineSpec(host="n1", access=ssh.access, authority="", package="docker-ce", repository=url)
    return ensure_package(ctx, ssh, spec, started="", before=None)


def added_sources(ssh: Ssh) -> str:
    return ssh.script("cat /etc/apt/sources.list.d/metalswarm* /etc/yum.repos.d/metalswarm* || true").stdout


def test_docker_comes_only_from_a_repository_with_the_pinned_key(lab: Lab, ssh: Ssh, system: str) -> None:
    with pytest.raises(HostError, match="the download of its signing key failed") as refused:
        install_engine(lab, ssh, "absent")
    assert "404" in str(refused.value.seen)
    with pytest.raises(HostError, match="its signing key is not Docker's"):
        install_engine(lab, ssh, "foreign")
    assert added_sources(ssh) == ""
    with pytest.raises(HostError, match=r"is not signed|GPG check FAILED"):
        install_engine(lab, ssh, "forged")
    assert packages_of(ssh).installed("docker-ce") is None

    assert install_engine(lab, ssh, "good") == ENGINES[system]
    written = added_sources(ssh)
    assert f"{lab.spec.mirror_url}/good/" in written
    with pytest.raises(HostError, match="its signing key is not Docker's"):
        install_engine(lab, ssh, "foreign")
    assert install_engine(lab, ssh, "good") == ENGINES[system]
    assert added_sources(ssh) == written


def test_a_host_with_its_own_source_of_docker_gets_no_other(lab: Lab, ssh: Ssh, system: str) -> None:
    own = f"deb [trusted=yes] {lab.spec.mirror_url}/good/debian lab stable\n"
    ssh.write("/etc/apt/sources.list.d/docker.list", own, mode=0o644)
    ssh.run(["sed", "-i", "/^exclude/d", "/etc/yum.repos.d/own.repo"])
    for _ in ("installs", "is installed"):
        assert install_engine(lab, ssh, "absent") == ENGINES[system]
    assert added_sources(ssh) == ""


# Offers the extra modules of three kernels. The second is installed, and `uname` names the argument as running.
KERNELS = r"""
printf '#!/bin/sh\n[ "$*" != -r ] || exec echo %s\nexec /bin/uname "$@"\n' "$1" >/usr/local/bin/uname
chmod 755 /usr/local/bin/uname
[ ! -e /root/specs/kernel.spec ] || exit 0
for package in kernel-core:2 kernel-modules-extra:1 kernel-modules-extra:2 kernel-modules-extra:3; do
    sed -e "s/lab-base/${package%:*}/; s/^Version:.*/Version: 6.12.0/; s/^Release:.*/Release: ${package#*:}.el10/" \
        -e 's/^Provides:.*/Provides: installonlypkg(kernel-module)/' /root/specs/base.spec >/root/specs/kernel.spec
    rpmbuild --quiet -bb --define '_rpmdir /srv/repo' /root/specs/kernel.spec 2>/dev/null
done
createrepo_c --quiet /srv/repo
rpm --install /srv/repo/noarch/kernel-core-*.rpm
"""


def test_release_10_gets_the_modules_of_the_running_and_the_next_kernel(lab: Lab, ssh: Ssh) -> None:
    def boot(release: str, kernel: str) -> None:
        ssh.script(KERNELS, f"{kernel}.x86_64", timeout=60)
        ssh.script(BARE, "rocky", release)
        ssh.run(["sed", "-i", "/^exclude/d", "/etc/yum.repos.d/own.repo"])

    def modules() -> list[str]:
        return sorted(ssh.run(["rpm", "--query", "--all", "kernel-modules-extra"]).stdout.split())

    boot("9.6", "6.12.0-1.el10")
    install_engine(lab, ssh, "absent")
    assert modules() == []
    boot("10.1", "6.11.0-1.el10")
    with pytest.raises(HostError, match=r"no package source has it for the kernel 6\.11\.0-1\.el10"):
        install_engine(lab, ssh, "absent")
    boot("10.1", "6.12.0-1.el10")
    install_engine(lab, ssh, "absent")
    assert modules() == [f"kernel-modules-extra-6.12.0-{number}.el10.noarch" for number in (1, 2)]
