"""Installation, configuration, start and removal of a host's Docker Engine."""

import hashlib
import json
from contextlib import ExitStack
from dataclasses import asdict, dataclass, replace

from metalswarm.actions import Action, Verb
from metalswarm.advice import on_host, restart_docker
from metalswarm.cluster.rollout_state.disrupt import Disrupt, Repair, Restart, at_once
from metalswarm.context import Context
from metalswarm.docker import spec as paths
from metalswarm.docker.abilities import refuse_other_store, refuse_unknown_settings, within_limits
from metalswarm.docker.api import DockerApi, EngineSilent, read_data_folder
from metalswarm.docker.config import (
    AUTHORITIES,
    TLS_DIRECTORY,
    accepts_hosts,
    as_text,
    check_tls,
    daemon_json,
    foreign_keys,
    in_swarm,
    is_ahead,
    listening_drop_in,
    without_ours,
)
from metalswarm.docker.data import data_folder
from metalswarm.docker.fixes import install_fixes
from metalswarm.docker.networks import changes_networks, refuse_cut_off
from metalswarm.docker.package import RUNTIME_RULE, ensure_package, refuse_own_command, renew_runtime
from metalswarm.docker.packet_filter import find_lost_rules, restore_forwarding
from metalswarm.docker.records import erase_container_records, remove_stopped_tasks
from metalswarm.docker.restart import EngineFacts, plan_restart
from metalswarm.docker.runtime import refuse_bypass
from metalswarm.docker.spec import RENEW_BEFORE_DAYS, TLS_PORT, EngineResult, EngineSpec
from metalswarm.docker.store import ImageStore, requested_store
from metalswarm.errors import SILENT, HostError, HostFault, PlanRefused
from metalswarm.host.address import refuse_wrong_address
from metalswarm.host.data import record_data, refuse_lost_data
from metalswarm.host.service import (
    UNIT_FOLDER,
    ensure_active,
    ensure_units,
    forget_failure,
    observe_unit,
    observe_units,
    start,
    stop,
)
from metalswarm.machine.observe import is_off
from metalswarm.pki.authority import BOTH, Authority, trusted_for_users
from metalswarm.pki.certificates import CertificateResult, ensure_host_certificate, remove_host_certificate
from metalswarm.settings.access import with_port
from metalswarm.ssh.session import File, Ssh
from metalswarm.wait import Deadline, Pending, wait_until


@dataclass(frozen=True)
class Started:
    """Fingerprints of the files that an engine reads only at its start.

    They are stored on the host after a successful start. After an interrupted run, the next run compares them and
    restarts the engine if they differ.

    :ivar configuration, unit: SHA-256 of daemon.json and of the drop-in.
    :ivar refuses_hosts: the engine refuses the certificates of hosts.
    :ivar ahead: see :class:`EngineSpec`. It lets a refresh on any workstation find the change.
    """

    package: str
    configuration: str
    unit: str
    certificate: str
    authority: str
    refuses_hosts: bool = True
    ahead: bool = False

    def to_json(self) -> str:
        return json.dumps(asdict(self), indent=2, sort_keys=True) + "\n"


def restart_reasons(found: str | None, now: Started) -> tuple[str, ...]:
    """Return the changes since the engine was started.

    :param found: :meth:`Started.to_json` from the host, or None.
    """
    if found is None:
        return ("first start with this configuration",)
    try:
        before = json.loads(found)
    except ValueError:
        before = None
    if not isinstance(before, dict):
        return ("record of the last start is unreadable",)
    files = {key: value for key, value in asdict(now).items() if key not in ("refuses_hosts", "ahead")}
    return tuple(f"{key} changed" for key, value in files.items() if before.get(key) != value)


def _package_of(started: str | None) -> str:
    """Return the package version in the record of the last start; empty without one."""
    try:
        return str(json.loads(started or "")["package"])
    except ValueError, KeyError, TypeError:
        return ""


def _digest(content: str) -> str:
    return hashlib.sha256(content.encode()).hexdigest()


_CERTIFICATE_DAYS = 365


