"""The lists that the members of a cluster get for their closed ports, and what the preview and `status` say."""

import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.cluster.fleet_plan import FleetPlan, is_same_plan
from metalswarm.context import Context
from metalswarm.errors import MetalError
from metalswarm.features.closed_ports import remote
from metalswarm.features.closed_ports.files import Installed
from metalswarm.features.closed_ports.host import Host
from metalswarm.features.closed_ports.plan import FEATURE, compare_list
from metalswarm.features.closed_ports.spec import bmc_entries
from metalswarm.features.contract import FeatureChange, Member, MemberChange
from metalswarm.features.firewall.plan import FEATURE as FIREWALL
from metalswarm.host import firewall
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import Fleet
from metalswarm.wait import Run


def fleet_of(members: Collection[int], inventory: Mapping[int, Mapping[str, Any]] | None = None, **top: Any) -> Fleet:
    """Return a cluster of some of the hosts n1 to n4."""
    hosts = {
        f"n{at}": {"address": f"10.0.0.{at}", "bmc": "none", **(inventory or {}).get(at, {})} for at in range(1, 5)
    }
    document = {
        "inventory": [{"defaults": {"bmc": {"credentials": "default"}}, "hosts": hosts}],
        "clusters": {"blue": {"managers": ["n1"]}},
        "pools": {"core": {"cluster": "blue", "hosts": [f"n{at}" for at in members]}},
    }
    return load_fleet(document | top, root=Path("/nonexistent"), owner="shop/prod")


def saved(*members: int) -> dict[str, Member]:
    return {f"n{at}": Member("blue", f"10.0.0.{at}", frozenset({f"10.0.0.{at}"}), "key") for at in members}


def entries(*members: int) -> set[str]:
    return {f"member 10.0.0.{at}" for at in members}


class Update:
    """An update of a cluster that had some members.

    :ivar lists: that it has sent, by host.
    :ivar sources: from which each host connects to the others, if not from its address.
    """

    def __init__(
        self, monkeypatch: pytest.MonkeyPatch, fleet: Fleet, old: Collection[int], ready: Collection[str] = ()
    ):
        self.lists: dict[str, set[str]] = {}
        self.sources: dict[str, list[str]] = {}
        opened = Context.open(fleet, Credentials.from_config({}, {}), Run())
        self.ctx = replace(opened, saved_members=lambda: saved(*old), saved_host_key=dict.fromkeys(ready, "key").get)
        monkeypatch.setattr(Context, "ssh", SimpleNamespace(connect=lambda access, **_: SimpleNamespace(access=access)))
        monkeypatch.setattr(remote, "send_list", lambda ssh, _, given: self.lists.update({ssh.access.host: given}))
        monkeypatch.setattr(remote, "source_addresses", lambda ssh, *_: self.sources.get(ssh.access.host, []))
        monkeypatch.setattr(remote, "remove", lambda *_: None)

    def change(self, host: str, features: Mapping[str, Any] | None = None) -> MemberChange:
        return MemberChange("blue", host, self.ctx.saved_members, pytest.fail, features)


def test_a_join_changes_no_input_of_the_other_hosts() -> None:
    assert (
        fleet_of([1, 2]).hosts["n2"].features["closed_ports"]
        == fleet_of([1, 2, 3]).hosts["n2"].features["closed_ports"]
    )


def test_a_join_reaches_the_members_and_a_host_that_a_failed_update_has_left(monkeypatch: pytest.MonkeyPatch) -> None:
    update = Update(monkeypatch, fleet_of([1, 2, 3]), [1], ready=["n2"])
    Host.before_join(update.ctx, update.change("n3"))
    assert update.lists == dict.fromkeys(("n1", "n2"), entries(1, 2, 3))


