"""The replacement of everything that leaves the process: connections, scripts on hosts, the clock and threads."""

import json
import secrets
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, nullcontext
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from metalswarm import context
from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE, Restart
from metalswarm.consul.connect import leader_api
from metalswarm.consul.register import SERF_CHECK, SWARM_CHECK
from metalswarm.consul.state import CatalogMember, MemberStatus
from metalswarm.context import Context
from metalswarm.deployment.command import Answer
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.docker.spec import DAEMON_JSON, RECONFIGURED, WRITTEN, EngineStatus
from metalswarm.errors import SILENT, Cancelled, HostError, HostFault
from metalswarm.host.marker import Marker, MarkerState, read_marker
from metalswarm.host.ready import write_claim
from metalswarm.host.spec import ReadyResult, ReadyStatus
from metalswarm.machine.fencing import reach_leaver
from metalswarm.pki.authority import Authority
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.stored.state import State
from metalswarm.swarm.tasks.task_errors import TaskErrors
from metalswarm.volumes.stock.transfer import Transfer
from metalswarm.wait import Pending, Run, wait_until
from tests.simulator import closed_ports, docker, locks, programs, volumes
from tests.simulator.connections import BmcPool, Consul, Ssh, SshPool
from tests.simulator.swarm import EPOCH, VERSION

# The simulation that runs.
now = SimpleNamespace(simulation=None, world=None)

_LATER = "2100-01-01T00:00:00+00:00"
_FUNCTIONS: dict[str, Callable[..., Any]] = {}


def _replaces(*paths: str) -> Callable[[Any], Any]:
    def note(function: Any) -> Any:
        _FUNCTIONS.update(dict.fromkeys(paths, function))
        return function

    return note


def _connect(ctx: Context, access: Any, seconds: float | None = None) -> Ssh:
    return ctx.ssh.connect(access, deadline=ctx.run.deadline(seconds or ctx.fleet.deadlines.ssh))


for _path, _result in {
    "commands.cluster_backup.backup.back_up_at_risk": (),
    "compose.normal_form.has_docker": True,
    "consul.full_disks._full_mount": "",
    "consul.state.keep_quorum": False,
    "consul.stopped.start_stopped": False,
    "docker.config.ensure_swarm_port": None,
    "docker.config.remove_swarm_port": None,
    "docker.data.refuse_lost_membership": None,
    "docker.package.renew_runtime": None,
    "docker.packet_filter.find_lost_rules": None,
    "docker.runtime.bypassing_runtime": "",
    "features.backups.host.install_programs": None,
    "features.oom_protection.host.adjust_running_agent": None,
    "features.closed_ports.remote.source_addresses": [],
    "features.upgrade.host.left_over": [],
    "host.failure.find_failure": None,
    "machine.console_log.showing_console": nullcontext(),
    "project.locks.is_held_by_killed_run": False,
    "swarm.addresses.observe_move": "",
    "swarm.network.mtu.read_card": ("eth0", 1500),
}.items():
    _FUNCTIONS[_path] = lambda *given, _result=_result, **named: _result

_FUNCTIONS |= {
    "cli.interrupt.begin_run": lambda: Run(),
    "compose.normal_form.normalise_here": lambda source, outputs=None: json.loads(next(iter(source.files.values()))),
    "host.lock.try_lock": locks.try_lock,
    "consul.secrets.has_agent_token": lambda api, spec, secrets: spec.host in now.world.consul,
    "features.closed_ports.remote.install": closed_ports.install,
    "features.closed_ports.remote.observe": closed_ports.observe,
    "features.closed_ports.remote.remove": closed_ports.remove,
    "features.closed_ports.remote.send_list": closed_ports.send_list,
    "host.installation.install_program": programs.install,
    "host.installation.observe_program": programs.observe,
    "host.installation.remove_program": programs.remove,
    "project.stack.open_stack": lambda stack=None: now.simulation.open_stack(),
    "project.stack.project_folder": Path.cwd,
    "runtime.command.saved_state._export": lambda owner: now.simulation.engine.export(),
    "swarm.state._subject": lambda certificate: certificate.decode().split(),
}


