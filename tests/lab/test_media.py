"""An emulated server is installed from the virtual CD of sushy-tools: Secure Boot, no DHCP, and no LACP fallback.

The tests build on each other.
"""

import re
import socket
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from lab.bmc.client import PowerAct
from lab.host import LabHost
from lab.machine.emulator import VIRTUAL_CD
from lab.machine.traits import Trait, add_trait
from lab.redfish.http import Reply, Request, Server
from tests.bmc.redfish.emulator import SYSTEMS, Emulator
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack
from tests.lab.test_netboot import booting_stack, folder_of

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.emulated]
COVERS = ("lab/machine", "metalswarm/bmc/redfish", "metalswarm/machine", "metalswarm/netboot")


@dataclass
class Wiring:
    """Passes the changes of sushy-tools on to the emulated server. Its boot override is always a lasting one."""

    host: LabHost
    power: str = "Off"
    device: str = ""
    cd: str | None = None
    starts: list[str] = field(default_factory=list)

    def follow(self, request: Request) -> Reply:
        system, drive = request.body, self.host.spec.machine_directory / VIRTUAL_CD
        self.device, self.cd = system.get("boot_device", ""), system.get("boot_image", {}).get("Cd", [None])[0]
        drive.unlink(missing_ok=True)
        if self.cd:
            drive.symlink_to(self.cd)
        self.host.set_boot("cdrom" if self.device == "Cd" else "none", lasting=True)
        if system["power_state"] != self.power:
            self.power = system["power_state"]
            self.starts += [self.device] if self.power == "On" else []
            self.host.power(PowerAct(self.power.lower()))
        return Reply(204)


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=1, uefi=1, redundant=True) as lab, booting_stack(pulumi_bin, lab) as stack:
        add_trait(lab.spec.machine("n1"), Trait.NO_LACP_FALLBACK)
        with socket.create_server(("127.0.0.1", 0)) as free:
            url = f"http://127.0.0.1:{free.getsockname()[1]}"
        del stack.fleet["boot"]["dhcp"]
        stack.fleet["boot"] |= {"method": "media", "media_url": url}
        stack.fleet["deadlines"] |= {"boot": "15m", "ssh": "8m", "ready": "10m", "bmc": 60}
        stack.fleet["ready"] = {"clock_skew": 30}
        network = {"nics": {"count": 2}, "bond": "lacp"}
        stack.fleet["pools"]["web"] |= {"hosts": ["n1"], "disk": {"kind": "nvme"}, "network": network}
        yield stack


@pytest.fixture(scope="module")
def bmc(stack: LabStack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Wiring]:
    wiring, login = Wiring(stack.lab.host("n1")), stack.lab.bmc_login
    with closing(Server(wiring.follow, "127.0.0.1", 0, None)) as listener:
        folder = tmp_path_factory.mktemp("sushy")
        sushy = Emulator(folder, login.user, login.password, listener=f"http://127.0.0.1:{listener.port}")
        sushy.start()
        stack.inventory["hosts"]["n1"]["bmc"] = {
            "address": "127.0.0.1",
            "port": sushy.port,
            "protocol": "redfish",
            "system": SYSTEMS["blade1"],
            "fingerprint": sushy.certificate.fingerprint,
        }
        yield wiring
        sushy.stop()


def test_ctrl_c_removes_the_cd_and_its_override(stack: LabStack, bmc: Wiring, running: list[RunningUp]) -> None:
    running.append(RunningUp(stack))
    running[-1].until("waiting until it has booted from the virtual CD", seconds=900)
    assert bmc.cd
    assert running[-1].interrupt(seconds=120) != 0
    assert (bmc.starts, bmc.cd, bmc.device) == (["Cd"], None, "None"), "".join(running[-1].output)
    assert [*folder_of(stack).glob("media/*")] == []


def test_the_server_is_installed(stack: LabStack, bmc: Wiring) -> None:
    stack.up(timeout=1800).expect()
    assert "n1: installed from a virtual CD; the BMC's other CDs are ejected" in stack.said[0]
    resources = {each["urn"].rpartition("metalswarm:")[2]: each for each in stack.project.export()["resources"]}
    assert resources["HostReady::n1"]["outputs"]["identified_by"] == "its virtual CD"
    assert stack.ssh("n1", "tail -c 1 /sys/firmware/efi/efivars/SecureBoot-* | od -An -tu1") == "1"
    assert (bmc.cd, bmc.device) == (None, "None")
    assert [file for name in ("media/*", "tasks/*", "dnsmasq*") for file in folder_of(stack).glob(name)] == []
    assert not re.search("metalswarm-[0-9a-f]{32}", f"{stack.said}{resources}")


def test_a_bmc_that_does_not_reach_the_boot_host_leaves_the_server_in_service(stack: LabStack, bmc: Wiring) -> None:
    look = "cat /proc/sys/kernel/random/boot_id"
    before = stack.ssh("n1", look)
    stack.fleet["boot"]["media_url"] = "https://127.0.0.1:1"
    stack.fleet["pools"]["web"]["generation"] = 2
    assert "does not insert a virtual CD from https://127.0.0.1:1" in stack.up().expect(ok=False).output
    assert stack.ssh("n1", look) == before
    assert any(each["urn"].endswith("HostReady::n1") for each in stack.project.export()["resources"])
