"""Docker's package repository, for hosts that have no other source of `docker-ce`."""

from dataclasses import dataclass

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.host.download import curl_line
from metalswarm.host.download_tools import ensure_download_tools
from metalswarm.host.openpgp import pinned_key
from metalswarm.host.package_managers import Apt
from metalswarm.host.packages import PROXY, Packages, matches
from metalswarm.ssh.session import File, Ssh
from metalswarm.wait import Deadline

PACKAGE = "docker-ce"

# "Docker Release (CE deb)" and "Docker Release (CE rpm)".
_DEB_KEY = "9DC858229FC7DD38854AE2D88D81803C0EBFCD88"
_RPM_KEY = "060A61C51B558A7F742B77AAC52FEB6B621E9F35"

_APT_SOURCE, _APT_KEY = "/etc/apt/sources.list.d/metalswarm-docker.list", "/etc/apt/keyrings/metalswarm-docker.asc"
_DNF_SOURCE, _DNF_KEY = "/etc/yum.repos.d/metalswarm-docker.repo", "/etc/pki/rpm-gpg/RPM-GPG-KEY-metalswarm-docker"
_NOTE = "# Written by Metalswarm. `docker.repository` sets the URL.\n"
_DNF = """\
[metalswarm-docker]
name=Docker
baseurl={url}/{major}/$basearch/stable
gpgcheck=1
gpgkey=file://{key}
"""

# Docker's directories `alma` and `rocky` have no engine.
_RPM_DIRECTORIES = {"almalinux": "rhel", "centos": "centos", "rhel": "rhel", "rocky": "rhel"}

_RELEASE = '. /etc/os-release; printf "%s\\n" "${ID:-}" "${VERSION_ID:-}" "${VERSION_CODENAME:-}"'
_FETCH = f"""{PROXY}
curl --fail --silent --show-error --location --proto '=http,https' --retry 3 --retry-connrefused \\
  --connect-timeout 15 --max-time 30 --max-filesize 100000 --config -
"""
_FETCH_SECONDS = 150.0


@dataclass(frozen=True)
class Repository:
    """Docker's repository for one release of a distribution.

    :ivar source: file that tells the package manager of it.
    :ivar key_path: where that file expects the signing key.
    """

    source: File
    key_url: str
    key_path: str
    fingerprint: str


def choose_repository(base: str, os_id: str, version: str, codename: str) -> Repository | None:
    """Return the repository for the values of a host's os-release; None if Docker has none. No I/O.

    :param base: URL of the directory that has one directory for each distribution.
    """
    url = f"{base.rstrip('/')}/{_RPM_DIRECTORIES.get(os_id, os_id)}"
    if os_id in ("debian", "ubuntu") and codename:
        text = f"deb [signed-by={_APT_KEY}] {url} {codename} stable\n"
        return Repository(File(_APT_SOURCE, _NOTE + text, 0o644), f"{url}/gpg", _APT_KEY, _DEB_KEY)
    if os_id in _RPM_DIRECTORIES:
        text = _DNF.format(url=url, major=version.partition(".")[0], key=_DNF_KEY)
        return Repository(File(_DNF_SOURCE, _NOTE + text, 0o644), f"{url}/gpg", _DNF_KEY, _RPM_KEY)
    return None


def ensure_repository(ssh: Ssh, packages: Packages, base: str, version_glob: str, deadline: Deadline) -> None:
    """Add Docker's repository unless the host has the package or a source for it. Update one that was added earlier.

    :param base: the setting `docker.repository`.
    :raises HostError: NOT_READY: Docker has no repository for the system. COMMAND: its key is unreachable or wrong.
    """
    host = ssh.access.host
    source, key = ssh.read_all(*((_APT_SOURCE, _APT_KEY) if isinstance(packages, Apt) else (_DNF_SOURCE, _DNF_KEY)))
    if source is None and _is_supplied(packages, version_glob, deadline):
        return
    os_id, version, codename = ssh.script(_RELEASE).stdout.splitlines()
    wanted = choose_repository(base, os_id, version, codename)
    if wanted is None:
        raise HostError(
            f"no package source has {PACKAGE}, and Metalswarm knows no repository of Docker for this system",
            fault=HostFault.NOT_READY,
            host=host,
            seen=f"{os_id} {version}",
            next_step=f"add a package source with {PACKAGE} in `metalswarm ssh {host}`, or choose another "
            "`docker.package` in the stack file",
        )
    if key is not None and source is not None and source.decode(errors="replace") == wanted.source.content:
        return
    deadline.run.progress(f"{host}: adding Docker's repository {base}")
    ensure_download_tools(ssh, wanted.key_url, deadline)
    # The key first, because a source without its key fails every refresh of the package lists.
    ssh.write_all([File(wanted.key_path, _fetch_key(ssh, wanted), 0o644), wanted.source])


def _is_supplied(packages: Packages, version_glob: str, deadline: Deadline) -> bool:
    """Return True if the wanted version is installed, or a source offers any version."""
    have = packages.installed(PACKAGE)
    if have is not None and matches(have, version_glob):
        return True
    packages.wait_free(deadline)
    return bool(packages.available(PACKAGE, deadline))


def _fetch_key(ssh: Ssh, repository: Repository) -> str:
    host, url = ssh.access.host, repository.key_url
    done = ssh.script(_FETCH, stdin=curl_line(url), timeout=_FETCH_SECONDS, check=False)
    if done.rc:
        raise HostError(
            "Docker's repository was not added: the download of its signing key failed",
            fault=HostFault.COMMAND,
            host=host,
            tried=[f"curl {url}"],
            seen=done.stderr.strip()[-500:] or "no output",
            next_step="correct what curl reports: `docker.repository` in the stack file, which can name a mirror, or "
            f"the way to it. Test it with {on_host(host, f'curl --head {url}')}",
        )
    try:
        return pinned_key(done.stdout, repository.fingerprint)
    except ValueError as found:
        raise HostError(
            "Docker's repository was not added: its signing key is not Docker's",
            fault=HostFault.COMMAND,
            host=host,
            tried=[f"curl {url}", f"expected only the key {repository.fingerprint}"],
            seen=str(found),
            next_step="set `docker.repository` in the stack file to an unchanged copy of Docker's repository. If you "
            f"trust this key, add the package source yourself in `metalswarm ssh {host}`",
        ) from None
