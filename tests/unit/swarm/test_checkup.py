"""Statements in the output of health checks, and the progress of a starting container."""

import shlex
from dataclasses import replace

import pytest

from metalswarm.cluster.statement import Statement
from metalswarm.masking import Mask
from metalswarm.model.replicas import Health
from metalswarm.swarm.health.checkup import Checkup, Usage

STARTING = Checkup("task", "shop_db", "n2", Health.STARTING)
EXEC = "metalswarm exec --host n2 shop_db"


def checkup(*outputs, mask=str, options=()):
    log = [{"End": "2026-01-01T02:10:00.123456789+01:00", "ExitCode": 1, "Output": output} for output in outputs]
    state = {"StartedAt": "2026-01-01T01:00:00.123456789Z", "Health": {"Log": log}}
    return STARTING.with_checks({"State": state}, mask, options)


def cure(text, **more):
    return checkup(f"metalswarm.condition: broken\nmetalswarm.next: {text}", **more).stated.cure


@pytest.mark.parametrize(
    "output",
    [
        "condition: Ready\nnext: /page/2\nprogress: 100\ndecision: allow",
        "  metalswarm.condition: indented, as in YAML",
        "the log says metalswarm.decision: promote",
        "metalswarm.condition:\nan empty one does not take this line",
        "metalswarm.next: a cure without a condition",
    ],
)
def test_ordinary_output_states_nothing(output):
    assert checkup(output).stated == Statement()


def test_only_the_latest_check_counts():
    found = checkup("metalswarm.decision: no primary", "metalswarm.condition: behind\r\n")
    assert (found.condition, found.seconds) == ("on n2: behind", 600)
    assert checkup("metalswarm.decision: no primary", "Health check exceeded timeout (10s)").condition == ""


def test_a_decision_wins_over_a_condition():
    found = checkup("metalswarm.decision: no primary\nmetalswarm.condition: behind")
    assert found.condition == "on n2, a person must decide: no primary"


def test_commands_run_in_the_container():
    assert cure("run `db stop`, then `db init 'a b'`") == f"run `{EXEC} db stop`, then `{EXEC} db init 'a b'`"
    assert (
        cure("`db init`", options=("--cluster", "blue")) == "`metalswarm exec --cluster blue --host n2 shop_db db init`"
    )


@pytest.mark.parametrize("command", ["db init; touch x", "db $(touch x)", "db | sh", "db > x", "db && touch x"])
def test_no_part_of_a_command_is_left_to_the_shell_of_the_workstation(command):
    line = cure(f"`{command}`").strip("`")
    assert line == shlex.join([*EXEC.split(), *command.split()])


@pytest.mark.parametrize("text", ["run `db 'init`", "run `db init", f"run `db remove /data/{'x' * 600}`"])
def test_an_incomplete_command_is_not_shown(text):
    assert cure(text) == "run (an incomplete command)"


def test_secrets_and_control_characters_are_not_shown():
    secret = "s3cr3t-" * 8
    text = f"{'a' * 280} {secret}"
    lines = [f"metalswarm.{kind}: \x9b2J\u202e`{text}`" for kind in ("condition", "next", "progress")]
    found = checkup("\n".join(lines), mask=Mask({secret: "${PASSWORD}"}))
    shown = [found.stated.condition, found.stated.cure, found.stated.progress, found.last_line]
    assert all(text.isprintable() and "s3cr3t" not in text for text in shown)
    assert "`" not in found.condition + found.last_line + found.stated.progress


def test_stated_progress_is_a_changing_text():
    same, growing = (
        checkup(*["metalswarm.progress: 1 MB"] * 2),
        checkup(*(f"metalswarm.progress: {n} MB" for n in "12")),
    )
    assert (same.is_advancing, growing.is_advancing) == (False, True)
    assert not same.has_advanced_since(same)
    assert checkup("metalswarm.progress: 7 MB").has_advanced_since(same)
    assert not checkup("metalswarm.progress: 1 MB", "Health check exceeded timeout").has_advanced_since(same)
    assert not replace(growing, health=Health.HEALTHY).has_advanced_since(same)


@pytest.mark.parametrize(
    ("received", "written", "cpu_seconds", "is_busy"),
    [(200_000, 100_000, 1, False), (10**7, 0, 0, True), (0, 10**7, 0, True), (0, 0, 15, True)],
    ids=["heartbeats", "download", "recovery", "computation"],
)
def test_a_silent_container_advances_while_it_is_busy(received, written, cpu_seconds, is_busy):
    stats = {
        "networks": {"eth0": {"rx_bytes": received, "tx_bytes": 0}},
        "blkio_stats": {"io_service_bytes_recursive": [{"op": "write", "value": written}]},
        "cpu_stats": {"cpu_usage": {"total_usage": cpu_seconds * 10**9}},
    }
    before, after = (replace(STARTING, usage=usage) for usage in (Usage(0, 0, 0), Usage.of(stats, 20)))
    assert after.has_advanced_since(before) is is_busy