def ensure_engine(ctx: Context, spec: EngineSpec, *, disrupt: Disrupt = at_once) -> EngineResult:
    """Install, pin, configure and start the engine, with mutual TLS on its port.

    Idempotent. The engine restarts only if its package, configuration, unit or certificate changed since its last
    start, or if it accepts the certificates of hosts.

    :param disrupt: entered before a running engine is replaced or restarted.
    :raises HostError: a step failed on the host, or the engine's data is gone.
    :raises ClusterError: the engine runs but does not answer correctly.
    :raises PlanRefused: the wanted daemon.json is invalid or would remove foreign settings. Also if the engine's
        networks would cut off the host, or if the host is in a swarm with certificates of another seed, or if its
        cluster cannot use its address.
    """
    ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))
    refuse_wrong_address(ctx, ssh, known=spec.known)
    if spec.known and not spec.keep:
        refuse_lost_data(ssh, data_folder(ssh, spec.data_root))
    made = _kept(ctx, ssh, spec) if spec.keep else _managed(ctx, ssh, spec, disrupt)
    with DockerApi(ssh) as api:
        data = read_data_folder(api)
    if spec.known:
        refuse_lost_data(ssh, data)
    record_data(ssh, data)
    if spec.known and restore_forwarding(ssh):
        ctx.run.progress(f"{spec.host}: switched IP forwarding on again")
    return made


def _managed(ctx: Context, ssh: Ssh, spec: EngineSpec, disrupt: Disrupt) -> EngineResult:
    daemon = within_limits(ctx.run, ssh, spec.daemon)
    configuration = daemon_json(daemon, host=spec.host, in_swarm=bool(spec.authority))
    found, written, started = map(as_text, ssh.read_all(paths.DAEMON_JSON, paths.WRITTEN, paths.STARTED))
    _refuse_foreign(ssh.access.host, found, written, configuration)
    refuse_own_command(ssh, first=written is None)
    ctx.run.progress(f"{spec.host}: checking {spec.package} (version {spec.version}) and its configuration")
    with _Working(_unmask(ctx, ssh), disrupt) as working:
        first = not working.serves and started is None
        if first or changes_networks(found, configuration):
            # Before the installation, because some packages start the engine.
            refuse_cut_off(ctx, ssh, spec, first=first)
        if working.serves and found != configuration:
            refuse_unknown_settings(ssh, spec)
            if _requested_in(found) is not requested_store(daemon):
                refuse_other_store(ssh, spec)
        last = _package_of(started)
        if spec.installs_fixes:
            spec = install_fixes(ctx, ssh, spec, working.begin)
        package = ensure_package(ctx, ssh, spec, started=last, before=working.begin if working.serves else None)
        if last not in ("", package):
            _unmask(ctx, ssh)  # a package may mask its units when it is removed
        if not working.serves:
            refuse_unknown_settings(ssh, spec)
        return _configured(ctx, ssh, spec, configuration, package, working)


def _requested_in(content: str | None) -> ImageStore | None:
    """Return the image store that a host's daemon.json asks for. Somebody may have damaged the file."""
    try:
        return requested_store(json.loads(content or "{}"))
    except ValueError, AttributeError:
        return None


def _unmask(ctx: Context, ssh: Ssh) -> bool:
    """Undo `systemctl mask`, which hides the unit file of the package. Return True if the engine runs."""
    seen = observe_units(ssh, paths.UNIT, paths.SOCKET)
    masked = [unit for unit, state in seen.items() if state.load == "masked"]
    if masked:
        ctx.run.progress(f"{ssh.access.host}: unmasking {' and '.join(masked)}, masked by hand")
        ssh.run(["systemctl", "unmask", "--", *masked])
        ssh.run(["systemctl", "unmask", "--runtime", "--", *masked])
    return seen[paths.UNIT].up


class _Working(ExitStack):
    """Context that takes a running engine out of service once, before the first disruptive step. Not thread-safe.

    :ivar serves: the engine runs.
    """

    def __init__(self, serves: bool, disrupt: Disrupt) -> None:
        super().__init__()
        self._disrupt = disrupt
        self._begun = False
        self.serves = serves

    def begin(self, why: str) -> None:
        if self.serves and not self._begun:
            self._begun = True
            self.enter_context(self._disrupt(why))


