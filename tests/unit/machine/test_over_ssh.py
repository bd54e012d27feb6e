"""Installations of a host without a BMC, from the settings to the reports. The boot host is a directory."""

import json
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import asyncssh
import pytest

from metalswarm.commands.cluster_backup.former import decide_former
from metalswarm.commands.cluster_backup.plan import edits_after
from metalswarm.commands.cluster_backup.restore import _observe as observe_former
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault, PlanRefused, SettingsError
from metalswarm.host.marker import MARKER_PATH, Marker, MarkerState
from metalswarm.machine import install, over_ssh
from metalswarm.machine.boot import arm_boot, disarm_boot
from metalswarm.machine.lifecycle import begin_incarnation
from metalswarm.machine.plan import DeleteReason
from metalswarm.machine.power import release_power
from metalswarm.machine.preflight import check_destroyed, check_install, check_leavers
from metalswarm.machine.spec import MachineSpec
from metalswarm.netboot import boot_host
from metalswarm.netboot.kexec import tunnel
from metalswarm.rollout.disks import Erased, describe_disks
from metalswarm.rollout.leavers import find_leavers
from metalswarm.rollout.unfinished import Built
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import OnLeave
from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.process import Completed
from metalswarm.stored.host_records import HostRecord, HostRecords
from tests.unit.machine.test_life import READY
from tests.unit.netboot.surveys import ADDRESS, survey
from tests.unit.small_fleet import OWNER, small_fleet
from tests.waiting import hurried

SSH = {"host": "here", "method": "ssh"}


def fleet_of(root: Path, boot: object = SSH, *, blank: bool = False, **pool: object):
    web = {"purpose": "ready", "hosts": ["n1"], "generation": 1, "system": "debian-13", **pool}
    wanted = {"inventory": ["inventory.yaml"], "boot": boot, "pools": {"web": web}, "deadlines": {"boot": 60}}
    return small_fleet(root, wanted, n1={"address": ADDRESS, "bmc": "none", "blank": blank})


class Server:
    """The host's SSH sessions.

    :ivar host_key: of the system that runs; empty while none answers.
    :ivar after_kexec: host keys that the next logins meet instead of that of the RAM system.
    :ivar boots: host key of the system that a restart starts.
    :ivar ends: last report of a task.
    """

    def __init__(self, folder: Path) -> None:
        self.folder, self.host_key, self.acts = folder, "old", []
        self.files = {MARKER_PATH: Marker(OWNER, "n1", 0, "g0", MarkerState.CLAIMED, False, "1").to_json().encode()}
        self.read, self.after_kexec, self.ends = self.files.get, [], "installed"
        self.boots = "new"

    def connect(self, access, **_):
        if "kexec" in self.acts and self.after_kexec:
            self.host_key = self.after_kexec.pop(0)
        if not self.host_key or access.host_key not in (None, self.host_key):
            raise HostError("no login", fault=HostFault.HOST_KEY if self.host_key else HostFault.UNREACHABLE, host="n1")
        self.access = access
        return self

    def load(self, *_, start_with):
        self.acts.append("kexec" if start_with else "trial")
        if start_with:
            self.host_key = json.loads((self.folder / "tasks/n1.json").read_text())["ram_key"]

    def take_task(self, *_):
        self.acts.append("task")
        with (self.folder / "logs/n1").open("a") as log:
            log.writelines(json.dumps({"time": 0, "event": e, "text": "new"}) + "\n" for e in ("started", self.ends))

    def restart(self, _):
        self.acts.append("restart")
        self.host_key = self.boots
        self.files.clear()

    def tunnel_back(self, *_):
        return nullcontext(lambda: True)

    def run(self, argv, **_):
        assert argv == ["sync"]


@pytest.fixture
def server(tmp_path, monkeypatch):
    server = Server(tmp_path / "shop.prod.lo")
    for name in ("tasks", "logs", "machines"):
        (server.folder / name).mkdir(parents=True)
    (server.folder / "address").write_text("127.0.0.1")
    for owner, replaced in {
        boot_host: {"_ROOT": str(tmp_path)},
        boot_host.os: {"geteuid": lambda: 0},
        SshPool: {"connect": server.connect},
        install: {"ensure_service": lambda *_: None},
        over_ssh: {"rehearse": lambda *_: "", "load_ram_system": server.load}
        | dict.fromkeys(("take_survey", "old_survey"), lambda _: survey()),
        tunnel: {"give_task": server.take_task, "restart": server.restart},
    }.items():
        for name, value in replaced.items():
            monkeypatch.setattr(owner, name, value)
    return server


@pytest.fixture
def new_run(tmp_path, server):
    key = asyncssh.generate_private_key("ssh-ed25519").export_private_key().decode()

    def begin(**settings):
        ctx = Context.open(
            fleet_of(tmp_path, **settings), Credentials({"metalswarm:ssh-default": key}, {}), hurried(20)
        )
        return replace(ctx, saved_host_key=lambda _: "old"), MachineSpec.of(ctx.fleet, "n1")

    return begin


