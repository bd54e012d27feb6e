"""Rolling engine changes and reboots in a running swarm of three managers and two workers."""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

import pytest

from lab.api import Lab
from metalswarm.actions import Action, Verb
from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE
from metalswarm.cluster.rollout_state.plan import slot_of
from metalswarm.cluster.rollout_state.slots import WaveStopped
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineRefused, EngineSilent
from metalswarm.docker.config import observe_engine
from metalswarm.docker.engine import ensure_engine
from metalswarm.errors import Cancelled, MetalError
from metalswarm.features.contract import FeatureChange
from metalswarm.features.reboot.plan import FEATURE
from metalswarm.host.reboot import read_boot_id
from metalswarm.rollout.rolling import rolling
from metalswarm.rollout.system import change_system
from metalswarm.swarm.membership.join import ensure_node
from metalswarm.swarm.state import observe_view
from metalswarm.wait import Run
from tests.lab.fleets import MemoryRecord, Rack, reinstall, together
from tests.lab.labs import small_lab
from tests.lab.stack import busybox_image
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.full]
COVERS = ("metalswarm/rollout", "metalswarm/cluster/rollout_state")

MANAGERS, WORKERS = ["n1", "n2", "n3"], ["n4", "n5"]
HOSTS = [*MANAGERS, *WORKERS]
BROKEN = "/etc/systemd/system/docker.service.d/99-broken.conf"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=5) as lab:
        yield lab


@pytest.fixture(scope="module")
def rack(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rack]:
    """Form a swarm that runs three replicas of a service."""
    together(*(lambda name=name: reinstall(lab, name) for name in HOSTS))
    rack = Rack(lab, MANAGERS, WORKERS)
    together(*(lambda name=name: rack.engine(name) for name in HOSTS))
    record = MemoryRecord()
    together(*(lambda name=name: ensure_node(rack.ctx, rack.node_spec(name), record) for name in HOSTS))
    image = busybox_image(tmp_path_factory.mktemp("image")).read_bytes()
    for name in HOSTS:
        rack.ssh(name).run(["docker", "import", "-", "probe:1"], stdin=image)
    options = ["--detach", "--no-resolve-image", "--stop-grace-period", "1s", "--replicas", "3"]
    options += ["--replicas-max-per-node", "1"]
    command = ["--", "probe:1", "/bin/busybox", "sleep", "36000"]
    rack.ssh("n1").run(["docker", "service", "create", "--name", "probe", *options, *command])
    wait_for("three replicas", lambda: replicas(rack) == "3/3")
    yield rack
    rack.ctx.close()


def replicas(rack: Rack) -> str:
    # "3/3 (max 1 per node)"
    return rack.docker("n1", "service", "ls", "--format", "{{.Replicas}}").partition(" ")[0]


@contextmanager
def run_of(rack: Rack, *, web: int = 1, cancel: threading.Event | None = None) -> Iterator[Context]:
    """Open a run like that of the provider server, with free rollout slots."""
    fleet = rack.fleet(MANAGERS, WORKERS)
    pools = {name: ("core", 1) if name in MANAGERS else ("web", web) for name in HOSTS}
    hosts = {
        name: replace(host, pool=pools[name][0], max_unavailable=pools[name][1]) for name, host in fleet.hosts.items()
    }
    deadlines = replace(fleet.deadlines, drain=90, swarm=90)
    run = Run(progress=rack.lines.append, cancel=cancel or threading.Event())
    fleet = replace(fleet, hosts=hosts, deadlines=deadlines)
    with Context.open(fleet, rack.ctx.credentials, run) as ctx:
        yield ctx


