"""Ready state of a real host: ownership, expected hardware, hooks, packages, services, reinstall."""

import hashlib
import tarfile
import threading
import time
from collections.abc import Iterator
from dataclasses import replace

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from metalswarm.context import Context
from metalswarm.errors import Cancelled, HostError, HostFault
from metalswarm.features.contract import FeatureChange
from metalswarm.features.host import Findings, change_features, observe_features
from metalswarm.features.timezone.plan import FEATURE
from metalswarm.host import service
from metalswarm.host.archive import lacking_tools
from metalswarm.host.artifact import digest_of, fetch_artifact
from metalswarm.host.facts import observe_facts
from metalswarm.host.job import Job, JobState, observe_job, run_job
from metalswarm.host.marker import MARKER_PATH
from metalswarm.host.package_managers import packages_of
from metalswarm.host.packages import unstoppable
from metalswarm.host.plan import prove_new_incarnation
from metalswarm.host.ready import make_ready, observe_ready, release_host
from metalswarm.host.spec import ReadySpec
from metalswarm.rollout.hooks import end_hook, ensure_hook
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.artifact import Artifact
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.sections.requirements import Amount, DiskSpec, Expectations, NicSpec
from metalswarm.settings.spec import Fleet, HookSpec, Moment, ReadyFloors
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, Run, wait_until
from tests.lab.labs import small_lab
from tests.waiting import wait_for

pytestmark = pytest.mark.lab
COVERS = ("metalswarm/host", "metalswarm/rollout/hooks.py", "providers/host_ready.py")

SPEC = ReadySpec("n1", "host/tests", ("debian-13",), 5.0, 1, 2**28, generation=1, incarnation="g1")
GLOB = "26.1.5*"
COUNT = "/var/tmp/ran"
LONG = Job("long", f"echo begun >>{COUNT}\necho the load is on\nsleep 600", 900)
# What systemd-tmpfiles writes at the start of a boot; systemd-user-sessions removes it.
NOLOGIN = "System is booting up. Unprivileged users are not permitted to log in yet. See pam_nologin(8).\n"
USER = """
useradd --create-home --shell /bin/sh ops
install -d -m 0700 -o ops -g ops /home/ops/.ssh
install -m 0600 -o ops -g ops /root/.ssh/authorized_keys /home/ops/.ssh/authorized_keys
"""


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=1) as lab:
        _install(lab)
        yield lab


def _install(lab: Lab) -> None:
    host = lab.host("n1")
    host.reset_counter()
    host.set_boot("pxe")
    host.kill()
    host.power(PowerAct.ON)


@pytest.fixture
def lines() -> list[str]:
    return []


def open_context(lab: Lab, run: Run) -> Context:
    deadlines = Deadlines(boot=60, ssh=10, ready=60, packages=120, probe=10)
    fleet = Fleet(SPEC.owner, {}, {}, Limits(), deadlines, ReadyFloors(), DockerSpec(), None)
    return Context.open(fleet, Credentials.from_config({"metalswarm:ssh-lab": lab.ssh_key.read_text()}, {}), run)


@pytest.fixture
def ctx(lab: Lab, lines: list[str]) -> Iterator[Context]:
    with open_context(lab, Run(progress=lines.append)) as ctx:
        yield ctx


@pytest.fixture
def access(lab: Lab) -> Access:
    return Access("n1", str(lab.spec.machine("n1").address), 22, "root", "lab", False)


@pytest.fixture
def ssh(ctx: Context, access: Access) -> Ssh:
    return ctx.ssh.connect(access, deadline=ctx.run.deadline(60))


def test_a_booting_host_becomes_ready_and_is_claimed_once(ctx: Context, access: Access, lines: list[str]) -> None:
    report = make_ready(ctx, access, SPEC)
    assert (report.os, report.family, report.incarnation, report.generation) == ("debian-13", "debian", "g1", 1)
    assert report.host_key.startswith("ssh-ed25519 ")
    assert any("claimed (had no owner" in line for line in lines)
    lines.clear()
    pinned = replace(access, host_key=report.host_key)
    assert make_ready(ctx, pinned, SPEC) == report
    assert not [line for line in lines if "claimed" in line]
    seen = observe_ready(ctx, pinned, owner=SPEC.owner, spec=SPEC)
    assert (seen.ready, seen.report) == (True, report)


