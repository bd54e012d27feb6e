"""Installations over SSH on an emulated server like a rented one: no BMC, no DHCP, Secure Boot, LACP, a /32 address."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.machine.cloud_image import ensure_cloud_image
from metalswarm.host.marker import MARKER_PATH
from metalswarm.wait import Run
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp, unlock
from tests.lab.stack import LabStack
from tests.lab.test_netboot import booting_stack, folder_of

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.lengthy, pytest.mark.emulated]
COVERS = ("metalswarm/machine", "metalswarm/netboot")

BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


def deliver(lab: Lab) -> None:
    """Start the server with the system that its provider has installed."""
    machine = lab.spec.machine("n1")
    folder = machine.machine_directory
    folder.mkdir(parents=True, exist_ok=True)
    cards = {f"eno{number}": {"match": {"macaddress": mac}} for number, mac in enumerate(machine.macs, 1)}
    bond = {
        "interfaces": [*cards],
        "parameters": {"mode": "802.3ad", "lacp-rate": "fast", "mii-monitor-interval": 100},
        "addresses": [f"{machine.address}/32"],
        "routes": [{"to": "0.0.0.0/0", "via": str(lab.spec.mirror_address), "on-link": True}],
    }
    root = {"name": "root", "ssh_authorized_keys": [lab.ssh_key.with_suffix(".pub").read_text().strip()]}
    seed = {
        "meta-data": {"instance-id": "rented", "local-hostname": "rented"},
        "user-data": {"disable_root": False, "users": [root], "ssh_genkeytypes": ["ed25519"]},
        "network-config": {"version": 2, "ethernets": cards, "bonds": {"uplink": bond}},
    }
    for name, content in seed.items():
        (folder / name).write_text(f"#cloud-config\n{json.dumps(content)}\n")
    script = 'qemu-img convert "$0" disk-1.raw; mkfs.vfat -C -n CIDATA data.raw 16384; mcopy -i data.raw "$@" ::'
    image = ensure_cloud_image(lab.spec.cache, lab.spec.system, Run())
    subprocess.run(["sh", "-ec", script, image, *seed], cwd=folder, check=True)
    os.truncate(folder / "disk-1.raw", 4 * 2**30)
    lab.host("n1").power(PowerAct.ON)


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=1, uefi=1, redundant=True) as lab, booting_stack(pulumi_bin, lab) as stack:
        if not lab.host("n1").power_is_on():
            deliver(lab)
        stack.inventory = {"hosts": {"n1": {"address": stack.address("n1"), "bmc": "none"}}}
        stack.fleet |= {
            "boot": {"host": "here", "method": "ssh"},
            "deadlines": {"boot": "25m", "ssh": "10m", "ready": "10m", "packages": "10m"},
            "pools": {"web": {"purpose": "ready", "hosts": ["n1"], "system": "ours", "generation": 1}},
        }
        yield stack


def service_of(stack: LabStack) -> Path:
    return folder_of(stack).with_name("metalswarm.dev.lo")


@contextmanager
def damaged_image(stack: LabStack) -> Iterator[None]:
    """Damage the boot host's copy, which only the RAM system notices."""
    (image,) = service_of(stack).parent.glob("images/*/disk.zst")
    intact = image.rename(image.with_name("intact"))
    image.write_bytes(b"damaged")
    try:
        yield
    finally:
        intact.replace(image)


def marker(stack: LabStack) -> tuple[int, str]:
    found = json.loads(stack.ssh("n1", f"cat {MARKER_PATH}"))
    return found["generation"], found["state"]


def assert_same_network(stack: LabStack) -> None:
    said = stack.ssh("n1", "ip -o -4 address show uplink; ip route; cat /proc/net/bonding/uplink")
    assert f"{stack.address('n1')}/32" in said
    assert f"default via {stack.lab.spec.mirror_address} dev uplink" in said
    assert ("802.3ad" in said, said.count("Slave Interface")) == (True, 2)


def test_an_unknown_system_is_kept_unless_it_is_declared_blank(stack: LabStack) -> None:
    stack.fleet["pools"]["web"]["disk"] = {"id": "*DISK-1*"}
    assert "set `hosts.n1.blank: true`" in stack.up(timeout=1500).expect(ok=False).output
    assert stack.ssh("n1", "hostname") == "rented"
    assert "[integrity]" in stack.ssh("n1", "touch /root/old; cat /sys/kernel/security/lockdown"), "Secure Boot"


def test_a_refusal_in_the_ram_system_returns_to_the_old_system(stack: LabStack) -> None:
    before = stack.ssh("n1", BOOT_ID)
    stack.inventory["hosts"]["n1"]["blank"] = True
    with damaged_image(stack):
        said = stack.up(timeout=1500).expect(ok=False).output
    assert "the server restarts its old system" in said
    assert "has a wrong digest" in said
    stack.lab.host("n1").wait_for_ssh(seconds=600)
    assert stack.ssh("n1", "hostname; ls /root") == "rented\nold"
    assert stack.ssh("n1", BOOT_ID) != before


def test_a_blank_server_is_installed_with_the_network_of_its_old_system(stack: LabStack) -> None:
    stack.inventory["hosts"]["n1"]["blank"] = True
    stack.up(timeout=2400).expect()
    del stack.inventory["hosts"]["n1"]["blank"]
    assert stack.ssh("n1", "hostname; ls /root") == "n1"
    assert marker(stack) == (1, "claimed")
    assert_same_network(stack)
    assert (service_of(stack) / "address").read_text().startswith("127."), "only SSH has crossed the network"


def test_a_wrong_disk_is_refused_while_the_host_is_in_service(stack: LabStack) -> None:
    before = stack.ssh("n1", BOOT_ID)
    stack.fleet["pools"]["web"] |= {"generation": 2, "disk": {"size": {"at_least": "1TB"}}}
    said = stack.up(timeout=900).expect(ok=False).output
    assert "n1: cannot be installed, and keeps its system" in said
    assert "0 disks fit `disk: disk of at least 1 TB`" in said
    assert marker(stack) == (1, "claimed")
    assert stack.ssh("n1", f"{BOOT_ID}; cat /sys/kernel/kexec_loaded") == f"{before}\n0"


def test_an_update_that_is_killed_while_it_writes_a_mirror_continues(stack: LabStack, running: list[RunningUp]) -> None:
    pool = stack.fleet["pools"]["web"]
    pool.pop("disk", None)
    pool |= {"generation": 2, "storage": {"system": {"count": 2, "size": {"at_least": "1GB"}}}}
    stack.ssh("n1", "touch /root/old")
    running.append(RunningUp(stack))
    running[-1].until("to check that its kernel accepts it", seconds=900)
    running[-1].until("writing: /dev/sd", seconds=900)
    running[-1].kill()
    assert stack.ssh("n1", "ls /run/written") == "/run/written", "the RAM system takes the usual login"
    log = service_of(stack) / "logs/n1"
    so_far = log.read_text()
    assert '"installed"' not in so_far

    unlock(stack)
    assert "its installation continues in the RAM system" in stack.up(timeout=2400).expect().output
    assert log.read_text().startswith(so_far), "the same task"
    assert marker(stack) == (2, "claimed")
    assert stack.ssh("n1", "ls /root; lsblk --noheadings --output TYPE $(findmnt -no SOURCE /)") == "raid1"
    assert_same_network(stack)
    assert [*(service_of(stack) / "tasks").iterdir()] == [], "no secret is left"
    assert set(stack.up().expect().changes) == {"same"}
    stack.destroy().expect()
    assert not service_of(stack).parent.exists()
