"""Requests to Consul while its servers elect a leader."""

from contextlib import AbstractContextManager, nullcontext
from functools import cache
from operator import call
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import pytest

from metalswarm.cluster.rollout_state.slots import RolloutSlots
from metalswarm.consul import connect
from metalswarm.consul.api import ConsulApi, ConsulSilent
from metalswarm.consul.spec import MemberSpec
from metalswarm.wait import Deadline
from tests.unit.consul.test_answers import quick_run
from tests.unit.small_fleet import document, small_fleet

NO_LEADER = [
    (500, "No cluster leader"),
    (500, "Raft leader not found in server lookup mapping"),
    (500, "rpc error making call: No cluster leader"),
    (500, "rpc error getting client: failed to get conn: dial tcp 10.0.0.2:8300: connect: connection refused"),
    (500, "rpc error making call: node is not the leader"),
    (500, "leadership transfer in progress"),
    (429, "rate limit exceeded, try again later or against a different server"),
    (503, "rate limit exceeded for operation that can only be performed by the leader, try again later"),
]
UNSURE = [
    (500, "leadership lost while committing log"),
    (500, "rpc error making call: EOF"),
]


class Election:
    """Agent that answers `before` until `seconds` have passed."""

    def __init__(self, before: tuple[int, str], *, seconds: float) -> None:
        self.run = quick_run()
        self.asked = 0
        self._before, self._seconds = before, seconds

    def api(self, *, deadline: Deadline | None) -> ConsulApi:
        client = httpx.Client(transport=httpx.MockTransport(self._answer), base_url="https://localhost")
        return ConsulApi("n1", client, cluster="blue", deadline=deadline)

    def _answer(self, request: httpx.Request) -> httpx.Response:
        self.asked += 1
        if self.run.clock() < self._seconds:
            return httpx.Response(self._before[0], text=self._before[1])
        return httpx.Response(200, json=True)


@pytest.mark.parametrize("answer", [*NO_LEADER, *UNSURE])
def test_a_read_waits_for_the_leader(answer: tuple[int, str]) -> None:
    election = Election(answer, seconds=20)
    assert election.api(deadline=election.run.deadline(130)).get("kv/x") is True
    assert 20 <= election.run.clock() < 22


@pytest.mark.parametrize("answer", NO_LEADER)
def test_a_change_that_no_leader_has_seen_is_sent_again(answer: tuple[int, str]) -> None:
    election = Election(answer, seconds=20)
    assert election.api(deadline=election.run.deadline(130)).put("acl/token", {}) is True


@pytest.mark.parametrize("answer", UNSURE)
def test_a_change_that_may_have_been_made_is_sent_once(answer: tuple[int, str]) -> None:
    election = Election(answer, seconds=20)
    with pytest.raises(ConsulSilent) as caught:
        election.api(deadline=election.run.deadline(130)).put("acl/token", {})
    assert election.asked == 1
    assert answer[1] in str(caught.value)
    assert caught.value.next_step.startswith("run the same command again")


def test_without_a_leader_until_the_deadline_the_error_names_the_commands() -> None:
    election = Election(NO_LEADER[1], seconds=1000)
    with pytest.raises(ConsulSilent) as caught:
        election.api(deadline=election.run.deadline(130)).put("kv/x", b"")
    assert 128 <= election.run.clock() <= 130
    assert caught.value.seen == "500: Raft leader not found in server lookup mapping"
    assert "`pulumi up --refresh`" in caught.value.next_step
    assert "`metalswarm recover blue`" in caught.value.next_step


def test_a_single_look_does_not_wait() -> None:
    election = Election(NO_LEADER[0], seconds=20)
    with pytest.raises(ConsulSilent):
        election.api(deadline=None).get("kv/x")
    assert election.asked == 1


def test_a_server_that_lost_sight_of_the_leader_is_passed_over(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def answer(request: httpx.Request) -> httpx.Response:
        if request.url.path == "/v1/status/leader":
            return httpx.Response(200, json="10.0.0.3:8300")
        status, text = NO_LEADER[1] if request.url.host == "n1" else (404, "")
        return httpx.Response(status, text=text)

    def member_api(
        ctx: object, spec: MemberSpec, host: str, *, deadline: Deadline, explained: bool
    ) -> AbstractContextManager[ConsulApi]:
        asked.append(host)
        client = httpx.Client(transport=httpx.MockTransport(answer), base_url=f"https://{host}")
        return nullcontext(ConsulApi(host, client))

    asked: list[str] = []
    monkeypatch.setattr(connect, "member_api", member_api)
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n5"]
    ctx: Any = SimpleNamespace(fleet=small_fleet(tmp_path, wanted), slots=RolloutSlots(), shared=cache(call))
    spec = MemberSpec.asking(ctx.fleet, "blue")
    for _ in range(2):
        assert connect.find_leader(ctx, spec, deadline=quick_run().deadline(30)) == "n2"
    assert asked == ["n1", "n2", "n2"], "the next search begins with the server that has answered"