def test_a_host_that_has_yet_to_join_does_not_test_the_ports_of_a_member(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(firewall, "was_ready", lambda *_: True)
    monkeypatch.setattr(firewall, "connect", lambda ctx, host, seconds: host)
    ctx = Update(monkeypatch, fleet_of([1, 2, 3]), [1, 2]).ctx
    assert [str(firewall.find_peer(ctx, ctx.fleet.hosts[name])) for name in ("n2", "n3")] == ["n1", "n1"]


def test_another_edit_of_one_host_contacts_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    update = Update(monkeypatch, fleet_of([1, 2]), [1, 2])
    Host.before_join(update.ctx, update.change("n2", update.ctx.fleet.hosts["n2"].features))
    assert not update.lists


def test_an_upgrade_that_would_cut_off_a_member_is_refused_with_the_edit(monkeypatch: pytest.MonkeyPatch) -> None:
    update = Update(monkeypatch, fleet_of([1, 2]), [1, 2])
    update.sources["n2"] = ["10.0.7.2"]
    with pytest.raises(MetalError) as refused:
        Host.before_join(update.ctx, update.change("n1", {}))
    assert "`clusters.blue.closed_ports.members: [10.0.7.2]`" in refused.value.next_step

    update = Update(monkeypatch, fleet_of([1, 2], closed_ports={"members": ["10.0.7.2"]}), [1, 2])
    update.sources["n2"] = ["10.0.7.2"]
    Host.before_join(update.ctx, update.change("n1", {}))


def test_a_leaving_host_is_a_member_until_it_has_handed_over_its_backups(monkeypatch: pytest.MonkeyPatch) -> None:
    update = Update(monkeypatch, fleet_of([1]), [1, 2])
    Host.after_departure(update.ctx, update.change("n2"))
    assert not update.lists
    Host(update.ctx, update.ctx.access("n2"), FeatureChange(FEATURE, None, None)).apply()
    assert update.lists == {"n1": entries(1)}


def test_a_lost_host_can_still_learn_of_its_removal(monkeypatch: pytest.MonkeyPatch) -> None:
    update = Update(monkeypatch, fleet_of([1], {2: {"lost": True}}), [1, 2])
    Host.after_departure(update.ctx, update.change("n2"))
    assert update.lists == {"n1": entries(1) | {"former 10.0.0.2"}}


@pytest.mark.parametrize(
    ("before", "after"), [({2: {"hold": "fan"}}, {}), ({}, {4: {"bmc": "10.9.0.4"}})], ids=["hold", "BMC"]
)
def test_the_end_of_a_hold_and_a_new_bmc_send_the_lists(
    monkeypatch: pytest.MonkeyPatch, before: dict[int, Any], after: dict[int, Any]
) -> None:
    old, new = fleet_of([1, 2], before), fleet_of([1, 2], after)
    assert not is_same_plan(FleetPlan.of(old), FleetPlan.of(new))
    assert bool([*FEATURE.describe_services(old, new, {})]) == bool(after)
    update = Update(monkeypatch, new, [1, 2])
    Host.after_guards(update.ctx, old)
    assert update.lists == dict.fromkeys(("n1", "n2"), entries(1, 2) | ({"bmc 10.9.0.4"} if after else set()))


@pytest.mark.parametrize(
    ("bmc", "wanted"),
    [
        ("10.9.0.4", {"bmc 10.9.0.4"}),
        ("n4-bmc.example.net", {"bmc n4-bmc.example.net"}),
        ({"address": "10.9.0.1", "port": 6234, "protocol": "ipmi"}, {"bmc 10.9.0.1 udp 6234"}),
        ({"address": "10.9.0.1", "port": 8444, "protocol": "redfish"}, {"bmc 10.9.0.1 tcp 8444"}),
        ("127.0.2.4", set()),
    ],
)
def test_a_bmc_that_shares_its_address_has_only_its_port_closed(bmc: Any, wanted: set[str]) -> None:
    assert bmc_entries(fleet_of([1], {4: {"bmc": bmc}})) == wanted


@pytest.mark.parametrize(
    ("wanted", "in_state", "listed", "learned", "said"),
    [
        ([1, 2, 3], [1, 2], [1, 2], (), ""),
        ([1], [1, 2], [1, 2], (), ""),
        ([1, 2], [1, 2], [1], ("10.0.0.2",), ""),
        ([1, 2], [1, 2], [1], (), "they are closed to the members at 10.0.0.2"),
        ([1], [1], [1, 2], (), "they are open to the former members at 10.0.0.2"),
    ],
)
def test_only_a_missed_change_is_drift(
    wanted: list[int], in_state: list[int], listed: list[int], learned: tuple[str, ...], said: str
) -> None:
    found = Installed(True, entry=tuple(entries(*listed)), learned=learned)
    assert "".join(compare_list(fleet_of(wanted), "blue", saved(*in_state), found)) == said


def test_the_preview_names_an_upgrade_and_each_exception() -> None:
    def line(first: bool = False, **exceptions: Any) -> str:
        return str(FEATURE.describe(None, FEATURE.spec(fleet_of([1], closed_ports=exceptions), "n1"), first=first))

    assert "closed to strangers and containers (no service restarts)" in line()
    assert "containers reach 2475, bmc" in line(True, containers=[2475, "bmc"])
    assert "open to everyone" in line(True, enabled=False)


@pytest.mark.parametrize("admins", ["10.0.9.1", "0.0.0.0/0"])
def test_a_firewall_admits_the_exceptions_too(admins: str) -> None:
    clusters = {"blue": {"managers": ["n1"], "manager": {"driver": "portainer"}}}
    closed = {"admins": ["10.0.8.0/24"], "members": ["10.0.7.7"]}
    rules = FIREWALL.spec(fleet_of([1], clusters=clusters, closed_ports=closed, firewall={"admins": [admins]}), "n1")
    assert rules

    def reached(client: str) -> set[int]:
        return {port for port in (22, 2376, 2377, 2475, 8501, 9443) if rules.admits(client, f"{port}/tcp")}

    strangers = {22, 2376, 2475, 9443} if admins == "0.0.0.0/0" else set()
    assert reached("10.0.6.6") == strangers
    assert reached("10.0.8.8") == strangers | {2376, 2475, 8501, 9443}
    assert reached("10.0.7.7") == {22, 2376, 2377, 2475, 8501, 9443}
    assert re.search("also from 10.0.8.0/24;.* members, 10.0.7.7", str(FIREWALL.describe(None, rules, first=True)))


def test_no_rule_concerns_the_port_of_ssh() -> None:
    """Behind NAT, sshd listens on another port than `ssh.port`."""
    fleet = fleet_of([1], {1: {"ssh": {"port": 2222}}}, clusters={"blue": {"managers": ["n1"], "swarm": {"port": 22}}})
    spec = FEATURE.spec(fleet, "n1")
    assert spec
    assert "22/tcp" not in (*spec.ports, *spec.apis, *spec.shut)
