"""The SDK's debug lines are left out, unless the user asks for them."""

import pulumi
import pytest
from pulumi.runtime import resource as registration

from metalswarm.runtime.program.sdk import VARIABLE, trim


@pytest.mark.parametrize(("environment", "sdk_lines"), [({}, []), ({VARIABLE: "true"}, ["beginning rpc"])])
def test_only_the_debug_lines_of_the_sdk_are_left_out(monkeypatch, environment, sdk_lines):
    told = []
    monkeypatch.setattr(pulumi.log, "debug", pulumi.debug)
    monkeypatch.setattr(pulumi.log, "_log", lambda engine, severity, msg, *rest: told.append(msg))
    monkeypatch.setattr(pulumi.log, "get_engine", object)
    trim(environment)
    exec('log.debug("beginning rpc", None)', dict(vars(registration)))
    pulumi.log.debug("a line of the user's program")
    pulumi.log.info("a host joins")
    assert told == [*sdk_lines, "a line of the user's program", "a host joins"]


def test_a_second_program_in_one_process_changes_nothing_more(monkeypatch):
    monkeypatch.setattr(pulumi.log, "debug", pulumi.debug)
    trim({})
    once = pulumi.log.debug
    trim({})
    assert pulumi.log.debug is once
