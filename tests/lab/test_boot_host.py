"""Boot service on a host over SSH, beside a DHCP server that is there already; erased disks and a broken image."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack
from tests.lab.test_netboot import data_disk, fleet

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/netboot", "metalswarm/machine/install.py", "metalswarm/machine/power.py", "lab/mirror.py")

FOLDER = "/var/lib/metalswarm-boot"
WHERE = "ours on the disk of at least 1 GB, after all disks are erased"


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    """Give a stack with a running host, n1, and a server without a system, n2."""
    with small_lab(hosts=2, uefi=1) as lab, dhcp_server(lab):
        boot_host = lab.host("n1")
        boot_host.set_boot("pxe")
        boot_host.power(PowerAct.ON)
        boot_host.wait_for_ssh()
        wanted = fleet(lab)
        wanted["boot"] = {"host": "n1", "interface": "eth0"}
        wanted["pools"]["web"]["hosts"] = ["n2"]
        wanted["pools"]["core"] = {"purpose": "ready", "hosts": ["n1"]}
        yield LabStack(lab.spec.directory / "stack", pulumi_bin, lab, wanted)


@contextmanager
def dhcp_server(lab: Lab) -> Iterator[None]:
    """Run the DHCP server that the network had before: it knows the machine's address and nothing of boot loaders."""
    machine, network = lab.spec.machine("n2"), lab.spec.subnet
    command = [
        *("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--port=0", "--bind-interfaces", "--no-ping"),
        *(f"--interface={lab.spec.interface}", f"--dhcp-range={network.network_address},static,{network.netmask}"),
        *(f"--dhcp-host={machine.mac},{machine.address}", f"--dhcp-leasefile={lab.spec.directory}/leases"),
    ]
    with subprocess.Popen(command) as process:
        yield
        process.terminate()


def test_a_server_is_installed_beside_another_dhcp_server(stack: LabStack) -> None:
    preview = stack.preview().expect().output
    assert "n1 gets dnsmasq, and adds the boot loader to your DHCP server's answers on eth0" in preview
    stack.up(timeout=900).expect()
    assert stack.ssh("n2", "hostname") == "n2"
    assert stack.ssh("n1", "systemctl is-active metalswarm-boot-metalswarm.dev.eth0") == "active"
    assert set(stack.up().expect().changes) == {"same"}


def test_a_broken_image_leaves_the_old_system(stack: LabStack) -> None:
    stack.ssh("n2", "echo precious >/root/file; sync")
    image = stack.ssh("n1", f"ls {FOLDER}/images/*/disk.zst")
    stack.ssh("n1", f"cp {image} /root/good; echo broken >>{image}")
    stack.fleet["pools"]["web"] |= {"generation": 2, "wipe": "all"}
    try:
        said = stack.up().expect(ok=False).output
        assert f"{stack.lab.spec.system}.qcow2 has a wrong digest; the disks were not changed" in said
        told = stack.metalswarm("status", "n2", "--stack", "dev").stdout
        assert "not installed" in told
        assert "has a wrong digest" in told
        stack.lab.host("n2").wait_for_ssh(seconds=600)
        assert stack.ssh("n2", "cat /root/file") == "precious"
    finally:
        stack.ssh("n1", f"cp /root/good {image}")
    said = stack.preview().expect().output
    assert f"n2: WILL BE INSTALLED again with {WHERE}; all data there is lost, unless" in said


