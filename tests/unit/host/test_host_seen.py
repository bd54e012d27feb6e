"""What a look at a host says of one that it cannot be sure of."""

from types import SimpleNamespace
from typing import Any

from metalswarm.errors import HostError, HostFault
from metalswarm.host.ready import observe_ready
from metalswarm.host.spec import ReadyStatus
from metalswarm.settings.access import Access
from metalswarm.wait import Run

KEY = HostError(
    "its host key does not match the pinned one",
    fault=HostFault.HOST_KEY,
    host="n1",
    tried=["ssh root@10.0.0.1:22"],
    seen="SHA256:b",
    next_step="compare it with the console",
)


def look(error: HostError) -> ReadyStatus:
    def connect(*args: Any, **how: Any) -> None:
        raise error

    ctx: Any = SimpleNamespace(ssh=SimpleNamespace(connect=connect), run=Run())
    return observe_ready(ctx, Access("n1", "10.0.0.1", 22, "root", "default", False), owner="shop/prod")


def test_another_host_key_is_told_in_one_line_with_its_next_step_apart() -> None:
    seen = look(KEY)
    assert (seen.condition, seen.report) == ("refused", None)
    assert seen.cause == "its host key does not match the pinned one (SHA256:b)"
    assert seen.next_step == "compare it with the console"
