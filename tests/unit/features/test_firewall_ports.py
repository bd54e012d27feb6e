"""The firewall's rules, compared with the ports that services publish."""

import json
from functools import partial

import pytest

from metalswarm.compose.checking.checks import check_stacks
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.previews.plan import plan_stack
from metalswarm.compose.source import Source
from metalswarm.errors import SettingsError
from metalswarm.features.firewall.plan import FEATURE
from metalswarm.settings.load import load_fleet
from metalswarm.settings.problems import Problems
from tests.unit.small_fleet import OWNER, document, small_fleet

SOURCE = Source("shop", {})
ADMINS = {5432: "admins"}


def fleet(root, ports, of_workers=None):
    wanted = document()
    wanted["pools"] = {"core": {"cluster": "blue", "hosts": ["n1"]}, "web": {"cluster": "blue", "hosts": ["n2", "n3"]}}
    for place, entries in ((wanted["clusters"]["blue"], ports), (wanted["pools"]["web"], of_workers)):
        if entries is not None:
            place["firewall"] = {"admins": ["10.77.9.1"], "ports": entries}
    return small_fleet(root, wanted)


def publishing(*numbers, **more):
    ports = [{"target": 5432, "published": number, "protocol": "tcp", "mode": "ingress"} | more for number in numbers]
    return {"image": "db:1", "ports": ports, "deploy": {"placement": {"constraints": ["node.role == manager"]}}}


def refusals(fleet, **services):
    problems = Problems()
    source = Source("shop", {"shop.yml": json.dumps({"services": services})})
    check_stacks(fleet, "blue", [source], {"shop": {"services": services}}, problems)
    return [line for line in problems.harms.lines if "firewall" in line]


def preview(old, new, last, now):
    plans = ({"shop": plan_stack(SOURCE, {"services": {"db": db}}, bytes(32))} for db in (last, now))
    return [*FEATURE.describe_services(old, new, {"blue": StacksUpdate(*plans)})]


@pytest.mark.parametrize(
    ("db", "of_workers", "said"),
    [(publishing(15432), None, "container's port instead of the published one; allowed: `15432: [admins]`"),
     (publishing(5432, 15432), None, "services.db.ports: opens 15432/tcp to everyone on n1, n2, n3"),
     (publishing(5432, protocol="udp"), None, "another protocol; allowed: `5432/udp: [admins]`"),
     (publishing(None), None, "allowed: a fixed port"),
     (publishing(5432), {9100: "admins"}, "n2, n3, because the firewall's rule for 5432/tcp is only in the")],
)  # fmt: skip
def test_a_rule_that_misses_its_port_is_refused(tmp_path, db, of_workers, said):
    (refusal,) = refusals(fleet(tmp_path, ADMINS, of_workers), db=db)
    assert said in refusal


def test_rules_that_hit_their_ports_and_ports_that_are_open_on_purpose_pass(tmp_path):
    assert not refusals(fleet(tmp_path, {"15000-16000": "admins"}), db=publishing(15432))
    assert not refusals(fleet(tmp_path, ADMINS | {15432: "all"}), db=publishing(15432))
    assert not refusals(fleet(tmp_path, ADMINS, {}), db=publishing(5432, mode="host"))
    assert not refusals(fleet(tmp_path, ADMINS), db=publishing(5432), demo=publishing(15432))


@pytest.mark.parametrize(
    ("db", "rules", "said"),
    [(publishing(15432), [ADMINS], "15432/tcp (IPv4, possibly IPv6) to everyone on all hosts"),
     (publishing(5432), [ADMINS, {}],
      "5432/tcp (IPv4, possibly IPv6) to everyone on n2, n3; to members and admins on n1"),
     (publishing(5432), [None, ADMINS],
      "5432/tcp (IPv4, possibly IPv6) to everyone on n1; to members and admins on n2, n3"),
     (publishing(5432, mode="host"), [ADMINS, {}],
      "5432/tcp (IPv4 and IPv6) to members and admins on n1"),
     (publishing(5432), [ADMINS | {"5000-6000": "members"}],
      "5432/tcp (IPv4, possibly IPv6) to members on all hosts"),
     (publishing(5432, 5433, 9, protocol="udp"), [ADMINS],
      "9/udp, 5432-5433/udp (IPv4, possibly IPv6) to everyone on all hosts")],
)  # fmt: skip
def test_the_preview_says_who_reaches_a_port_when_it_or_the_rules_change(tmp_path, db, rules, said):
    without, guarded = fleet(tmp_path, None), fleet(tmp_path, *rules)
    lines = [f"blue: service shop_db publishes {said}"]
    assert preview(without, guarded, db, db) == preview(guarded, guarded, publishing(), db) == lines
    assert preview(guarded, guarded, db, db) == preview(without, without, publishing(), db) == []
    assert "to everyone" in preview(guarded, without, db, db)[0]


@pytest.mark.parametrize(
    ("levels", "said"),
    [
        (("stack", "cluster"), "move the rules of `firewall` to `clusters.blue.firewall`"),
        (("cluster", "core", "web"), "`clusters.blue.firewall` to `pools.core.firewall`, `pools.web.firewall`"),
        (("stack", "core"), ""),
    ],
)
def test_a_firewall_that_applies_to_no_host_stops_only_an_update(tmp_path, levels, said):
    wanted = document()
    wanted["pools"] = {"core": {"cluster": "blue", "hosts": ["n1"]}, "web": {"cluster": "blue", "hosts": ["n2"]}}
    places = {"stack": wanted, "cluster": wanted["clusters"]["blue"], **wanted["pools"]}
    for level in levels:
        places[level]["firewall"] = {"admins": ["10.77.9.1"]}
    # As `status`, `heal`, a refresh and a destroy read the settings.
    assert all("firewall" in host.features for host in small_fleet(tmp_path, wanted).hosts.values())
    for_update = partial(load_fleet, wanted, root=tmp_path, owner=OWNER, warnings=[])
    if not said:
        for_update()
        return
    with pytest.raises(SettingsError, match="firewall: applies to no host") as refused:
        for_update()
    assert said in refused.value.next_step
