import pytest

from bench.failures.events import EVENTS
from bench.failures.table import Damage, Row, updated_table
from tests.engine.project import CHECKOUT


def row(pause=1.0, lost=0, commands=0):
    return Row(2.04, Damage(130.4, 45, 2), Damage(pause, lost, commands))


def test_a_new_row_replaces_its_old_row_and_keeps_the_others_in_order():
    page = updated_table("", ["gone", "cable", "reboot"], dict.fromkeys(["gone", "cable", "reboot"], row()))
    table = updated_table(page, ["power", "cable", "never run", "reboot"], {"reboot": row(3), "power": row(22.26)})
    assert table.splitlines()[2:] == [
        "| power | 2.0 s | 130 s / **45** / 2 | 22.3 s / 0 / 0 |",
        "| cable | 2.0 s | 130 s / **45** / 2 | 1.0 s / 0 / 0 |",
        "| never run | not measured | not measured | not measured |",
        "| reboot | 2.0 s | 130 s / **45** / 2 | 3.0 s / 0 / 0 |",
    ]


@pytest.mark.parametrize(
    ("event", "result", "is_met"),
    [
        ("primary", row(30), True),
        ("primary", row(30.1), False),
        ("dead-primary", row(commands=1), False),
        ("reboot", row(5.1), False),
        ("own-kernel", row(200), True),
        ("own-kernel", row(lost=1), False),
        ("no-server", row(600, lost=50), True),
    ],
)
def test_a_long_pause_or_a_lost_write_misses_the_goal(event, result, is_met):
    assert EVENTS[event].is_met_by(result) == is_met


def test_the_manual_has_a_row_for_each_event():
    page = (CHECKOUT / "docs/failures/downtime.md").read_text()
    assert [name for name, event in EVENTS.items() if f"| {event.title} |" not in page] == []
