"""Package upgrades and BIOS settings of a pool, as rolling changes."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, busybox_image, replicated_service
from tests.lab.test_waves_stack import BOOT, WORKERS, offer_newer, sampled, seen

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/host/upgrade.py",
    "metalswarm/machine/bios.py",
    "metalswarm/rollout/bios.py",
    "metalswarm/rollout/system.py",
)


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
        stack.up().expect()
        assert samples.running[-1] == 1
    assert max(map(len, samples.away)) == 1, samples.away
    assert set().union(*samples.away) == set(WORKERS)
    assert {name for name, has in seen(stack, version + "containerd").items() if has == patched} == set(WORKERS)
    assert seen(stack, version + "docker.io") == engines
    assert rebooted(stack, boots) == {"n3"}
    assert "deleted" not in stack.ssh("n2", "readlink /proc/$(pidof containerd)/exe")
    assert needing_reboot(stack) == set()
    assert set(stack.up("--refresh").expect().changes) == {"same"}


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
