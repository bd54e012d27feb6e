"""What `pulumi destroy` says before it deletes anything. tests/engine/test_leaving_hosts.py compares it with hosts."""

from dataclasses import replace
from typing import Any

import pytest

from metalswarm.actions import announced
from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.cluster.partial import Part
from metalswarm.compose.services.volumes import Consumer, pin_of
from metalswarm.errors import PlanRefused
from metalswarm.rollout.destroying import Destruction, refuse_unannounced
from metalswarm.rollout.unfinished import Built, Resource
from metalswarm.settings.spec import Fleet
from metalswarm.stored.volume_records import Known
from tests.lab.scenario import patched
from tests.unit.rollout.test_actions import built, texts
from tests.unit.rollout.test_summary import three_managers
from tests.unit.small_fleet import small_fleet

pytestmark = pytest.mark.usefixtures("registered_once")

SEEN = SwarmContents("2026-12-23 21:04 UTC", {"service": ("db",), "volume": ("rows",)})
ROWS_ON_N4 = {"blue": Known(hosts={"rows": "n4"})}
POOLS = {
    "core": {"on_destroy": "off"},
    "web": {"on_destroy": "reinstall", "hooks": {"bye": {"before": "leave", "run": "deregister"}}},
}


@pytest.fixture
def fleet(tmp_path):
    def make(edit: dict[str, Any] | None = None, **facts: dict[str, Any]) -> Fleet:
        return small_fleet(tmp_path, patched(patched(three_managers(), {"pools": POOLS}), edit or {}), **facts)

    return make


@pytest.fixture
def whole(fleet) -> Destruction:
    return Destruction(fleet(), fleet(), built(fleet()), volumes=ROWS_ON_N4)


def lines(destruction: Destruction, **changes: Any):
    return replace(destruction, **changes).summarise({"blue": SEEN}, {"blue": "blue had 1 service (db)"})


def without(state: Built, *hosts: str, but: str = "") -> Built:
    return replace(state, stored=tuple(r for r in state.stored or () if r.host not in hosts or r.kind == but))


def test_a_destroy_names_what_is_lost_before_what_stays(whole) -> None:
    assert lines(whole) == (
        "n4: WILL BE REINSTALLED, all data there is lost, including volume rows on n4",
        "blue: WILL BE DELETED with its services, secrets and configs; n1, n2, n3, n4 leave",
        "blue had 1 service (db)",
        "n5 leaves this stack without a change of power",
        "n1, n2, n3 leave this stack and are switched off",
        "n1, n2, n3: Docker Engine is stopped, its data stays",
        "n4: Docker Engine is stopped before the reinstall",
        "hook bye runs before leave: n4 (skipped if a host is unreachable)",
        "systems, volumes and images stay on the disks of n1, n2, n3, n5",
    )
    assert texts(announced(lines(whole))[0]) == {"n4: install", "n1: power off", "n2: power off", "n3: power off"}


@pytest.mark.parametrize(
    ("known", "losses"),
    [
        (Known(), "; also lost if stored there: volume rows"),
        (Known(hosts={"rows": "n1"}), "; also lost if stored there: volume rows (last seen on n1)"),
        (Known(remote=("rows",)), ""),
        (Known(remote=("rows",), homes={"unused": ("n4",)}), ", including volume unused on n4"),
        (
            Known(unbound={"volume rows of service db (global)": ("n1", "n4")}),
            ", including volume rows of service db (global) on n4",
        ),
        (
            Known(hosts={"rows": "n4", pin_of("db"): "n4"}, consumers=(Consumer("db"),)),
            ", including the bind mounts of service db on n4, volume rows on n4",
        ),
    ],
)
def test_the_first_line_names_every_volume_that_may_be_lost(whole, known, losses) -> None:
    assert lines(whole, volumes={"blue": known})[0] == f"n4: WILL BE REINSTALLED, all data there is lost{losses}"


