"""The summary of a preview: one table of edits, and the proof that it names exactly the hosts that change."""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.remarks import stack_note
from metalswarm.rollout.summary import summarise_fleet
from metalswarm.runtime.provider.process import process
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.host_records import HostRecord, HostRecords
from tests.lab.scenario import patched
from tests.unit.previewing import preview_of
from tests.unit.small_fleet import OWNER, document, small_fleet

pytestmark = pytest.mark.usefixtures("registered_once")


def three_managers() -> dict[str, Any]:
    """Three managers, a worker and a spare, all owned by this stack."""
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = ["n1", "n2", "n3"]
    wanted["pools"] = {
        "core": {"cluster": "blue", "hosts": ["n1", "n2", "n3"], "generation": 1},
        "web": {"cluster": "blue", "hosts": ["n4"], "generation": 1},
        "spare": {"purpose": "free", "hosts": ["n5"], "generation": 1, "power": "off"},
    }
    return wanted


TABLE = yaml.load((Path(__file__).parents[2] / "golden" / "preview.yaml").read_text(encoding="utf-8"), yaml.CSafeLoader)


@pytest.mark.parametrize("name", TABLE)
def test_an_edit_and_its_summary(tmp_path, monkeypatch, name) -> None:
    monkeypatch.chdir(tmp_path)
    row = TABLE[name]
    for host, generation in row.get("records", {}).items():
        HostRecords(DataFolder.of(tmp_path, OWNER).records).write(host, HostRecord(generation))
    before = patched(three_managers(), row.get("before", {}))
    blank = {host: {"blank": True} for host in row.get("blank", ())}
    other = {host: {"serial": "S2"} for host in row.get("replaced", ())}
    moved = {host: {"address": f"10.0.1.{host[1:]}"} for host in row.get("moved", ())}
    after = small_fleet(tmp_path, patched(before, row["edit"]), **blank, **other, **moved)
    more = {key: row[key] for key in ("installed", "unfinished") if key in row}
    old = small_fleet(tmp_path, before, **{host: {"serial": "S1"} for host in other})
    assert list(preview_of(old, after, **more).lines) == row["lines"]


def plan_of(image: str, replicas: str) -> dict[str, Any]:
    settings = {
        "image": image,
        "networks": ["shop_default"],
        "deploy.mode": "replicated",
        "deploy.replicas": replicas,
        "deploy.update_config.order": "stop-first",
        "deploy.update_config.parallelism": "1",
    }
    others: dict[str, Any] = {kind: {} for kind in ("networks", "volumes", "secrets", "configs")}
    return {"shop": {"digest": image + replicas, "services": {"shop_web": settings}, **others}}


@pytest.mark.parametrize("replicas", ["1", "2"])
def test_interrupted_services_are_named_before_hosts_and_rolling_updates_after_them(tmp_path, replicas) -> None:
    wanted = patched(three_managers(), {"clusters": {"blue": {"backup": {"volumes": "none"}}}})
    before, leaving = small_fleet(tmp_path, wanted), small_fleet(tmp_path, patched(wanted, {"pools": {"web": None}}))
    hosts = preview_of(before, leaving).lines
    process.preview.note_stacks(
        "blue",
        plan_of("shop:1", replicas),
        plan_of("shop:2", replicas),
        [stack_note("ignored-keys", "shop", "Swarm ignores links")],
    )
    report, image, note = process.preview.report(), "(image shop:1 to shop:2)", "blue: shop: Swarm ignores links"
    assert report.edited
    if replicas == "1":
        assert report.lines == (
            f"blue: service shop_web stops, then starts again {image}",
            *hosts[:-1],
            note,
            hosts[-1],
        )
    else:
        rolling = f"blue: tasks of service shop_web are replaced, 1 at a time {image}"
        assert report.lines == (*hosts[:-1], rolling, note, hosts[-1])


def test_the_last_stacks_of_a_cluster_are_named_when_they_go(tmp_path) -> None:
    fleet = small_fleet(tmp_path, three_managers())

    def lines(*stacks: str) -> tuple[str, ...]:
        old = FleetPlan.of(fleet, stacks={"blue": dict.fromkeys(stacks, "1")})
        return summarise_fleet(old, FleetPlan.of(fleet), [], {})

    assert lines() == ()
    assert lines("shop") == ("blue: stack shop is removed with its services; the hosts keep the volumes",)
    assert lines("shop", "blog")[0].startswith("blue: stacks blog, shop are removed with their services")


