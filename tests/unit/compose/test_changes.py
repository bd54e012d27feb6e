"""Edits of Docker stacks, and the lines of the preview."""

from pathlib import Path

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.remarks import read_remark, stack_note, stack_warning
from tests.lab.scenario import patched
from tests.unit.compose.test_prepare import SEED, with_docker
from tests.unit.small_fleet import document, small_fleet

TABLE = yaml.safe_load((Path(__file__).parents[2] / "golden/stacks.yaml").read_text(encoding="utf-8"))


def prepared(root: Path, stacks, *, docker: bool = True, exclude: tuple[str, ...] = ("shop_media",)):
    (root / "key.txt").write_text("hunter2")
    (root / "page.html").write_text("<h1>Shop</h1>")
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {name: f"{name}.yml" for name in stacks}
    if exclude:
        wanted["clusters"]["blue"]["backup"] = {"volumes": {"exclude": [*exclude]}}
    for name, text in stacks.items():
        (root / f"{name}.yml").write_text(yaml.safe_dump(text))
    return prepare_stacks(small_fleet(root, wanted), "blue", root, {}, normalise=normalise_here if docker else None)


def lines(last, now) -> list[str]:
    update = StacksUpdate(last.plan(SEED) if last else {}, now.plan(SEED), now.findings)
    return [*update.losses(), *update.additions()]


@with_docker
@pytest.mark.parametrize("name", TABLE["edits"])
def test_an_edit_and_its_lines(tmp_path, name) -> None:
    row = TABLE["edits"][name]
    before = prepared(tmp_path, TABLE["stacks"])
    assert lines(before, prepared(tmp_path, patched(TABLE["stacks"], row["edit"]))) == row["lines"]


@with_docker
def test_a_new_cluster_starts_its_services(tmp_path) -> None:
    shown = "services monitoring_agent, shop_db, shop_web start"
    assert lines(None, prepared(tmp_path, TABLE["stacks"])) == [shown]


@with_docker
def test_a_volume_without_a_backup_is_named_until_it_is_excluded(tmp_path) -> None:
    unset = prepared(tmp_path, TABLE["stacks"], exclude=())
    (line,) = lines(unset, unset)
    assert line.startswith("no backup of volume shop_media of service shop_web")
    assert lines(unset, prepared(tmp_path, TABLE["stacks"])) == []


@with_docker
def test_a_network_that_another_stack_creates_now_is_replaced(tmp_path) -> None:
    def stack(**network: object) -> dict[str, object]:
        return {"services": {"web": {"image": "shop:1", "networks": ["public"]}}, "networks": {"public": network}}

    made, used = stack(name="public"), stack(name="public", external=True)
    before, after = (prepared(tmp_path, {"a": a, "b": b}) for a, b in ((made, used), (used, made)))
    assert lines(before, after) == [
        "network public is replaced (stack)",
        "service a_web stops, then starts again (network public)",
        "service b_web stops, then starts again (network public)",
    ]


@with_docker
def test_a_job_runs_again_with_each_update_of_its_stack(tmp_path) -> None:
    job = {"image": "shop:1.4", "deploy": {"mode": "replicated-job"}}
    with_job = patched(TABLE["stacks"], {"shop": {"services": {"migrate": job}}})
    before = prepared(tmp_path, with_job)
    assert lines(before, before) == []
    new_image = prepared(tmp_path, patched(with_job, {"shop": {"services": {"migrate": {"image": "shop:1.5"}}}}))
    assert lines(before, new_image) == ["job shop_migrate runs again (image shop:1.4 to shop:1.5)"]
    assert lines(before, prepared(tmp_path, patched(with_job, {"monitoring": None}))) == [
        "service monitoring_agent is removed",
    ]
    beside = prepared(tmp_path, patched(with_job, {"shop": {"services": {"more": {"image": "shop:1.4"}}}}))
    assert "job shop_migrate runs again, as with each update of its stack" in lines(before, beside)


def test_without_the_docker_command_changed_files_are_named(tmp_path) -> None:
    before = prepared(tmp_path, TABLE["stacks"], docker=False)
    edit = {"shop": {"services": {"web": {"image": "shop:1.5"}}}, "blog": {"services": {"web": {"image": "ghost:5"}}}}
    after = prepared(tmp_path, patched(TABLE["stacks"], edit), docker=False)
    hint = "; install the docker command here to see the changes"
    assert lines(before, after) == [
        "if stack shop has jobs, they run again",
        f"the files of stack shop have changed{hint}",
        f"stack blog is new{hint}",
    ]


