"""Package upgrades and BIOS settings of a pool, as rolling changes."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.mirror import ensure_packages, index_repository
from lab.process import put_link
from metalswarm.docker.package import RUNTIME_RULE
from metalswarm.wait import Run
from tests.lab.advice import advice_of, parts_of
from tests.lab.labs import small_lab
from tests.lab.rolling import BOOT, WORKERS, offer_newer, sampled, seen
from tests.lab.stack import LabStack, busybox_image, replicated_service
from tests.unit.host.debian_root import build_package

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/docker/package.py",
    "metalswarm/features/bios",
    "metalswarm/docker/fixes.py",
    "metalswarm/features/upgrade",
    "metalswarm/machine/bios.py",
)

INSTALL = "apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install "
SOURCES = "/etc/apt/sources.list.d"
# Nothing listens there on a host.
BEHIND_PROXY = "http://127.0.0.2:9/extra"
COUNT_BOOTS = r"""
printf '[Service]\nExecStart=/bin/sh -c "echo boot >>/root/boots"\n' >/etc/systemd/system/count.service
systemctl add-wants multi-user.target count.service
"""


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabStack]:
    with small_lab(redfish_port=6443) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "consul": {}, "manager": {"driver": "none"}}
        swarm = {"purpose": "swarm", "cluster": "blue", "generation": 1}
        web = {**swarm, "hosts": WORKERS, "bios": {"AcPwrRcvryUserDelay": 90}}
        stack.fleet["pools"] = {"core": {**swarm, "hosts": ["n1"]}, "web": web}
        stack.fleet["deadlines"] = {**stack.fleet.get("deadlines", {}), "power": 20}
        stack.fleet.pop("hosts", None)
        for name in WORKERS:
            stack.inventory["hosts"][name]["bmc"] = lab.redfish(name)
        assert "rebooting" not in stack.up().expect().output, "the boot that installs applies the BIOS settings"
        assert [lab.host(name).bios.current()["AcPwrRcvryUserDelay"] for name in WORKERS] == [90, 90]
        image = busybox_image(tmp_path_factory.mktemp("image"))
        for name in WORKERS:
            stack.load_image(name, image)
        yield stack


def rebooted(stack: LabStack, boots: dict[str, str]) -> set[str]:
    return {name for name, boot in seen(stack, BOOT).items() if boot != boots[name]}


def needing_reboot(stack: LabStack) -> set[str]:
    done = stack.metalswarm("status", "--json", "--stack", "dev")
    assert done.returncode == 0, done.stdout + done.stderr
    hosts = json.loads(done.stdout)["hosts"]
    return {name for name, host in hosts.items() if host["ready"]["state"] == "needs a reboot"}


def test_an_upgrade_takes_the_hosts_in_turn_and_keeps_the_engine(stack: LabStack) -> None:
    version = "dpkg-query --show --showformat '${Version}' "
    engines, boots = seen(stack, version + "docker.io"), seen(stack, BOOT)
    offer_newer(stack.lab, "docker.io", "+lab1")
    patched = offer_newer(stack.lab, "containerd", "+lab1")
    stack.ssh("n3", "touch /run/reboot-required")
    assert needing_reboot(stack) == {"n3"}

    stack.fleet["pools"]["web"]["upgrade"] = "patch-1"
    with replicated_service(stack, replicas=1), sampled(stack) as samples:
        output = stack.up().expect().output
        assert samples.running[-1] == 1
    assert "not upgraded: docker.io" in output
    assert "could not determine which services need a restart" in output, "the lab's mirror lacks needrestart"
    assert max(map(len, samples.away)) == 1, samples.away
    assert set().union(*samples.away) == set(WORKERS)
    assert {name for name, has in seen(stack, version + "containerd").items() if has == patched} == set(WORKERS)
    assert seen(stack, version + "docker.io") == engines
    assert rebooted(stack, boots) == {"n3"}
    assert "deleted" not in stack.ssh("n2", "readlink /proc/$(pidof containerd)/exe")


def test_pending_fixes_fail_status_and_its_advice_installs_them_in_turn(stack: LabStack) -> None:
    """The upgrade has left the engine of the workers. The manager lacks only the fix of containerd."""
    hosts, show = ("n1", *WORKERS), "dpkg-query --show --showformat '${Version} ' docker.io containerd"
    pin = r"printf 'Package: docker.io\nPin: version *+lab1\nPin-Priority: -1\n' >/etc/apt/preferences.d/engine"
    stack.ssh("n1", f"{pin}; apt-get -qq update")
    done = stack.metalswarm("status", "--stack", "dev")
    assert done.returncode == 1
    assert "n1: fixes of Docker's packages are pending: containerd " in done.stdout
    assert "n2, n3: fixes of Docker's packages are pending: docker.io " in done.stdout
    assert parts_of(advice_of(done.stdout).replace(" --stack dev", "")) == [("pulumi up --refresh",)]
    assert set(stack.preview().expect().changes) == {"same"}, "only a refresh finds them"
    with replicated_service(stack, replicas=1), sampled(stack) as samples:
        stack.up("--refresh").expect()
    assert max(map(len, samples.away)) == 1, samples.away
    assert [stack.ssh(name, show).count("+lab1") for name in hosts] == [1, 2, 2]
    assert "deleted" not in stack.ssh("n1", "readlink /proc/$(pidof containerd)/exe")
    assert set(seen(stack, "apt-mark showhold").values()) == {"docker.io"}
    assert needing_reboot(stack) == set()
    assert set(stack.up("--refresh").expect().changes) == {"same"}


def served(stack: LabStack, path: str) -> Path:
    folder = stack.lab.spec.directory / "mirror/www" / path
    folder.mkdir(parents=True, exist_ok=True)
    return folder


def add_source(stack: LabStack, host: str, address: str) -> None:
    stack.ssh(host, f"echo 'deb [trusted=yes] {address} ./' >{SOURCES}/{Path(address).name}.list")


@pytest.fixture(scope="module")
def tools(stack: LabStack) -> None:
    """Offer needrestart and unattended-upgrades to all hosts."""
    spec = stack.lab.spec
    more = ensure_packages(spec.cache, spec.system, Run(), more=("needrestart", "unattended-upgrades"))
    put_link(served(stack, "") / "tools", more)
    for name in ("n1", *WORKERS):
        add_source(stack, name, f"{spec.mirror_url}/tools")


@pytest.mark.job("complete")
@pytest.mark.usefixtures("tools")
def test_a_broken_source_drains_nothing_and_with_a_proxy_the_patches_are_used_or_named(stack: LabStack) -> None:
    spec = stack.lab.spec
    # A request to a proxy has the whole address as its path, so the mirror can act as one.
    for version, folder in (("1", served(stack, "old")), ("2", served(stack, BEHIND_PROXY))):
        build_package(folder, "t-held", version)
        build_package(folder, "t-other", "1")
        build_package(folder, "t-kept", version, "Conflicts: t-other" if version == "2" else "")
        build_package(folder, "t-kernel", version, files={f"boot/vmlinuz-{os.uname().release}": version.encode()})
        replace = b"#!/bin/sh\ncp --remove-destination /usr/lib/*/libm.so.6 /usr/lib/libt.so.1\n"
        build_package(folder, "t-lib", version, files={"DEBIAN/postinst": replace})
        index_repository(folder)
    for name, own in {"n2": "t-kernel", "n3": "t-lib"}.items():
        add_source(stack, name, f"{spec.mirror_url}/old")
        stack.ssh(name, f"{INSTALL} t-held t-other t-kept {own} && apt-mark hold t-held")
        add_source(stack, name, BEHIND_PROXY)
    stack.ssh("n3", "systemd-run --unit t-daemon --setenv LD_PRELOAD=/usr/lib/libt.so.1 sleep 1d")
    boots = seen(stack, BOOT)

    def tasks() -> dict[str, str]:
        return {task["ID"]: task["Status"]["State"] for task in stack.docker("/tasks")}

    stack.fleet["pools"]["web"]["upgrade"] = "patch-2"
    with replicated_service(stack, replicas=2):
        before = tasks()
        failed = stack.up()
        assert tasks() == before
    assert not failed.ok
    assert f"Failed to fetch {BEHIND_PROXY}" in failed.output
    assert ": draining: " not in failed.output
    assert {node["availability"] for node in stack.swarm_nodes().values()} == {"active"}

    proxy = f"http_proxy={spec.mirror_url}\nno_proxy={spec.mirror_address},127.0.0.1"
    for name in WORKERS:
        stack.ssh(name, f"echo '{proxy}' >/etc/environment")
    try:
        output = stack.up().expect().output
    finally:
        for name in WORKERS:
            stack.ssh(name, f": >/etc/environment; rm {SOURCES}/extra.list")
    assert rebooted(stack, boots) == set(WORKERS)
    assert "a new build of its kernel is installed" in output
    assert "t-daemon.service" in output
    assert "t-held (held with apt-mark)" in output
    assert "t-kept (the new version would remove t-other)" in output
    assert "could not determine" not in output
    assert "still needed" not in output


@pytest.mark.job("complete")
def test_an_upgrade_with_a_reboot_drains_and_reboots_each_host_once(stack: LabStack) -> None:
    for name in WORKERS:
        stack.ssh(name, COUNT_BOOTS)
    stack.ssh("n3", "touch /run/reboot-required")
    stack.fleet["pools"]["web"] |= {"upgrade": "patch-3", "reboot": "kernel-3"}
    output = stack.up().expect().output
    assert [output.count(f"{name}: draining: ") for name in WORKERS] == [1, 1], output
    assert [stack.ssh(name, "cat /root/boots") for name in WORKERS] == ["boot", "boot"]


@pytest.mark.job("complete")
@pytest.mark.usefixtures("tools")
def test_unattended_upgrades_leave_the_runtime_alone_also_on_an_older_cluster(stack: LabStack) -> None:
    def would_upgrade() -> set[str]:
        said = stack.ssh("n1", "unattended-upgrade --download-only --debug 2>&1")
        # The names follow this heading, one on each line.
        listed = said.split("pkgs that look like they should be upgraded:")[1]
        return {line.strip() for line in listed.splitlines()} & names

    names, folder = {"containerd", "runc", "curl"}, served(stack, "runtime")
    for name in names:
        build_package(folder, name, "99")
    index_repository(folder)
    add_source(stack, "n1", f"{stack.lab.spec.mirror_url}/runtime")
    stack.ssh("n1", INSTALL + "unattended-upgrades")
    stack.ssh("n1", """echo 'Unattended-Upgrade::Origins-Pattern { "a=lab"; };' >/etc/apt/apt.conf.d/60lab""")
    assert would_upgrade() == {"curl"}

    stack.ssh("n1", f"rm {RUNTIME_RULE}")
    assert would_upgrade() == names
    assert "unattended-upgrades" in stack.metalswarm("status", "--json", "--stack", "dev").stdout
    assert ": draining: " not in stack.up("--refresh").expect().output
    assert would_upgrade() == {"curl"}


def test_bios_settings_apply_in_one_reboot_and_a_change_by_hand_is_reverted(stack: LabStack) -> None:
    pool, boots = stack.fleet["pools"]["web"], seen(stack, BOOT)
    pool["bios"] = {"LogicalProcs": "Disabled", "QuietBoot": False}
    refused = stack.up()
    assert not refused.ok
    assert "no setting LogicalProcs (nearest: LogicalProc" in refused.output
    assert not any(stack.lab.host(name).bios.pending() for name in WORKERS)

    pool["bios"] = {"AcPwrRcvryUserDelay": "long"}
    refused = stack.up()
    assert "AcPwrRcvryUserDelay cannot be long" in refused.output
    assert "draining" not in refused.output

    pool["bios"] = {"LogicalProc": "Disabled"}
    stack.lab.host("n3").bios.set_by_hand(LogicalProc="Disabled")
    with sampled(stack, service=None) as samples:
        stack.up().expect()
    assert rebooted(stack, boots) == set().union(*samples.away) == {"n2"}
    assert stack.lab.host("n2").bios.current()["LogicalProc"] == "Disabled"
    stack.refresh("--expect-no-changes").expect()

    stack.lab.host("n3").bios.set_by_hand(LogicalProc="Enabled")
    stack.up("--refresh").expect()
    assert stack.lab.host("n3").bios.current()["LogicalProc"] == "Disabled"


def test_a_bios_value_that_does_not_stick_costs_one_reboot(stack: LabStack) -> None:
    host = stack.lab.host("n2")
    host.fault("bios-ignored", count=1)
    stack.lab.host("n3").bios.set_by_hand(QuietBoot=False)
    stack.fleet["pools"]["web"]["bios"] = {"QuietBoot": False}
    for reboots in ({"n2"}, set()):
        boots = seen(stack, BOOT)
        failed = stack.up()
        assert not failed.ok
        assert "QuietBoot: true; wanted: false" in failed.output
        assert rebooted(stack, boots) == reboots
    assert "metalswarm ssh n2 'rm /var/lib/metalswarm/bios'" in failed.output
    assert stack.metalswarm("ssh", "--stack", "dev", "n2", "rm /var/lib/metalswarm/bios").returncode == 0
    stack.up().expect()
    assert host.bios.current()["QuietBoot"] is False
    assert {node["availability"] for node in stack.swarm_nodes().values()} == {"active"}