def test_a_host_gets_its_settings_again_after_a_manual_change(
    ctx: Context, access: Access, ssh: Ssh, lines: list[str]
) -> None:
    berlin, berlyn = ([FeatureChange(FEATURE, None, {"timezone": f"Europe/{city}"})] for city in ("Berlin", "Berlyn"))
    clock = time.time() - time.monotonic()
    change_features(ctx, access, berlin, pytest.fail)
    assert time.time() - time.monotonic() == pytest.approx(clock, abs=60), "the clock is that of this machine too"
    assert ssh.run(["date", "+%Z"]).stdout.strip() in ("CET", "CEST")
    assert observe_features(ctx, access, berlin) == Findings()
    ssh.run(["timedatectl", "set-timezone", "UTC"])
    seen = observe_features(ctx, access, berlin)
    assert seen == Findings({"timezone": "timezone: UTC; wanted: Europe/Berlin"})
    assert any(line.startswith("n1: changed timezone: ") for line in lines)
    lines.clear()
    change_features(ctx, access, [FeatureChange(FEATURE, one.new, one.new) for one in berlin], pytest.fail)
    assert [line for line in lines if "corrected" in line] == ["n1: corrected timezone: UTC; wanted: Europe/Berlin"]
    with pytest.raises(HostError, match="its timezone cannot be changed to Europe/Berlyn") as error:
        change_features(ctx, access, berlyn, pytest.fail)
    assert "correct `settings.timezone`" in str(error.value)


def test_what_is_not_right_is_refused_and_leaves_the_marker(ctx: Context, access: Access, ssh: Ssh) -> None:
    before = ssh.read(MARKER_PATH)
    for spec, fault in [
        (replace(SPEC, owner="other/stack"), HostFault.NOT_OURS),
        (replace(SPEC, macs=("02:00:00:00:00:99",)), HostFault.NOT_OURS),
        (replace(SPEC, generation=2, incarnation="g2"), HostFault.OLD_SYSTEM),
        (replace(SPEC, os=("rocky-9",)), HostFault.NOT_READY),
        (replace(SPEC, cpus=10_000), HostFault.NOT_READY),
    ]:
        with pytest.raises(HostError) as caught:
            make_ready(ctx, access, spec)
        assert caught.value.fault is fault, spec
    assert ssh.read(MARKER_PATH) == before


def test_a_broken_marker_is_not_overwritten(ctx: Context, access: Access, ssh: Ssh) -> None:
    before = ssh.read(MARKER_PATH)
    assert before is not None
    ssh.write(MARKER_PATH, "{", mode=0o644)
    with pytest.raises(HostError, match="cannot be read"):
        make_ready(ctx, access, SPEC)
    assert ssh.read(MARKER_PATH) == b"{"
    ssh.write(MARKER_PATH, before, mode=0o644)


def test_a_login_that_a_boot_refuses_is_waited_for_and_not_called_a_wrong_key(
    ctx: Context, access: Access, ssh: Ssh, lines: list[str]
) -> None:
    ssh.script(USER)
    ssh.write("/run/nologin", NOLOGIN, mode=0o644)
    ops = replace(access, user="ops", host_key=ssh.host_key)
    with pytest.raises(HostError) as caught:
        ctx.ssh.connect(ops, deadline=ctx.run.deadline(3), auth_grace=1)
    assert caught.value.fault is HostFault.UNREACHABLE
    assert "authorized_keys" not in str(caught.value)

    lines.clear()
    boot_ends = threading.Timer(4, ssh.remove, ["/run/nologin"])
    boot_ends.start()
    started = ctx.run.clock()
    ctx.ssh.connect(ops, deadline=ctx.run.deadline(60), auth_grace=1)
    boot_ends.join()
    assert ctx.run.clock() - started >= 3
    assert any("waiting until SSH answers" in line for line in lines)


