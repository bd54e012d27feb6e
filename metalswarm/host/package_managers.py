"""Package managers: apt for the Debian family, dnf and yum for the RHEL family."""

import re
from collections.abc import Collection, Sequence

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.host.facts import Facts, Release, read_release
from metalswarm.host.packages import Packages, attempt, choose, unstoppable
from metalswarm.script_files import read_script
from metalswarm.ssh.process import Completed
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline

_QUIETLY = read_script(__package__, "apt.sh")

# Arguments: package, version, option, and a package that may exist in no source. It gets the same version if it can.
_ALSO = """
also=
offered=$([ -z "$4" ] || apt-cache madison "$4")
case $offered in *" $2 |"*) also=$4=$2 ;; ?*) also=$4 ;; esac
"""
_INSTALL = unstoppable(f"""{_QUIETLY}{_ALSO}
get install --no-install-recommends --allow-change-held-packages $3 "$1=$2" $also
""")
# The option is --simulate or --download-only.
_PREPARE = f"""{_ALSO}
get() {{ apt-get -y -q --allow-downgrades "$@" install --no-install-recommends $option "$wanted" $also; }}
wanted=$1=$2 option=$3
get --allow-change-held-packages 2>/dev/null && exit
# apt gives up rather than remove a held package. A copy of its list has no holds.
copy=$(mktemp -d)
trap 'rm -r "$copy"' EXIT
sed 's/^Status: hold /Status: install /' /var/lib/dpkg/status >"$copy/status"
get -o Dir::State::status="$copy/status" -o Dir::Cache::pkgcache=
"""

_REMOVE = unstoppable(f"""{_QUIETLY}
apt-mark unhold "$1" >/dev/null
get remove "$1"
""")

_REPAIR = unstoppable(f"""
[ -n "$(dpkg --audit)" ] || [ -n "$(ls /var/lib/dpkg/updates)" ] || exit 0
{_QUIETLY}
dpkg --configure -a --force-confdef --force-confold 9>&-
get -f install
""")

# `apt-mark showhold` would load the lists of all package sources.
_HOLD = """[ "$(dpkg-query --show --showformat='${db:Status-Want}' "$1")" = hold ] || apt-mark hold "$1" """

# A row of the version table. Stars mark the installed version.
_PRIORITY = re.compile(r"^ (?:\*{3}| {3}) (\S+) (-?\d+)\b", re.MULTILINE)

_REFRESHED = "the package lists are up to date"
_REFRESH = "apt-get -q -o DPkg::Lock::Timeout=120 -o APT::Update::Error-Mode=any update"


class Apt(Packages):
    """Debian and its descendants."""

    locks = (
        "/var/lib/dpkg/lock-frontend",
        "/var/lib/dpkg/lock",
        "/var/lib/apt/lists/lock",
        "/var/cache/apt/archives/lock",
    )

    def installed(self, name: str) -> str | None:
        shown = self.ssh.run(
            ["dpkg-query", "--show", "--showformat=${db:Status-Abbrev}\\t${Version}\\n", name], check=False
        )
        return parse_status(shown.stdout)

    def available(self, name: str, deadline: Deadline, version_glob: str = "*") -> tuple[str, ...]:
        def offers(refreshed: Completed) -> bool:
            failures = source_failures(refreshed.stderr)
            if not failures or choose(self._listed(name, version_glob, failures), version_glob) is None:
                return False
            self.leave_out(failures, deadline)
            return True

        done = attempt(self.ssh, _REFRESHED, _REFRESH, deadline=deadline, accept=offers)
        return self._listed(name, version_glob, source_failures(done.stderr))

    def _listed(self, name: str, version_glob: str, failures: Sequence[str]) -> tuple[str, ...]:
        versions = parse_madison(self.ssh.run(["apt-cache", "madison", name]).stdout, failures)
        return _by_priority(versions, self.ssh.run(["apt-cache", "policy", name]).stdout, version_glob)

    def older(self, left: str, right: str) -> bool:
        return self.ssh.run(["dpkg", "--compare-versions", left, "lt", right], check=False).rc == 0

    def download(self, name: str, version: str, deadline: Deadline, *, along: str = "") -> None:
        what = f"{name} {version} is downloaded"
        attempt(self.ssh, what, _PREPARE, name, version, "--download-only", along, deadline=deadline)

    def install(self, name: str, version: str, deadline: Deadline, *, downgrade: bool, along: str = "") -> None:
        option = "--allow-downgrades" if downgrade else ""
        attempt(self.ssh, f"{name} {version} is installed", _INSTALL, name, version, option, along, deadline=deadline)

    def conflicts(
        self, name: str, version: str, deadline: Deadline, along: str, known: Collection[str]
    ) -> tuple[str, ...]:
        what = f"{name} {version} can be installed"
        plan = attempt(self.ssh, what, _PREPARE, name, version, "--simulate", along, deadline=deadline).stdout
        return tuple(re.findall(r"^(?:Remv|Purg) ([^\s:]+)", plan, re.MULTILINE))

    def give_way(self, names: Sequence[str], deadline: Deadline) -> None:
        # apt removes them itself, after it has downloaded their successors.
        attempt(self.ssh, f"{', '.join(names)} is not held", 'apt-mark unhold "$@"', *names, deadline=deadline)

    def hold(self, name: str, deadline: Deadline) -> None:
        attempt(self.ssh, f"{name} is held", _HOLD, name, deadline=deadline)

    def remove(self, name: str, deadline: Deadline) -> bool:
        if self.installed(name) is None:
            return False
        self.wait_free(deadline)
        self.repair(deadline)
        attempt(self.ssh, f"{name} is removed", _REMOVE, name, deadline=deadline)
        return True

    def repair(self, deadline: Deadline) -> None:
        attempt(self.ssh, "no package is half installed", _REPAIR, deadline=deadline)