@_replaces("project.stack.Stack")
class _Stack:
    name = "dev"

    def __init__(self, name: str | None = None) -> None:
        self.folder = Path.cwd()

    def state(self) -> State:
        return State(now.simulation.engine.export())


def remembered(function: Callable[..., Any], key: Callable[..., Any]) -> Callable[..., Any]:
    """Return a pure function that keeps its results. It keeps the arguments too, so a key may have their `id`."""
    results: dict[Any, Any] = {}

    def call(*given: Any, **named: Any) -> Any:
        if (found := key(*given, **named)) not in results:
            if len(results) > 2000:
                del results[next(iter(results))]
            result = function(*given, **named)
            results[found] = [*result] if isinstance(result, Iterator) else result, given
        results[found] = results.pop(found)
        return results[found][0]

    return call


def with_stacks(fleet: Any, *given: Any, **named: Any) -> tuple[Any, ...]:
    """Return a key for the settings and their Compose files."""
    return id(fleet), *(now.simulation.files[f"{name}.yml"] for name in fleet.clusters["blue"].stacks)


def _by_identity(*given: Any, **named: Any) -> tuple[Any, ...]:
    return *map(id, given), *named.values()


# Parsing, printing and certificates, which most histories share, with the key of each call.
_REMEMBERED = {
    "compose.syntax.document.read_document": lambda text: text,
    "compose.prepare.prepare_stacks": with_stacks,
    "features.backups.keys.keeper_certificate": lambda *given: given,
    "commands.review.quiet_settings.describe_quiet_settings": _by_identity,
    "commands.review.report.changed_settings": _by_identity,
    "settings.codec.plain_values": _by_identity,
    "settings.codec.unpack": lambda kind, line: (kind, line),
    "settings.load.load_fleet": lambda fleet, root, owner, **_: (
        json.dumps(fleet),
        now.simulation.files["inventory.yaml"],
        root,
    ),
}


def _report(ssh: Ssh, generation: int, incarnation: str) -> ReadyResult:
    machine = f"{ssh.host.name}-{ssh.host.system}"
    facts = ("debian-12", "debian", "6.1", "x86_64", 2, 4096, None, None)
    return ReadyResult(ssh.host_key, machine, *facts, generation, incarnation)


@_replaces("host.ready.make_ready")
def _make_ready(ctx: Context, access: Any, spec: Any, *, prove: Any = None) -> ReadyResult:
    ssh = _connect(ctx, access, ctx.fleet.deadlines.boot)
    marker, report = read_marker(ssh), _report(ssh, spec.generation, spec.incarnation)
    installs = marker.generation if marker and marker.owner == spec.owner else 0
    if marker and installs < spec.generation:
        raise HostError("the old system answers", fault=HostFault.OLD_SYSTEM, host=spec.host)
    if prove:
        prove(report)
    generation = max(spec.generation, installs)
    claim = Marker(spec.owner, spec.host, generation, spec.incarnation, MarkerState.CLAIMED, False, report.machine_id)
    write_claim(ctx, ssh, claim.with_data_of(marker.data_owner if marker else spec.owner))
    return _report(ssh, generation, spec.incarnation)


@_replaces("host.ready.observe_ready")
def _observe_ready(ctx: Context, access: Any, *, owner: str, spec: Any = None) -> ReadyStatus:
    try:
        ssh = _connect(ctx, access, 15)
    except HostError as error:
        return ReadyStatus(None, "unreachable" if error.fault in SILENT else "refused", error.brief, error.next_step)
    marker = read_marker(ssh)
    if marker is None or marker.state is MarkerState.RELEASED:
        return ReadyStatus(None, "unclaimed", "it has no ownership marker")
    return ReadyStatus(_report(ssh, marker.generation, marker.incarnation), "ready")


