"""What of the SDK's work is left out, and that it comes back when asked for."""

from __future__ import annotations

import gc
import runpy
from collections.abc import Iterator

import pulumi
import pytest
from pulumi.dynamic import dynamic
from pulumi.runtime import resource as registration
from pulumi.runtime import rpc

from metalswarm.providers.power import PowerProvider
from metalswarm.runtime.program.sdk import VARIABLE, trim


@pytest.fixture(autouse=True)
def as_before(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Whatever is replaced is put back."""
    monkeypatch.setattr(pulumi.log, "debug", pulumi.log.debug)
    monkeypatch.setattr(registration, "_get_stack_trace", registration._get_stack_trace)
    monkeypatch.setattr(dynamic, "serialize_provider", dynamic.serialize_provider)
    collects = gc.get_threshold()
    yield
    gc.set_threshold(*collects)


def test_debug_lines_and_places_in_the_program_are_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []
    monkeypatch.setattr(pulumi.log, "_log", lambda engine, severity, msg, *rest: told.append(msg))
    monkeypatch.setattr(pulumi.log, "get_engine", object)
    trim({})
    exec('log.debug("beginning rpc register resource", None)', dict(vars(registration)))
    pulumi.log.debug("a line of the user's program")
    pulumi.log.info("a host joins")
    assert told == ["a line of the user's program", "a host joins"]
    trace = registration._get_stack_trace()
    assert not trace.frames
    assert registration._get_source_position(trace) is None


def test_who_asks_gets_both() -> None:
    before = (pulumi.log.debug, registration._get_stack_trace)
    trim({VARIABLE: "true"})
    assert (pulumi.log.debug, registration._get_stack_trace) == before


def test_a_version_of_the_sdk_without_a_private_function_works_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(registration, "_get_stack_trace")
    trim({})
    assert not hasattr(registration, "_get_stack_trace")


def test_the_reference_to_a_provider_is_made_once_for_all_hosts(monkeypatch: pytest.MonkeyPatch) -> None:
    made: list[object] = []
    monkeypatch.setattr(dynamic, "serialize_provider", lambda provider: str(made.append(provider)))
    trim({})
    for _ in range(3):
        dynamic.serialize_provider(PowerProvider())
    assert len(made) == 1
    dynamic.serialize_provider(dynamic.ResourceProvider())
    dynamic.serialize_provider(dynamic.ResourceProvider())
    assert len(made) == 3, "others may have attributes"


@pytest.mark.parametrize("name", ["transfer_properties", "resolve_outputs", "serialize_property"])
def test_a_function_is_replaced_only_if_it_has_the_expected_parameters(monkeypatch, name: str) -> None:
    known = runpy.run_path(rpc.__file__, run_name="pulumi.runtime.copy_of_rpc")[name]
    monkeypatch.setattr(rpc, name, known)
    trim({})
    assert getattr(rpc, name) is not known

    def changed(context, res, props):
        raise AssertionError

    monkeypatch.setattr(rpc, name, changed)
    trim({})
    assert getattr(rpc, name) is changed