def test_a_host_with_its_first_system_is_tried_and_installed_once(new_run, server, records):
    ctx, spec = new_run()
    check_install(ctx, "n1")
    assert arm_boot(ctx, spec, records).installed == 1
    assert install.await_install(ctx, spec).host_key == "new"
    assert install.await_install(*new_run(blank=True)).host_key == "new", "after a kill during its first boot"
    assert server.acts == ["trial", "kexec", "task", "restart"]


def test_a_lost_host_is_installed_from_its_rescue_system_once_it_is_blank(new_run, server, records):
    server.host_key = "rescue"
    server.files.clear()
    with pytest.raises(PlanRefused, match=r"set `hosts.n1.blank: true`"):
        check_install(new_run()[0], "n1")
    ctx, spec = new_run(blank=True)
    check_install(ctx, "n1")
    assert ctx.fencing.known("n1").other_system, "its old resources are dropped"
    arm_boot(ctx, spec, records)
    assert server.acts == ["trial", "kexec"]


@pytest.fixture
def rescued(new_run, server, records, monkeypatch):
    """Give the progress and the error of an installation after which the provider starts its rescue system again."""
    server.host_key, server.boots, told = "rescue", "rescue again", []
    server.files.clear()
    monkeypatch.setattr(over_ssh, "take_survey", lambda _: replace(survey(), is_rescue=True))
    ctx, spec = new_run(blank=True)
    arm_boot(replace(ctx, run=replace(ctx.run, progress=told.append)), spec, records)
    with pytest.raises(HostError) as caught:
        begin_incarnation(ctx, spec.access, READY, records, spec)
    return told, caught.value


def test_a_rescue_system_that_returns_is_named_and_never_installed_in_a_loop(new_run, server, records, rescued):
    told, error = rescued
    assert "n1: select the boot from disk in its provider's panel, if you have not yet" in told
    assert "its rescue system or another system answers after the restart" in str(error)
    assert error.next_step.startswith("in its provider's panel, select the boot from disk, restart n1")
    for blank in (True, False):
        with pytest.raises(PlanRefused, match=r"(?s)is installed already.*select the boot from disk"):
            install.await_install(*new_run(blank=blank))
    server.host_key = "new"
    assert install.await_install(*new_run(blank=True)).host_key == "new"
    assert server.acts == ["kexec", "task", "restart"]


@pytest.mark.parametrize("edit", [{"generation": 2}, {"system": "debian-12"}])
def test_a_system_that_does_not_boot_is_installed_again_after_an_edit(new_run, server, records, rescued, edit):
    install.begin_over_ssh(*new_run(blank=True, **edit))
    assert server.acts == ["kexec", "task", "restart", "kexec"]


def test_the_guard_of_volumes_comes_before_the_ram_system(new_run, server, records):
    def refuse(*_):
        raise PlanRefused("has the only copy")

    ctx, spec = new_run()
    with pytest.raises(PlanRefused, match="only copy"):
        arm_boot(replace(ctx, before_erase=refuse), spec, records)
    assert (server.acts, records.read("n1")) == ([], None)


def test_a_refusal_of_the_ram_system_restarts_the_old_system(new_run, server):
    server.ends = "failed"
    with pytest.raises(HostError, match="restarts its old system"):
        install.await_install(*new_run())
    assert server.acts == ["kexec", "task", "restart"]


@pytest.mark.parametrize("sign", ["/run/written", "/task/from_rescue"])
def test_a_failure_without_a_system_to_return_to_is_repeated_in_the_ram_system(new_run, server, sign):
    server.ends, server.files[sign] = "failed", b""
    with pytest.raises(HostError, match="stays in the RAM system"):
        install.await_install(*new_run())
    server.ends = "installed"
    install.await_install(*new_run())
    assert server.acts == ["kexec", "task", "task", "restart"]


@pytest.mark.parametrize(
    ("answers", "advice"),
    [(["old", ""], "reset n1 .* disks were not changed"), (["old", "", "old"], "it has restarted")],
)
def test_a_kexec_that_hangs_is_told_from_one_that_returns(new_run, server, answers, advice):
    server.after_kexec = [*answers]
    with pytest.raises(HostError, match=advice):
        install.await_install(*new_run())


@pytest.mark.parametrize(("wipe", "is_resumed"), [("all", True), (None, False)])
def test_an_interrupted_task_is_resumed_only_with_the_same_settings(new_run, server, wipe, is_resumed):
    storage, task = {"system": {"count": 2, "size": {"at_least": "1GB"}}}, server.folder / "tasks/n1.json"
    install.begin_over_ssh(*new_run(wipe="all", storage=storage))
    server.ends, before = "fetching", task.read_text()
    server.take_task()
    install.begin_over_ssh(*new_run(wipe=wipe, storage=storage))
    assert (task.read_text() == before) is is_resumed


def test_another_workstation_does_not_take_an_unknown_system_for_the_new_one(new_run, server, records):
    server.files.clear()
    ctx, spec = new_run()
    with pytest.raises(PlanRefused, match="without our ownership marker"):
        begin_incarnation(ctx, spec.access, READY, records, spec)


