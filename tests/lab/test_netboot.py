"""Systems that the boot service installs over the network, on emulated machines with BIOS and with UEFI."""

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
import yaml

from lab.api import Lab
from lab.machine.cloud_image import ensure_cloud_image
from lab.machine.traits import Trait, add_trait
from lab.mirror import offer
from lab.spec import System
from metalswarm.wait import Run
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.story, pytest.mark.emulated]
COVERS = (
    "lab/machine",
    "metalswarm/commands/discover",
    "metalswarm/machine",
    "metalswarm/netboot",
    "metalswarm/settings",
    "providers",
)

HOSTS = ("n1", "n2")
ROOT = Path("/var/lib/metalswarm-boot")


def image_of(lab: Lab, system: System) -> dict[str, str]:
    """Serve the image of a system, and return its entry in `systems`."""
    file = lab.spec.directory / f"mirror/www/images/{system}.qcow2"
    offer(ensure_cloud_image(lab.spec.cache, system, Run()), file)
    digest = Path(f"{file}.sha256").read_text().split()[0]
    return {"image": f"{lab.spec.mirror_url}/images/{file.name}", "digest": digest}


def fleet(lab: Lab) -> dict[str, Any]:
    """Two servers without a system, and a boot service that runs as long as `pulumi up`."""
    return {
        "inventory": ["inventory.yaml"],
        "deadlines": {"boot": "10m", "ssh": "5m", "shutdown": 30},
        "boot": {"host": "here", "interface": lab.spec.interface, "dhcp": "full", "subnet": str(lab.spec.subnet)},
        "systems": {"ours": image_of(lab, lab.spec.system)},
        "pools": {
            "web": {
                "purpose": "ready",
                "hosts": [*HOSTS],
                "generation": 1,
                "system": "ours",
                "disk": {"size": {"at_least": "1GB"}},
                "on_destroy": "off",
            }
        },
    }


@contextmanager
def booting_stack(pulumi: Path, lab: Lab) -> Iterator[LabStack]:
    """Give a stack whose boot service shares no directory with that of another test."""
    with TemporaryDirectory(prefix="metalswarm-", dir="/var/tmp") as directory:
        Path(directory).chmod(0o755)
        stack = LabStack(lab.spec.directory / "stack", pulumi, lab, fleet(lab))
        stack.project.environment["METALSWARM_TEST_VAR_LIB"] = directory
        yield stack


def folder_of(stack: LabStack) -> Path:
    """Return the folder of the boot service on the lab's interface."""
    root = Path(stack.project.environment.get("METALSWARM_TEST_VAR_LIB", ROOT.parent), ROOT.name)
    return root / f"metalswarm.dev.{stack.lab.spec.interface}"


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2, bios=1, uefi=1) as lab, booting_stack(pulumi_bin, lab) as stack:
        yield stack
        stack.destroy().expect()
        assert not folder_of(stack).parent.exists()


def data_disk(stack: LabStack, host: str) -> Path:
    return stack.lab.spec.machine(host).machine_directory / "data.raw"


def add_old_system(stack: LabStack, disk: Path) -> None:
    """Give a disk a UEFI boot loader that never ends: GRUB without a menu."""
    script = """
        echo 'start=2048, size=65536, type=U' | sfdisk --quiet --label gpt "$1"
        mkfs.vfat --offset 2048 "$1" 32768
        mmd -i "$1@@1M" ::/EFI ::/EFI/BOOT
        dpkg-deb --extract "$2"/grub-efi-amd64-signed_*.deb "$1.grub"
        mcopy -i "$1@@1M" "$1.grub/usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed" ::/EFI/BOOT/BOOTX64.EFI"""
    spec = stack.lab.spec
    subprocess.run(["sh", "-ec", script, "sh", disk, spec.directory / "mirror/www" / spec.system], check=True)


def boot_order(stack: LabStack, host: str) -> list[str]:
    """Return the titles of a host's UEFI boot entries, in their order."""
    script = """
        cd /sys/firmware/efi/efivars
        for number in $(od -An -v -j 4 -t x2 BootOrder-* | tr a-f A-F); do od -An -v -w9999 -t x1 Boot$number-*; done"""
    entries = map(bytes.fromhex, stack.ssh(host, script).splitlines())
    return [entry[10:].decode("utf-16-le", "replace").partition("\0")[0] for entry in entries]


