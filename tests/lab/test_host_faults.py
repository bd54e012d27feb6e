"""Faults of a host's firmware and system, and two of its BMC, on a real host (docs/development/faults.md).

The program succeeds after a limited number of attempts, or fails with one clear error and succeeds without the fault.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.bmc.service import BmcProgram, bmc_daemon, program_of
from lab.faults.kinds import KINDS, Player
from lab.host import LabHost
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.host.marker import MARKER_PATH
from metalswarm.host.ready import make_ready
from metalswarm.host.spec import ReadyResult, ReadySpec
from metalswarm.machine.boot import arm_boot
from metalswarm.machine.lifecycle import begin_incarnation
from metalswarm.machine.power import reach_power
from metalswarm.machine.spec import MachineSpec
from metalswarm.settings.access import Access, BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.spec import Fleet, OnLeave, ReadyFloors
from metalswarm.stored.host_records import HostRecords
from metalswarm.swarm.membership.join import ensure_node
from metalswarm.wait import Run
from tests.lab.fleets import MemoryRecord, Rack, reinstall, together, within
from tests.lab.labs import small_lab, ssh

pytestmark = [pytest.mark.root, pytest.mark.lab]
COVERS = ("metalswarm/host", "metalswarm/machine", "lab/faults")

OWNER = "faults/tests"
DEADLINES = Deadlines(boot=60, ssh=30, ready=60, packages=60, probe=20, power=120, bmc=30)


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=2) as lab:
        yield lab


@pytest.fixture(autouse=True)
def cleared(lab: Lab) -> Iterator[None]:
    """Clear the faults that a failed test has left."""
    yield
    for host in lab.hosts:
        if host.power_is_on() and host.faults():
            host.clear_faults()


@dataclass
class Life:
    """Host on its way from powered off to ready, without the Pulumi engine.

    :ivar lines: all lines of progress.
    """

    lab: Lab
    folder: Path
    lines: list[str] = field(default_factory=list)
    deadlines: Deadlines = DEADLINES
    generation: int = 0
    host_key: str | None = None

    @property
    def host(self) -> LabHost:
        return self.lab.host("n1")

    def ctx(self, **shorter: float) -> Context:
        """Open a run with connections of its own, as every `up` has them."""
        fleet = Fleet(OWNER, {}, {}, Limits(), replace(self.deadlines, **shorter), ReadyFloors(), DockerSpec(), None)  # type: ignore[arg-type]
        login = self.lab.bmc_login
        secrets = {"ssh-lab": self.lab.ssh_key.read_text(), "bmc-lab": f"{login.user}:{login.password}"}
        credentials = Credentials.from_config({f"metalswarm:{key}": value for key, value in secrets.items()}, {})
        return Context.open(fleet, credentials, Run(progress=self.lines.append))

    @property
    def access(self) -> Access:
        return Access("n1", str(self.host.spec.address), 22, "root", "lab", False, self.host_key)

    @property
    def chassis(self) -> MachineSpec:
        spec = self.host.spec
        bmc = BmcAddress("n1", str(spec.bmc), spec.bmc_port, BmcProtocol.IPMI, "lab")
        return MachineSpec(
            "n1", OWNER, self.access, bmc, generation=self.generation, on_destroy=OnLeave.OFF, blank=True
        )

    @property
    def spec(self) -> ReadySpec:
        return ReadySpec(
            "n1", OWNER, ("debian-13",), 5.0, 1, 2**28, generation=self.generation, incarnation=f"g{self.generation}"
        )

    def install(self, **shorter: float) -> ReadyResult:
        """Reinstall the host."""
        self.generation += 1
        self.host_key = None
        records = HostRecords(self.folder / "ledger")
        with self.ctx(**shorter) as ctx:
            arm_boot(ctx, self.chassis, records)
            reach_power(ctx, self.chassis, records)
            return self._begin(ctx, records)

    def resume(self, **shorter: float) -> ReadyResult:
        """Continue after a run whose host did not become ready."""
        with self.ctx(**shorter) as ctx:
            return self._begin(ctx, HostRecords(self.folder / "ledger"))

    def _begin(self, ctx: Context, records: HostRecords) -> ReadyResult:
        report = begin_incarnation(ctx, self.access, self.spec, records, self.chassis)
        self.host_key = report.host_key
        return report

    def ready(self, **shorter: float) -> ReadyResult:
        """Check a ready host in a new run."""
        self.lines.clear()
        with self.ctx(**shorter) as ctx:
            return make_ready(ctx, self.access, self.spec)

    def refused(self, **shorter: float) -> HostError:
        with pytest.raises(HostError) as caught:
            self.ready(**shorter)
        error = caught.value
        assert error.host == "n1"
        assert all((error.tried, error.seen, error.next_step)), str(error)
        return error


@pytest.fixture(scope="module")
def incarnation(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Life:
    return Life(lab, tmp_path_factory.mktemp("incarnation"))


@pytest.fixture
def lived(incarnation: Life) -> Life:
    """Make sure that the host is ready."""
    if not incarnation.generation:
        incarnation.install()
    return incarnation


def held(incarnation: Life) -> None:
    """Wait for the process that holds the package manager's lock."""
    within(30, lambda: ssh(incarnation.lab, "n1", "pgrep -f '[F]_SETLKW' || true") != "")


