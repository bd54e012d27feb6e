"""Common interface of the package managers, and waiting for their locks."""

import re
import shlex
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import ClassVar

from metalswarm.advice import first_boot_late, lock_held
from metalswarm.errors import HostError, HostFault
from metalswarm.host.script import HostScript
from metalswarm.ssh.process import Completed
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline, Pending, wait_until

# Exports the proxy settings of /etc/environment, which systemd and some sudo rules leave out. It is no shell script.
PROXY = r"""
while IFS= read -r setting; do [ -z "$setting" ] || export "$setting"; done <<END
$(sed -En 's/^\s*(export\s+)?([a-z]+_proxy=)[\x22\x27]?([^\x22\x27]*[^\x22\x27 ]).*/\2\3/Ip' \
  /etc/environment 2>/dev/null)
END
"""

# Signals find a remote command by its process group and by a variable. A closed connection breaks its pipes.
_UNSTOPPABLE = """
out=$(mktemp) err=$(mktemp) status=0
exec 3>"$out" 4<"$out" 5>"$err" 6<"$err"
rm "$out" "$err"
env -u METALSWARM_RUN setsid --wait sh -euc {script} sh "$@" </dev/null >&3 2>&5 3>&- 4<&- 5>&- 6<&- || status=$?
cat <&4
cat <&6 >&2
exit "$status"
"""


def unstoppable(script: str) -> str:
    """Make a script run to its end after Ctrl-C, a deadline or a lost connection. It must not contain a secret."""
    return _UNSTOPPABLE.format(script=shlex.quote(script))


_LOCK_HOLDERS = HostScript.load(__package__, "lock_holders.sh")


@dataclass(frozen=True)
class LockHolder:
    pid: int
    command: str
    path: str

    def __str__(self) -> str:
        return f"pid {self.pid} ({self.command}) holds {self.path}"


def lock_holder(ssh: Ssh, paths: Sequence[str]) -> LockHolder | None:
    """Return the first process that holds one of `paths`; None if all are free."""
    return parse_holder(_LOCK_HOLDERS.run(ssh, *paths))


def parse_holder(text: str) -> LockHolder | None:
    """Parse the output of the script."""
    for line in text.splitlines():
        pid, path, *command = line.split(maxsplit=2)
        return LockHolder(int(pid), command[0].strip() if command else "name unknown", path)
    return None


# The last stage of cloud-init writes this file, which is much faster to find than its command is to start.
_FIRST_BOOT_RESULT = "/run/cloud-init/result.json"
_FIRST_BOOT_SCRIPT = """
command -v cloud-init >/dev/null 2>&1 || { echo 'status: absent'; exit 0; }
[ ! -e "$1" ] || { echo 'status: done'; exit 0; }
cloud-init status || true
printf 'system: %s\\n' "$(systemctl is-system-running || true)"
"""
# "not run" up to cloud-init 22, "not started" in later versions.
_TO_COME = ("not run", "not started")
_STARTING = ("initializing", "starting", "")


def first_boot_ended(ssh: Ssh) -> bool | Pending:
    """Check once if cloud-init has finished."""
    return judge(*parse_status(ssh.script(_FIRST_BOOT_SCRIPT, _FIRST_BOOT_RESULT).stdout))


def parse_status(text: str) -> tuple[str, str]:
    """Return the status of cloud-init and the state reported by systemd."""
    found = {key.strip(): value.strip() for key, _, value in (line.partition(":") for line in text.splitlines())}
    return found.get("status", "unknown"), found.get("system", "")


def judge(status: str, system: str) -> bool | Pending:
    """Return True if cloud-init has finished, is disabled, or will not start in this boot.

    If it has not started, wait only while systemd is still booting. On a booted system it was installed later and
    starts at the next boot.
    """
    if "running" in status.split() or (status in _TO_COME and system in _STARTING):
        return Pending(f"cloud-init: {status}")
    return True


class WouldRemove(HostError):
    """An installation that would remove other packages. Nothing was changed.

    :ivar packages: their names.
    """

    def __init__(self, name: str, packages: Sequence[str], *, host: str) -> None:
        self.packages = tuple(packages)
        names = ", ".join(packages)
        super().__init__(
            f"installing {name} would remove {names}, which Metalswarm did not install",
            fault=HostFault.NOT_READY,
            host=host,
            next_step=f"if you no longer need {names}, remove it in `metalswarm ssh {host}`",
        )


class Downloaded(str):
    """An exact version that an earlier call has chosen and downloaded. Its installation needs no package source."""