def test_a_generation_that_is_taken_back_keeps_the_way_into_the_ram_system(new_run, server, records):
    ctx, spec = new_run()
    arm_boot(ctx, spec, records)
    with pytest.raises(HostError, match="Do not restart"):
        begin_incarnation(new_run(generation=0)[0], spec.access, READY, records, spec)
    assert install.await_install(*new_run()).host_key == "new"


def test_a_host_that_leaves_is_erased_if_its_pool_says_so(new_run, server):
    server.files[MARKER_PATH] = Marker(OWNER, "n1", 1, "g1", MarkerState.RELEASED, False, "1").to_json().encode()
    release_power(*new_run(on_leave="reinstall"), OnLeave.REINSTALL)
    assert server.acts == ["kexec", "task", "restart"]
    assert not (server.folder / "tasks/n1.json").exists()


def test_a_host_that_leaves_is_tried_while_it_is_in_service(new_run, server):
    server.files[MARKER_PATH] = Marker(OWNER, "n1", 1, "g1", MarkerState.CLAIMED, False, "1").to_json().encode()
    for setting, acts in (("keep", []), ("reinstall", ["trial", "trial"])):
        ctx, _ = new_run(on_leave=setting, on_destroy=setting)
        leavers = find_leavers(DeleteReason.DESTROYED, ctx.fleet, ctx.fleet, Built())
        check_leavers(replace(ctx, fleet=replace(ctx.fleet, hosts={}, unmanaged=ctx.fleet.hosts)), ctx.fleet)
        check_destroyed(ctx, [leavers.machines[host] for host in leavers.erased])
        assert server.acts == acts


def test_a_host_that_waits_in_the_ram_system_leaves_only_if_it_is_lost(new_run, server, records):
    ctx, spec = new_run()
    arm_boot(ctx, spec, records)
    marker = Marker(OWNER, "n1", 0, "g1-ram", MarkerState.CLAIMED, True, "ram-system")
    server.files |= {MARKER_PATH: marker.to_json().encode(), "/run/written": b""}
    with pytest.raises(PlanRefused, match="keep n1 in its pool with generation 1"):
        disarm_boot(ctx, spec, records, installed=1, superseded=False)
    assert (server.folder / "tasks/n1.json").exists()
    disarm_boot(ctx, replace(spec, lost=True), records, installed=1, superseded=False)
    assert not (server.folder / "tasks/n1.json").exists()


def test_a_lost_manager_in_its_rescue_system_permits_the_restore_and_is_installed(new_run, server, records):
    """As in "All managers lost": the state is discarded, and an earlier run's record has the old system."""
    records.write("n1", HostRecord(1, machine_id="1", host_key="old"))
    HostRecords._confirmed.clear()
    ctx, spec = new_run(blank=True, generation=2)
    ctx = replace(ctx, saved_host_key=lambda _: None)
    server.host_key = ""
    with pytest.raises(PlanRefused, match="start the rescue system there"):
        decide_former([observe_former(ctx, ctx.fleet.hosts["n1"])])
    server.host_key = "rescue"
    server.files.clear()
    server.script = lambda *_: Completed(0, "", "")  # it has no files of Docker or Consul
    decide_former([observe_former(ctx, ctx.fleet.hosts["n1"])])
    assert arm_boot(ctx, spec, records).installed == 2
    assert install.await_install(ctx, spec).host_key == "new"
    assert server.acts == ["kexec", "task", "restart"]


def test_the_preview_names_the_loss_first_and_then_the_way(tmp_path):
    loss, way, network = describe_disks(fleet_of(tmp_path), Erased(["n1"], [], [], []), [], {})
    assert loss.startswith("n1: WILL BE REINSTALLED")
    assert way.startswith("n1: installed over SSH by kexec")
    assert network.startswith("n1: the new system gets the network of the running one")


def test_rented_servers_can_stand_beside_a_rack(tmp_path):
    fleet = fleet_of(tmp_path, [SSH, {"host": "here", "interface": "eno2", "subnet": "10.0.0.0/24"}])
    assert [fleet.installs_over_ssh(host) for host in ("n1", "n2")] == [True, False]


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        ({"boot": {"host": "here", "interface": "eno2"}}, "has no BMC, which generation: 1 needs.*method: ssh"),
        ({"boot": SSH | {"dhcp": "none"}}, "has no effect with method: ssh"),
        ({"purpose": "free", "power": "off"}, "is installed over SSH, so it must run"),
        ({"on_leave": "off"}, "has no BMC, which on_leave: off needs"),
    ],
)
def test_settings_that_need_more_than_ssh_are_refused(tmp_path, settings, problem):
    with pytest.raises(SettingsError, match=problem):
        fleet_of(tmp_path, **settings)


def test_a_recovery_sends_dead_managers_without_a_bmc_to_their_rescue_system():
    advice = edits_after("blue", {"n2": 0}, ["n2"])
    assert advice.startswith("start the rescue system of n2")
    assert "set `hosts.n2.blank: true` in the inventory, set `hosts.n2.generation: 1`" in advice
