import pytest

from metalswarm.host.job import JobState, JobStatus, parse_job

# `systemctl show` of systemd 252.
SHOWN = """ExecMainStatus={status}
Description=metalswarm hook-ntp 0123456789ab
InvocationID=6bd0
LoadState=loaded
ActiveState={active}
SubState={sub}
Result={result}
"""


@pytest.mark.parametrize(
    ("active", "sub", "result", "status", "state"),
    [("active", "running", "success", 0, JobState.RUNNING), ("active", "exited", "success", 0, JobState.PASSED),
     ("activating", "start", "success", 0, JobState.RUNNING),
     ("deactivating", "stop-sigterm", "success", 0, JobState.RUNNING),
     ("failed", "failed", "exit-code", 7, JobState.FAILED), ("failed", "failed", "timeout", 15, JobState.FAILED)],
)  # fmt: skip
def test_a_unit_is_read(active: str, sub: str, result: str, status: int, state: JobState) -> None:
    text = SHOWN.format(active=active, sub=sub, result=result, status=status)
    assert parse_job(text) == JobStatus(state, "0123456789ab", result, status, "6bd0")


@pytest.mark.parametrize(
    "text",
    ["", "LoadState=not-found\nActiveState=inactive\nDescription=metalswarm-hook-ntp.service\n",
     SHOWN.format(active="inactive", sub="dead", result="success", status=0)],
)  # fmt: skip
def test_one_that_is_gone_is_absent(text: str) -> None:
    assert parse_job(text) == JobStatus(JobState.ABSENT)