def roll(ctx: Context, rack: Rack, size: str, hosts: Sequence[str] = HOSTS) -> dict[str, MetalError | None]:
    """Change a setting of every engine at once; what each host's own act came to."""

    def one(name: str) -> MetalError | None:
        spec = rack.engine_wish(name, daemon={"log-opts": {"max-size": size}})
        try:
            with rolling(ctx, name, spec.access, Layer.ENGINE) as disrupt:
                ensure_engine(ctx, spec, disrupt=disrupt)
        except MetalError as error:
            ctx.slots.fail(name, str(error))  # as providers do
            return error
        return None

    return dict(zip(hosts, together(*(lambda name=name: one(name) for name in hosts)), strict=True))  # type: ignore[arg-type]


@dataclass
class Samples:
    """Samples of the swarm's state.

    :ivar away: hosts that were not ready or drained, in each sample.
    :ivar running: number of running replicas, in each sample.
    """

    away: list[frozenset[str]] = field(default_factory=list)
    running: list[int] = field(default_factory=list)

    def most(self, hosts: Sequence[str]) -> int:
        return max(len(sample & set(hosts)) for sample in self.away)

    @property
    def ever(self) -> set[str]:
        return set().union(*self.away)

    @property
    def order(self) -> list[str]:
        return list(dict.fromkeys(name for sample in self.away for name in sorted(sample)))


@contextmanager
def sampled(rack: Rack) -> Iterator[Samples]:
    """Ask any manager for the swarm's state several times a second, until the block ends."""
    samples, stop = Samples(), threading.Event()

    def look(ctx: Context, name: str) -> bool:
        try:
            ssh = ctx.ssh.connect(rack.access(name), deadline=ctx.run.deadline(2))
            with DockerApi(ssh, timeout=3) as api:
                nodes = observe_view(api).nodes
                (service,) = api.services()
                tasks = api.running_tasks(service.id)
        except MetalError, EngineRefused, EngineSilent:
            return False
        # A new leader calls nodes unknown until it has heard of them; that takes nobody away.
        away = (n for n in nodes if not (n.ready or n.unheard) or n.availability != "active")
        samples.away.append(frozenset(n.name for n in away))
        samples.running.append(sum(task.state == "running" for task in tasks))
        return True

    def watch() -> None:
        with Context.open(rack.ctx.fleet, rack.ctx.credentials, Run()) as ctx:
            while not stop.wait(0.1):
                any(look(ctx, name) for name in MANAGERS)

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield samples
    finally:
        stop.set()
        thread.join()


def every(rack: Rack, ask: Callable[[str], str]) -> dict[str, str]:
    return dict(zip(HOSTS, together(*(lambda name=name: ask(name) for name in HOSTS)), strict=True))  # type: ignore[arg-type]


def test_engines_restart_drained_one_manager_and_one_worker_at_a_time(rack: Rack) -> None:
    pid = "systemctl show --value --property=MainPID docker.service"
    before = every(rack, lambda name: rack.ssh(name).script(pid).stdout)
    count = "journalctl --quiet --unit docker.service | grep -c 'Daemon has completed initialization'"
    starts = every(rack, lambda name: rack.ssh(name).script(count).stdout)
    with run_of(rack) as ctx, sampled(rack) as samples:
        assert set(roll(ctx, rack, "5m").values()) == {None}
    assert samples.most(MANAGERS) == 1, samples.away
    assert samples.most(WORKERS) == 1, samples.away
    assert samples.ever == set(HOSTS), "each was drained"
    assert min(samples.running) >= 1, samples.running
    assert replicas(rack) == "3/3"
    after = every(rack, lambda name: rack.ssh(name).script(pid).stdout)
    assert all(before[name] != after[name] for name in HOSTS)
    assert {int(rack.ssh(name).script(count).stdout) - int(starts[name]) for name in HOSTS} == {1}, "the leader too"
    assert all(rack.ssh(name).read(DRAINED_NOTE) is None for name in HOSTS)
    # A worker does this when it is taken for a manager, whose tasks it then gets too.
    mistaken = "journalctl --quiet --unit docker.service | grep 'forced certificate renewal' || true"
    assert {rack.ssh(name).script(mistaken).stdout for name in WORKERS} == {""}
    with run_of(rack) as ctx, sampled(rack) as samples:
        assert set(roll(ctx, rack, "5m").values()) == {None}
    assert not samples.ever, "nothing to change, nobody drained"


