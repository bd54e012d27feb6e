"""Ready state of a host: reachable, identified, booted, meeting the requirements, and claimed by this stack."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from metalswarm.advice import clock_wrong, first_boot_late, not_root, on_host
from metalswarm.cluster.quorum import Rule, waives
from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError, HostFault
from metalswarm.host import plan
from metalswarm.host.facts import Facts, Skew, in_step, measure_skew, observe_facts
from metalswarm.host.firewall import check_ports
from metalswarm.host.marker import Marker, MarkerState, read_marker, write_marker
from metalswarm.host.package_managers import packages_of
from metalswarm.host.packages import first_boot_ended
from metalswarm.host.plan import BootState, Claim, boot_state, hardware, requirements
from metalswarm.host.spec import ReadyResult, ReadySpec, ReadyStatus
from metalswarm.settings.access import Access
from metalswarm.settings.spec import HostSpec
from metalswarm.ssh.pool import ProbablyRunning
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS, Deadline, Pending, wait_until


def await_set_up(ssh: Ssh, deadline: Deadline) -> None:
    """Wait until cloud-init has finished the first boot, if it is installed.

    :raises HostError: NOT_READY: not finished before the deadline.
    """
    wait_until(
        "cloud-init finishes its first boot",
        lambda: _pending_if_unreachable(lambda: first_boot_ended(ssh)),
        deadline=deadline,
        fault=HostFault.NOT_READY,
        tried=["cloud-init status"],
        next_step=first_boot_late(ssh.access.host),
        interval=2,
        host=ssh.access.host,
    )


def await_booted(ssh: Ssh, deadline: Deadline) -> None:
    """Wait until systemd has started all units. Failed units are reported and tolerated.

    :raises HostError: NOT_READY: not finished before the deadline, or the system is in maintenance mode.
    """
    host = ssh.access.host

    def probe() -> BootState | Pending:
        word = ssh.run(["systemctl", "is-system-running"], timeout=30, check=False).stdout.strip()
        state = boot_state(word)
        if state is BootState.BROKEN:
            raise fail("the system does not finish booting", f"systemd reports {word!r}")
        return state if state in (BootState.UP, BootState.DEGRADED) else Pending(_starting(ssh, word))

    def fail(what: str, seen: str) -> HostError:
        return HostError(
            what,
            fault=HostFault.NOT_READY,
            host=host,
            tried=["systemctl is-system-running"],
            seen=seen,
            next_step=f"wait for it with {on_host(host, 'systemctl is-system-running --wait; systemctl --failed')}. "
            f"What it waits for: {on_host(host, 'systemctl list-jobs')}",
        )

    state = wait_until(
        "the system finishes booting",
        lambda: _pending_if_unreachable(probe),
        deadline=deadline,
        fail=fail,
        interval=1,
        host=host,
    )
    if state is BootState.DEGRADED:
        failed = ssh.run(["systemctl", "list-units", "--failed", "--plain", "--no-legend", "--no-pager"], check=False)
        names = ", ".join(line.split()[0] for line in failed.stdout.splitlines() if line.strip()) or "none listed"
        # This one fails until Consul has a leader, and its timer repeats it.
        if names != "metalswarm-node-entry.service":
            deadline.run.progress(f"{host}: booted with failed units, continuing: {names}")


def _pending_if_unreachable[T](probe: Callable[[], T | Pending]) -> T | Pending:
    """Treat an unreachable host as pending, because a first boot may include a reboot."""
    try:
        return probe()
    except HostError as error:
        if error.fault in SILENT:
            return Pending(error.seen or error.what)
        raise


def _starting(ssh: Ssh, word: str) -> str:
    jobs = ssh.run(["systemctl", "list-jobs", "--no-legend", "--no-pager", "--plain"], check=False).stdout.splitlines()
    units = [line.split()[1] for line in jobs if len(line.split()) >= 4 and line.split()[3] == "running"]
    return f"systemd is {word or 'silent'}" + (f", starting {', '.join(units[:3])}" if units else "")


def check_enough(ssh: Ssh, spec: ReadySpec, facts: Facts, deadline: Deadline, *, running: bool = False) -> None:
    """Check the requirements.

    Only a wrong clock is waited for: a first boot sets it last, and nothing else corrects itself.

    :param running: the host was ready before. A disk that has filled up since is reported, but is no error.
    :raises HostError: NOT_READY with all unmet requirements and their next steps.
    """

    def clock() -> bool | Pending:
        skew = measure_skew(ssh, allowed=spec.clock_skew)
        lacking = plan.clock_lacks(spec, skew, in_step=not spec.expect.time_sync or in_step(ssh))
        return Pending(lacking) if lacking else True

    found = plan.shortfalls(spec, facts, Skew(0.0, 0.0))
    for each in (each for each in found if running and each.tolerated):
        deadline.run.progress(f"{spec.host}: continuing, although it is low on disk space: {each}")
    if any(not (running and each.tolerated) for each in found):
        lacking = plan.shortfalls(spec, facts, measure_skew(ssh))
        raise HostError(
            "the host does not meet the requirements in the configuration",
            fault=HostFault.NOT_READY,
            host=spec.host,
            tried=["compared " + ", ".join(requirements(spec))],
            seen="; ".join(map(str, lacking)),
            next_step="; ".join(dict.fromkeys(each.next_step for each in lacking)),
        )
    wait_until(
        "its clock is correct",
        clock,
        deadline=deadline,
        fault=HostFault.NOT_READY,
        tried=["date" + (", timedatectl" if spec.expect.time_sync else "")],
        next_step=clock_wrong(spec.host),
        interval=2,
        host=spec.host,
    )


# A first boot may install the login key some time after sshd has started.
_AUTH_GRACE = 45.0


def make_ready(
    ctx: Context, access: Access, spec: ReadySpec, *, prove: Callable[[ReadyResult], None] | None = None
) -> ReadyResult:
    """Wait for the host, check all requirements, then claim it. Nothing is changed before the claim. Safe to repeat.

    The deadline for a login is `boot` plus `ssh`. `ready` limits the rest of the boot, and again the wait for the
    clock. `packages` limits cloud-init, and again the wait for the package manager. If `access.host_key` is None, any
    host key is accepted and returned in the result.

    :param prove: called with the result before the claim. If it raises, the host stays unclaimed.
    :raises HostError: UNREACHABLE, AUTH, HOST_KEY: no connection. NOT_READY: with all unmet requirements. OLD_SYSTEM:
        the reinstall did not happen. NOT_OURS: another machine or owner. TIMEOUT: its package manager is busy.
    :raises Cancelled: the run was cancelled.
    """
    limits, spec = ctx.fleet.deadlines, replace(spec, login_setting=access.login_setting)
    # A connection to the old system may look open until its keepalives time out.
    ctx.ssh.forget(access.host)
    is_new_system = spec.generation > 0 and not spec.known
    grace = _AUTH_GRACE if is_new_system else 0
    ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(limits.boot + limits.ssh), auth_grace=grace)
    _check_root(ssh)
    await_set_up(ssh, ctx.run.deadline(limits.packages))
    await_booted(ssh, ctx.run.deadline(limits.ready))
    facts = observe_facts(ssh, ctx.fleet.docker.data_root)
    plan.check_identity(spec, facts)
    if waives(ctx.fleet.overrides_of(spec.host), Rule.IDENTITY):
        for change in plan.other_metal(spec, facts):
            ctx.run.progress(f"{spec.host}: identity overridden: {change}")
    else:
        plan.refuse_other_metal(spec, facts)
    # Check the owner before the steps that take long.
    running = plan.claim(read_marker(ssh), spec, facts)[0] is Claim.RESUME
    check_enough(ssh, spec, facts, ctx.run.deadline(limits.ready), running=running)
    packages_of(ssh, facts).wait_free(ctx.run.deadline(limits.packages))
    kind, marker = plan.claim(read_marker(ssh), spec, facts)
    report = _report(ssh, facts, marker, requirements(spec))
    if prove is not None:
        prove(report)
    if write_claim(ctx, ssh, marker):
        ctx.run.progress(f"{access.host}: claimed ({kind.value}), generation {marker.generation}")
    # No error: a hook may open the ports before the cluster needs them.
    blocked = () if access.outer else check_ports(ctx, ssh, both_ways=True)
    return _with_warnings(report, ctx.fleet.hosts.get(spec.host), blocked, plan.degraded(spec.host, facts))


def _with_warnings(
    report: ReadyResult, host: HostSpec | None, blocked: Sequence[plan.Shortfall], degraded: Sequence[plan.Shortfall]
) -> ReadyResult:
    # The firewall of a host that was away does not know the members that have joined since.
    # A new host has no tunnel yet.
    if host and (host.access.outer or (blocked and "firewall" in host.features)):
        return replace(report, warnings=_as_warnings(degraded), retest_ports=True)
    return replace(report, warnings=_as_warnings((*blocked, *degraded)))


def port_warnings(ctx: Context, access: Access) -> tuple[str, ...]:
    """Test the ports between a host and its cluster again; see :attr:`ReadyResult.retest_ports`."""
    ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))
    return _as_warnings(check_ports(ctx, ssh, both_ways=True))


def _as_warnings(shortfalls: Sequence[plan.Shortfall]) -> tuple[str, ...]:
    return tuple(f"{shortfall}\n  next: {shortfall.next_step}" for shortfall in shortfalls)


def write_claim(ctx: Context, ssh: Ssh, marker: Marker) -> bool:
    """Write the marker of a claim, which names a former owner as long as the host has its volumes.

    :returns: True if the marker changed.
    :raises PlanRefused: services of this stack could use those volumes.
    """
    pinned = replace(ssh.access, host_key=ssh.host_key)
    if marker.volumes_of and not ctx.before_takeover(ctx, pinned, marker.volumes_of):
        marker = marker.with_data_of(marker.owner)
    return write_marker(ssh, marker)


def observe_ready(
    ctx: Context,
    access: Access,
    *,
    owner: str,
    timeout: float = LOOK_SECONDS,
    spec: ReadySpec | None = None,
) -> ReadyStatus:
    """Read the host's state once, within a time limit. An unreachable host is a result, not an error.

    :param access: if it has no host key, any key is accepted.
    :param owner: the expected owner in the marker.
    :param timeout: seconds until the host counts as unreachable.
    :param spec: requirements to check, except clock and package manager; None checks the owner only.
    :raises Cancelled: the run was cancelled.
    """
    try:
        ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(timeout), auth_grace=0)
        facts = observe_facts(ssh, ctx.fleet.docker.data_root)
        marker = read_marker(ssh)
    except HostError as error:
        refused = error.fault in (HostFault.AUTH, HostFault.HOST_KEY)
        condition = "refused" if refused else "unreachable"
        asked = error.fault is not HostFault.SETUP and not isinstance(error, ProbablyRunning)
        return ReadyStatus(None, condition, error.brief, error.next_step, asked)
    if marker is None or (marker.owner == owner and marker.state is MarkerState.RELEASED):
        return ReadyStatus(None, "unclaimed", f"has no ownership marker of {owner}")
    if marker.owner != owner:
        return ReadyStatus(None, f"claimed by {marker.owner}", f"has the ownership marker of {marker.owner}")
    changed = plan.other_metal(spec, facts) if spec else ()
    if changed:
        return ReadyStatus(None, "on other metal", "; ".join(changed))
    lacking = plan.shortfalls(spec, facts, Skew(0.0, 0.0)) if spec else ()
    condition = "low disk space" if lacking else "degraded"
    lacking += plan.degraded(access.host, facts) if spec else ()
    cause, next_step = "; ".join(map(str, lacking)), "; ".join(dict.fromkeys(each.next_step for each in lacking))
    if any(not each.tolerated for each in lacking):
        return ReadyStatus(None, "not as expected", cause, next_step)
    report = _report(ssh, facts, marker, requirements(spec) if spec else ())
    return ReadyStatus(report, condition, cause, next_step) if lacking else ReadyStatus(report, "ready")


def release_host(ctx: Context, access: Access, spec: ReadySpec, *, wipe: bool) -> bool:
    """Release the host in its ownership marker, so that another owner may claim it. Return True if it was ours.

    :param wipe: the next owner must reinstall the system.
    :raises HostError: the host cannot be reached, so its marker stays.
    """
    # The host runs already, so it answers sooner than one that boots.
    ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(min(60.0, ctx.fleet.deadlines.probe)))
    found = read_marker(ssh)
    marker = plan.released(found, owner=spec.owner, host=spec.host, wipe=wipe)
    if marker is None:
        return False
    changed = write_marker(ssh, marker)
    ctx.after_release(ctx, access, marker.data_owner)
    return changed


def _check_root(ssh: Ssh) -> None:
    done = ssh.run(["id", "-u"], check=False)
    if done.stdout.strip() == "0":
        return
    raise HostError(
        "commands do not run as root on the host",
        fault=HostFault.AUTH,
        host=ssh.access.host,
        tried=[f"{'sudo -n ' if ssh.access.sudo else ''}id -u, as {ssh.access.user!r}"],
        seen=(done.stderr or done.stdout).strip() or f"status {done.rc}",
        next_step=not_root(ssh.access.host, ssh.access.user, sudo=ssh.access.sudo, said=done.stderr),
    )


def _report(ssh: Ssh, facts: Facts, marker: Marker, asked: tuple[str, ...]) -> ReadyResult:
    return ReadyResult(
        host_key=ssh.host_key,
        machine_id=facts.machine_id,
        os=facts.release,
        family=facts.family,
        kernel=facts.kernel,
        arch=facts.arch,
        cpus=facts.cpus,
        memory=facts.memory // 2**20,
        serial=facts.serial,
        uuid=facts.uuid,
        generation=marker.generation,
        incarnation=marker.incarnation,
        macs=facts.own_macs,
        hardware=hardware(facts),
        met=asked,
        reboot=facts.reboot,
    )