def test_the_run_says_that_hosts_keep_volumes_only_if_none_is_erased(whole, fleet) -> None:
    assert whole.describe_deletion("blue", SEEN) == (
        "deletes 1 service (db); erases n4, all data there is lost, including volume rows on n4"
    )
    held = replace(whole, now=fleet(n4={"hold": "RMA 4711"}))
    assert held.describe_deletion("blue", SEEN) == "deletes 1 service (db); the hosts keep 1 volume (rows)"


@pytest.mark.parametrize("facts", [{"hold": "RMA 4711"}, {"lost": True}])
def test_a_destroy_changes_nothing_on_a_host_that_is_on_hold_or_lost(whole, fleet, facts) -> None:
    shown = lines(whole, now=fleet(n4=facts))
    assert "n4 is removed from this stack, without a change (on hold or lost)" in shown
    assert not [line for line in shown if "reinstall" in line.lower()]
    assert "systems, volumes and images stay on the disks of n1, n2, n3, n4, n5" in shown


def test_a_destroy_names_the_volumes_that_stay_and_how_to_delete_them(whole) -> None:
    assert lines(whole, volumes={"blue": Known(hosts={"rows": "n2"})})[-1] == (
        "n2 keeps its copy of rows on its disk; afterwards, `metalswarm volume purge n2` deletes its volumes"
    )


def test_a_host_without_a_bmc_or_a_way_over_ssh_is_not_erased(whole) -> None:
    stored = tuple(replace(r, props={**r.props, "bmc": None}) if r.host == "n4" else r for r in whole.built.stored)
    assert "n4 leaves this stack and keeps running" in lines(whole, built=Built(stored))


def test_a_hook_that_the_settings_no_longer_have_is_not_announced(whole, fleet) -> None:
    shown = lines(whole, now=fleet({"pools": {"web": {"hooks": None}}}))
    assert not [line for line in shown if "hook" in line]


def test_a_second_destroy_names_what_the_first_one_has_left(whole) -> None:
    left = without(without(whole.built, "n1", "n2", "n3"), "n4", but="BootDevice")
    assert lines(whole, built=left) == (
        "n1, n2, n3 have left this stack already, in an earlier destroy",
        "n4, n5 leave this stack without a change of power",
        "systems, volumes and images stay on the disks of n5",
    )


def test_a_killed_destroy_may_have_erased_a_host_already(whole) -> None:
    (power,) = (r for r in whole.built.of("Power") if r.host == "n4")
    shown = lines(whole, built=replace(whole.built, killed=(replace(power, operation="delete"),)))
    assert shown[:2] == (lines(whole)[0], "n4 is partly deleted by a killed run; this one deletes the rest")
    assert "n4: install" in texts(announced(shown)[1])


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_host_that_only_a_killed_update_has_added_is_erased_too(whole, is_encrypted) -> None:
    (power,) = (r for r in whole.built.of("Power") if r.host == "n4")
    killed = Resource("n4", "Power", {"host": "n4"} if is_encrypted else power.props, "create", ended=True)
    assert replace(whole, built=replace(without(whole.built, "n4"), killed=(killed,))).leavers.erased == ["n4"]


def test_without_the_state_the_settings_of_the_last_update_count(whole) -> None:
    first, *others = lines(whole)
    doubt = "the state cannot be read, so this summary assumes that the last update has finished"
    assert lines(whole, built=Built()) == (first, doubt, *others)


def test_a_destroy_of_the_docker_stacks_names_their_services(whole) -> None:
    state = replace(whole.built, stacks={"blue": ("shop",)}, services={"blue": ("shop_web", "shop_db")})
    parts = [Part("DockerStacks", "blue", selected=True), *(Part(r.kind, r.host, selected=False) for r in state.stored)]
    assert lines(whole, built=state, parts=parts) == (
        "blue: stack shop WILL BE REMOVED with all services (shop_db, shop_web); the hosts keep the volumes",
    )


def test_a_destroy_without_a_summary_is_refused_unless_it_is_known_to_erase_nothing() -> None:
    refuse_unannounced([], is_unknown=False)
    with pytest.raises(PlanRefused, match="may erase hosts"):
        refuse_unannounced([], is_unknown=True)
