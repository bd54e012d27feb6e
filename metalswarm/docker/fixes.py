"""Pending fixes of Docker Engine, containerd and runc. No automatic upgrade installs them, because it drains no host.

Docker's repository does not mark security fixes, and Debian ships many of them in point releases. So each newer package
of the same major version counts as a fix, and so does each one from a security suite.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from metalswarm.context import Context
from metalswarm.docker.spec import STARTED, EngineSpec
from metalswarm.host.package_managers import older_version, packages_of, parse_list
from metalswarm.host.packages import Downloaded, matches
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline

_RUNTIME = ("containerd", "containerd.io", "moby-containerd", "moby-runc", "runc")
_LIST = HostScript.load(__package__, "fixes.sh")
# A row of apt's version table, with the lines of its sources.
_ROW = re.compile(r"^ (\*{3}| {3}) (\S+) (-?\d+)\b.*\n((?: {6,}.*\n)*)", re.MULTILINE)


@dataclass(frozen=True)
class _Offer:
    """A version that is newer than the installed one."""

    package: str
    installed: str
    version: str
    is_for_security: bool = False


def find_fixes(ssh: Ssh, engine: str, version_glob: str) -> dict[str, str]:
    """Return the version that fixes each installed package, by the host's present package lists.

    :param engine, version_glob: the settings `docker.package` and `docker.version`.
    :raises HostError: the package manager fails.
    """
    return choose_fixes(_LIST.run(ssh, engine, *_RUNTIME), engine, version_glob)


def choose_fixes(listed: str, engine: str, version_glob: str) -> dict[str, str]:
    """Choose the newest fix of each package from the output of `fixes.sh`."""
    tool, _, text = listed.partition("\n")
    fixes: dict[str, str] = {}
    for offer in _offers_of_apt(text) if tool == "apt" else _offers_of_dnf(text):
        is_allowed = offer.package != engine or matches(offer.version, version_glob)
        if is_allowed and (offer.is_for_security or _major(offer.version) == _major(offer.installed)):
            fixes.setdefault(offer.package, offer.version)
    return fixes


def _major(version: str) -> str:
    return version.split(":", 1)[-1].partition(".")[0]


def _offers_of_apt(policy: str) -> Iterator[_Offer]:
    """Yield the newest first. Backports and versions with a lower pin than the candidate do not count."""
    for package, table in re.findall(r"^([^\s:]+)\S*:\n((?: .*\n)+)", policy, re.MULTILINE):
        versions = dict(re.findall(r"(Installed|Candidate): (\S+)", table))
        rows = _ROW.findall(table)
        priorities = {version: int(priority) for _, version, priority, _ in rows}
        if versions["Installed"] in ("(none)", versions["Candidate"]) or versions["Candidate"] not in priorities:
            continue
        for mark, version, _, sources in rows:
            if mark == "***":
                break
            if priorities[version] >= priorities[versions["Candidate"]]:
                yield _Offer(package, versions["Installed"], version, "-security/" in sources)


def _offers_of_dnf(text: str) -> Iterator[_Offer]:
    for package, installed in re.findall(r"^installed (\S+) (\S+)$", text, re.MULTILINE):
        newer = (version for version in parse_list(text, package) if older_version(installed, version))
        yield from (_Offer(package, installed, version) for version in newer)


def install_fixes(ctx: Context, ssh: Ssh, spec: EngineSpec, before: Callable[[str], None]) -> EngineSpec:
    """Download all fixes, then install those of the runtime. Return the spec with the engine's fixed version.

    :param before: called with the reason between the two steps.
    """

    def deadline() -> Deadline:
        return ctx.run.deadline(ctx.fleet.deadlines.packages)

    packages = packages_of(ssh)
    packages.wait_free(deadline())
    packages.repair(deadline())
    packages.available(spec.package, deadline(), spec.version)  # a source may have replaced a listed version
    fixes = find_fixes(ssh, spec.package, spec.version)
    for name, version in fixes.items():
        packages.download(name, version, deadline())
    if engine := fixes.pop(spec.package, ""):
        spec = replace(spec, version=Downloaded(engine))
    if fixes:
        before(f"fixes of {' and '.join(fixes)}")
        ssh.remove(STARTED)  # so that the engine restarts with its new runtime, also after an interruption
    for name, version in fixes.items():
        packages.ensure(name, Downloaded(version), deadline(), pin=False)
    return spec