def test_what_is_not_as_expected_is_named_with_what_was_found(ctx: Context, access: Access) -> None:
    meets = Expectations(kernel=("[0-9]*",), disks=(DiskSpec(),), nics=(NicSpec(name="*", count=Amount(exactly=1)),))
    report = make_ready(ctx, access, replace(SPEC, expect=meets))
    assert report.macs
    assert len(report.hardware["nics"]) == 1
    assert report.hardware["disks"]
    assert "disk: at least 1" in report.met
    asked = Expectations(
        cpus=Amount(exactly=report.cpus + 1),
        memory=Amount(exactly=2**50),
        kernel=("2.4.*",),
        disks=(DiskSpec(Amount(exactly=40), size=Amount(exactly=960 * 10**9)),),
        nics=(NicSpec(speed=Amount(at_least=400_000)),),
    )
    with pytest.raises(HostError) as caught:
        make_ready(ctx, access, replace(SPEC, expect=asked))
    assert caught.value.fault is HostFault.NOT_READY
    for words in (
        f"processors: {report.cpus}; required: exactly {report.cpus + 1}",
        "required: exactly 1024 TiB",
        f"kernel: {report.kernel}; allowed: 2.4.*",
        "disk of exactly 960 GB: 0 found; required: exactly 40 (present: ",
        "network card with link speed at least 400 Gb/s: 0 found; required: at least 1 (present: eth0 ",
    ):
        assert words in (caught.value.seen or ""), caught.value.seen
    wrong = replace(SPEC, expect=asked)
    assert observe_ready(ctx, access, owner=SPEC.owner, spec=wrong).condition == "not as expected"
    assert observe_ready(ctx, access, owner=SPEC.owner, spec=replace(SPEC, expect=meets)).ready

    moved = replace(SPEC, known={**report.fingerprint, "macs": ["02:00:00:00:00:99"]})
    with pytest.raises(HostError, match="runs on other hardware than before"):
        make_ready(ctx, access, moved)
    assert observe_ready(ctx, access, owner=SPEC.owner, spec=moved).condition == "on other metal"

    release_host(ctx, access, SPEC, wipe=False)
    make_ready(ctx, access, SPEC)


def count(ssh: Ssh) -> int:
    return len((ssh.read(COUNT) or b"").splitlines())


def test_a_hook_runs_once_in_a_system_and_again_when_it_changes(ctx: Context, access: Access, ssh: Ssh) -> None:
    hook = HookSpec(Moment.READY, f'echo "$((1 + 1)) $METALSWARM_HOST" >>{COUNT}', update="true", delete=f"rm {COUNT}")
    ensure_hook(ctx, access, "test", hook)
    assert ssh.read(COUNT) == b"2 n1\n", "neither systemd nor a shell expanded it"
    ensure_hook(ctx, access, "test", hook)
    assert count(ssh) == 1
    ensure_hook(ctx, access, "test", replace(hook, run=f"{hook.run}\ntrue"))
    assert count(ssh) == 1, "its update ran"
    assert observe_job(ssh, "metalswarm-hook-test.service").state is JobState.ABSENT
    end_hook(ctx, access, "test", hook, leaves=False)
    assert ssh.read(COUNT) is None
    ensure_hook(ctx, access, "test", hook)
    assert count(ssh) == 1, "a hook that comes back runs again"


def test_a_secret_is_input_and_in_no_file_unit_or_process(ctx: Context, access: Access, ssh: Ssh) -> None:
    look = (
        f"cat >{COUNT}; tr '\\0' ' ' </proc/$$/environ; tr '\\0' ' ' </proc/$$/cmdline; "
        "systemctl show metalswarm-probe; ls -A /run/metalswarm; exit 1"
    )
    with pytest.raises(HostError) as caught:
        run_job(ctx, access, Job("probe", look, 60, stdin="s3cret\n"))
    assert ssh.read(COUNT) == b"s3cret\n"
    assert "s3cret" not in ssh.run(["journalctl", "--unit=metalswarm-probe"]).stdout + str(caught.value)
    assert ssh.run(["ls", "-A", "/run/metalswarm"]).stdout == "", "script and secret are gone"


