"""What a run says of a server that was started from the network and has not reported."""

from dataclasses import replace

import pytest

from metalswarm.model.finding import Severity
from metalswarm.netboot.progress import NEEDS_CONSOLE, BootSigns, explain
from metalswarm.netboot.server.dhcp import DhcpRequest, Sender
from metalswarm.settings.access import Access
from metalswarm.settings.sections.installation import BootSpec, Dhcp

MAC, OTHER, NEIGHBOUR = "52:54:00:00:00:01", "52:54:00:00:00:02", "52:54:00:00:00:03"
FIREWALL = "allow ports 67, 69 and 4011/udp and 8067/tcp at eno2 in the firewall of bastion1"


def request(mac: str = MAC, sender: Sender = Sender.FIRMWARE, *, offered: bool = False, age: float = 60) -> DhcpRequest:
    return DhcpRequest(mac, sender, offered, time=1000 - age, since=1000 - age)


@pytest.mark.parametrize(
    ("dhcp", "found", "seen", "next_step"),
    [
        (Dhcp.PROXY, request(age=5), f"its firmware at {MAC} asks for an address", "check the DHCP server"),
        (Dhcp.PROXY, request(), "asks for an address, and no DHCP server gives it one", "check the DHCP server"),
        (Dhcp.FULL, request(), "asks for an address and gets none", FIREWALL),
        (Dhcp.PROXY, request(offered=True), "has an address and gets no boot loader", FIREWALL),
        (Dhcp.NONE, request(offered=True), "and gets no boot loader", "let your DHCP server name the boot loader"),
        (Dhcp.FULL, request(sender=Sender.LOADER, offered=True), "does not reach port 8067 of bastion1", FIREWALL),
        (
            Dhcp.FULL,
            request(sender=Sender.SYSTEM),
            "its old system runs: it has booted from disk",
            "allow network boot",
        ),
        (Dhcp.FULL, request(OTHER), f"but unknown ones do: {OTHER}", "correct `macs` in the inventory"),
        (Dhcp.FULL, request(NEIGHBOUR), "no card asks for an address yet", "watch its console"),
        (Dhcp.FULL, request(OTHER, Sender.SYSTEM), "no card asks for an address yet", "watch its console"),
    ],
)
def test_the_last_request_tells_how_far_a_server_has_come(
    dhcp: Dhcp, found: DhcpRequest, seen: str, next_step: str
) -> None:
    boot = BootSpec("eno2", Access("bastion1", "10.0.0.9"), dhcp)
    finding = explain(boot, BootSigns([found], [MAC], [NEIGHBOUR], now=1000))
    assert seen in finding.text
    assert next_step in finding.next_step()
    assert (finding.code in NEEDS_CONSOLE) is ("console" in finding.next_step())


def test_a_server_without_known_macs_is_the_unknown_one() -> None:
    signs = BootSigns([request(NEIGHBOUR, age=1), request(OTHER)], [], [NEIGHBOUR], now=1000)
    assert f"its firmware at {OTHER} asks" in explain(BootSpec("eno2"), signs).text


def test_power_and_an_old_system_count_more_than_requests() -> None:
    assert explain(BootSpec("eno2"), BootSigns([request()], [MAC], off=True)).code == "boot-off"
    assert "booted from disk" in explain(BootSpec("eno2"), BootSigns([request()], [MAC], answers=True)).text


def test_only_a_server_that_is_known_to_be_arm64_ends_the_wait() -> None:
    def finding(mac: str, macs: list[str]) -> tuple[bool, bool]:
        found = explain(BootSpec("eno2"), BootSigns([replace(request(mac), arm64=True)], macs, answers=True))
        return found.code == "boot-arm64", found.severity is Severity.FAULT

    assert finding(MAC, [MAC]) == (True, True)
    assert finding(OTHER, []) == (True, False)
    assert finding(OTHER, [MAC]) == (False, False)