def parse_status(text: str) -> str | None:
    """Return the version from dpkg-query's `status-abbreviation TAB version` if fully installed ("ii", "hi")."""
    for line in text.splitlines():
        status, _, version = line.partition("\t")
        if status[1:2] == "i" and status[2:3] in ("", " ") and version:
            return version.strip()
    return None


def source_failures(text: str) -> tuple[str, ...]:
    """List the errors of `apt-get update`, if each of them concerns one package source. Return nothing otherwise."""
    errors = [line.removeprefix("E: ") for line in text.splitlines() if line.startswith("E: ")]
    errors = [error for error in errors if not error.startswith("Some index files failed")]
    return tuple(errors) if all(re.search(r"\w:/", error) for error in errors) else ()


def parse_madison(text: str, failures: Sequence[str] = ()) -> tuple[str, ...]:
    """List the binary versions from `apt-cache madison`, newest first, without duplicates.

    :param failures: result of :func:`source_failures`. Old lists of these sources do not count.
    """
    found: dict[str, None] = {}
    for line in text.splitlines():
        parts = [part.strip() for part in line.split("|")]
        if len(parts) == 3 and not parts[2].endswith("Sources") and not _fails(parts[2], failures):
            found[parts[1]] = None
    return tuple(found)


def _by_priority(versions: Sequence[str], policy: str, version_glob: str) -> tuple[str, ...]:
    """Sort versions as apt prefers them, which respects backports and the user's pins.

    For `*`, leave out the versions that apt installs only on request.

    :param versions: newest first.
    :param policy: output of `apt-cache policy`.
    """
    priorities = {version: int(number) for version, number in _PRIORITY.findall(policy)}
    preferred = sorted(versions, key=lambda version: -priorities[version])
    if version_glob != "*":
        return tuple(preferred)
    candidate = re.search(r"Candidate: (\S+)", policy)
    if candidate is None or candidate[1] not in priorities:
        return ()
    return tuple(version for version in preferred if priorities[version] >= priorities[candidate[1]])


def _fails(source: str, failures: Sequence[str]) -> bool:
    """Return True if an error names the source.

    :param source: address, suite and component, as in `http://mirror.example.net/debian bookworm/main amd64 Packages`.
    """
    address, where, *_ = source.split()
    suite = where.rpartition("/")[0]
    names = (f"{address} {suite} ", f"{address}/dists/{suite}/", f"{address}/{suite}/")
    return any(name in failure for failure in failures for name in names)


_LOCK_LINE = re.compile(
    r"(?P<early>\d+:)?(?P<name>\S+)-(?P<late>\d+:)?(?P<version>[^\s:-]+-[^\s:-]+?)"
    r"(\.([*]|noarch|x86_64|aarch64|ppc64le|s390x))?"
)

_TOOL = read_script(__package__, "dnf.sh")

# Names the first repository whose lists cannot be read, in the words of dnf 4, dnf 5 and yum.
_FAILING = re.compile(r"(?:for repo(?:sitory)? ['\"]|repomd\.xml from |valid baseurl for repo: )([\w.:-]+)")

