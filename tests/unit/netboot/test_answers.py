"""Answers of the boot service to machines."""

import shlex
import subprocess
from dataclasses import replace

import pytest

from metalswarm.netboot.server.answers import boot_script, machine_script, parse_machine, prove
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.sections.installation import Installer, System
from metalswarm.settings.sections.requirements import Amount, DiskKind, DiskSpec

MAC = "52:54:00:00:00:01"
IMAGE = System("https://files/a.qcow2", "sha256:0")
TASK = InstallTask(
    "n1-1", "n1", (MAC,), IMAGE, DiskSpec(kind=DiskKind.HDD), serial="S1", user_data="#cloud-config\nmotd: it's me"
)
FILES = {"disk.zst": "d1", "kernel": "d2", "initrd": "d3"}
MACHINE = parse_machine(
    f"""serial=S1
uuid=4C4C4544-0042-4B10-8056-B7C04F4A3132
mac=eth0 {MAC.upper()}
disk=sda|7814037168|1|HDD
disk=nvme0n1|1875385008|0|SSD A
disk=nvme1n1|1875385008|0|SSD B
disk_id=nvme1n1 nvme-B-4711
""",
    MAC,
)
NVME = DiskSpec(kind=DiskKind.NVME)


def variables(script: str) -> dict[str, str]:
    """Read the assignments as the RAM system's shell does."""
    head = script.partition("# Functions of")[0]
    names = ["disk", "wipe", "folder", "digest", "user_data", "meta_data"]
    shown = " ".join(f'"${name}"' for name in names)
    done = subprocess.run(["sh", "-c", f"{head}printf '%s\\0' {shown}"], capture_output=True, text=True, check=True)
    return dict(zip(names, done.stdout.split("\0"), strict=False))


def test_only_an_armed_installation_starts_the_ram_system() -> None:
    armed = boot_script("http://b", armed=True, ended=False)
    assert "kernel http://b/ram/kernel initrd=ram metalswarm.url=http://b" in armed
    for armed_, ended in ((False, False), (True, True)):
        assert boot_script("http://b", armed=armed_, ended=ended).endswith("exit 1\n")


@pytest.mark.parametrize(
    ("disk", "wipe", "target", "erased"),
    [
        (DiskSpec(kind=DiskKind.HDD), (), "/dev/sda", ""),
        (DiskSpec(id="nvme-B-*"), (DiskSpec(id="nvme-B-*"),), "/dev/nvme1n1", "/dev/nvme1n1"),
        (DiskSpec(model="ssd a"), (DiskSpec(),), "/dev/nvme0n1", "/dev/nvme0n1 /dev/nvme1n1 /dev/sda"),
        (DiskSpec(size=Amount(exactly=4 * 10**12)), (NVME,), "/dev/sda", "/dev/nvme0n1 /dev/nvme1n1"),
    ],
)
def test_exactly_the_chosen_disks_are_written_and_erased(
    disk: DiskSpec, wipe: tuple[DiskSpec, ...], target: str, erased: str
) -> None:
    seen = variables(machine_script(replace(TASK, disk=disk, wipe=wipe), MACHINE, "http://b", FILES))
    assert (seen["disk"], seen["wipe"], seen["digest"]) == (target, erased, "d1")
    assert seen["user_data"] == TASK.user_data
    assert seen["meta_data"] == "instance-id: n1-1"


@pytest.mark.parametrize(
    ("disk", "wipe", "reason"),
    [
        (
            NVME,
            (),
            "2 disks fit `disk: nvme`, and exactly one must. Nothing was changed. Present: nvme0n1 nvme 960.2 GB",
        ),
        (DiskSpec(), (), "this machine has 3 disks; choose one by `disk` of its pool"),
        (DiskSpec(id="x"), (), "0 disks fit `disk: disk id x`"),
        (DiskSpec(kind=DiskKind.HDD), (DiskSpec(kind=DiskKind.SSD),), "0 disks fit `wipe: ssd`; nothing was changed"),
    ],
)
def test_a_doubtful_disk_is_refused(disk: DiskSpec, wipe: tuple[DiskSpec, ...], reason: str) -> None:
    script = machine_script(replace(TASK, disk=disk, wipe=wipe), MACHINE, "http://b", FILES)
    assert script.startswith("fail '")
    assert reason in script
    assert len(script.splitlines()) == 1


def test_another_machine_than_the_inventory_says_is_refused() -> None:
    other = machine_script(replace(TASK, serial="S2"), MACHINE, "http://b", FILES)
    assert other == "fail 'this machine has the serial number S1, and the inventory S2; nothing was changed'\n"
    assert "UUID" in machine_script(
        replace(TASK, uuid="00000000-0000-4000-8000-000000000000"), MACHINE, "http://b", FILES
    )
    assert machine_script(replace(TASK, system=None), MACHINE, "http://b", {}).startswith("# Reports the hardware")


@pytest.mark.integration
def test_openssl_makes_the_same_proof() -> None:
    secret = "4d53573100112233445566778899aabb"
    command = ["openssl", "dgst", "-sha256", "-mac", "HMAC", "-macopt", f"hexkey:{secret}", "-r"]
    done = subprocess.run(command, input=b"start 1", capture_output=True, check=True)
    assert done.stdout.decode()[:64] == prove(secret, "start 1")
    assert prove("", "start 1") == ""


def test_an_installer_gets_the_address_of_its_answer_file() -> None:
    system = System("https://files/os", installer=Installer.KICKSTART)
    script = machine_script(replace(TASK, system=system), MACHINE, "http://b", FILES)
    assert "inst.repo=https://files/os inst.ks=http://b/answers/n1-1 inst.text" in script
    assert f"BOOTIF=01-{MAC.replace(':', '-')}" in script
    assert "kernel=d2\ninitrd=d3\n" in script


def test_a_uuid_is_recognised_in_both_byte_orders() -> None:
    system = "4c4c4544-0048-5310-8034-b6c04f434832"
    machine = replace(MACHINE, uuid=system)
    for given, fits in ((system, True), ("44454c4c-4800-1053-8034-b6c04f434832", True), (f"5{system[1:]}", False)):
        script = machine_script(replace(TASK, uuid=given), machine, "http://b", FILES)
        assert ("this machine has the UUID" not in script) is fits


def test_the_installer_of_debian_gets_name_and_network_on_its_command_line() -> None:
    """It fetches the preseed file over the network that these answers describe."""
    answers = """# d-i netcfg/get_domain string commented
d-i netcfg/get_hostname string other
d-i netcfg/get_hostname seen true
d-i netcfg/disable_autoconfig boolean true
d-i netcfg/get_ipaddress string 10.0.0.11
d-i  netcfg/get_nameservers string 10.0.0.1 10.0.0.2
d-i passwd/username string ops
"""
    system = System("https://files/trixie", installer=Installer.PRESEED)
    script = machine_script(replace(TASK, system=system, answers=answers), MACHINE, "http://b", FILES)
    done = subprocess.run(
        ["sh", "-c", f'{script.partition("# Functions of")[0]}printf %s "$arguments"'], capture_output=True
    )
    given = dict(word.partition("=")[::2] for word in shlex.split(done.stdout.decode()) if word.startswith("netcfg/"))
    assert given == {
        "netcfg/get_hostname": "other",
        "netcfg/hostname": "n1",
        "netcfg/disable_autoconfig": "true",
        "netcfg/get_ipaddress": "10.0.0.11",
        "netcfg/get_nameservers": "10.0.0.1 10.0.0.2",
    }