def test_a_job_that_fails_shows_its_last_lines_and_begins_anew(ctx: Context, access: Access, ssh: Ssh) -> None:
    for _ in range(2):
        with pytest.raises(HostError, match="DIMM 3 has flipped") as caught:
            run_job(ctx, access, Job("probe", "echo DIMM 3 has flipped\nexit 7", 60))
        assert caught.value.fault is HostFault.COMMAND
        assert "status 7" in str(caught.value)
    with pytest.raises(HostError, match="not finished within 2 s") as caught:
        run_job(ctx, access, Job("probe", "echo slow\nsleep 60", 2))
    assert caught.value.fault is HostFault.TIMEOUT
    assert "DIMM" not in str(caught.value)


def test_a_job_that_floods_the_journal_names_the_command_that_failed(ctx, access):
    """By default, journald keeps at most 60,000 lines in 30 s."""
    failing = "seq 21000; echo $((6 * 7)) errors; false"
    with pytest.raises(HostError) as caught:
        run_job(ctx, access, Job("flood", f"seq 61000\nprintf unfinished\n{failing}\necho never", 120))
    assert f"tried: {failing}\n" in str(caught.value)
    assert "21000\n    42 errors" in str(caught.value)


def pause_journald(ssh, *, until):
    signal = "systemctl kill systemd-journald --signal"
    waiting = f"until {until}; do sleep 0.1; done"
    ssh.run(["systemd-run", "sh", "-c", f"timeout 30 sh -c '{waiting}'; {signal} CONT"])
    ssh.script(f"{signal} STOP")


def test_a_job_that_fails_before_a_busy_journal_reads_its_lines_shows_them(ctx, access, ssh):
    pause_journald(ssh, until="systemctl --quiet is-failed metalswarm-quick")
    with pytest.raises(HostError) as caught:
        run_job(ctx, access, Job("quick", "echo $((6 * 7)) errors\ntest -e /missing\necho done", 60))
    by_unit = ssh.run(["journalctl", "_SYSTEMD_UNIT=metalswarm-quick.service"]).stdout
    assert "42 errors" in by_unit, "the errors of services are read this way"
    assert "tried: test -e /missing\n" in str(caught.value)
    assert "42 errors" in str(caught.value)


def test_a_job_that_floods_a_busy_journal_and_fails_shows_its_last_lines(ctx, access, ssh):
    """The job's own rate limit ends with its unit, also for the lines that journald has yet to read."""
    pause_journald(ssh, until="systemctl show metalswarm-burst | grep -qx ExecMainStatus=1")
    with pytest.raises(HostError) as caught:
        run_job(ctx, access, Job("burst", "seq 61000\nfalse", 60))
    assert "tried: false\n" in str(caught.value)
    assert "61000" in caught.value.seen


@pytest.mark.parametrize("orphaned", [True, False])
def test_a_run_that_dies_leaves_it_to_the_next_one_and_a_cancelled_one_ends_it(
    lab: Lab, ctx: Context, access: Access, ssh: Ssh, orphaned: bool
) -> None:
    ssh.remove(COUNT)
    cancel, lines = threading.Event(), list[str]()
    run = Run(cancel=cancel, progress=lines.append, orphaned=lambda: orphaned)

    def end_when_it_runs() -> None:
        wait_until(
            "it runs",
            lambda: True if count(ssh) else Pending("not yet"),
            deadline=ctx.run.deadline(30),
            fail=lambda what, seen: HostError(what, fault=HostFault.TIMEOUT, seen=seen),
            interval=0.2,
        )
        cancel.set()

    ender = threading.Thread(target=end_when_it_runs)
    ender.start()
    with open_context(lab, run) as other, pytest.raises(Cancelled):
        run_job(other, access, LONG)
    ender.join()
    if not orphaned:
        wait_until(
            "it is ended",
            lambda: True if observe_job(ssh, LONG.unit).state is JobState.ABSENT else Pending("it runs"),
            deadline=ctx.run.deadline(40),
            fail=lambda what, seen: HostError(what, fault=HostFault.TIMEOUT, seen=seen),
            interval=0.2,
        )
        assert ssh.run(["pgrep", "-f", "[s]leep 600"], check=False).rc == 1, "with all that it started"
        return
    assert observe_job(ssh, LONG.unit).state is JobState.RUNNING

    def end_when_found(line: str) -> None:
        if "continuing from an earlier run" in line:
            ssh.run(["pkill", "-f", "[s]leep 600"])  # its end, a failure to the script

    with open_context(lab, Run(progress=end_when_found)) as other, pytest.raises(HostError, match="the load is on"):
        run_job(other, access, LONG)
    assert count(ssh) == 1, "found, not begun again"
    assert observe_job(ssh, LONG.unit).state is JobState.ABSENT