class Packages(ABC):
    """Packages of one host. Installed versions are pinned, and their services do not start automatically."""

    #: Lock files of the family's tools.
    locks: ClassVar[tuple[str, ...]] = ()

    def __init__(self, ssh: Ssh) -> None:
        self.ssh = ssh

    def ensure(
        self,
        name: str,
        version_glob: str,
        deadline: Deadline,
        *,
        downgrade: bool = False,
        pin: bool = True,
        along: str = "",
        replaces: Collection[str] = (),
        before: Callable[[str], None] | None = None,
    ) -> str:
        """Install `name` in a matching version and pin it. Does not start its services.

        An installed version that matches is kept, even if a newer one exists.

        :param version_glob: such as "20.10.24*"; the epoch is optional.
        :param deadline: covers the wait for locks and all attempts.
        :param downgrade: allow a version below the installed one.
        :param pin: pin the installed version. Set False for tools that may be upgraded with the system.
        :param along: another package to install in the same step, if a source has it. Only for apt.
        :param replaces: the only packages that the installation may remove.
        :param before: called with the chosen version before it is installed. The deadline then starts again.
        :returns: the installed version.
        :raises WouldRemove: the installation would remove other packages.
        :raises HostError: TIMEOUT with the lock's holder; COMMAND; NOT_READY: no such version, or a downgrade.
        """
        have = self.installed(name)
        if have is not None and matches(have, version_glob):
            if pin:
                self.hold(name, deadline)
            return have
        wanted = self._resolve(name, version_glob, have, deadline, downgrade=downgrade)
        removed = self._removals(name, wanted, deadline, along, replaces)
        if before:
            before(wanted)
            deadline = deadline.run.deadline(deadline.seconds)
        if removed:
            self.give_way(removed, deadline)
        deadline.run.progress(f"{self.ssh.access.host}: installing {name} {wanted}")
        self.install(name, wanted, deadline, downgrade=downgrade, along=along)
        if pin:
            self.hold(name, deadline)
        now = self.installed(name)
        if now is None or not matches(now, version_glob):
            raise HostError(
                f"{name} is not installed after its installation",
                fault=HostFault.COMMAND,
                host=self.ssh.access.host,
                tried=[f"install {name} {wanted}"],
                seen=now or "absent",
            )
        return now

    def _removals(
        self, name: str, version: str, deadline: Deadline, along: str, allowed: Collection[str]
    ) -> tuple[str, ...]:
        removed = self.conflicts(name, version, deadline, along, allowed)
        if foreign := [package for package in removed if package not in allowed]:
            raise WouldRemove(name, foreign, host=self.ssh.access.host)
        return removed

    def _resolve(self, name: str, version_glob: str, have: str | None, deadline: Deadline, *, downgrade: bool) -> str:
        self.wait_free(deadline)
        self.repair(deadline)
        if isinstance(version_glob, Downloaded):
            return version_glob
        available = self.available(name, deadline, version_glob)
        wanted = choose(available, version_glob)
        if wanted is None:
            raise HostError(
                f"no version of {name} matches {version_glob!r}",
                fault=HostFault.NOT_READY,
                host=self.ssh.access.host,
                tried=[f"refreshed the host's package sources; {name}"],
                seen=", ".join(available[:10]) or "no such package",
                next_step="correct the version in the stack file, or the package sources of the host"
                if available
                else f"in `metalswarm ssh {self.ssh.access.host}`, add a package source that has {name}",
            )
        if have is not None and not downgrade and self.older(wanted, have):
            raise HostError(
                f"{name} would be downgraded from {have} to {wanted}",
                fault=HostFault.NOT_READY,
                host=self.ssh.access.host,
                tried=[f"version {version_glob!r}"],
                seen=f"{have} is installed",
                next_step=f"set a newer version in the stack file, or remove {name} in `metalswarm ssh "
                f"{self.ssh.access.host}`",
            )
        return wanted

    def wait_free(self, deadline: Deadline) -> None:
        """Wait until cloud-init has finished and no process holds a package lock.

        :raises HostError: TIMEOUT, naming the holder.
        """
        pid = 0

        def locks() -> bool | Pending:
            nonlocal pid
            if holder := lock_holder(self.ssh, self.locks):
                pid = holder.pid
            return Pending(str(holder)) if holder else True

        def busy(late: str, seen: str) -> HostError:
            step = str(lock_held(host, pid)) if pid else ""
            return HostError(late, fault=HostFault.TIMEOUT, host=host, tried=self.locks, seen=seen, next_step=step)

        host = self.ssh.access.host
        wait_until(
            "cloud-init finishes its first boot",
            lambda: first_boot_ended(self.ssh),
            deadline=deadline,
            fault=HostFault.TIMEOUT,
            tried=["cloud-init status"],
            next_step=first_boot_late(host),
            interval=2,
            host=host,
        )
        wait_until("the package manager is free", locks, deadline=deadline, fail=busy, interval=2, host=host)

    @abstractmethod
    def installed(self, name: str) -> str | None:
        """Return the fully installed version, else None."""

    @abstractmethod
    def available(self, name: str, deadline: Deadline, version_glob: str = "*") -> tuple[str, ...]:
        """Refresh the package lists and return the available versions, the preferred one first.

        Sources that fail are named and left out, if another one offers a matching version. Otherwise they are tried
        again.
        """

    @abstractmethod
    def older(self, left: str, right: str) -> bool:
        """Return True if version `left` is older than `right`, by the family's rules."""

    @abstractmethod
    def download(self, name: str, version: str, deadline: Deadline, *, along: str = "") -> None:
        """Download all packages that :meth:`install` needs."""

    @abstractmethod
    def install(self, name: str, version: str, deadline: Deadline, *, downgrade: bool, along: str = "") -> None:
        """Install exactly that version without starting services."""

    @abstractmethod
    def conflicts(
        self, name: str, version: str, deadline: Deadline, along: str, known: Collection[str]
    ) -> tuple[str, ...]:
        """Return the installed packages that an installation of this version removes, pinned ones too.

        :param known: packages that it is meant to replace.
        """

    @abstractmethod
    def give_way(self, names: Sequence[str], deadline: Deadline) -> None:
        """Let the next installation replace these packages."""

    @abstractmethod
    def hold(self, name: str, deadline: Deadline) -> None:
        """Pin the installed version against upgrades."""

    @abstractmethod
    def remove(self, name: str, deadline: Deadline) -> bool:
        """Remove the package but keep its configuration. Return True if it was installed."""

    @abstractmethod
    def repair(self, deadline: Deadline) -> None:
        """Finish an interrupted installation."""

    def leave_out(self, failures: Sequence[str], deadline: Deadline) -> None:
        """Report package sources that fail.

        :param failures: the error of each source, with its name.
        """
        deadline.run.progress(
            f"{self.ssh.access.host}: continuing without package sources that fail: {'; '.join(failures)}"
        )


