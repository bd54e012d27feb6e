"""Boot service on a host over SSH, beside a DHCP server that is there already; erased disks and a broken image."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.process import output
from lab.vlan import vlan_interface
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack
from tests.lab.test_netboot import data_disk, fleet

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.emulated]
COVERS = (
    "metalswarm/netboot",
    "metalswarm/machine/install.py",
    "metalswarm/machine/power.py",
    "lab/mirror.py",
    "lab/vlan.py",
    "metalswarm/features/network",
    "metalswarm/host/network_plan.py",
)

FOLDER = "/var/lib/metalswarm-boot"
IPV6 = "fd6d:7377:10"
WHERE = "ours on the disk of at least 1 GB, after all disks are erased"


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2, uefi=1) as lab, dhcp_server(lab, lab.spec.machine("n2").address):
        yield with_boot_host(pulumi_bin, lab)


def with_boot_host(pulumi_bin: Path, lab: Lab) -> LabStack:
    """Return a stack with a running host, n1, and a server without a system, n2."""
    boot_host = lab.host("n1")
    boot_host.set_boot("pxe")
    boot_host.power(PowerAct.ON)
    boot_host.wait_for_ssh()
    wanted = fleet(lab)
    wanted["boot"] = {"host": "n1", "interface": "eth0"}
    wanted["pools"]["web"]["hosts"] = ["n2"]
    wanted["pools"]["core"] = {"purpose": "ready", "hosts": ["n1"]}
    return LabStack(lab.spec.directory / "stack", pulumi_bin, lab, wanted)


@contextmanager
def dhcp_server(lab: Lab, address: IPv4Address) -> Iterator[None]:
    """Run the DHCP server that the network had before: it knows the machine's address and nothing of boot loaders."""
    machine, network = lab.spec.machine("n2"), lab.spec.subnet
    command = [
        *("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--port=0", "--bind-interfaces", "--no-ping"),
        *(f"--interface={lab.spec.interface}", f"--dhcp-range={network.network_address},static,{network.netmask}"),
        *(f"--dhcp-host={machine.mac},{address}", f"--dhcp-leasefile={lab.spec.directory}/leases"),
    ]
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.terminate()


def behind_router(lab: Lab) -> str:
    return str(lab.spec.subnet[202])


@contextmanager
def tagged_network(lab: Lab) -> Iterator[dict[str, object]]:
    """Make this machine the routers of a VLAN, in which alone it reaches n2. Give the `network` of n2."""
    spec = lab.spec
    router, workstation = str(spec.subnet[201]), str(spec.mirror_address)
    with vlan_interface(spec, 10) as interface:
        for address in (router, behind_router(lab), "fe80::1/64", f"{IPV6}::1/64", f"{IPV6}:1::1", f"{IPV6}:2::1"):
            output(["ip", "address", "add", address, "dev", interface])
        output(["ip", "route", "add", str(spec.machine("n2").address), "dev", interface, "src", workstation])
        yield {
            "vlan": 10,
            "prefix": 32,
            "gateway": workstation,
            "dns": [],
            "static_routes": [{"to": f"{behind_router(lab)}/32", "via": router}],
            "ipv6": {"addresses": {"n2": f"{IPV6}::2/64"}},
        }


def route_to(stack: LabStack, address: str) -> str:
    """Return the route of n2 to an address, which must answer."""
    return stack.ssh("n2", f"ping -c 1 -w 30 {address} >&2 && ip route get {address}")


class TestTaggedServer:
    """The server boots untagged with another address, and its BMC has `protocol: auto`."""

    @pytest.fixture(scope="class")
    @classmethod
    def stack(cls, pulumi_bin: Path) -> Iterator[LabStack]:
        with (
            small_lab(hosts=2, uefi=1, redfish_port=6443) as lab,
            dhcp_server(lab, lab.spec.subnet[200]),
            tagged_network(lab) as network,
        ):
            stack = with_boot_host(pulumi_bin, lab)
            stack.inventory["hosts"]["n2"]["bmc"] = lab.redfish("n2", protocol="auto")
            stack.fleet["pools"]["web"]["network"] = network
            stack.fleet["deadlines"]["network"] = 180
            yield stack

    def test_a_server_is_installed_beside_another_dhcp_server(self, stack: LabStack) -> None:
        preview = stack.preview().expect().output
        assert "n1 gets dnsmasq, and adds the boot loader to your DHCP server's answers on eth0" in preview
        stack.up(timeout=900).expect()
        assert stack.ssh("n2", "hostname") == "n2"
        assert "identified by its BMC" in stack.ssh("n1", f"cat {FOLDER}/*/logs/n2")
        addresses = stack.ssh("n2", "ip -brief -4 address show scope global")
        assert addresses.split() == ["lan@eno1", "UP", f"{stack.address('n2')}/32"]
        assert f"via {stack.lab.spec.subnet[201]} dev lan" in route_to(stack, behind_router(stack.lab))
        assert f"src {IPV6}::2" in route_to(stack, f"{IPV6}::1")
        assert stack.ssh("n1", "systemctl is-active metalswarm-boot-metalswarm.dev.eth0") == "active"
        assert set(stack.up().expect().changes) == {"same"}

    def test_the_running_server_gets_a_route_and_a_gateway_for_ipv6(self, stack: LabStack) -> None:
        network = stack.fleet["pools"]["web"]["network"]
        network["static_routes"].append({"to": f"{IPV6}:1::/64", "via": f"{IPV6}::1"})
        network["ipv6"]["gateway"] = "fe80::1"
        assert "new network confirmed" in stack.up(timeout=900).expect().output
        assert f"via {IPV6}::1 dev lan" in route_to(stack, f"{IPV6}:1::1")
        assert "via fe80::1 dev lan" in route_to(stack, f"{IPV6}:2::1")

    def test_a_broken_image_leaves_the_old_system(self, stack: LabStack) -> None:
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
