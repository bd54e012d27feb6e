"""Each kind of consent works once, and the advice for a used one gives it again."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.cluster.consents import after_success, with_renewal, without_used
from metalswarm.settings.codec import pack
from metalswarm.settings.load import load_fleet
from metalswarm.settings.spec import Fleet
from metalswarm.stored.consents import stored_consents
from metalswarm.stored.resource import OURS
from metalswarm.stored.state import State
from tests.lab.advice import parts_of
from tests.unit.small_fleet import document

FENCED = {"hold": "dead", "evict": True, "fence": "confirmed"}


def fleet_of(root: Path, *, count: int = 3, defaults: bool = False, blank: str = "", **settings: Any) -> Fleet:
    """Return cluster blue on n1 and n2. The other hosts are in no pool."""
    hosts = {f"n{at}": {"address": f"10.0.0.{at}", "bmc": "none"} for at in range(1, count + 1)}
    hosts |= {blank: hosts[blank] | {"blank": True}} if blank else {}
    (root / "hosts.yaml").write_text(yaml.safe_dump({"defaults": {"blank": defaults}, "hosts": hosts}))
    blue = {"managers": ["n1"], "override": settings.pop("override", [])}
    own = {"clusters": {"blue": blue}, "pools": {"all": {"cluster": "blue", "hosts": ["n1", "n2"]}}}
    consul = {key: value for key, value in document().items() if key == "consul"}
    return load_fleet({"inventory": ["hosts.yaml"], **consul, **own, **settings}, root=root, owner="shop/dev")


@pytest.mark.parametrize(
    ("settings", "edit"),
    [
        ({"limits": {"abandon": ["n2/shop_data"]}}, "`limits.abandon: [n2/shop_data]` in the stack file"),
        ({"limits": {"fall_back": ["n2/shop_data"]}}, "`limits.fall_back: [n2/shop_data]` in the stack file"),
        ({"limits": {"dissolve": ["red", "red/db"]}}, "`limits.dissolve: [red, red/db]` in the stack file"),
        ({"limits": {"drop_backups": ["n2"]}}, "`limits.drop_backups: [n2]` in the stack file"),
        (
            {"limits": {"restore": ["n2/a@2027-01-01T00:00:00Z!"]}},
            "`limits.restore: [n2/a@2027-01-01T00:00:00Z!]` in the stack file",
        ),
        ({"override": ["last"]}, "`clusters.blue.override: [last]` in the stack file"),
        ({"hosts": {"n2": FENCED}}, "`hosts.n2.evict: true` and `hosts.n2.fence: confirmed` in the stack file"),
        ({"blank": "n2"}, "`hosts.n2.blank: true` in the inventory"),
    ],
)
def test_a_consent_is_used_up_by_a_success_and_given_again_by_the_printed_edit(tmp_path, settings, edit):
    fleet = fleet_of(tmp_path, **settings)
    assert without_used(fleet, {}) == fleet
    assert with_renewal(f"set {edit}", fleet, {}) == f"set {edit}"
    used = after_success(fleet, {})
    bare = {"hosts": {"n2": {"hold": "dead", "evict": True}}} if "hosts" in settings else {}
    assert without_used(fleet, used) == fleet_of(tmp_path, **bare)

    advice = with_renewal(f"set {edit}", fleet, used)
    assert "has used up that consent" in advice
    _, setting, file = parts_of(advice)[-1]
    assert file == "the stack file"
    limits = settings.get("limits", {}) | {"renew": yaml.safe_load(setting)["limits.renew"]}
    renewed = fleet_of(tmp_path, **settings | {"limits": limits})
    assert without_used(renewed, used) == renewed
    assert without_used(renewed, after_success(renewed, used)) != renewed


def test_a_consent_that_was_removed_for_an_update_is_new_when_it_returns(tmp_path):
    fleet = fleet_of(tmp_path, override=["last"])
    used = after_success(fleet_of(tmp_path), after_success(fleet, {}))
    assert without_used(fleet, used) == fleet


def test_waivers_that_describe_the_cluster_last(tmp_path):
    fleet = fleet_of(tmp_path, override=["networks", "tolerance", "voters"])
    assert without_used(fleet, after_success(fleet, {})).clusters["blue"].override == ("networks", "voters")


def test_blank_in_the_defaults_waits_for_a_spare_and_covers_no_later_host(tmp_path):
    used = after_success(fleet_of(tmp_path, defaults=True), {})
    larger = fleet_of(tmp_path, count=4, defaults=True)
    for record in (used, after_success(larger, used)):
        valid = without_used(larger, record)
        assert [name for name in ("n1", "n2", "n3", "n4") if valid.facts(name).blank] == ["n3"]
    assert "used up `defaults.blank`" in with_renewal("set `hosts.n4.blank: true` in the inventory", larger, used)
    assert without_used(fleet_of(tmp_path, count=4, defaults=True, blank="n4"), used).facts("n4").blank


def test_the_consents_of_an_earlier_release_count_as_used(tmp_path):
    last = fleet_of(tmp_path, blank="n2", limits={"abandon": ["n2/shop_data"]})
    plan = {"type": f"{OURS}FleetPlan", "id": "shop/dev/plan", "inputs": {"settings": pack(last)}}
    used = stored_consents(State({"deployment": {"resources": [plan]}}))
    now = fleet_of(tmp_path, defaults=True, limits={"abandon": ["n2/shop_data", "n1/shop_data"]})
    valid = without_used(now, used)
    assert (valid.limits.abandon, valid.hosts["n2"].blank) == (("n1/shop_data",), False)