@_replaces("features.upgrade.host.download_packages")
def _download_packages(ctx: Context, ssh: Ssh, label: str) -> None:
    with ssh.change("download packages"):
        if "sources" in ssh.host.faults:
            ssh.world.ledger.check_download(ssh.host)
            raise ssh.failed("E: Failed to fetch InRelease")
        ssh.host.downloaded = label


@_replaces("features.upgrade.host.upgrade_packages")
def _upgrade_packages(ctx: Context, ssh: Ssh, label: str) -> str:
    if ssh.host.downloaded != label:
        _download_packages(ctx, ssh, label)
    with ssh.change("upgrade packages"):
        if "upgrade" in ssh.host.faults:
            error = ssh.failed("E: Could not get lock /var/lib/dpkg/lock-frontend")
            error.untouched = True
            raise error
        ssh.world.ledger.note_change(ssh.host)
    return "a new kernel is installed"


def _pull_image(api: DockerApi, name: str, login: Any, *, deadline: Any) -> None:
    name = name.removeprefix("docker.io/library/")
    api._ssh.check(engine=True)
    # Before the first service, a pull can disturb nothing. So it is no boundary, and no reason to reorder threads.
    with api._ssh.change(f"pull {name}", engine=True) if now.world.swarm.services else nullcontext():
        if not now.world.registry:
            raise EngineRefused("no pull", status=500, host=api.host, tried="pull", seen="toomanyrequests: pull limit")
        api._ssh.host.images.add(name)


@_replaces("swarm.image_supply.images.copy_from")
def _copy_from(ctx: Context, ssh: Ssh, api: DockerApi, other: str, name: str) -> bool:
    source = _connect(ctx, ctx.access(other), 15)
    with ssh.change(f"copy {name} from {other}", engine=True):
        source.check(engine=True)
        if "saves" in source.host.faults:
            raise source.failed("docker save: no space left on device")
        ssh.host.images |= source.host.images & {name}
    return name in source.host.images


@_replaces("host.service.stop")
def _stop(ssh: Ssh, unit: str, **_: Any) -> None:
    if unit == "docker.service":
        with ssh.change("stop Docker Engine"):
            ssh.host.stop_engine()


@_replaces("docker.engine.ensure_engine")
def _ensure_engine(ctx: Context, spec: Any, *, disrupt: Any) -> SimpleNamespace:
    ssh = _connect(ctx, spec.access)
    host, files = ssh.host, dict.fromkeys((DAEMON_JSON, WRITTEN), json.dumps(dict(spec.daemon)).encode())
    if not host.running:
        with disrupt("its engine starts") if host.engine else nullcontext(), ssh.change("start Docker Engine"):
            host.engine, host.running, host.daemon = True, True, dict(spec.daemon)
            host.files |= files
    elif host.daemon != spec.daemon:
        with disrupt(Restart("engine restart")):
            with ssh.change("write daemon.json"):
                host.files |= files
                ssh.world.ledger.note_change(host)
            with ssh.change("restart Docker Engine"):
                host.stop_engine()
                host.running, host.daemon = True, dict(spec.daemon)
    if not spec.ahead:
        ssh.remove(RECONFIGURED)
    endpoint = f"tcp://{spec.host}:2376"
    return SimpleNamespace(version=VERSION, endpoint=endpoint, certificate="c", not_after=_LATER)


@_replaces("docker.engine.remove_engine")
def _remove_engine(ctx: Context, spec: Any) -> None:
    if ssh := reach_leaver(ctx, spec.access, instead="its engine stays"):
        with ssh.change("remove Docker Engine"):
            ssh.host.engine = False
            ssh.host.stop_engine()


