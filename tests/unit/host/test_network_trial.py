"""A network change is kept only if full-size packets reach a peer. The hosts and their switch are in memory."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.network.trial import NetworkChange, change_network
from metalswarm.features.network.uplink import answering
from metalswarm.host.network_plan import network_document
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.layout import Ipv6Spec, NetworkSpec, Route, VlanSpec
from metalswarm.ssh.session import Completed
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet


@dataclass
class Network:
    """Host n2 tries the MTU 9000, which its peer n1 has. SSH works with any MTU.

    :ivar switch: the largest packet that arrives.
    :ivar lasting: the MTU of n2 without a trial.
    :ivar is_verified: whether the kernel lists a gateway as reachable at a time.
    """

    switch: int
    lasting: int = 1500
    now: float = 0
    trial_ends: float = 0
    answering: tuple[str, ...] = ()
    is_verified: Any = lambda _: False

    @property
    def on_trial(self) -> bool:
        return self.now < self.trial_ends

    def connect(self, access: Access, **_: Any) -> Ssh:
        return Ssh(self, access)

    def forget(self, host: str) -> None:
        pass


@dataclass
class Ssh:
    network: Network
    access: Access

    def write(self, *given: Any, **named: Any) -> None:
        pass

    def script(self, text: str) -> Completed:
        return Completed(0, "applied" if self.network.on_trial else "none", "")

    def run(self, argv: Sequence[str], **_: Any) -> Completed:
        network = self.network
        mtu = 9000 if self.access.host == "n1" or network.on_trial else network.lasting
        match argv:
            case ("ip", _, "route", *_):
                return Completed(0, "default dev eno1 proto static metric 1024 onlink pref medium", "")
            case ("ip", "-6", *_, address):
                flags = "dadfailed tentative" if address in network.answering else ""
                return Completed(0, f"2: eno1    inet6 {address}/64 scope global {flags}", "")
            case ("ip", "neighbour", *_):
                return Completed(0, "REACHABLE" if network.is_verified(network.now) else "", "")
            case ("ping", "-c", _, "-w", _, "fe80::1"):
                return Completed(2, "", "ping: sendmsg: Invalid argument")
            case ("ping", "-c", _, "-w", seconds, *_, address) if address not in network.answering:
                network.now += float(seconds)
                return Completed(1, "", "")
            case ("ping", "-c", *_, address) | ("python3", *_, address):
                return Completed(int(address not in network.answering), "", "")
            case "ip", *_:
                address = {"family": "inet", "scope": "global", "local": self.access.address, "prefixlen": 24}
                return Completed(0, json.dumps([{"mtu": mtu, "addr_info": [address]}]), "")
            case "ping", "-M", "do", "-s", size, *_:
                return Completed(int(int(size) + 28 > min(mtu, network.switch)), "", "")
            case "sh", _, "try", seconds, _, _:
                network.trial_ends = network.now + float(seconds)
            case "sh", _, "keep":
                if not network.on_trial:
                    return Completed(1, "", "")
                network.lasting, network.trial_ends = mtu, 0
            case _:
                raise NotImplementedError(argv)
        return Completed(0, "", "")


@dataclass(frozen=True)
class _Run(Run):
    network: Any = None

    def pause(self, seconds: float, *, host: str | None = None) -> None:
        self.network.now += seconds


def change(network: Network, folder: Path, old: Any = None, new: Any = None) -> None:
    run, pools = _Run(clock=lambda: network.now, network=network), SimpleNamespace(ssh=network)
    ctx = Context(small_fleet(folder), Credentials.from_config({}, {}), run, pools, {"n1": "ssh-ed25519 n1"})
    change_network(ctx, ctx.access("n2"), NetworkChange(old or {}, new or {}))


def test_a_change_is_kept_if_full_size_packets_arrive(tmp_path: Path) -> None:
    network = Network(switch=9000)
    change(network, tmp_path)
    assert network.lasting == 9000


def test_a_change_is_rolled_back_if_the_switch_drops_full_size_packets(tmp_path: Path) -> None:
    network = Network(switch=8999)
    with pytest.raises(HostError, match="the host has rolled it back") as failed:
        change(network, tmp_path)
    assert failed.value.seen == "packets of 9000 bytes do not reach n1 at 10.0.0.1"
    assert (network.lasting, network.on_trial) == (1500, False)


GATEWAY, TYPO, DNS, SECOND = (f"10.0.0.{last}" for last in (254, 245, 53, 54))


def document(**values: Any) -> dict[str, Any]:
    return network_document(NetworkSpec(1500, "10.0.0.2/24", **values), ["aa"])


@pytest.mark.parametrize(
    ("old", "new", "seen"),
    [
        ({"gateway": GATEWAY}, {"gateway": TYPO}, f"the gateway {TYPO} does not answer; {GATEWAY} answered before"),
        ({"gateway": GATEWAY}, {}, "it has no gateway"),
        ({"dns": (DNS,)}, {"dns": (TYPO,)}, f"the DNS server {TYPO} does not answer"),
        ({"dns": (DNS, SECOND)}, {"dns": (DNS, TYPO)}, f"the DNS server {TYPO} does not answer"),
        ({"gateway": GATEWAY}, {"static_routes": (Route("10.8.0.0/16", GATEWAY),)}, "it has no gateway"),
        ({}, {"static_routes": (Route("10.8.0.0/16", TYPO),)}, f"the router {TYPO} does not answer"),
        ({}, {"ipv6": Ipv6Spec("2001:db8::2/64", "fe80::2")}, "the router fe80::2 does not answer"),
        ({}, {"ipv6": Ipv6Spec("2001:db8::1/64")}, "another machine has its address 2001:db8::1/64"),
        ({}, {"vlans": (VlanSpec("back", 20, "10.2.0.2/24", 1500),)}, "the VLAN back has no link"),
    ],
)
def test_a_change_that_loses_a_gateway_or_dns_is_rolled_back(tmp_path: Path, old: Any, new: Any, seen: str) -> None:
    network = Network(switch=9000, answering=(GATEWAY, DNS, SECOND, "2001:db8::1", "fe80::1"))
    with pytest.raises(HostError, match="the host has rolled it back") as failed:
        change(network, tmp_path, document(**old), document(**new))
    assert failed.value.seen.startswith(seen)
    assert network.lasting == 1500


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"gateway": TYPO, "dns": (TYPO,)}, {"gateway": TYPO, "dns": (TYPO,)}),
        ({"gateway": GATEWAY, "dns": (DNS, SECOND)}, {"gateway": GATEWAY, "dns": (SECOND,)}),
        ({"static_routes": (Route("10.8.0.0/16", TYPO),)}, {"static_routes": (Route("10.9.0.0/16", TYPO),)}),
        ({"dns": (DNS, TYPO)}, {"dns": (SECOND, TYPO)}),
    ],
)
def test_a_gateway_or_dns_server_that_was_silent_may_stay_so(tmp_path: Path, old: Any, new: Any) -> None:
    network = Network(switch=9000, answering=(GATEWAY, DNS, SECOND, "2001:db8::1", "fe80::1"))
    change(network, tmp_path, document(**old), document(**new))
    assert network.lasting == 9000


@pytest.mark.parametrize("expiry", range(11))
def test_a_gateway_that_ignores_pings_answers_whenever_its_neighbour_entry_expires(expiry):
    network = Network(switch=9000, is_verified=lambda now: not expiry <= now <= expiry + 6)
    ssh = network.connect(SimpleNamespace(host="n2"))
    assert answering(ssh, document(gateway=GATEWAY)).gateways == (GATEWAY,)


def test_checks_that_pass_too_late_name_the_deadline(tmp_path):
    network = Network(switch=9000, answering=(GATEWAY,), is_verified=lambda _: not network.on_trial)
    with pytest.raises(HostError, match="the host has rolled it back") as failed:
        change(network, tmp_path, document(gateway=GATEWAY), document(gateway=TYPO))
    assert "it passed the checks, but was not confirmed within `deadlines.network`" in failed.value.seen


def test_ipv6_with_a_link_local_gateway_is_kept_and_a_static_route_may_go(tmp_path):
    network = Network(switch=9000, answering=(GATEWAY, "fe80::1"))
    old = document(static_routes=(Route("10.8.0.0/16", GATEWAY),))
    change(network, tmp_path, old, document(ipv6=Ipv6Spec("2001:db8::2/64", "fe80::1")))
    assert network.lasting == 9000