@pytest.mark.parametrize("cancelled", [True, False])
def test_an_upgrade_outlasts_ctrl_c_and_its_deadline_and_the_next_run_waits(
    lab: Lab, access: Access, ssh: Ssh, cancelled: bool
) -> None:
    ssh.script(f"rm -f {COUNT} /run/gate; mkfifo /run/gate")
    first = Job("patch", f"cat /run/gate\necho first >>{COUNT}", 900 if cancelled else 1, stoppable=False)
    cancel, opened = threading.Event(), threading.Event()
    run = Run(cancel=cancel, progress=lambda line: cancel.set() if cancelled and "(running)" in line else None)
    with open_context(lab, run) as other, pytest.raises(Cancelled if cancelled else HostError):
        run_job(other, access, first)

    def open_gate(line: str) -> None:
        if "of an earlier run" in line and not opened.is_set():
            opened.set()
            ssh.script("echo >/run/gate")

    with open_context(lab, Run(progress=open_gate)) as other:
        run_job(other, access, Job("patch", f"echo second >>{COUNT}", 60, stoppable=False))
    assert ssh.read(COUNT) == b"first\nsecond\n"


def test_ctrl_c_does_not_end_the_installation_of_a_package(ssh: Ssh) -> None:
    ssh.script(f"rm -f {COUNT} /run/gate; mkfifo /run/gate")
    script = unstoppable(f"echo begun >{COUNT}; cat /run/gate; echo ended >{COUNT}")
    # A timeout ends the remote processes in the same way as Ctrl-C.
    with pytest.raises(HostError, match="did not end in time"):
        ssh.script(script, timeout=3)
    ssh.script("echo >/run/gate", timeout=10)
    wait_for("the script has ended", lambda: ssh.read(COUNT) == b"ended\n")


def test_a_package_is_installed_pinned_and_not_started(ctx: Context, ssh: Ssh) -> None:
    packages = packages_of(ssh, observe_facts(ssh))
    deadline = ctx.run.deadline(120)
    version = packages.ensure("docker.io", GLOB, deadline)
    assert version.startswith("26.1.5")
    assert packages.ensure("docker.io", GLOB, deadline) == version
    assert ssh.run(["apt-mark", "showhold"]).stdout.split() == ["docker.io"]
    assert service.observe_unit(ssh, "docker.service").active == "inactive"
    assert ssh.run(["test", "-e", "/usr/sbin/policy-rc.d"], check=False).rc == 1
    with pytest.raises(HostError, match=r"no version of docker.io matches '99\*'"):
        packages.ensure("docker.io", "99*", deadline)


def test_what_an_interrupted_installation_left_is_finished(ctx: Context, ssh: Ssh) -> None:
    packages = packages_of(ssh, observe_facts(ssh))
    policy = "#!/bin/sh\n# metalswarm: while packages are installed\nexit 101\n"
    ssh.write("/usr/sbin/policy-rc.d", policy, mode=0o755)
    ssh.run(
        [
            "sed",
            "-i",
            "/^Package: docker.io$/,/^Version/s/^Status: .*/Status: hold ok unpacked/",
            "/var/lib/dpkg/status",
        ]
    )
    assert packages.installed("docker.io") is None
    assert packages.ensure("docker.io", GLOB, ctx.run.deadline(120)).startswith("26.1.5")
    assert ssh.run(["dpkg", "--audit"]).stdout == ""
    assert ssh.run(["test", "-e", "/usr/sbin/policy-rc.d"], check=False).rc == 1
    assert packages.remove("docker.io", ctx.run.deadline(60))
    assert packages.installed("docker.io") is None
    assert not packages.remove("docker.io", ctx.run.deadline(60))