def test_stacks_of_a_failed_update_are_named_when_it_is_taken_back(tmp_path) -> None:
    fleet = small_fleet(tmp_path, three_managers())
    tried = FleetPlan.of(fleet, stacks={"blue": {"shop": "2", "blog": "1"}})
    wanted = FleetPlan.of(fleet, stacks={"blue": {"shop": "1"}})
    plan = {"shop": {**plan_of("shop:1", "1")["shop"], "digest": "1"}}
    stacks = {"blue": StacksUpdate(plan, plan)}
    assert summarise_fleet(tried, wanted, [], {}, stacks=stacks) == (
        "blue: stack blog of the unfinished last update is removed",
    )
    assert summarise_fleet(wanted, wanted, [], {}, stacks=stacks) == ()
    begun = {"blue": StacksUpdate(plan, plan, tried=(), unfinished={"blog": {}})}
    assert summarise_fleet(tried, wanted, [], {}, stacks=begun) == (
        "blue: services that are left of stack blog are removed",
    )


HOSTS = ["n1", "n2", "n3", "n4", "n5"]

HOOKS: list[dict[str, Any]] = [
    {"ntp": {"after": "ready", "run": "install", "drain": True}},
    {"ntp": {"after": "ready", "run": "install", "delete": "remove"}},
    {"ntp": {"after": "ready", "run": "install more"}, "bye": {"before": "leave", "run": "deregister", "here": True}},
]

pools = st.fixed_dictionaries(
    {
        "generation": st.integers(1, 3),
        "labels": st.sampled_from([{}, {"tier": "web"}]),
        "reboot": st.sampled_from([None, "k2"]),
        "on_leave": st.sampled_from(["keep", "off", "reinstall"]),
        "hooks": st.sampled_from([{}, *HOOKS]),
    }
)


@st.composite
def fleets(draw: st.DrawFn) -> dict[str, Any]:
    """Any settings of five hosts: a cluster, hosts with an engine only, spares, and hosts in no pool."""
    place = {host: draw(st.sampled_from(["core", "web", "engines", "spare", "none"])) for host in HOSTS}
    place["n1"] = "core"
    wanted = document()
    wanted["docker"]["version"] = draw(st.sampled_from(["20.10.24*", "26.*"]))
    members = [host for host in HOSTS if place[host] in ("core", "web")]
    wanted["clusters"]["blue"]["managers"] = members[: draw(st.sampled_from([1, 3])) if len(members) >= 3 else 1]
    if draw(st.booleans()):
        del wanted["clusters"]["blue"]["manager"]
    wanted["pools"] = {}
    for name, more in {
        "core": {"cluster": "blue"},
        "web": {"cluster": "blue"},
        "engines": {"purpose": "docker"},
        "spare": {"purpose": "free", "power": "off"},
    }.items():
        common = draw(pools)
        if name in ("engines", "spare"):
            del common["labels"]
        if name == "spare":
            del common["reboot"], common["hooks"]
        wanted["pools"][name] = {**more, **common, "hosts": [host for host in HOSTS if place[host] == name]}
    return wanted


@settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(old=fleets(), new=fleets())
def test_the_summary_names_the_hosts_that_the_engine_changes_and_no_others(tmp_path, old, new) -> None:
    found = preview_of(small_fleet(tmp_path, old), small_fleet(tmp_path, new))
    # These lines name a host whose settings change, and which stays as it is.
    quiet = re.compile(r"setting |.* not reinstalled by generation")
    acting = [line for line in found.lines if not quiet.match(line)]
    assert set(re.findall(r"\bn\d\b", " ".join(acting))) == found.hosts, found.lines


def test_a_new_host_gets_its_engine_installed(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    as_they_are = {name: {"generation": 0} for name in ("core", "web")}
    lines = preview_of(None, small_fleet(tmp_path, patched(three_managers(), {"pools": as_they_are}))).lines
    assert [line for line in lines if "Docker Engine" in line] == [
        "n1, n2, n3, n4: Docker Engine is installed, or restarts if it runs already"
    ]
