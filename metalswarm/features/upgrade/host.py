"""Upgrade of a host's packages, except for Docker Engine. Only old kernels are removed."""

import contextlib
import hashlib

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.docker.package import renew_runtime
from metalswarm.errors import HostError, HostFault, MetalError
from metalswarm.features.contract import OnHost
from metalswarm.features.upgrade.findings import check_space, kept_back, outdated
from metalswarm.features.upgrade.plan import Seen
from metalswarm.features.upgrade.scripts import APT, DNF, RESTARTS, Scripts
from metalswarm.host.facts import observe_facts
from metalswarm.host.job import Job, JobFailed, await_earlier_job, run_job
from metalswarm.host.package_managers import Apt, packages_of
from metalswarm.host.packages import Packages, attempt, is_locked, last_output
from metalswarm.ssh.process import Completed
from metalswarm.ssh.session import Ssh

# Label of the last upgrade that has finished, including its reboot.
_NOTE = "/var/lib/metalswarm/upgraded"
# Digest of the packages before an unfinished upgrade. A later run must not take a half upgraded host for untouched.
_BEFORE = "/var/lib/metalswarm/upgrading"


class Host(OnHost[str, Seen]):
    @property
    def why(self) -> str:
        return f"upgrade for {self.spec}"

    def observe(self) -> Seen:
        is_finished = self.spec is not None and self.ssh.read(_NOTE) == self.spec.encode()
        return Seen(is_finished, self.ssh.read(_BEFORE) is not None)

    def tidy(self) -> None:
        """Forget an unfinished upgrade. Its package manager may still run, and must end before the host serves."""
        ctx, ssh = self.ctx, self.ssh
        await_earlier_job(ctx, ssh, _job(ctx, _scripts(packages_of(ssh)), ""))
        ssh.remove(_BEFORE)
        self.warnings = [
            "it may be partly upgraded or need a reboot, because an unfinished upgrade was reverted. "
            "A new label in `upgrade` completes it"
        ]

    def prepare(self) -> None:
        download_packages(self.ctx, self.ssh, str(self.spec))

    def apply(self) -> str:
        return upgrade_packages(self.ctx, self.ssh, str(self.spec))

    def verify(self) -> None:
        self.warnings = left_over(self.ctx, self.ssh)
        ssh = self.ssh
        ssh.remove(_BEFORE)
        ssh.write(_NOTE, str(self.spec), mode=0o644)


def download_packages(ctx: Context, ssh: Ssh, label: str) -> None:
    """Download the upgrade and check that it fits, while the host serves.

    :raises HostError: a package source fails, or a file system is too full.
    """
    host, packages = ssh.access.host, packages_of(ssh)
    scripts = _scripts(packages)
    await_earlier_job(ctx, ssh, _job(ctx, scripts, label))
    deadline = ctx.run.deadline(ctx.fleet.deadlines.packages)
    packages.wait_free(deadline)
    ctx.run.progress(f"{host}: downloading its packages for {label}")
    # apt and dnf repeat a failed download themselves.
    done = attempt(
        ssh, "the packages are downloaded", scripts.download, deadline=deadline, accept=lambda seen: not is_locked(seen)
    )
    if done.rc:
        raise HostError(
            f"could not download the packages for {label}",
            fault=HostFault.COMMAND,
            host=host,
            seen=last_output(done),
            next_step=f"in `metalswarm ssh {host}`, correct the fault shown above, such as a package source that "
            "fails. If the host needs a proxy, set http_proxy and https_proxy in its /etc/environment",
        )
    check_space(host, done.stdout)


def upgrade_packages(ctx: Context, ssh: Ssh, label: str) -> str:
    """Install the downloaded packages. Neither a lost connection, Ctrl-C nor the deadline stops the package manager.

    :returns: why the host must reboot; empty if it need not.
    :raises HostError: the package manager failed, with its last lines; `untouched` if no package has changed.
    """
    host, packages = ssh.access.host, packages_of(ssh)
    scripts = _scripts(packages)
    before = ssh.read(_BEFORE)
    fresh = before is None
    try:
        packages.wait_free(ctx.run.deadline(ctx.fleet.deadlines.packages))
        before = before or _digest(ssh, scripts)
        ssh.write(_BEFORE, before, mode=0o644)
    except MetalError as error:
        error.untouched = fresh
        raise
    ctx.run.progress(f"{host}: upgrading its packages for {label}")
    ctx.run.record(Action(Verb.UPGRADE, host))
    try:
        run_job(ctx, ssh.access, _job(ctx, scripts, label))
    except JobFailed as error:
        # A host that cannot be asked counts as changed.
        with contextlib.suppress(HostError):
            if _digest(ssh, scripts) == before:
                ssh.remove(_BEFORE)
                error.untouched = True
        raise
    renew_runtime(ssh, ctx.run.deadline(ctx.fleet.deadlines.engine))
    # If needrestart fails, `left_over` reports it.
    return observe_facts(ssh).reboot or outdated(_ask(ctx, ssh, RESTARTS).stdout)


def left_over(ctx: Context, ssh: Ssh) -> list[str]:
    """Return warnings about an incomplete upgrade, without the host's name. Call it after the reboot."""
    kept, restarts = _ask(ctx, ssh, _scripts(packages_of(ssh)).kept_back), _ask(ctx, ssh, RESTARTS)
    warnings = kept_back(kept.stdout)
    if kept.rc:
        warnings.append(f"could not determine which packages were kept back: {last_output(kept)}")
    if restarts.rc:
        warnings.append(f"could not determine which services need a restart: {last_output(restarts)}")
    if why := outdated(restarts.stdout) or observe_facts(ssh).reboot:
        warnings.append(f"a restart is still needed: {why}")
    return warnings


def _scripts(packages: Packages) -> Scripts:
    return APT if isinstance(packages, Apt) else DNF


def _job(ctx: Context, scripts: Scripts, label: str) -> Job:
    return Job("upgrade", scripts.upgrade, ctx.fleet.deadlines.packages, version=label, stoppable=False)


def _ask(ctx: Context, ssh: Ssh, script: str) -> Completed:
    return ssh.script(script, timeout=ctx.fleet.deadlines.packages, check=False)


def _digest(ssh: Ssh, scripts: Scripts) -> bytes:
    listed = sorted(ssh.script(scripts.installed).stdout.splitlines())
    return hashlib.sha256("\n".join(listed).encode()).hexdigest().encode()
