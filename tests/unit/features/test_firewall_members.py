"""The addresses that each firewall gets while hosts join and leave."""

from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
import yaml

from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault, MetalError
from metalswarm.features.contract import Member
from metalswarm.features.firewall import host as on_host
from metalswarm.host import firewall
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.unit.small_fleet import OWNER, document


@pytest.fixture
def update(tmp_path, monkeypatch):
    """Begin an update that changes the hosts of the cluster, which are given by their numbers."""

    def begin(old, new, *, dead="", swarm="10.0.0.", listed=(), **edit):
        hosts = {f"n{at}": {"address": f"10.0.0.{at}", "bmc": "none"} for at in {*old, *new}}
        (tmp_path / "inventory.yaml").write_text(yaml.safe_dump({"hosts": hosts}))
        wanted = document() | {"firewall": {"admins": ["10.77.9.0/24"], "members": [*listed]}} | edit
        wanted["pools"] = {"core": {"cluster": "blue", "hosts": [f"n{at}" for at in new]}} | edit.get("pools", {})
        fleet = load_fleet(wanted, root=tmp_path, owner=OWNER)
        ctx = Context.open(fleet, Credentials.from_config({}, {}), Run(), pins=dict.fromkeys(hosts, "key"))
        seen, shared = SimpleNamespace(ctx=ctx, lists={}, calls=[], warnings=[]), on_host.Members()

        def connect(access, **_):
            seen.calls.append(access.host)
            if access.host == dead:
                raise HostError("does not answer", fault=HostFault.UNREACHABLE)
            return SimpleNamespace(access=access)

        def control(ssh, verb, stdin):
            seen.lists[ssh.access.host] = {int(address.split(".")[3]) for address in stdin.split()}

        def together(step, numbers):
            with ThreadPoolExecutor(4) as threads:
                list(threads.map(lambda at: step(ctx, "blue", f"n{at}", seen.warnings.append), numbers))

        def observe(ssh, interface):
            return firewall.Filter(address=swarm + ssh.access.host[1:])

        monkeypatch.setattr(Context, "ssh", SimpleNamespace(connect=connect))
        monkeypatch.setattr(on_host, "SCRIPT", SimpleNamespace(run=control))
        for module in (on_host, firewall):
            monkeypatch.setattr(module, "observe_filter", observe)
        former = {f"n{at}": Member("blue", f"10.0.0.{at}", {f"10.0.0.{at}"}, "key") for at in old}
        shared.begin(fleet, lambda: former)
        seen.admit = lambda *numbers: together(shared.admit, numbers)
        seen.dismiss = lambda *numbers: together(shared.dismiss, numbers)
        return seen

    return begin


def test_leavers_and_newcomers_reach_each_other_until_the_departure(update):
    run = update([1, 2, 3], [1, 4], pools={"idle": {"purpose": "ready", "hosts": ["n3"]}})
    run.admit(4)
    assert run.lists == {host: {1, 2, 3, 4} for host in ("n1", "n2", "n3")}
    run.dismiss(2)
    assert 3 in run.lists["n1"]
    run.dismiss(3)
    assert (run.lists["n1"], run.lists["n3"], run.warnings) == ({1, 4}, set(), [])


def test_a_reinstalled_host_stays_a_member(update):
    run = update([1, 2], [1, 2])
    run.dismiss(2)
    assert not run.calls


def test_a_host_that_is_being_reinstalled_misses_no_list(update):
    run = update([1, 2, 3], [1, 2, 3], dead="n3")
    run.dismiss(2, 3)
    run.admit(2)
    assert (run.warnings, run.lists["n1"]) == ([], {1, 2, 3})


def test_members_that_miss_a_join_are_named(update):
    run = update([1, 2, 3], [1, 2, 3, 4], dead="n3", hosts={"n2": {"hold": "repair"}})
    run.admit(1, 4)
    held, dead = run.warnings
    assert (held[:3], "on hold" in held, dead[:3], "does not answer" in dead) == ("n2:", True, "n3:", True)
    assert (run.lists, "n2" in run.calls) == ({"n1": {1, 2, 3, 4}}, False)


def test_an_unlisted_swarm_address_stops_every_host(update):
    run = update([1, 2], [1, 2], swarm="10.8.0.", listed=["10.8.0.1"])
    for number in (1, 2):
        with pytest.raises(MetalError, match=r"has 10\.8\.0\.2"):
            run.admit(number)
    update([1, 2], [1, 2], swarm="10.8.0.", listed=["10.8.0.0/24"]).admit(1)


def test_advice_has_the_swarm_addresses_and_asks_each_host_once(update):
    run = update([], [1, 2], swarm="10.8.0.")
    for _ in range(2):
        assert firewall.member_addresses(run.ctx, "blue") == {"10.0.0.1", "10.0.0.2", "10.8.0.1", "10.8.0.2"}
    assert sorted(run.calls) == ["n1", "n2"]


def test_ten_times_the_hosts_cost_ten_times_the_calls(update):
    def calls(size):
        stay, leave, join = (range(1 + part * size, 1 + (part + 1) * size) for part in range(3))
        run = update([*stay, *leave], [*stay, *join])
        run.admit(*stay, *join)
        run.dismiss(*leave)
        assert run.lists["n1"] == {*stay, *join}
        return len(run.calls)

    assert calls(40) <= 10 * calls(4)
