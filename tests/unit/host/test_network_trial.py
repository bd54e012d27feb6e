"""A network change is kept only if full-size packets reach a peer. The hosts and their switch are in memory."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.host.network import NetworkChange, change_network
from metalswarm.settings.access import Access
from metalswarm.settings.credentials import Credentials
from metalswarm.ssh.session import Completed
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet


@dataclass
class Network:
    """Host n2 tries the MTU 9000, which its peer n1 has. SSH works with any MTU.

    :ivar switch: the largest packet that arrives.
    :ivar lasting: the MTU of n2 without a trial.
    """

    switch: int
    lasting: int = 1500
    now: float = 0
    trial_ends: float = 0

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
            case "ip", *_:
                address = {"family": "inet", "scope": "global", "local": self.access.address, "prefixlen": 24}
                return Completed(0, json.dumps([{"mtu": mtu, "addr_info": [address]}]), "")
            case "ping", "-M", "do", "-s", size, *_:
                return Completed(int(int(size) + 28 > min(mtu, network.switch)), "", "")
            case "sh", _, "try", seconds, _:
                network.trial_ends = network.now + float(seconds)
            case "sh", _, "keep":
                network.lasting, network.trial_ends = mtu, 0
            case _:
                raise NotImplementedError(argv)
        return Completed(0, "", "")


@dataclass(frozen=True)
class _Run(Run):
    network: Any = None

    def pause(self, seconds: float, *, host: str | None = None) -> None:
        self.network.now += seconds


def change(network: Network, folder: Path) -> None:
    run, pools = _Run(clock=lambda: network.now, network=network), SimpleNamespace(ssh=network)
    ctx = Context(small_fleet(folder), Credentials.from_config({}, {}), run, pools, {"n1": "ssh-ed25519 n1"})
    change_network(ctx, ctx.access("n2"), NetworkChange({}, {}))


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