@with_docker
def test_a_plan_with_services_is_compared_by_files_alone_where_docker_is_missing(tmp_path) -> None:
    before = prepared(tmp_path, TABLE["stacks"])
    assert lines(before, prepared(tmp_path, TABLE["stacks"], docker=False)) == []
    edit = {"shop": {"services": {"web": {"image": "shop:1.5"}}}, "monitoring": None}
    assert lines(before, prepared(tmp_path, patched(TABLE["stacks"], edit), docker=False)) == [
        "service monitoring_agent is removed",
        "if stack shop has jobs, they run again",
        "the files of stack shop have changed; install the docker command here to see the changes",
    ]


NETWORKS = st.dictionaries(st.sampled_from(["a_x", "a_y"]), st.fixed_dictionaries({"driver": st.sampled_from("ov")}))
SERVICE = st.fixed_dictionaries(
    {
        "image": st.sampled_from(["web:1", "web:2"]),
        "networks": st.lists(st.sampled_from(["a_x", "a_y", "other"]), min_size=1, unique=True),
        "deploy.mode": st.sampled_from(["replicated", "replicated-job"]),
        "deploy.replicas": st.sampled_from("012"),
        "deploy.update_config.order": st.sampled_from(["stop-first", "start-first"]),
        "deploy.update_config.parallelism": st.sampled_from("012"),
    },
    optional={"deploy.labels": st.sampled_from("xy"), "deploy.placement.constraints": st.sampled_from([["a"], ["b"]])},
)
PLAN = st.fixed_dictionaries(
    {
        "services": st.dictionaries(st.sampled_from(["a_1", "a_2", "a_3"]), SERVICE),
        "networks": NETWORKS,
        **{kind: st.just({}) for kind in ("volumes", "secrets", "configs")},
    }
)


@given(was=PLAN, will=PLAN, comment=st.booleans())
def test_each_service_is_named_once_if_it_differs(was, will, comment) -> None:
    """A comment in a file changes its digest, and no service."""
    edited = was != will or comment
    update = StacksUpdate({"a": {**was, "digest": "1"}}, {"a": {**will, "digest": str(1 + edited)}})
    shown = [*update.losses(), *update.additions()]
    replaced = {
        name for name in was["networks"].keys() & will["networks"] if was["networks"][name] != will["networks"][name]
    }
    for name in ("a_1", "a_2", "a_3"):
        old, new = was["services"].get(name), will["services"].get(name)
        moves = old and new and replaced & {*old["networks"], *new["networks"]}
        runs = old and new and new["deploy.mode"] == "replicated-job" and edited
        assert sum(name in line for line in shown) == int(bool(old != new or moves or runs)), shown


OTHERS = {kind: {} for kind in ("networks", "volumes", "secrets", "configs")}
SERVICES = {f"workloads_{name}": {"networks": []} for name in ("web", "db")}
RELEASED = {"workloads": {"digest": "1", "services": SERVICES, **OTHERS}}
STAY = "volumes, networks, secrets and configs in use stay; Pulumi deletes only its records of them"


@pytest.mark.parametrize(
    ("now", "expected"),
    [
        (RELEASED, ["services web, db stop, then start again as part of stack workloads, once"]),
        # Without the docker command, only the files are known.
        ({"workloads": {"digest": "1"}}, ["services web, db stop, then start again as part of stack workloads, once"]),
        ({}, ["services web, db are removed"]),
    ],
)
def test_services_of_release_4067d1b_are_created_anew_or_removed(now, expected) -> None:
    update = StacksUpdate({}, now, registered=("web", "db"))
    assert [*update.losses()] == [*expected, STAY]


def test_the_severity_and_not_the_text_decides_what_an_unchanged_stack_shows():
    plans = {"shop": {"digest": "1"}}
    note, warning = stack_note("a", "shop", "warning: is a word"), stack_warning("b", "shop", "no proxy")
    passed = tuple(read_remark(finding.to_dict()) for finding in (note, warning))
    assert [*StacksUpdate(plans, plans, passed).additions()] == [warning.text]
    assert [*StacksUpdate({}, plans, passed).additions()][-2:] == [note.text, warning.text]
