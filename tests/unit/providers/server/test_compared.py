"""Answers to Check and Diff: the same as those of the SDK's server."""

from __future__ import annotations

from typing import Any

import pytest
from google.protobuf.struct_pb2 import Struct
from pulumi.dynamic import CheckFailure, CheckResult, DiffResult
from pulumi.output import Unknown
from pulumi.runtime import rpc
from pulumi.runtime.proto import provider_pb2

from metalswarm.providers.resource import HostResource
from metalswarm.runtime.server.compared import answer_compared

INPUTS = {
    "__provider": "ours",
    "owner": "shop/dev",
    "host": "n1",
    "power": "on",
    "parent_id": rpc.UNKNOWN,
    "generation": 2,
    "evict": False,
    "os": ["debian-13", {"any": None}],
    "daemon": {"mtu": 1400, "dns": None, "log-opts": {}},
    "bmc": None,
}


class Provider(HostResource):
    """Notes what it is asked."""

    asked: list[dict[str, Any]]

    def validate(self, olds: dict[str, Any], news: dict[str, Any]) -> list[CheckFailure]:
        return [CheckFailure("power", "is off")] if news["power"] != olds["power"] else []

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        self.asked = [olds, news]
        return DiffResult(changes=olds != news, replaces=["parent_id"], stables=[], delete_before_replace=True)


class Changing(HostResource):
    """Returns other inputs than it gets."""

    def check(self, olds: dict[str, Any], news: dict[str, Any]) -> CheckResult:
        raise AssertionError("the SDK asks it")


def properties(**changes: Any) -> Struct:
    made = Struct()
    made.update({**INPUTS, **changes})
    return made


def ask(method: str, request: Any, provider: Any) -> Any:
    handle = answer_compared(f"/pulumirpc.ResourceProvider/{method}", lambda *_: "the SDK", {"ours": provider})
    return handle(request, None)


def shown(props: Any) -> str:
    """Return properties as text, because two unknown values are never equal."""
    return str({name: "?" if isinstance(value, Unknown) else value for name, value in sorted(props.items())})


def test_a_provider_gets_the_values_that_the_sdk_would_give_it() -> None:
    provider, olds, news = Provider(), properties(generation=1), properties()
    answer = ask("Diff", provider_pb2.DiffRequest(id="n1/g2", olds=olds, news=news), provider)
    assert [*map(shown, provider.asked)] == [shown(rpc.deserialize_properties(each, True)) for each in (olds, news)]
    assert answer == provider_pb2.DiffResponse(
        changes=provider_pb2.DiffResponse.DIFF_SOME, replaces=["parent_id"], deleteBeforeReplace=True
    )


@pytest.mark.parametrize(("power", "reasons"), [("on", []), ("off", ["is off"])])
def test_the_inputs_return_as_they_came_with_the_reasons_to_refuse_them(power: str, reasons: list[str]) -> None:
    news = properties(power=power)
    answer = ask("Check", provider_pb2.CheckRequest(olds=properties(), news=news), Provider())
    assert answer.inputs == news
    assert [failure.reason for failure in answer.failures] == reasons


@pytest.mark.parametrize(
    ("method", "provider"),
    [("Check", Changing()), ("Check", None), ("Diff", object()), ("Create", Provider())],
    ids=["changes its inputs", "not loaded yet", "of another package", "other request"],
)
def test_the_sdk_answers_everything_else(method: str, provider: Any) -> None:
    assert ask(method, provider_pb2.CheckRequest(news=properties()), provider) == "the SDK"