@_replaces("docker.config.observe_engine")
def _observe_engine(ctx: Context, access: Any) -> EngineStatus:
    host = _connect(ctx, access, 15).host
    if not host.running:
        return EngineStatus(host.engine, False)
    swarm = "active" if host.swarm else "inactive"
    return EngineStatus(
        True,
        True,
        VERSION,
        swarm,
        "c",
        _LATER,
        drained=DRAINED_NOTE in host.files,
        reconfigured=RECONFIGURED in host.files,
    )


@_replaces("docker.probe.start_container")
def _start_container(ssh: Ssh, *, timeout: float) -> str:
    ssh.check()
    return ssh.host.broken if ssh.host.running else "Cannot connect to the Docker daemon"


@_replaces("docker.data.swarm_folder")
def _swarm_folder(ssh: Ssh, data_root: str) -> str:
    ssh.check()
    return f"{docker.ROOT}/swarm"


@_replaces("deployment.command.deploy_on")
def _deploy_on(ssh: Ssh, deployment: Any, **_: Any) -> Answer:
    with ssh.change(f"docker stack deploy {deployment.name}", engine=True):
        try:
            docker.deploy_stack(docker.leading(ssh.host), deployment.name, deployment.document)
        except docker.Refusal as refusal:
            return Answer(1, "", refusal.args[1], "")
    return Answer(0, "", "", "")


@_replaces("consul.connect.member_api")
@contextmanager
def _member_api(ctx: Context, spec: Any, host: str, *, deadline: Any, explained: bool = True) -> Iterator[Consul]:
    access = spec.access if host == spec.host and spec.access.host_key else ctx.access(host)
    yield Consul(ctx.ssh.connect(access, deadline=deadline))


@_replaces("consul.join.ensure_member")
def _ensure_member(ctx: Context, spec: Any, *, disrupt: Any) -> SimpleNamespace:
    ssh = _connect(ctx, spec.access)
    if not ssh.host.consul or ssh.world.consul.get(spec.host) != spec.server:
        with ssh.change("join Consul"):
            ssh.host.consul, ssh.world.consul[spec.host] = True, spec.server
    deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
    wait_until("Consul has a leader", lambda: Consul(ssh).leader() or Pending("none"), deadline=deadline)
    return SimpleNamespace(node_id=f"consul-{spec.host}", not_after=_LATER, unfinished="")


@_replaces("consul.leave.remove_member")
def _remove_member(ctx: Context, spec: Any, *, destroying_cluster: bool, leave: Any = None) -> None:
    ssh = reach_leaver(ctx, spec.access, instead="the other Consul servers remove it")
    if leave:
        leave()
    deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
    with (
        nullcontext() if destroying_cluster else leader_api(ctx, spec, without=spec.host, deadline=deadline),
        now.world.change(f"{spec.host}: leave Consul"),
    ):
        now.world.consul.pop(spec.host, None)
        if ssh:
            ssh.host.consul = False


@_replaces("commands.doctor.overlay.probe_overlay")
def _probe_overlay(ctx: Context, cluster: Any, *hosts: str) -> bool:
    return not any("overlay" in now.world.hosts[host].faults for host in hosts)


@_replaces("consul.state.observe_member")
def _observe_member(ctx: Context, spec: Any) -> MemberStatus:
    host = _connect(ctx, spec.access, 15).host
    server = now.world.consul.get(spec.host) if host.consul else None
    return MemberStatus(spec.host, host.consul, None if server is None else "passing", server=server, not_after=_LATER)


@_replaces("consul.state.read_catalog")
def _read_catalog(api: Consul, run: Run) -> dict[str, CatalogMember]:
    leader, found = api.need_leader(), {}
    for name, server in api.world.consul.items():
        checks, address = api.checks(name), api.world.hosts[name].address
        found[name] = CatalogMember(
            name, address, checks[SERF_CHECK], server, name == leader, True, checks[SWARM_CHECK], True
        )
    return found


