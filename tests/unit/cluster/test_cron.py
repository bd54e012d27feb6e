"""Due times of cron expressions."""

from datetime import datetime
from itertools import islice

import pytest

from metalswarm.cluster.cron import Cron

BERLIN = "CRON_TZ=Europe/Berlin"


@pytest.mark.parametrize(
    ("schedule", "after", "expected"),
    [
        ("0 3 * * *", "2026-01-01T03:00Z", ["2026-01-02 03:00 UTC", "2026-01-03 03:00 UTC"]),
        ("5,10-50/25 * * * *", "2026-01-01T00:06Z", ["00:10", "00:35", "01:05"]),
        ("50/5 * * * *", "2026-01-01T00:00Z", ["00:50", "00:55", "01:50"]),
        ("@weekly", "2026-01-01T00:00Z", ["2026-01-04 00:00", "2026-01-11 00:00"]),
        ("0 0 * * 7", "2026-01-01T00:00Z", ["2026-01-04"]),
        ("0 0 * FEB sat-sun", "2026-01-01T00:00Z", ["2026-02-01", "2026-02-07", "2026-02-08"]),
        ("0 0 29 2 *", "2026-01-01T00:00Z", ["2028-02-29", "2032-02-29"]),
        pytest.param("0 0 13 * fri", "2026-01-08T00:00Z", ["01-09", "01-13", "01-16"], id="either day"),
        pytest.param("0 0 */2 * fri", "2026-01-01T00:00Z", ["01-09", "01-23"], id="both days after a star"),
        ("CRON_TZ=Asia/Tokyo @daily", "2026-01-01T15:00Z", ["2026-01-03 00:00 JST"]),
        pytest.param(f"{BERLIN} 30 2 * * *", "2026-03-28T12:00Z", ["29 03:00 CEST", "30 02:30"], id="skipped time"),
        pytest.param(f"{BERLIN} 0 2,3 * * *", "2026-03-28T12:00Z", ["29 03:00", "30 02:00"], id="merged times"),
        pytest.param(f"{BERLIN} 30 2 * * *", "2026-10-24T12:00Z", ["25 02:30 CEST", "26 02:30"], id="repeated time"),
        (f"{BERLIN} 30 * * * *", "2026-10-25T00:00Z", ["02:30 CEST", "02:30 CET", "03:30 CET"]),
        (f"{BERLIN} 30 * * * *", "2026-03-29T00:00Z", ["01:30 CET", "03:30 CEST"]),
    ],
)
def test_due_times(schedule, after, expected):
    cron = Cron.parse(schedule)
    times = islice(cron.times_after(int(datetime.fromisoformat(after).timestamp())), len(expected))
    for part, due in zip(expected, times, strict=True):
        assert part in cron.spell(due)


@pytest.mark.parametrize(
    ("schedule", "problem"),
    [
        ("", "0 instead of 5 fields"),
        ("@reboot", "1 instead of 5"),
        ("0 0 3 * * *", "6 instead of 5"),
        ("0 24 * * *", "hour outside 0 to 23"),
        ("0 0 L * *", "day of the month outside 1 to 31"),
        ("*/0 * * * *", "step outside"),
        ("*/90 * * * *", "step outside 1 to 60"),
        ("0 22-2 * * *", "backward range"),
        ("0, * * * *", "unreadable minute"),
        ("0 0 30 2 *", "does not exist"),
        ("CRON_TZ=Europe @daily", "unknown time zone"),
        ("CRON_TZ=../passwd @daily", "unknown time zone"),
    ],
)
def test_bad_schedules(schedule, problem):
    with pytest.raises(ValueError, match=problem):
        Cron.parse(schedule)