def _configured(
    ctx: Context, ssh: Ssh, spec: EngineSpec, configuration: str, package: str, working: _Working
) -> EngineResult:
    deadlines, run = ctx.fleet.deadlines, ctx.run
    deadline = run.deadline(deadlines.engine)
    seed = ctx.credentials.seeds()
    authority = Authority.of(seed, spec.authority_name, spec.ca)
    unit = listening_drop_in(_fragment(ssh, spec.package), host=spec.host, address=spec.access.own_address)
    before, authorities, *files = map(
        as_text, ssh.read_all(paths.STARTED, AUTHORITIES, paths.DAEMON_JSON, f"{UNIT_FOLDER}/{paths.DROP_IN}")
    )
    # They include the next CA. An engine reads CAs only at its start, so a rotation then needs one restart.
    for_users = trusted_for_users(seed, spec.authority_name, spec.ca)
    certificate, tls_files = _certificate(ssh, spec, authority, for_users, deadline)
    now = Started(
        package=package,
        configuration=_digest(configuration),
        unit=_digest(unit),
        certificate=certificate.fingerprint,
        authority=authority.fingerprint,
    )
    # The engine may have read a file that was changed by hand.
    drifted = files != [configuration, unit]
    changes = restart_reasons(before, now)
    engine = EngineFacts(
        changes,
        edited="" if changes or not drifted else "daemon.json" if files[0] != configuration else paths.DROP_IN,
        lacks_rules=bool(working.serves and not (changes or drifted) and find_lost_rules(ssh)),
        accepts_hosts=accepts_hosts(before, authorities),
        runs=working.serves,
    )
    reasons, restart = engine.reasons, plan_restart(engine)
    now = replace(now, ahead=spec.ahead and (bool(reasons) or is_ahead(before)))
    if restart:
        # Before the files are written: a restart during this wait must still use the old ones.
        why = f"engine restart: {', '.join(reasons)}"
        working.begin(Repair(why) if engine.needs_only_repair else Restart(why))
    ssh.write_all(tls_files)
    if drifted and before is not None:
        ssh.remove(paths.STARTED)
    written = [File(paths.WRITTEN, configuration, 0o600), File(paths.DAEMON_JSON, configuration, 0o644)]
    ensure_units(ssh, {paths.DROP_IN: unit}, written)
    if reasons:
        run.progress(f"{spec.host}: starting Docker Engine: {', '.join(reasons)}")
    deadline = run.deadline(deadlines.engine)
    if not working.serves:
        forget_failure(ssh, paths.UNIT, paths.SOCKET)
    if restart:
        run.record(Action(Verb.RESTART_ENGINE, spec.host))
    if reasons and _package_of(before) != package:
        # A socket whose unit file was replaced by another package stays active, but no longer listens.
        for name in (paths.SOCKET, paths.UNIT):
            stop(ssh, name, deadline=deadline, disable=False)
        renew_runtime(ssh, deadline)
    ensure_active(ssh, paths.SOCKET, deadline=deadline)
    data = data_folder(ssh, spec.data_root).path
    ensure_active(ssh, paths.UNIT, deadline=deadline, restarted=bool(reasons), data=data)
    version = _answering(ssh, deadline)
    check_tls(ssh, TLS_PORT, authority=authority, deadline=deadline, refuses_hosts=True)
    refuse_bypass(ssh, spec)  # while the host is still drained
    ssh.write(paths.STARTED, now.to_json(), mode=0o600)
    if not spec.ahead:
        ssh.remove(paths.RECONFIGURED)
    return EngineResult(
        version=version,
        package_version=package,
        certificate=certificate.fingerprint,
        not_after=certificate.not_after,
        authority=authority.fingerprint,
        endpoint=f"tcp://{with_port(spec.access.own_address, TLS_PORT)}",
        restarted=reasons,
    )


def _kept(ctx: Context, ssh: Ssh, spec: EngineSpec) -> EngineResult:
    """Return the version of a kept engine. Start it if it is stopped, and change nothing else."""
    host, deadline = ssh.access.host, ctx.run.deadline(ctx.fleet.deadlines.engine)
    unit = observe_unit(ssh, paths.UNIT)
    if unit.load == "not-found":
        raise HostError(
            "engine: keep is set, but no engine is installed",
            fault=HostFault.NOT_READY,
            host=host,
            tried=[f"systemctl show {paths.UNIT}"],
            seen=str(unit),
            next_step=f"remove `pools.{ctx.fleet.hosts[host].pool}.engine` from the stack file, which installs one",
        )
    if unit.load == "masked":
        raise HostError(
            "engine: keep is set, and the engine is masked",
            fault=HostFault.NOT_READY,
            host=host,
            seen=str(unit),
            next_step=f"run {on_host(host, 'systemctl unmask docker.socket docker.service')}",
        )
    if not unit.up:
        ctx.run.progress(f"{host}: starting the kept engine, which was stopped")
        start(ssh, paths.UNIT, deadline=deadline, data=data_folder(ssh, spec.data_root).path)
    version = _answering(ssh, deadline)
    refuse_bypass(ssh, spec)
    return EngineResult(version, "", "", "", "", "")


def _certificate(
    ssh: Ssh, spec: EngineSpec, authority: Authority, authorities: str, deadline: Deadline
) -> tuple[CertificateResult, list[File]]:
    """Return the wanted certificate, and its files, which are not written yet."""
    names, addresses = spec.subjects()
    files: list[File] = []
    certificate = ensure_host_certificate(
        ssh,
        authority=authority,
        name=spec.host,
        names=names,
        addresses=addresses,
        usages=BOTH,
        days=_CERTIFICATE_DAYS,
        renew_before_days=RENEW_BEFORE_DAYS,
        directory=TLS_DIRECTORY,
        trusted=authorities,
        in_service=in_swarm(ssh, spec),
        later=files,
        deadline=deadline,
    )
    return certificate, files


