"""No output has a planted secret. `tests/engine/test_secrets_everywhere.py` searches the engine's output and state."""

from dataclasses import replace

import pytest

from metalswarm.cluster.verdict import Check
from metalswarm.commands.report.facts import page_of
from metalswarm.commands.report.page import render_page
from metalswarm.compose.stacks import read_sources
from metalswarm.context import Context
from metalswarm.logs.debug_log import logged
from metalswarm.runtime.provider.session import Session
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.stored.update_logs import UpdateLog
from metalswarm.swarm.stacks_values import read_values
from metalswarm.swarm.tasks.task_errors import TaskErrors
from metalswarm.wait import Run
from tests.planted_secrets import STORED, leaks, plant, printed
from tests.unit.features.test_notify import watch as watch
from tests.unit.features.test_notify import webhook as webhook
from tests.unit.features.timer_world import world as world
from tests.unit.report.fleets import NOW, fleet_of_size, status_of
from tests.unit.review.github import Github, serve
from tests.unit.review.test_pull_request import text, write
from tests.unit.small_fleet import small_fleet
from tests.unit.swarm.test_task_errors import NODES, task
from tests.unit.test_debug_log import log as log

PRINTED = printed()


@pytest.fixture
def ctx(tmp_path, compose_bin):
    fleet = small_fleet(tmp_path, plant(tmp_path))
    with Context.open(fleet, Credentials.from_config({}, STORED), Run(), folder=tmp_path) as ctx:
        yield ctx


def read_stacks(ctx):
    return read_sources(ctx.fleet, "blue", ctx.folder, read_values(ctx.fleet.clusters["blue"], ctx.credentials))


def test_status_shows_no_secret_in_the_error_or_the_output_of_a_task(ctx, monkeypatch):
    shown = []
    for line in PRINTED.splitlines():
        monkeypatch.setattr(TaskErrors, "_ask", lambda *_, line=line: line)
        for error in ("task: non-zero exit (1)", f"starting container failed: exec: {line}"):
            shown.append(TaskErrors(ctx).explain({"web": [task(error, "failed")]}, NODES)["web"][0].message)
    assert "task: non-zero exit (1) (#7 0.21 ${CACHE})" in shown
    assert not leaks("\n".join(shown))


def test_no_message_log_report_or_comment_has_a_secret(ctx, tmp_path, log, capsys):
    assert len(leaks(PRINTED)) == 17
    read_stacks(ctx)
    Session().progress(PRINTED)
    Session().warn(PRINTED)
    for line in PRINTED.splitlines():
        with logged("ssh", "n1", line):
            pass
    updates = UpdateLog()
    with updates.operation(tmp_path / "updates", "urn", "n1", "update"):
        updates.progress("urn", PRINTED)
    with serve(Github()) as github:
        write(github, text(more=PRINTED))
    fleet = fleet_of_size(tmp_path, 12)
    status = status_of(fleet)
    hosts = {name: replace(host, swarm=Check(PRINTED, False)) for name, host in status.hosts.items()}
    outputs = {
        "messages": capsys.readouterr().err,
        "debug log": log.read_text(),
        "update log": next((tmp_path / "updates").iterdir()).read_text(),
        "pull request": "".join(github.texts()),
        "report": render_page(page_of(fleet, replace(status, hosts=hosts), (), {}, NOW)),
    }
    assert {name: leaks(output) for name, output in outputs.items()} == {name: set() for name in outputs}
    assert all("${CACHE}" in output for output in outputs.values())


def test_no_notification_has_a_secret(world, watch):
    world.deploy("cache", replicas=1)
    world.end_task("failed", PRINTED)
    world.write("docker/volumes/data/.backup/error", PRINTED)
    lines = watch()
    assert len(lines) == 2
    assert not leaks("\n".join(lines))


def test_no_image_gets_a_secret(ctx):
    (build,) = (build for source in read_stacks(ctx) for build in source.builds)
    build.recipe.context.copy_to(ctx.folder / "context")
    files = [file for file in (ctx.folder / "context").rglob("*") if file.is_file()]
    assert files
    assert not leaks("\n".join(file.read_text() for file in files))