_DNF_REFRESH = f"{_TOOL}pm makecache"
_LIST = f"""{_TOOL}unless 'o matching Packages' --disableplugin=versionlock --showduplicates list "$1" """
# A version lock hides all other versions, so the plug-in is disabled to change a pinned package.
_DNF_INSTALL = unstoppable(f"""{_TOOL}pm --disableplugin=versionlock "$3" "$1-$2" """)
# The package that this one replaces is still installed. Without keepcache, its removal would delete the download.
_DNF_DOWNLOAD = f"""{_TOOL}case $tool in *dnf) erasing=--allowerasing ;; *) erasing= ;; esac
pm --disableplugin=versionlock --setopt=keepcache=True install --downloadonly $erasing "$1-$2" """
_DNF_REMOVE = unstoppable(f"""{_TOOL}pm versionlock delete "$1" >/dev/null 2>&1 || true
pm remove "$1" """)
_LOCKED = f"{_TOOL}unless 'o such command' versionlock list"
# The plug-in has its own package: python3-dnf-plugin-versionlock or yum-plugin-versionlock. Adding a second lock to a
# package does nothing, so the old one is deleted first.
_LOCK = f"""{_TOOL}
pm versionlock list >/dev/null 2>&1 || pm install 'dnf-command(versionlock)' || pm install yum-plugin-versionlock
pm versionlock delete "$1" >/dev/null 2>&1 || true
pm versionlock add "$1"
"""


class Dnf(Packages):
    """RHEL, its rebuilds and Fedora."""

    locks = (
        "/var/lib/rpm/.rpm.lock",
        "/usr/lib/sysimage/rpm/.rpm.lock",
        "/var/lib/dnf/rpmdb_lock.pid",
        "/var/cache/dnf/metadata_lock.pid",
        "/var/cache/dnf/download_lock.pid",
        "/run/yum.pid",
    )

    def __init__(self, ssh: Ssh) -> None:
        super().__init__(ssh)
        # Repositories that fail, with their errors.
        self._disabled: dict[str, str] = {}

    def installed(self, name: str) -> str | None:
        shown = self.ssh.run(
            ["rpm", "--query", "--queryformat", "%{EPOCHNUM}:%{VERSION}-%{RELEASE}\\n", name], check=False
        )
        return parse_query(shown.stdout) if shown.rc == 0 else None

    def available(self, name: str, deadline: Deadline, version_glob: str = "*") -> tuple[str, ...]:
        def offers(refreshed: Completed) -> bool:
            if self._disable_failing(refreshed) and choose(self._list(name, deadline), version_glob):
                self.leave_out(list(self._disabled.values()), deadline)
                return True
            self._disabled.clear()
            return False

        self._disabled.clear()
        attempt(self.ssh, _REFRESHED, _DNF_REFRESH, deadline=deadline, accept=offers)
        return self._list(name, deadline)

    def _list(self, name: str, deadline: Deadline) -> tuple[str, ...]:
        return parse_list(self._attempt(f"{name} is looked up", _LIST, name, deadline=deadline).stdout, name)

    def _attempt(self, what: str, script: str, *args: str, deadline: Deadline) -> Completed:
        """Run a script without the repositories that fail. Every command of dnf reads the lists of all others."""
        while True:
            options = " ".join(f"--disablerepo={name}" for name in self._disabled)
            text = f"export without='{options}'\n{script}" if options else script
            done = attempt(self.ssh, what, text, *args, deadline=deadline, accept=self._disable_failing)
            if done.rc == 0:
                return done

    def _disable_failing(self, done: Completed) -> bool:
        """Disable the repository that made a command fail. Return False if another cause did."""
        found = _FAILING.search(done.stderr)
        if found is None or found[1] in self._disabled:
            return False
        self._disabled[found[1]] = done.stderr.strip()
        return True

    def older(self, left: str, right: str) -> bool:
        return older_version(left, right)

    def download(self, name: str, version: str, deadline: Deadline, *, along: str = "") -> None:
        self._attempt(f"{name} {version} is downloaded", _DNF_DOWNLOAD, name, version, deadline=deadline)

    def install(self, name: str, version: str, deadline: Deadline, *, downgrade: bool, along: str = "") -> None:
        have = self.installed(name)
        verb = "downgrade" if downgrade and have is not None and older_version(version, have) else "install"
        self._attempt(f"{name} {version} is installed", _DNF_INSTALL, name, version, verb, deadline=deadline)

    def conflicts(
        self, name: str, version: str, deadline: Deadline, along: str, known: Collection[str]
    ) -> tuple[str, ...]:
        # dnf removes nothing by itself. It fails, and names the conflict.
        return tuple(each for each in known if self.installed(each) and not self.installed(name))

    def give_way(self, names: Sequence[str], deadline: Deadline) -> None:
        for name in names:
            self.remove(name, deadline)

    def hold(self, name: str, deadline: Deadline) -> None:
        version = self.installed(name)
        if self._locked(name, deadline) == (version,):
            return
        self._attempt(f"{name} is held", _LOCK, name, deadline=deadline)
        locked = self._locked(name, deadline)
        if locked != (version,):
            raise HostError(
                f"{name} is not held at {version}",
                fault=HostFault.COMMAND,
                host=self.ssh.access.host,
                tried=[f"versionlock add {name}"],
                seen=f"locked: {', '.join(locked) or 'no version'}",
                next_step="enable the plug-in versionlock: "
                + on_host(self.ssh.access.host, "dnf install -y 'dnf-command(versionlock)' && dnf versionlock list"),
            )

    def remove(self, name: str, deadline: Deadline) -> bool:
        if self.installed(name) is None:
            return False
        self.wait_free(deadline)
        self._attempt(f"{name} is removed", _DNF_REMOVE, name, deadline=deadline)
        return True

    def repair(self, deadline: Deadline) -> None:
        """Do nothing: rpm's transactions keep the database consistent, and an install can be repeated."""

    def _locked(self, name: str, deadline: Deadline) -> tuple[str, ...]:
        listed = self._attempt(f"version locks of {name} are read", _LOCKED, deadline=deadline).stdout
        return parse_locks(listed, name)