def test_a_service_is_started_restarted_and_removed(ctx: Context, ssh: Ssh) -> None:
    unit = "[Service]\nExecStart=/bin/sleep {}\n[Install]\nWantedBy=multi-user.target\n"
    deadline = ctx.run.deadline(30)
    assert service.ensure_units(ssh, {"probe.service": unit.format(1000)})
    assert service.ensure_active(ssh, "probe.service", deadline=deadline)
    first = service.observe_unit(ssh, "probe.service")
    assert (first.up, first.enabled, first.stale) == (True, True, False)
    assert not service.ensure_units(ssh, {"probe.service": unit.format(1000)})
    assert not service.ensure_active(ssh, "probe.service", deadline=deadline)
    assert service.ensure_units(ssh, {"probe.service": unit.format(1001)})
    assert service.ensure_active(ssh, "probe.service", deadline=deadline, restarted=True)
    assert service.observe_unit(ssh, "probe.service").main_pid not in (0, first.main_pid)
    assert service.remove_unit(ssh, "probe.service", deadline=deadline)
    assert not service.remove_unit(ssh, "probe.service", deadline=deadline)
    assert service.observe_unit(ssh, "probe.service").load == "not-found"


def test_only_a_unit_in_memory_needs_a_reload(ctx: Context, ssh: Ssh) -> None:
    def reloads(name: str, seconds: int, wanted_by: str = "multi-user.target") -> bool:
        show = ["systemctl", "show", "--value", "--property=UnitsLoadTimestampMonotonic"]
        before, unit = ssh.run(show).stdout, f"[Service]\nExecStart=sleep {seconds}\n[Install]\nWantedBy={wanted_by}\n"
        service.ensure_units(ssh, {name: unit}, enabled=[name])
        service.ensure_active(ssh, name, deadline=ctx.run.deadline(30), restarted=True)
        state = service.observe_unit(ssh, name)
        assert (state.up, state.enabled, state.stale) == (True, True, False)
        assert ssh.read(f"/proc/{state.main_pid}/cmdline").endswith(b"\0%d\0" % seconds)
        return ssh.run(show).stdout != before

    ssh.run(["systemctl", "daemon-reload"])
    assert not reloads("first.service", 1000)
    assert reloads("first.service", 1001)
    assert reloads("second.service", 1000, wanted_by="first.service")
    assert "second.service" in ssh.run(["systemctl", "show", "--property=Wants", "first.service"]).stdout
    assert service.remove_unit(ssh, "first.service", "second.service", deadline=ctx.run.deadline(30))


def test_a_service_that_fails_shows_its_journal(ctx: Context, ssh: Ssh) -> None:
    unit = "[Service]\nExecStart=/bin/sh -c 'echo the cause itself; exit 4'\n"
    service.ensure_units(ssh, {"probe.service": unit})
    with pytest.raises(HostError, match="the cause itself") as caught:
        service.start(ssh, "probe.service", deadline=ctx.run.deadline(30))
    assert caught.value.fault is HostFault.NOT_READY
    service.remove_unit(ssh, "probe.service", deadline=ctx.run.deadline(30))