@pytest.mark.job("reinstall")
def test_a_reinstall_erases_the_disks_that_the_preview_names(stack: LabStack) -> None:
    if "n2" not in stack.project.resources():  # the tests above run in another job
        stack.up(timeout=900).expect()
        stack.ssh("n2", "echo precious >/root/file; sync")
    disk = data_disk(stack, "n2")
    with disk.open("r+b") as file:
        file.write(b"precious" * 2**20)
    stack.fleet["pools"]["web"] |= {"generation": 3, "wipe": "all"}
    stack.ssh("n1", "ip link add rack2 type bridge; ip address add 10.99.0.1/24 dev rack2; ip link set rack2 up")
    stack.fleet["boot"] = [
        {"host": "n1", "interface": "rack2", "subnet": "10.99.0.0/24"},
        {"host": "n1", "interface": "eth0", "subnet": str(stack.lab.spec.subnet)},
    ]
    said = stack.preview().expect().output
    assert f"n2: WILL BE REINSTALLED with {WHERE}" in said
    stack.ssh("n1", "pkill -SEGV -x dnsmasq")  # as a known defect of dnsmasq does
    said = stack.up(timeout=900).expect().output
    assert "erased: /dev/nvme0n1" in said
    assert "DHCP4" not in stack.ssh("n2", "networkctl status --no-pager 2>/dev/null || true"), "a fixed address now"
    assert stack.ssh("n2", "ls /root/file", check=False) == ""
    assert not disk.read_bytes().strip(b"\0")
    units = [f"metalswarm-boot-metalswarm.dev.{interface}" for interface in ("eth0", "rack2")]
    assert stack.ssh("n1", f"systemctl is-active {' '.join(units)}").split() == ["active", "active"]
    assert stack.ssh("n1", f"cd {FOLDER}; ls -d */logs/*") == "metalswarm.dev.eth0/logs/n2"


@pytest.mark.job("reinstall")
def test_a_service_moves_to_another_interface(stack: LabStack) -> None:
    stack.ssh("n1", "ip link add rack3 type bridge; ip address add 10.99.0.2/24 dev rack3; ip link set rack3 up")
    stack.fleet["boot"][0]["interface"] = "rack3"
    said = stack.preview().expect().output
    assert "n1 gets dnsmasq, and adds the boot loader to your DHCP server's answers on rack3" in said
    stack.up().expect()
    assert stack.ssh("n1", f"cd {FOLDER}; ls -d *.*/").split() == ["metalswarm.dev.eth0/", "metalswarm.dev.rack3/"]
    assert stack.ssh("n1", "systemctl is-active metalswarm-boot-metalswarm.dev.rack3") == "active"


@pytest.mark.job("installer")
def test_the_installer_of_a_distribution_gets_its_answers(stack: LabStack, running: list[RunningUp]) -> None:
    """Debian's own installer reads the file and runs its report.

    The lab has none of its packages, so the file makes up the host key of the system.
    """
    installer = stack.lab.spec.directory / "mirror" / "www" / "installer"
    installer.mkdir()
    subprocess.run(["apt-get", "download", "debian-installer-12-netboot-amd64"], cwd=installer, check=True)
    subprocess.run(["sh", "-c", "dpkg-deb -x *.deb ."], cwd=installer, check=True)
    folder = "installer/usr/lib/debian-installer/images/12/amd64/text/debian-installer/amd64"
    tree = f"{stack.lab.spec.mirror_url}/{folder}"
    key = "mkdir -p /etc/ssh; echo ssh-ed25519 AAAA >/etc/ssh/ssh_host_ed25519_key.pub"
    answers = f"d-i preseed/early_command string {key}; {{{{ report }}}}\n"
    (stack.project.folder / "answers.cfg").write_text(answers)
    stack.fleet["systems"]["theirs"] = {"installer": "preseed", "tree": tree, "answers": "answers.cfg"}
    stack.fleet["pools"]["web"] |= {"generation": 4, "system": "theirs", "wipe": None}
    running.append(RunningUp(stack))
    running[-1].until("installing: with the answer file", seconds=300)
    running[-1].until("its system is installed, after", seconds=300)
    assert running[-1].interrupt(seconds=60) != 0


@pytest.mark.job("reinstall")
def test_destroy_removes_the_service(stack: LabStack) -> None:
    stack.destroy().expect()
    assert stack.ssh("n1", f"ls {FOLDER} /etc/systemd/system/metalswarm-*", check=False) == ""