def parse_query(text: str) -> str | None:
    """Return `epoch:version-release` of the newest installed instance, without an epoch of 0."""
    versions = [line.strip().removeprefix("0:") for line in text.splitlines() if ":" in line]
    return versions[-1] if versions else None


def parse_list(text: str, name: str) -> tuple[str, ...]:
    """List the versions of `name` from `list --showduplicates`, newest first, without an epoch of 0.

    The tool's own order cannot be used: it lists the installed version first, then sorts by repository.
    """
    found: set[str] = set()
    for line in text.splitlines():
        words = line.split()
        if len(words) >= 2 and words[0].rpartition(".")[0] == name:
            found.add(words[1].removeprefix("0:"))
    return tuple(sorted(found, key=version_key, reverse=True))


def parse_locks(text: str, name: str) -> tuple[str, ...]:
    """List the versions at which `versionlock list` holds `name`.

    dnf writes `name-epoch:version-release.*`, yum `epoch:name-version-release.*`.
    """
    found: list[str] = []
    for line in text.splitlines():
        lock = _LOCK_LINE.fullmatch(line.strip())
        if lock and lock["name"] == name:
            found.append(f"{lock['early'] or lock['late'] or ''}{lock['version']}".removeprefix("0:"))
    return tuple(found)


def packages_of(ssh: Ssh, facts: Facts | Release | None = None) -> Packages:
    """Return the package manager of the host's system.

    :param facts: what is known of the host; None reads its release.

    :raises HostError: NOT_READY: an unsupported system.
    """
    facts = facts or read_release(ssh)
    if facts.family == "debian":
        return Apt(ssh)
    if facts.family == "redhat":
        return Dnf(ssh)
    raise HostError(
        f"no package family for {facts.release}",
        fault=HostFault.NOT_READY,
        host=ssh.access.host,
        tried=["Debian family (apt)", "RHEL family (dnf, yum)"],
        seen=facts.release,
        next_step="install a system with apt or dnf, which erases the disks",
    )


def older_version(left: str, right: str) -> bool:
    """Compare two versions by rpm's rules: epoch, version, release, each by runs of digits and letters."""
    return version_key(left) < version_key(right)


def version_key(text: str) -> tuple[int, list[tuple[int, int, str]], list[tuple[int, int, str]]]:
    epoch, _, rest = text.rpartition(":")
    version, _, release = rest.partition("-")
    return int(epoch or 0), _segments(version), _segments(release)


def _segments(text: str) -> list[tuple[int, int, str]]:
    """Split a version for sorting: `~` before the end, the end before `^`, letters before digits."""
    segments: list[tuple[int, int, str]] = []
    run = ""
    for sign in [*text, ""]:
        if run and (not sign or sign.isdigit() != run.isdigit() or not sign.isalnum()):
            segments.append((4, int(run), "") if run.isdigit() else (3, 0, run))
            run = ""
        if sign == "~":
            segments.append((0, 0, ""))
        elif sign == "^":
            segments.append((2, 0, ""))
        elif sign.isalnum():
            run += sign
    # The end of a shorter version sorts after `~` and before everything else.
    return [*segments, (1, 0, "")]
