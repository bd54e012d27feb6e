"""An update changes no running service's password, data or reachability unless an edit asks for that.

`cases/release-0.6.json` has files, and the plans that commit 2b0453d0 has stored for them.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.previews.unasked import lost_dotenvs, unasked_changes
from metalswarm.errors import SettingsError
from metalswarm.providers.docker_stacks import DockerStacksProvider
from tests.unit.compose.projects import SEED, db, prepare
from tests.unit.compose.test_meaning import CASES

pytestmark = pytest.mark.usefixtures("compose_bin")

RELEASED = json.loads((CASES / "release-0.6.json").read_text())


def plans(root: Path, name: str, edit: tuple[str, str] = ("", ""), **settings: Any) -> tuple[dict, dict]:
    """Return the stored plans, and today's plans after an edit of the Compose file."""
    stored = RELEASED[name]
    files = stored["files"] | {"compose.yaml": stored["files"]["compose.yaml"].replace(*edit)}
    now = prepare(root, files, cluster={"safe_updates": True, **stored["cluster"]}, **stored["stack"] | settings)
    return {"shop": stored["plan"]}, {"shop": now.plan(SEED)["shop"]}


def refused(last: dict[str, Any], now: dict[str, Any]) -> list[str]:
    """Ask the resource, as Pulumi does in each preview and before each update."""
    olds, news = ({"cluster": "blue", "plan": json.dumps(plan)} for plan in (last, now))
    return [failure.reason for failure in DockerStacksProvider().validate(olds, news)]


@pytest.mark.parametrize("name", ["simple", "adapted"])
def test_a_stack_that_means_the_same_is_neither_refused_nor_restarted(tmp_path: Path, name: str) -> None:
    last, now = plans(tmp_path, name)
    assert not refused(last, now)
    assert not StacksUpdate(last, now).restarted


def test_the_preview_names_a_restart_that_loses_nothing(tmp_path: Path) -> None:
    last, now = plans(tmp_path, "harmless")
    assert not refused(last, now)
    update = StacksUpdate(last, now)
    (line,) = (str(line) for line in (*update.losses(), *update.additions()) if "shop_web" in str(line))
    assert "are replaced" in line
    assert "healthcheck" in line


@pytest.mark.parametrize(
    ("name", "told"),
    [
        ("loopback", "shop_redis (ports)"),
        ("changeme", "shop_db (environment.PASSWORD)"),
        ("command", "shop_redis (command)"),
        ("quotes", "shop_db (environment.PASSWORD)"),
        ("volume name", "shop_db (volumes)"),
        ("host network", "shop_admin (networks)"),
    ],
)
def test_another_reading_is_refused_until_the_stack_asks_for_it(tmp_path: Path, name: str, told: str) -> None:
    (refusal,) = refused(*plans(tmp_path, name))
    assert told in refusal
    assert "next: to accept that, set `compose: true` in stack shop" in refusal
    assert "made-up" not in refusal
    last, accepted = plans(tmp_path, name, compose=True)
    assert not refused(last, accepted)
    assert not refused(accepted, plans(tmp_path, name, ("image", "user: other, image"))[1])


@pytest.mark.parametrize(
    ("name", "edit", "settings"),
    [
        ("loopback", ("127.0.0.1:", ""), {}),
        ("changeme", ("", ""), {"environment": {"PASSWORD": "changeme"}}),
        ("quotes", ("", ""), {"compose": False}),
    ],
)
def test_the_printed_edit_keeps_a_service_as_it_is(tmp_path: Path, name: str, edit, settings: dict[str, Any]) -> None:
    last, now = plans(tmp_path, name, edit, **settings)
    assert not refused(last, now)
    assert not StacksUpdate(last, now).restarted


@pytest.mark.parametrize("settings", [{}, {"compose": True}])
def test_the_default_target_of_a_secret_is_no_new_password(tmp_path: Path, settings: dict[str, Any]) -> None:
    last, now = plans(tmp_path, "password file", **settings)
    assert not refused(last, now)
    (tmp_path / "shop/password.txt").write_text("another-password")
    changed = prepare(tmp_path, {}, **settings).plan(SEED)
    assert "would ignore its new password (secrets.password)" in refused(last, changed)[-1]


def test_a_service_that_would_become_a_job_is_refused_with_the_edit_that_keeps_it(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"deploy.mode: is missing.*replicated for a server"):
        plans(tmp_path, "no restart")
    (refusal,) = refused(*plans(tmp_path, "no restart", ("image", "command: work, image")))
    assert "shop_worker would become a job; if it should keep running, first give it `deploy.mode: replic" in refusal
    last, now = plans(tmp_path, "no restart", ("deploy: {", "deploy: {mode: replicated, "))
    assert not refused(last, now)
    assert not StacksUpdate(last, now).restarted


def test_the_end_of_compose_false_is_guarded_too(tmp_path: Path) -> None:
    assert refused(plans(tmp_path, "quotes", compose=False)[1], plans(tmp_path, "quotes")[1])


@pytest.mark.parametrize("name", ["shared path", "unadapted"])
@pytest.mark.parametrize("label", ["", "shop_play.pinned"])
def test_a_service_does_not_leave_its_data_until_a_label_decides(tmp_path: Path, name: str, label: str) -> None:
    (refusal,) = refused(*plans(tmp_path, name))
    assert refusal.startswith("service shop_sort would move to the host of shop_play.pinned")
    assert f"`metalswarm.stays-with: {label or '""'}`" in refusal
    edit = ("'sort:1'", f"'sort:1', deploy: {{labels: {{metalswarm.stays-with: '{label}'}}}}")
    assert not refused(*plans(tmp_path, name, edit))


def test_labels_that_the_proxy_did_not_see_do_not_go_public(tmp_path: Path) -> None:
    (refusal,) = refused(*plans(tmp_path, "labels", compose=True))
    assert refusal.startswith("service shop_admin would become public")
    assert not refused(*plans(tmp_path, "labels", ("traefik.enable=true, ", "")))


@pytest.mark.parametrize("name", ["changeme", "shared path"])
def test_a_plan_from_a_machine_without_docker_is_no_permission(tmp_path: Path, name: str) -> None:
    last, now = plans(tmp_path, name)
    assert [*unasked_changes({"shop": {"digest": last["shop"]["digest"]}}, now)]
    assert [
        *unasked_changes(last, {"shop": {key: now["shop"].get(key, ()) for key in ("digest", "read_as", "adaptable")}})
    ]


def test_a_clone_without_the_last_dotenv_is_refused_until_it_has_an_empty_one(tmp_path: Path) -> None:
    last = prepare(tmp_path, {"compose.yaml": db("user: '${OWNER:-root}'"), ".env": "OWNER=made-up"}).plan(SEED)
    (tmp_path / "shop/.env").unlink()
    (refusal,) = lost_dotenvs(last, prepare(tmp_path, {}).plan(SEED))
    assert refusal.startswith("stack shop was deployed with the values of shop/.env")
    assert not [*lost_dotenvs(last, prepare(tmp_path, {".env": ""}).plan(SEED))]