def matches(version: str, glob: str) -> bool:
    """Match a version against a glob, with or without its epoch."""
    return fnmatchcase(version, glob) or fnmatchcase(version.split(":", 1)[-1], glob)


def choose(available: tuple[str, ...], glob: str) -> str | None:
    """Return the preferred matching version; `available` is the result of :meth:`Packages.available`."""
    return next((version for version in available if matches(version, glob)), None)


_RETRY_SECONDS = 5.0
_TAIL = 1500

# Messages in the C locale, which every command uses.
_LOCKED = re.compile(
    r"could not get lock|unable to acquire|unable to lock|is another process using it|another process holds"
    r"|already locked by|holding the yum lock|rpm: *can't create transaction lock",
    re.IGNORECASE,
)
_NETWORK = re.compile(
    r"temporary failure|failed to fetch|failed to download|cannot download|could not resolve|could not connect"
    r"|connection (timed out|reset|refused|failed)|timeout was reached|hash sum mismatch|file has unexpected size"
    r"|network is unreachable|no route to host|503 |502 |cannot retrieve (repository metadata|metalink)",
    re.IGNORECASE,
)


def passes(text: str) -> bool:
    """Return True if the output shows a temporary failure: a lock or the network."""
    return bool(_LOCKED.search(text) or _NETWORK.search(text))


def is_locked(done: Completed) -> bool:
    """Return True if a command failed because another process holds a package lock."""
    return _LOCKED.search(done.stderr + done.stdout) is not None


def last_output(done: Completed) -> str:
    """Return the end of a failed command's output."""
    return (done.stderr.strip() or done.stdout.strip())[-_TAIL:] or f"status {done.rc}"


def attempt(
    ssh: Ssh,
    what: str,
    script: str,
    *args: str,
    deadline: Deadline,
    accept: Callable[[Completed], bool] = lambda failed: False,
) -> Completed:
    """Run a script until it succeeds. Raise at once if the failure is permanent.

    :param what: the result as a clause, for progress and errors ("docker.io 20.10.24 is installed").
    :param accept: returns True for a failure that is good enough.
    :raises HostError: COMMAND with the output's tail.
    """

    def broken(seen: str) -> HostError:
        return HostError(
            f"the package manager failed; expected: {what}",
            fault=HostFault.COMMAND,
            host=ssh.access.host,
            tried=[f"the host's package manager, for up to {deadline}"],
            seen=seen,
            next_step=f"correct what it reports. `metalswarm ssh {ssh.access.host}` opens a shell there",
        )

    def probe() -> Completed | Pending:
        try:
            done = ssh.script(f"# {what}{PROXY}{script}", *args, timeout=max(5.0, deadline.remaining), check=False)
        except HostError as error:
            if error.fault is HostFault.TIMEOUT:
                error.what = f"the package manager did not finish in time, and may still be running; expected: {what}"
            raise
        if done.rc == 0 or accept(done):
            return done
        output = last_output(done)
        if passes(done.stderr + done.stdout):
            return Pending(output)
        raise broken(output)

    return wait_until(
        what,
        probe,
        deadline=deadline,
        fail=lambda _, seen: broken(seen),
        interval=_RETRY_SECONDS,
        host=ssh.access.host,
    )