def _pause(run: Run, seconds: float, *, host: str | None = None) -> None:
    now.world.check_alive()
    if not run.cancel.is_set():
        now.world.clock.pause(max(seconds, 0.1))
    if run.cancel.is_set():
        raise Cancelled("cancelled while waiting", host=host, next_step="run the same command again; it resumes")


@_replaces("deployment.threads.side_by_side")
def _side_by_side(jobs: list[Callable[[], None]]) -> None:
    running, errors = [*jobs], []

    def run(job: Callable[[], None]) -> None:
        try:
            job()
        except Exception as error:
            errors.append(error)
        running.remove(job)

    for job in jobs:
        now.world.clock.start(partial(run, job))
    while running:
        now.world.clock.pause(0.1)
    if errors:
        raise errors[0]


class _YieldingLock:
    """A lock whose holder may sleep. A real one would block the only thread, and with it the holder."""

    _is_held = False

    def __enter__(self) -> None:
        while self._is_held:
            now.world.clock.pause(0.1)
        self._is_held = True

    def __exit__(self, *_) -> None:
        self._is_held = False


def _time() -> float:
    return now.world.clock.now


class _Pool:
    """The pool of `metalswarm.parallel`, which here does each job at once."""

    def __init__(self, max_workers: int) -> None:
        pass

    def shutdown(self, *, wait: bool, cancel_futures: bool) -> None:
        pass

    def __enter__(self) -> _Pool:
        return self

    def __exit__(self, *error: object) -> None:
        pass

    def submit(self, job: Callable[..., Any], *given: Any) -> Future[Any]:
        future: Future[Any] = Future()
        try:
            future.set_result(job(*given))
        except Exception as error:
            future.set_exception(error)
        return future


@cache
def _replacements() -> list[tuple[Any, str, Any]]:
    """Return holder, name and new value of each attribute. Functions are replaced wherever they were imported."""
    for name in (
        "runtime.provider.acts",
        "commands.status.observe",
        "features.backups.status",
        "cli.status",
        "cli.volume",
        "volumes.inspecting.listing",
        "components.internal.inputs",
    ):
        import_module(f"metalswarm.{name}")
    new = {}
    for path in (*_FUNCTIONS, *_REMEMBERED):
        module, _, name = path.rpartition(".")
        real = getattr(import_module(f"metalswarm.{module}"), name)
        new[id(real)] = _FUNCTIONS.get(path) or remembered(real, _REMEMBERED[path])
    new[id(import_module("concurrent.futures").ThreadPoolExecutor)] = _Pool
    new[id(import_module("concurrent.futures").wait)] = lambda futures, timeout: None
    modules = [module for name, module in sys.modules.items() if name.startswith("metalswarm.")]
    return [
        *((module, name, new[id(old)]) for module in modules for name, old in vars(module).items() if id(old) in new),
        *((Transfer, name, method) for name, method in volumes.TRANSFER.items()),
        (Context, "ssh", property(lambda ctx: SshPool(now.world))),
        (Context, "bmcs", property(lambda ctx: BmcPool(now.world))),
        (import_module("metalswarm.features.backups.status"), "time", lambda: EPOCH + _time()),
        (DockerApi, "pull_image", _pull_image),
        (Run, "pause", _pause),
        (context, "_About", lambda about=context._About: about(lock=_YieldingLock())),
        (Run, "clock", property(lambda run: _time, lambda run, value: None)),
        (TaskErrors, "_ask", lambda *given: ""),
        (Credentials, "check", lambda *given: None),
        (Authority, "of", staticmethod(cache(Authority.of))),
        (secrets, "token_hex", lambda size: now.world.new_id("id")),
    ]


@contextmanager
def wired() -> Iterator[None]:
    """Connect the product to the world of :data:`now` while the block runs."""
    replacements = _replacements()
    before = [(holder, name, vars(holder)[name]) for holder, name, _ in replacements]
    for each in replacements:
        setattr(*each)
    try:
        yield
    finally:
        for each in before:
            setattr(*each)