def program(host: LabHost) -> BmcProgram | None:
    process = bmc_daemon(host.spec).process()
    assert process
    return program_of(process)


def test_a_one_shot_that_is_lost_is_missed_and_armed_again_by_the_next_run(incarnation: Life) -> None:
    host = incarnation.host
    assert program(host) is BmcProgram.SIMULATOR
    with incarnation.ctx() as ctx, ctx.bmcs.open(incarnation.chassis.bmc, deadline=ctx.run.deadline(30)) as bmc:
        guid = bmc.guid()
    host.fault("boot-device-lost", count=1)
    assert program(host) is BmcProgram.SMALL
    with incarnation.ctx() as ctx, ctx.bmcs.open(incarnation.chassis.bmc, deadline=ctx.run.deadline(30)) as bmc:
        assert bmc.guid() == guid, "the same metal, whatever plays its BMC"
    with pytest.raises(HostError) as caught:
        incarnation.install(boot=3, ssh=2)
    assert host.status().firmware == "no system on disk"
    assert "chassis power is on" in caught.value.seen
    assert host.status().faults == ("boot-device-lost (struck 1x, over)",)
    assert incarnation.resume().generation == 1
    assert host.status().installs == 1
    assert host.clear_faults() == ("boot-device-lost",)
    assert program(host) is BmcProgram.SIMULATOR
    assert host.power_is_on(), "a change of the BMC's program leaves the machine alone"


def test_a_reinstall_through_a_bmc_that_restarts_at_each_control_installs_once(incarnation: Life) -> None:
    incarnation.host.fault("bmc-reset", count=2, seconds=4)
    report = incarnation.install()
    assert (report.generation, incarnation.host.status().installs) == (2, 2)
    incarnation.host.clear_faults()


def test_a_boot_that_hangs_is_one_error_and_booted_again_by_the_next_run(incarnation: Life) -> None:
    host = incarnation.host
    host.fault("boot-hangs", count=1)
    with pytest.raises(HostError) as caught:
        incarnation.install(boot=3, ssh=2)
    assert host.status().firmware == "hangs"
    assert "does not answer by SSH" in caught.value.what
    assert "chassis power is on" in caught.value.seen
    assert "boot device pxe (once)" in caught.value.tried[0]
    for words in ("console", "link", "DHCP", "TFTP", "HTTP"):
        assert words in caught.value.next_step
    assert incarnation.resume().generation == 3
    assert host.status().installs == 3
    host.clear_faults()


def test_a_lock_is_waited_for_and_its_holder_named(lived: Life) -> None:
    lived.host.fault("dpkg-locked", seconds=20)
    held(lived)
    lived.ready()
    lived.host.fault("dpkg-locked", seconds=600)
    held(lived)
    error = lived.refused(packages=3)
    assert error.fault is HostFault.TIMEOUT
    assert "perl" in str(error)
    assert "/var/lib/dpkg/lock-frontend" in str(error)
    lived.host.clear_faults("dpkg-locked")
    lived.ready(packages=10)


def test_a_wrong_clock_is_found_with_what_is_expected(lived: Life) -> None:
    lived.host.fault("clock-skew", seconds=90)
    error = lived.refused(ready=5)
    assert error.fault is HostFault.NOT_READY
    assert "s ahead of ours" in error.seen
    assert "at most 5 s" in error.seen
    assert "timedatectl set-ntp true" in error.next_step
    lived.host.clear_faults()
    lived.ready()


