"""Documents for cloud-init."""

import json
import subprocess
from pathlib import Path

import yaml

from metalswarm.netboot.seed import answers, network_config, user_data
from metalswarm.netboot.server.answers import answer_file, parse_machine
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.access import Access
from metalswarm.settings.sections.installation import BootSpec, Dhcp, Installer, System

OPS = Access("n1", "10.0.0.11", user="ops")


def test_the_user_of_the_inventory_may_log_in() -> None:
    own = json.dumps({"packages": ["chrony"], "users": [{"name": "anna"}], "network": {"version": 2}})
    text = user_data(OPS, "ssh-ed25519 A", own)
    assert text.startswith("#cloud-config\n")
    seen = yaml.safe_load(text)
    assert [user["name"] for user in seen["users"]] == ["ops", "anna"]
    assert seen["users"][0]["ssh_authorized_keys"] == ["ssh-ed25519 A"]
    assert (seen["hostname"], seen["packages"], seen["disable_root"]) == ("n1", ["chrony"], True)
    assert "network" not in seen
    # The RAM system adds the host key as a further key of this map.
    assert yaml.safe_load(text + "\nssh_keys: {}")["hostname"] == "n1"


def test_root_may_log_in_if_the_inventory_says_so() -> None:
    seen = yaml.safe_load(user_data(Access("n1", "10.0.0.11"), "ssh-ed25519 A", ""))
    assert seen["disable_root"] is False
    assert "sudo" not in seen["users"][0]


def test_a_machine_gets_its_address_from_whoever_gives_them() -> None:
    full = BootSpec("eno2", None, Dhcp.FULL, "10.0.0.0/24", "10.0.0.254", ("10.0.0.253",))
    card = yaml.safe_load(network_config(OPS, full, ""))["ethernets"]["boot"]
    assert card == {
        "match": {"macaddress": "{mac}"},
        "addresses": ["10.0.0.11/24"],
        "routes": [{"to": "0.0.0.0/0", "via": "10.0.0.254"}],
        "nameservers": {"addresses": ["10.0.0.253"]},
    }
    assert yaml.safe_load(network_config(OPS, BootSpec("eno2"), ""))["ethernets"]["boot"]["dhcp4"] is True
    own = json.dumps({"network": {"version": 2, "bonds": {"bond0": {"addresses": ["{address}/16"]}}}})
    assert yaml.safe_load(network_config(OPS, full, own))["bonds"]["bond0"]["addresses"] == ["10.0.0.11/16"]


AUTOINSTALL = """#cloud-config
autoinstall:
  version: 1
  storage: {layout: {name: direct, match: {path: "{{ disk }}"}}}
  early-commands: [modprobe it87]
  late-commands: ["curtin in-target -- sh -c '{{ report }}'"]
"""


def test_the_installer_of_ubuntu_gets_the_disk_by_its_present_name(tmp_path: Path) -> None:
    """It compares the path with the kernel's name, and its kernel may count the disks in another order."""
    text = answers(OPS, BootSpec("eno2"), "ssh-ed25519 A", AUTOINSTALL, "n1-1", Installer.AUTOINSTALL)
    system = System("https://files/noble", installer=Installer.AUTOINSTALL, iso="https://files/noble.iso")
    machine = parse_machine("disk=nvme0n1|1875385008|0|X\ndisk_id=nvme0n1 nvme-X_4711")
    served = answer_file(InstallTask("n1-1", "n1", system=system, answers=text), machine, "http://b")
    assert served.startswith("#cloud-config\n")
    assert yaml.safe_load(served)["autoinstall"]["storage"]["layout"]["match"]["path"] == "/dev/nvme0n1"

    file, lasting, disk = tmp_path / "autoinstall.yaml", tmp_path / "nvme-X_4711", tmp_path / "nvme1n1"
    file.write_text(served)
    disk.touch()
    lasting.symlink_to(disk)
    first, second = yaml.safe_load(served)["autoinstall"]["early-commands"]
    assert second == "modprobe it87"
    command = first.replace("/autoinstall.yaml", str(file)).replace("/dev/disk/by-id/nvme-X_4711", str(lasting))
    subprocess.run(["sh", "-c", command], check=True)
    assert yaml.safe_load(file.read_text())["autoinstall"]["storage"]["layout"]["match"]["path"] == str(disk)
    lasting.unlink()
    assert subprocess.run(["sh", "-c", command], check=False).returncode != 0, "without the disk, it installs on none"
