"""Removal of a host from Consul by the other servers."""

from pathlib import Path

import pytest

from metalswarm.consul.leave import await_gone
from metalswarm.consul.spec import MemberSpec
from metalswarm.errors import ClusterError
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet


class ReachesHost:
    """A Consul server whose gossip reaches n2."""

    host = "n1"

    def get(self, path: str) -> object:
        assert path == "agent/members"
        return [{"Name": "n2", "Status": 1}]


def test_an_evicted_host_that_still_runs_must_be_switched_off(tmp_path: Path) -> None:
    spec = MemberSpec.of(small_fleet(tmp_path), "n2")
    with pytest.raises(ClusterError) as caught:
        await_gone(spec, ReachesHost(), dead=True, deadline=Run().deadline(0.2))
    assert "gossip state: alive" in str(caught.value)
    assert caught.value.next_step.startswith("switch n2 off if it still runs, and run the same command again")
    assert "`metalswarm ssh n1 'journalctl --unit=consul.service --lines=50'`" in caught.value.next_step