def test_the_first_that_fails_stops_its_wave_and_the_next_run_goes_on_there(rack: Rack) -> None:
    # It will not start again, for a reason that no settings know.
    rack.ssh("n4").script(f"printf '[Service]\\nExecStartPre=/bin/false\\n' >{BROKEN}; systemctl daemon-reload")
    # The host that asks first goes first.
    with run_of(rack) as ctx, sampled(rack) as samples, ctx.slots.waiting(slot_of(ctx.fleet, "n4")):
        came = roll(ctx, rack, "6m", WORKERS)
    assert came["n4"] is not None
    assert "docker.service has failed" in str(came["n4"])
    assert isinstance(came["n5"], WaveStopped), "the one that waited is not touched"
    assert "stopped at n4" in str(came["n5"])
    assert samples.ever == {"n4"}
    with run_of(rack) as ctx:
        assert observe_engine(ctx, rack.access("n4")).drained
        assert isinstance(roll(ctx, rack, "6m", ["n5", "n4"])["n4"], MetalError), "and neither is it by the next run"
        assert read_size(rack, "n5") == "5m"

    rack.ssh("n4").script(f"rm {BROKEN}; systemctl daemon-reload; systemctl reset-failed docker.service")
    with run_of(rack) as ctx, sampled(rack) as samples:
        assert set(roll(ctx, rack, "6m", WORKERS).values()) == {None}
    assert samples.most(WORKERS) == 1, samples.away
    assert samples.order == ["n4", "n5"], "it goes on there"
    assert replicas(rack) == "3/3"
    assert rack.ssh("n4").read(DRAINED_NOTE) is None


def read_size(rack: Rack, name: str) -> str:
    content = rack.ssh(name).read("/etc/docker/daemon.json") or b""
    return "6m" if b'"6m"' in content else "5m"


def test_a_label_reboots_once_also_when_a_run_was_cut_short(rack: Rack) -> None:
    boots = every(rack, lambda name: read_boot_id(rack.ssh(name)))

    def reboot(ctx: Context, name: str, label: str) -> bool:
        access = replace(rack.access(name), host_key=rack.ssh(name).host_key)
        done: list[Action] = []
        ctx = ctx.with_run(replace(ctx.run, record=done.append))
        change_system(ctx, access, [FeatureChange(FEATURE, None, label)], pytest.fail)
        return Action(Verb.REBOOT, name) in done

    cancel = threading.Event()

    def stop_at_the_reboot(line: str) -> None:
        rack.lines.append(line)
        if "has rebooted" in line:
            cancel.set()

    with run_of(rack, cancel=cancel) as ctx, pytest.raises(Cancelled):
        reboot(ctx.with_run(Run(cancel=cancel, progress=stop_at_the_reboot)), "n5", "k2")
    with run_of(rack, web=2) as ctx, sampled(rack) as samples:
        rebooted = together(*(lambda name=name: reboot(ctx, name, "k2") for name in ["n3", *WORKERS]))
    assert samples.ever <= {"n3", *WORKERS}
    now = every(rack, lambda name: read_boot_id(rack.ssh(name)))
    assert {name for name in HOSTS if now[name] != boots[name]} == {"n3", *WORKERS}
    assert rebooted[:2] == [True, True]
    with run_of(rack) as ctx:
        assert together(*(lambda name=name: reboot(ctx, name, "k2") for name in WORKERS)) == [False, False]
    assert every(rack, lambda name: read_boot_id(rack.ssh(name))) == now

    def are_ready() -> bool:
        listed = rack.docker("n1", "node", "ls", "--format", "{{.Status}} {{.Availability}}").splitlines()
        return listed == ["Ready Active"] * 5

    # After the election of a leader, nodes are unknown until they report again.
    wait_for("all nodes are ready and active", are_ready, seconds=60)