def test_an_artifact_comes_from_the_mirror_once(lab: Lab, ctx: Context, ssh: Ssh) -> None:
    url = f"{lab.spec.mirror_url}/stackengine/1.0.0/stackengine"
    artifact = Artifact("1.0.0", url, sha256_url=f"{url}.sha256")
    assert fetch_artifact(ssh, artifact, "/opt/probe/stackengine", 0o755)
    assert not fetch_artifact(ssh, artifact, "/opt/probe/stackengine", 0o755)
    assert ssh.run(["sha256sum", "/opt/probe/stackengine"]).stdout.split()[0] == digest_of(ssh, artifact)
    wrong = replace(artifact, sha256="0" * 64, sha256_url=None)
    with pytest.raises(HostError, match="has a wrong digest"):
        fetch_artifact(ssh, wrong, "/opt/probe/stackengine", 0o755)
    assert ssh.run(["ls", "-A", "/opt/probe"]).stdout == "stackengine\n"


def test_a_release_archive_is_unpacked_and_a_missing_program_named(lab: Lab, ssh: Ssh) -> None:
    www = lab.spec.directory / "mirror" / "www"
    with tarfile.open(www / "probe.tar.gz", "w:gz", dereference=True) as release:
        release.add(www / "stackengine" / "1.0.0" / "stackengine", "probe")
    digest = hashlib.sha256((www / "probe.tar.gz").read_bytes()).hexdigest()
    artifact = Artifact("1.0.0", f"{lab.spec.mirror_url}/probe.tar.gz", digest)
    assert fetch_artifact(ssh, artifact, "/opt/release/probe", 0o755)
    assert ssh.run(["cmp", "/opt/release/probe", "/opt/probe/stackengine"]).rc == 0

    packed = replace(artifact, url=artifact.url.replace(".tar.gz", ".zip"))
    assert lacking_tools(ssh, packed.url) == ("unzip",)
    with pytest.raises(HostError, match="the host lacks unzip for unpacking it") as caught:
        fetch_artifact(ssh, packed, "/opt/release/other", 0o755)
    assert caught.value.fault is HostFault.NOT_READY


def test_a_released_host_can_be_taken_over_and_an_unreleased_one_not(ctx: Context, access: Access) -> None:
    other = replace(SPEC, owner="other/stack", generation=0, incarnation="g0")
    assert not release_host(ctx, access, other, wipe=False), "not theirs to release"
    with pytest.raises(HostError, match="belongs to host/tests"):
        make_ready(ctx, access, other)
    assert release_host(ctx, access, SPEC, wipe=False)
    assert not release_host(ctx, access, SPEC, wipe=False), "already released"
    assert observe_ready(ctx, access, owner=SPEC.owner).condition == "unclaimed"
    assert make_ready(ctx, access, other).generation == 0
    assert observe_ready(ctx, access, owner=SPEC.owner).condition == "claimed by other/stack"
    assert release_host(ctx, access, other, wipe=True)


def test_a_reinstall_is_proven_and_the_old_pin_refused(lab: Lab, ctx: Context, access: Access, ssh: Ssh) -> None:
    ssh.remove(MARKER_PATH)
    before = make_ready(ctx, access, SPEC)
    second = replace(SPEC, generation=2, incarnation="g2")
    ssh.remove(MARKER_PATH)
    with pytest.raises(HostError, match="not confirmed"):
        make_ready(ctx, access, second, prove=lambda now: prove_new_incarnation(before, now, host="n1"))
    assert ssh.read(MARKER_PATH) is None, "a system that is not proven is not claimed"

    _install(lab)
    after = make_ready(ctx, access, second, prove=lambda now: prove_new_incarnation(before, now, host="n1"))
    with pytest.raises(HostError, match="not confirmed"):
        prove_new_incarnation(after, make_ready(ctx, access, second))
    with pytest.raises(HostError) as caught:
        make_ready(ctx, replace(access, host_key=before.host_key), second)
    assert caught.value.fault is HostFault.HOST_KEY


def test_a_host_that_is_off_is_unreachable_within_the_time_given(lab: Lab, ctx: Context, access: Access) -> None:
    lab.host("n1").kill()
    started = ctx.run.clock()
    seen = observe_ready(ctx, access, owner=SPEC.owner, timeout=3)
    assert (seen.condition, seen.report) == ("unreachable", None)
    assert ctx.run.clock() - started < 8
    assert "does not answer by SSH within 3 s" in seen.cause