def test_another_host_key_is_refused_and_the_right_one_taken_again(lived: Life) -> None:
    lived.host.fault("host-key-changed")
    error = lived.refused()
    assert error.fault is HostFault.HOST_KEY
    assert "host_key" in error.next_step
    lived.host.clear_faults()
    lived.ready()


def test_a_read_only_disk_is_named(lived: Life) -> None:
    lived.host.fault("disk-read-only")
    error = lived.refused()
    assert error.fault is HostFault.NOT_READY
    assert "read-only" in error.seen
    assert "mount -o remount,rw" in error.next_step
    lived.host.clear_faults()
    lived.ready()


def test_a_full_disk_refuses_a_new_host_and_a_running_one_continues(lived: Life) -> None:
    lived.host.fault("disk-full")
    lived.ready()
    assert any("low on disk space: free space on /var/lib/consul: 0 bytes" in line for line in lived.lines), lived.lines
    marker = ssh(lived.lab, "n1", f"cat {MARKER_PATH}")
    ssh(lived.lab, "n1", f"rm {MARKER_PATH}")
    error = lived.refused()
    assert error.fault is HostFault.NOT_READY
    assert error.seen == "free space on /var/lib/consul: 0 bytes; required: at least 1 GiB"
    assert ssh(lived.lab, "n1", f"test -e {MARKER_PATH} || echo none") == "none", "refused before anything is written"
    lived.host.clear_faults()
    ssh(lived.lab, "n1", f"echo '{marker}' >{MARKER_PATH}")
    lived.ready()


def test_ssh_before_the_system_is_done_is_waited_for_and_what_starts_is_named(lived: Life) -> None:
    host = lived.host
    host.fault("slow-boot", seconds=12)
    before = ssh(lived.lab, "n1", "cat /proc/sys/kernel/random/boot_id")
    host.kill()
    host.power(PowerAct.ON)
    host.wait_for_ssh()
    lived.ready()
    assert ssh(lived.lab, "n1", "cat /proc/sys/kernel/random/boot_id") != before
    assert any("starting lab-fault-slow-boot.service" in line for line in lived.lines), lived.lines
    assert ssh(lived.lab, "n1", "systemctl is-system-running") == "running"
    host.clear_faults()
    assert host.status().faults == ()
    assert ssh(lived.lab, "n1", "find /etc /usr/local -name '*lab-fault*' -o -path /usr/local/bin/date") == ""


def main_pid(rack: Rack, name: str) -> str:
    shown = rack.ssh(name).run(["systemctl", "show", "--property=MainPID", "--value", "docker.service"])
    return shown.stdout.strip()


def test_an_engine_that_restarts_in_the_middle_of_a_join_is_in_the_swarm_once(lab: Lab) -> None:
    together(*(lambda name=name: reinstall(lab, name) for name in ("n1", "n2")))
    rack, record = Rack(lab, ["n1"], ["n2"]), MemoryRecord()
    try:
        together(*(lambda name=name: rack.engine(name) for name in ("n1", "n2")))
        ensure_node(rack.ctx, rack.node_spec("n1"), record)
        lab.host("n2").fault("docker-restart")
        before = main_pid(rack, "n2")
        report = ensure_node(rack.ctx, rack.node_spec("n2"), record)
        within(60, lambda: main_pid(rack, "n2") not in ("0", before))
        assert ensure_node(rack.ctx, rack.node_spec("n2"), record) == report
        nodes = rack.docker("n1", "node", "ls", "--format", "{{.Hostname}} {{.Status}}").splitlines()
        assert sorted(nodes) == ["n1 Ready", "n2 Ready"]
    finally:
        rack.ctx.close()
        lab.host("n2").clear_faults()


def test_every_kind_of_a_host_is_tried() -> None:
    elsewhere = (Path(__file__).parent / "test_failures.py").read_text()
    assert "ignore_network_boot" in elsewhere
    text = Path(__file__).read_text() + '"network-boot-ignored"'
    text += (Path(__file__).parent / "test_bios_boot.py").read_text()
    text += (Path(__file__).parent / "replicated" / "faults.py").read_text()
    assert [k.name for k in KINDS if k.player is not Player.BMC and f'"{k.name}"' not in text] == []
