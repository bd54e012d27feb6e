"""Examination of all hosts in parallel, each with its own deadline, within the limits for BMC sessions."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from metalswarm.advice import not_root
from metalswarm.bmc.errors import failure
from metalswarm.bmc.inspect import SUITE_0, BmcInspection, LoggedIn, inspect_bmc
from metalswarm.bmc.interface import Bmc, Health, Power, worst
from metalswarm.bmc.limits import SessionLimits
from metalswarm.bmc.mailbox import Mailbox
from metalswarm.bmc.pool import BmcPool
from metalswarm.bmc.rmcp.packets import SUITES
from metalswarm.bmc.rmcp.udp import Unreachable
from metalswarm.commands.doctor.codes import fault_of, from_error
from metalswarm.commands.doctor.exposure import find_exposed
from metalswarm.commands.doctor.findings import judge
from metalswarm.commands.doctor.hardware import version_findings
from metalswarm.commands.doctor.keys import check_keys
from metalswarm.commands.doctor.overlay import check_overlay
from metalswarm.commands.doctor.report import BmcStatus, HardwareStatus, HostState, Login, Machine, Report, SshStatus
from metalswarm.commands.doctor.system import describe_system, find_low_limit, observe_system
from metalswarm.consul.renew import certificate_end as consul_end
from metalswarm.consul.spec import HTTPS_PORT
from metalswarm.context import Context
from metalswarm.docker.config import certificate_end as engine_end
from metalswarm.docker.packet_filter import find_lost_rules, find_no_forwarding
from metalswarm.docker.spec import TLS_PORT
from metalswarm.errors import BmcError, BmcFault, Cancelled, HostError, MetalError, SettingsError
from metalswarm.features.floating.answers import Candidate
from metalswarm.features.floating.files import SCRIPT
from metalswarm.features.private_network.reach import find_unreached
from metalswarm.host import plan
from metalswarm.host.address import find_wrong_address
from metalswarm.host.facts import measure_skew, observe_facts
from metalswarm.host.firewall import check_ports, client_addresses, observe_filter, open_advice
from metalswarm.host.package_managers import packages_of
from metalswarm.host.packages import lock_holder
from metalswarm.host.plan import Shortfall
from metalswarm.host.spec import ReadySpec
from metalswarm.machine.media import check_medium, medium_service
from metalswarm.machine.spec import MachineSpec
from metalswarm.model.finding import Cure, Finding
from metalswarm.parallel import in_parallel
from metalswarm.pki.expiry import expiries_of
from metalswarm.settings.access import BmcAddress, BmcProtocol, IpmiDriver
from metalswarm.settings.models.feature_ports import VRRP, feature_ports
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import EngineRule, HostFacts, HostSpec
from metalswarm.settings.validate import named_hosts
from metalswarm.ssh.forwarding import ForwardingForbidden
from metalswarm.ssh.key_file import NoKeyFile, find_key_file
from metalswarm.ssh.session import Ssh
from metalswarm.stackengine.spec import WEB_PORT
from metalswarm.wait import LOOK_SECONDS, Deadline, Run

_MailboxCheck = Callable[[Bmc], bool] | None

# BMCs that do not answer may delay others in their subnet. This limits the wait for a session.
_SESSION_SECONDS = 3600.0
_SILENT_SECONDS = 5.0
# Maximum number of consecutive timeouts in one examination.
_WAITS = 4
# Some BMCs lock an account after two wrong passwords, so stop at these faults.
_LOCKING = (BmcFault.AUTH, BmcFault.PRIVILEGE)
_EVENTS = 5
_NOT_ROOT = "commands do not run as root"


def observe_bmc(
    address: BmcAddress,
    *,
    credentials: Credentials,
    budget: SessionLimits,
    pool: BmcPool,
    run: Run,
    timeout: float,
    mailbox: bool = False,
) -> BmcStatus:
    """Examine a BMC. Problems are returned, not raised. Changes nothing.

    Uses the protocol and the credential profile that an update would use.

    :param budget: session limits shared by all examinations.
    :param pool: connections that an update would use.
    :param timeout: seconds for a login or an answer. A BMC that has not answered at all gets less, so that it does not
        delay others. The examination of the BMC, and then that of the hardware, each take at most four times as long.
    :param mailbox: write the boot initiator mailbox, with the content that it has.
    :raises Cancelled: the run was cancelled.
    """
    try:
        with pool.used(address, deadline=run.deadline(timeout * _WAITS)) as used:
            auto, stands_in = address.protocol is BmcProtocol.AUTO, pool.stands_in(address)
            ssh = pool.ssh if used.jump else None
            with inspect_bmc(
                used, credentials=credentials, budget=budget, lock_deadline=run.deadline(_SESSION_SECONDS), ssh=ssh
            ) as held:
                deadline = run.deadline(timeout * _WAITS)
                # With `auto`, the pool may need the other protocol too.
                configured = replace(address, credentials=used.credentials)
                check_mailbox = partial(_keeps_mailbox, pool, configured, run) if mailbox else None
                is_ipmi = used.protocol is BmcProtocol.IPMI
                seen = _probe_ipmi(held, deadline) if is_ipmi else BmcStatus(str(used.protocol))
                if not seen.trouble and is_ipmi and used.driver is IpmiDriver.BUILTIN:
                    seen = _inspect(seen, held, deadline, timeout, check_mailbox)
                elif not seen.trouble:
                    seen = _log_in_as_update(seen, configured, pool, deadline, check_mailbox)
                # After a refused login, another one could lock the account.
                refused = any(fault_of(login.trouble) in _LOCKING for login in seen.logins)
                if seen.power and not refused:
                    seen = replace(seen, hardware=_observe_hardware(configured, pool, run.deadline(timeout * _WAITS)))
                return replace(seen, auto=auto, stands_in=stands_in)
    except Cancelled:
        raise
    except MetalError as error:  # a problem of one host must not stop the others
        return BmcStatus(str(address.protocol), trouble=error)


def _observe_hardware(address: BmcAddress, pool: BmcPool, deadline: Deadline) -> HardwareStatus:
    """Read versions and health. After a failed request, return the results so far."""
    seen = HardwareStatus()
    try:
        with pool.open(address, deadline=deadline) as bmc:
            seen = replace(seen, versions=bmc.versions())
            seen = replace(seen, health=bmc.health())
            try:
                # The system's health may not cover its parts: OpenBMC always reports OK.
                for part in bmc.failing_parts():
                    seen = replace(seen, health=worst((seen.health, part.health)), parts=(*seen.parts, part))
            except BmcError as error:
                if error.fault not in (BmcFault.COMMAND, BmcFault.PRIVILEGE):
                    raise
                seen = replace(seen, trouble=error)
            if seen.health in (None, Health.OK):
                return seen
            return replace(seen, events=bmc.events(_EVENTS))
    except BmcError as error:
        return replace(seen, trouble=seen.trouble or error)


def _probe_ipmi(held: BmcInspection, deadline: Deadline) -> BmcStatus:
    try:
        with held.probe_before_login(deadline) as probe:
            seen = BmcStatus(pong=probe.ping(), capabilities=probe.capabilities())
            if seen.talks:
                seen = replace(seen, offered=probe.cipher_suites(), accepts_cipher_0=probe.opens(SUITE_0))
    except Unreachable as error:
        closed = failure(held.address, BmcFault.UNREACHABLE, "does not answer", seen=str(error))
        return BmcStatus(trouble=closed)
    return seen


def _inspect(
    seen: BmcStatus, held: BmcInspection, deadline: Deadline, timeout: float, check_mailbox: _MailboxCheck
) -> BmcStatus:
    """Log in with the built-in IPMI client, once with each cipher suite."""
    limit = timeout if seen.talks else min(timeout, _SILENT_SECONDS)
    try:
        with held.login(deadline, timeout=limit) as opened:
            first = _login(opened)
            seen = _ask(replace(seen, logins=(first,)), opened.bmc, check_mailbox)
    except (BmcError, SettingsError) as error:
        return replace(seen, logins=(Login(SUITES[0].number, trouble=error),))
    return replace(seen, logins=(first, *_other_suites(held, deadline, timeout, first)))


def _keeps_mailbox(pool: BmcPool, address: BmcAddress, run: Run, bmc: Bmc) -> bool:
    return bool(_try(Mailbox(pool, address, bmc, run).works)[0])


def _ask(seen: BmcStatus, bmc: Bmc, check_mailbox: _MailboxCheck) -> BmcStatus:
    identity, identity_trouble = _try(bmc.identity)
    power, power_trouble = _try(bmc.power)
    # If the BMC has stopped answering, do not wait again.
    boot, boot_trouble = _try(bmc.boot_device) if power else (None, None)
    return replace(
        seen,
        identity=identity,
        identity_trouble=identity_trouble,
        power=power,
        power_trouble=power_trouble,
        boot=boot,
        boot_trouble=boot_trouble,
        mailbox=check_mailbox(bmc) if check_mailbox and power else None,
    )


def _other_suites(held: BmcInspection, deadline: Deadline, timeout: float, first: Login) -> tuple[Login, ...]:
    """Try a login with each other cipher suite."""
    logins = []
    for suite in SUITES:
        if suite.number == first.suite:
            continue
        # A suite that got no answer before needs no longer wait than the first time.
        limit = min(timeout, first.unanswered.get(suite.number, timeout))
        try:
            with held.login(deadline, suites=(suite,), timeout=limit) as opened:
                logins.append(_login(opened))
        except BmcError as error:
            logins.append(Login(suite.number, trouble=error))
            if error.fault in _LOCKING:
                break
    return tuple(logins)


def _login(opened: LoggedIn) -> Login:
    return Login(opened.suite, opened.seconds, opened.privilege.name.lower(), unanswered=opened.unanswered)


def _log_in_as_update(
    seen: BmcStatus, address: BmcAddress, pool: BmcPool, deadline: Deadline, check_mailbox: _MailboxCheck
) -> BmcStatus:
    run = deadline.run
    began = run.clock()
    try:
        with pool.open(address, deadline=deadline) as bmc:
            seen = _ask(replace(seen, logins=(Login(None, run.clock() - began),)), bmc, check_mailbox)
    except (BmcError, SettingsError) as error:
        seen = replace(seen, logins=(Login(None, trouble=error),))
    if reason := pool.missing_license(address):
        return replace(seen, protocol=str(BmcProtocol.IPMI), unlicensed=reason)
    return seen


def _try[T](ask: Callable[[], T]) -> tuple[T | None, BmcError | None]:
    try:
        return ask(), None
    except BmcError as error:
        return None, error


def observe_host(ctx: Context, facts: HostFacts, *, timeout: float = LOOK_SECONDS) -> SshStatus:
    """Examine a host. Problems are returned, not raised.

    :param timeout: seconds until a host counts as unreachable.
    :raises Cancelled: the run was cancelled.
    """
    run, host, subject = ctx.run, facts.name, f"host {facts.name}"
    began = run.clock()
    try:
        ssh = ctx.ssh.connect(ctx.access(facts.name), deadline=run.deadline(timeout), auth_grace=0)
        seconds = run.clock() - began
        user = ssh.run(["id", "-u"], check=False)
        if user.stdout.strip() != "0":
            cure = Cure.from_text(not_root(host, ssh.access.user, sudo=ssh.access.sudo, said=user.stderr))
            return SshStatus(seconds, findings=(Finding.fault("ssh-not-root", subject, _NOT_ROOT, cure),))
        seen = observe_facts(ssh, ctx.fleet.docker.data_root)
        skew = measure_skew(ssh)
        holder = lock_holder(ssh, packages_of(ssh, seen).locks)
        wanted = ctx.fleet.hosts.get(host)
        findings = [_forwarding(ssh, wanted), None if seen.read_only else _key_file(ctx, ssh, wanted)]
        findings += (_unmet(code, host, gap) for code, gap in _check_network(ctx, ssh, wanted).items() if gap)
        findings += (*_check_certificates(ssh, wanted), find_exposed(ctx.fleet, ssh), *check_keys(ctx, ssh))
        system, selinux = observe_system(ssh)
    except (HostError, SettingsError) as error:
        return SshStatus(trouble=error)
    spec = _spec(ctx, facts)
    findings.append(find_low_limit(host, system))
    findings += (_unmet("disk-low", host, low) for low in plan.disk_shortfalls(spec, seen))
    try:
        plan.check_identity(spec, seen)
    except HostError as error:
        findings.append(from_error("other-machine", subject, error))
    return SshStatus(
        seconds,
        seen.release,
        skew=skew,
        lock=holder,
        read_only=seen.read_only,
        system=describe_system(system, selinux),
        findings=tuple(filter(None, findings)),
    )


def _unmet(code: str, host: str, shortfall: Shortfall) -> Finding:
    return Finding.fault(code, f"host {host}", shortfall.seen, Cure.from_text(shortfall.next_step))


def _check_network(ctx: Context, ssh: Ssh, host: HostSpec | None) -> dict[str, Shortfall | None]:
    """Return the results by code. A check is left out if another fault would make it fail."""
    lost_rules = find_lost_rules(ssh, kept=bool(host and host.engine is EngineRule.KEEP))
    address, unreached = find_wrong_address(ctx, ssh), find_unreached(ctx, ssh)
    blocked = None if address or unreached else next(iter(check_ports(ctx, ssh)), None) or check_vrrp(ctx, ssh)
    return {
        "docker-rules": lost_rules,
        "ports-blocked": blocked,
        "ip-forwarding": find_no_forwarding(ssh),
        "cluster-address": address,
        "overlay": None if blocked or unreached else check_overlay(ctx, ssh),
        "private-network": unreached,
    }


def _check_certificates(ssh: Ssh, host: HostSpec | None) -> Iterator[Finding | None]:
    if host and host.purpose.has_docker:
        for expiry in expiries_of(host, datetime.now(UTC), engine=engine_end(ssh), consul=consul_end(ssh)):
            yield expiry.finding


def _forwarding(ssh: Ssh, host: HostSpec | None) -> Finding | None:
    """Return the refusal of sshd to forward a connection to a port that an update uses on the host."""
    ports = [TLS_PORT] if host and host.purpose.has_docker and host.engine is EngineRule.MANAGED else []
    ports += [HTTPS_PORT] if host and host.cluster else []
    ports += [WEB_PORT] if host and host.is_container_manager else []
    try:
        for port in ports:
            ssh.check_forwarding(port)
    except ForwardingForbidden as error:
        return from_error("no-forwarding", f"host {ssh.access.host}", error)
    return None


def _key_file(ctx: Context, ssh: Ssh, host: HostSpec | None) -> Finding | None:
    """Return why a host of a cluster cannot authorize a temporary key of another one."""
    if host is None or host.cluster is None:
        return None
    peers = (one for one in ctx.fleet.hosts.values() if one.cluster == host.cluster and one.name != host.name)
    try:
        find_key_file(ssh, next((one.access.address for one in peers), ""))
    except NoKeyFile as error:
        text = f"other hosts cannot copy its volumes and images: {error.brief}"
        return Finding.fault("no-key-file", f"host {host.name}", text, Cure.from_text(error.next_step))
    return None


def _spec(ctx: Context, facts: HostFacts) -> ReadySpec:
    """Make a spec from the inventory, for the checks of identity and disk space."""
    wanted = ctx.fleet.hosts.get(facts.name)
    return ReadySpec(
        host=facts.name,
        owner=ctx.fleet.owner,
        os=(),
        clock_skew=ctx.fleet.ready.clock_skew,
        cpus=0,
        memory=0,
        serial=facts.serial,
        uuid=facts.uuid,
        macs=facts.macs,
        expect=(wanted or ctx.fleet).ready.expect,
        login_setting=facts.access.login_setting,
    )


def examine(ctx: Context, names: Sequence[str] = ()) -> Report:
    """Examine the named hosts; default: every host in a pool. Skips hosts that are on hold or lost.

    Changes nothing.

    :raises InputError: a name is not in the inventory.
    :raises Cancelled: the run was cancelled.
    """
    hosts = named_hosts(ctx.fleet, names) if names else tuple(ctx.fleet.hosts.values())
    limits = ctx.fleet.limits
    budget = SessionLimits(sessions=limits.bmc_sessions, per_subnet=limits.bmc_per_subnet)
    by_name = {facts.name: facts for facts in hosts}
    seen = in_parallel(lambda name: _observe(ctx, by_name[name], budget), by_name, limit=64)
    compared: dict[str, list[Finding]] = {name: [] for name in seen}
    for name, finding in version_findings({name: state.bmc for name, state in seen.items()}):
        compared[name].append(finding)
    return Report({facts.name: judge(_machine(ctx, facts), seen[facts.name], compared[facts.name]) for facts in hosts})


def _machine(ctx: Context, facts: HostFacts) -> Machine:
    untouched = f"on hold: {facts.hold}" if facts.hold else "lost: true in the inventory" if facts.lost else ""
    return Machine(
        host=facts.name,
        address=facts.access.own_address,
        bmc=facts.bmc.address if facts.bmc else "",
        untouched=untouched,
        clock_bound=ctx.fleet.ready.clock_skew,
    )


def _observe(ctx: Context, facts: HostFacts, budget: SessionLimits) -> HostState:
    if facts.hold or facts.lost:
        return HostState()
    bmc = _observe_bmc(ctx, facts, budget)
    if bmc is not None and bmc.power is Power.OFF:
        return HostState(bmc, ssh_skipped="is off")
    return HostState(bmc, observe_host(ctx, facts))


def _observe_bmc(ctx: Context, facts: HostFacts, budget: SessionLimits) -> BmcStatus | None:
    if facts.bmc is None:
        return None
    spec = MachineSpec.of(ctx.fleet, facts.name) if facts.name in ctx.fleet.hosts else None
    by_medium = spec and medium_service(ctx, spec)
    seen = observe_bmc(
        facts.bmc,
        credentials=ctx.credentials,
        budget=budget,
        pool=ctx.bmcs,
        run=ctx.run,
        timeout=ctx.fleet.deadlines.bmc,
        mailbox=bool(spec and spec.install and not (by_medium or ctx.fleet.installs_over_ssh(facts.name))),
    )
    if spec and by_medium and seen.power:
        try:
            check_medium(ctx, spec)
        except (BmcError, HostError, SettingsError) as error:
            return replace(seen, media_trouble=error)
        return replace(seen, boots_media=True)
    return seen


def check_vrrp(ctx: Context, ssh: Ssh) -> Shortfall | None:
    """Look for a second holder: a host that gets no advertisements takes the address too."""
    host = ssh.access.host
    needs = feature_ports(ctx.fleet, host) if host in ctx.fleet.hosts else []
    need = next((need for need in needs if need.port == VRRP and need.clients), None)
    if need is None:
        return None
    candidate = SCRIPT.ask(ssh, Candidate, "observe", "rival")
    if not candidate.has_rival:
        return None
    # Advertisements come from the network of the floating address, which may be a VLAN.
    senders = client_addresses(ctx.fleet, need)
    return Shortfall(
        f"it holds {candidate.address} together with the MAC {candidate.other[0].lower()}, so VRRP seems blocked",
        open_advice(observe_filter(ssh), [VRRP], senders, host=host, peer=need.clients[0]),
    )