@pytest.mark.job("discover")
def test_servers_that_run_nothing_tell_their_hardware(stack: LabStack) -> None:
    spec = stack.lab.spec
    for machine in spec.machines:
        add_trait(machine, Trait.RAID_CONTROLLER)
    bmcs = [str(spec.machine(host).bmc) for host in HOSTS]
    network = ["--boot", spec.interface, "--subnet", str(spec.subnet)]
    done = stack.metalswarm(
        "discover",
        *bmcs,
        "--port",
        str(spec.bmc_port),
        "--redfish-port=0",
        "--credentials",
        "default",
        *network,
        timeout=400,
    )
    entries = yaml.safe_load(done.stdout)["hosts"].values()
    assert sorted(entry["macs"] for entry in entries) == sorted([spec.machine(host).mac] for host in HOSTS), done.stderr
    for host in HOSTS:
        disks = (
            f"nvme 256 MiB QEMU NVMe Ctrl (id nvme-QEMU_NVMe_Ctrl_DATA-{host})",
            f"hdd 6 GiB (id virtio-SYSTEM-{host})",
        )
        assert f"1 x {disks[0]}, 1 x hdd 256 MiB RAID-{host} (id " in done.stdout
        assert f"1 x {disks[1]}, BMC address {spec.machine(host).bmc}" in done.stdout
    assert [stack.lab.host(host).power_is_on() for host in HOSTS] == [False, False]


def test_servers_without_a_system_are_installed(stack: LabStack, running: list[RunningUp]) -> None:
    del stack.inventory["hosts"]["n1"]["macs"]  # the secret of its BMC is enough
    add_trait(stack.lab.spec.machine("n1"), Trait.NO_SERIAL_PORT)
    stack.fleet["systems"]["ours"] = image_of(stack.lab, System.DEBIAN_12)  # its first boot writes to that port
    stack.fleet["pools"]["web"]["network"] = {"nics": {"name": "eno*"}}
    said = stack.preview().expect().output
    assert "n1, n2: WILL BE INSTALLED with ours on the disk of at least 1 GB; all data there is lost" in said
    assert f"this workstation gets dnsmasq, and answers DHCP requests on {stack.lab.spec.interface}" in said
    marks = {host: data_disk(stack, host) for host in HOSTS}
    for disk in marks.values():
        with disk.open("wb") as file:
            file.write(b"precious")
            file.truncate(2**28)
    add_old_system(stack, marks["n2"])
    before = {host: disk.read_bytes() for host, disk in marks.items()}

    # The boot service ends with the update, so the next one begins again.
    running.append(RunningUp(stack))
    running[-1].until("identified by its BMC", seconds=300)
    assert running[-1].interrupt(seconds=60) != 0
    outcome = stack.up(timeout=900).expect()
    assert "fetching" in outcome.output
    assert "writing: /dev/vda" in outcome.output
    resources = {each["urn"].rpartition("metalswarm:")[2]: each for each in stack.project.export()["resources"]}
    for host in HOSTS:
        outputs = resources[f"HostReady::{host}"]["outputs"]
        assert outputs["identified_by"] == "its BMC"
        assert stack.ssh(host, "hostname") == host
        assert "Invalid" not in stack.ssh(host, "cloud-init schema --system 2>&1 || true")
        assert stack.ssh(host, "cut -d ' ' -f 1,2 /etc/ssh/ssh_host_ed25519_key.pub") == outputs["host_key"]
        assert int(stack.ssh(host, "df --output=size --block-size=1G / | tail -1")) >= 5, "grown to the disk"
        is_kept = marks[host].read_bytes() == before[host]
        assert is_kept, "only the chosen disk was written"
        assert stack.address(host) in stack.ssh(host, "ip -o address show eno1")
        line = f"{host},{stack.lab.spec.machine(host).address} {outputs['host_key']}"
        assert line in stack.metalswarm("known_hosts", "--stack", "dev").stdout.splitlines()
    assert stack.ssh("n1", "cat /sys/class/tty/ttyS0/type") == "0", "no serial port"
    ours, old, new = (title for title in boot_order(stack, "n2") if re.search("Metalswarm|NVMe|Misc", title))
    assert (ours, "DATA-n2" in old, new) == ("Metalswarm vda", True, "UEFI Misc Device"), "the old system was first"
    folder = folder_of(stack)
    assert (folder / "machines/n2").exists()
    assert [*(folder / "tasks").iterdir()] == [], "no secret is left"
    assert set(stack.up().expect().changes) == {"same"}