def _refuse_foreign(host: str, found: str | None, written: str | None, configuration: str) -> None:
    """Refuse to replace a daemon.json with settings of somebody else."""
    if not (keys := foreign_keys(found, written, configuration)):
        return
    next_step = f"run {on_host(host, f'mv {paths.DAEMON_JSON} {paths.DAEMON_JSON}.old')}, which sets them aside"
    if not any(key.startswith(("(", "hosts", "tls")) for key in keys):
        values = json.loads(found or "")
        edits = [f"set `docker.daemon.{key}: {json.dumps(values[key])}` in the stack file" for key in keys]
        next_step = f"{', '.join(edits)}; or {next_step}"
    what = f"{paths.DAEMON_JSON} has settings that Metalswarm would remove: {', '.join(keys)}"
    raise PlanRefused(what, host=host, next_step=next_step)


_FRAGMENT = """
path=$(systemctl show --property=FragmentPath --value -- "$1")
[ ! -e "$path" ] || cat -- "$path"
"""


def _fragment(ssh: Ssh, package: str) -> str:
    content = ssh.script(_FRAGMENT, paths.UNIT).stdout
    if not content:
        raise HostError(
            f"{package} was installed, but {paths.UNIT} is missing",
            fault=HostFault.NOT_READY,
            host=ssh.access.host,
            tried=[f"install {package}", f"systemctl show {paths.UNIT}"],
            next_step="set `docker.package: docker.io` in the stack file, or another package that has this unit",
        )
    return content


def _answering(ssh: Ssh, deadline: Deadline) -> str:
    def probe() -> str | Pending:
        with DockerApi(ssh, timeout=10) as api:
            return api.version()

    return wait_until(
        "the engine answers over its socket",
        probe,
        deadline=deadline,
        fail=lambda late, seen: EngineSilent(late, seen=seen, next_step=restart_docker(ssh.access.host)),
        host=ssh.access.host,
        passing=(EngineSilent,),
    )


def remove_engine(ctx: Context, spec: EngineSpec) -> None:
    """Stop the engine and remove our configuration and keys. The package and the data stay.

    Succeeds if the engine is already removed. A host without power is left as it is, and a kept engine keeps running.

    :raises HostError: the host does not answer and is not known to be off.
    """
    run = ctx.run
    if spec.keep:
        run.progress(f"{spec.host}: its engine keeps running (engine: keep)")
        return
    death = ctx.fencing.known(spec.host)
    if death is not None:
        death.check_left(spec.host)
        run.progress(f"{spec.host}: {death.how}; its engine and keys are not removed")
        return
    try:
        ssh = ctx.ssh.connect(spec.access, deadline=run.deadline(ctx.fleet.deadlines.evict))
    except HostError as error:
        facts = ctx.fleet.facts(spec.host)
        silent = error.fault in SILENT
        if ctx.is_gone(spec.host, error):
            run.progress(f"{spec.host}: replaced by another machine; engine and keys stay on the old disk")
            return
        if silent and facts is not None and facts.bmc is not None and is_off(ctx, facts.bmc):
            run.progress(f"{spec.host}: is off; engine and keys stay on its disk")
            return
        raise
    deadline = run.deadline(ctx.fleet.deadlines.engine)
    run.record(Action(Verb.STOP_ENGINE, spec.host))
    remove_stopped_tasks(ssh)
    # The socket first, because it would start the service again.
    for unit in (paths.SOCKET, paths.UNIT):
        stop(ssh, unit, deadline=deadline)
    erase_container_records(run, ssh, spec.data_root)
    ssh.remove(paths.STARTED, paths.RECONFIGURED, paths.DATA_RECORD, RUNTIME_RULE)
    if ssh.remove(f"/etc/systemd/system/{paths.DROP_IN}"):
        ssh.run(["systemctl", "daemon-reload"])
    found, written = map(as_text, ssh.read_all(paths.DAEMON_JSON, paths.WRITTEN))
    rest = without_ours(found) if found is not None else None
    if rest is not None:
        ssh.write(paths.DAEMON_JSON, rest, mode=0o644)
    else:
        ssh.remove(paths.DAEMON_JSON)
    if rest is not None and found == written:
        # The next engine of ours may replace these settings, because nobody else has made them.
        ssh.write(paths.WRITTEN, rest, mode=0o600)
    else:
        ssh.remove(paths.WRITTEN)
    remove_host_certificate(ssh, TLS_DIRECTORY)
