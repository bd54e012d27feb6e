"""Answers that no standard has: each is an error of this one BMC, or passed over, and never the end of a run."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from lab.redfish.http import Reply, Request
from lab.redfish.resources import SystemSpec, documents, normal
from lab.redfish.responder import Responder
from metalswarm.bmc.interface import BootTarget
from metalswarm.bmc.pool import BmcPool
from metalswarm.bmc.redfish.auth import session_path
from metalswarm.bmc.redfish.changes import etag_of
from metalswarm.bmc.redfish.connection import _pause_of
from metalswarm.bmc.redfish.http import Answer
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.settings.spec import PowerRestore
from metalswarm.wait import Run
from tests.waiting import hurried

USER, PASSWORD = "admin", "secret-of-bmc"
SYSTEM = "/redfish/v1/Systems/1"
SESSIONS = "/redfish/v1/SessionService/Sessions"
ODD: tuple[Any, ...] = (7, "é", [1], {"a": 1}, {"@odata.id": "/é"})


@dataclass
class Odd(Responder):
    """Gives some documents, and headers of a login, as it is told to."""

    over: dict[str, Reply] = field(default_factory=dict)
    login: Mapping[str, str] = field(default_factory=dict)

    def _serve(self, request: Request, admitted: str | None) -> Reply:
        if request.method == "GET" and (odd := self.over.get(normal(request.path))):
            return odd
        return super()._serve(request, admitted)

    def _log_in(self, request: Request) -> Reply:
        reply = super()._log_in(request)
        return replace(reply, headers={**reply.headers, **self.login}, body={})


@pytest.fixture
def inspect_bmc():
    """Open a BMC and ask it several things; gives the errors of the BMC, and the lines that were told.

    `hurry` is for a BMC that keeps the client waiting until the deadline.
    """
    running = []

    def ask(*, off=False, hurry=False, **how):
        odd = Odd(USER, PASSWORD, tree=documents([SystemSpec()]), **how)
        running.append(odd)
        address = BmcAddress("n1", "127.0.0.1", odd.port, BmcProtocol.REDFISH, "rack", plain_http=True)
        lines: list[str] = []

        class Login:
            def bmc(self, profile: str) -> BmcLogin:
                return BmcLogin(USER, PASSWORD)

        pool = BmcPool(Login(), sessions=1, per_subnet=1, interval=0, timeout=60)
        run = replace(hurried(40) if hurry else Run(), progress=lines.append)
        errors: list[BmcError] = []
        with suppress(BmcError), pool.open(address, deadline=run.deadline(60)) as bmc:
            for act in (
                bmc.power,
                *([lambda: bmc.power_off(soft=0)] if off else []),
                bmc.identity,
                bmc.guid,
                lambda: bmc.set_boot_device(BootTarget.OPTICAL, once=True, efi=True),
                bmc.power_restore,
                lambda: bmc.set_power_restore(PowerRestore.ON),
            ):
                try:
                    act()
                except BmcError as error:
                    errors.append(error)
        return odd, errors, lines

    yield ask
    for odd in running:
        odd.close()


@pytest.mark.parametrize(
    "body",
    [
        b"[" * 200_000 + b"]" * 200_000,
        b'{"a":' * 200_000,
        b'{"a":' * 500 + b"1" + b"}" * 500,
        b"\xff",
        b"[]",
        b"7",
        b"",
    ],
)
def test_a_body_that_is_no_map_or_has_no_bottom_is_empty(body):
    assert Answer(200, body=body).json() == {}


def test_a_body_nested_as_any_bmc_would_is_read():
    assert Answer(200, body=b'{"a":' * 20 + b"1" + b"}" * 20).json()


@pytest.mark.parametrize(
    ("asked", "seconds"),
    [
        *[("²", 1), ("9" * 5000, 999999999), ("٣", 1), ("-1", 1), ("", 1), ("0", 1), ("3", 3), ("30", 30)],
        *[("Wed, 21 Oct", 1), ("Wed, 21 Oct 2015 07:28:40 GMT", 40), ("Wed, 21 Oct 2015 07:00:00 GMT", 1)],
        (f"Fri, 01 Jan {'9' * 20} 00:00:00 GMT", 1),
    ],
)
def test_retry_after_is_a_number_of_seconds_or_a_date_on_the_clock_of_the_bmc(asked, seconds):
    assert _pause_of(Answer(503, {"retry-after": asked, "date": "Wed, 21 Oct 2015 07:28:00 GMT"})) == seconds
    assert _pause_of(Answer(503, {"retry-after": "Wed, 21 Oct 2015 07:28:40 GMT"})) == 1


@pytest.mark.parametrize(
    ("location", "body", "path"),
    [
        ("/s/1", b"", "/s/1"),
        ("https://bmc/s/1?x=1", b"", "/s/1"),
        ("Sessions/1", b"", f"{SESSIONS}/1"),
        ("https://[", b"", ""),
        ("https://[", b'{"@odata.id": "/s/2"}', "/s/2"),
        ("https://bmc", b'{"@odata.id": "/s/2"}', "/s/2"),
        ("/s/é", b"", ""),
        ("/s/a b", b"", ""),
        ("", b'{"@odata.id": 7}', ""),
        ("", b"[", ""),
    ],
)
def test_where_a_session_is(location, body, path):
    assert session_path(Answer(201, {"location": location}, body)) == path


@pytest.mark.parametrize(
    ("location", "left"), [("Sessions/1", 1), ("https://[", 1), ("https://bmc", 1), ("é", 1), (None, 0)]
)
def test_a_session_that_cannot_be_ended_is_told_and_fails_nothing(inspect_bmc, location, left):
    odd, errors, lines = inspect_bmc(login={"Location": location} if location else {})
    assert (errors, odd.logins, odd.open_sessions) == ([], 1, left)
    assert sum("could not end the session" in line for line in lines) == (
        1 if location and "Sess" not in location else 0
    )


@pytest.mark.parametrize("token", ["é", "a\tb"])
def test_a_session_whose_token_cannot_be_sent_is_ended_and_not_used(inspect_bmc, token):
    odd, errors, lines = inspect_bmc(login={"X-Auth-Token": token})
    assert (errors, odd.logins, odd.open_sessions) == ([], 1, 0)
    assert any("invalid token" in line for line in lines)


@pytest.mark.parametrize("path", ["é", "/é", "/a b", "/a\nb", "https://other/x", "", "/\ud800"])
def test_a_path_that_cannot_be_asked_for_is_an_error_of_this_bmc(redfish, at, make_pool, path):
    responder = redfish()
    with make_pool().open(at(responder), deadline=Run().deadline(60)) as bmc:
        before = len(responder.log)
        with pytest.raises(BmcError) as caught:
            bmc._connection.request("POST", path, f"write {path}", repeatable=False)
        assert caught.value.fault is BmcFault.PROTOCOL
        assert str(caught.value).isascii()
        assert len(responder.log) == before


@pytest.mark.parametrize(
    ("headers", "body", "tag"),
    [
        ({"etag": '"1"'}, b"", '"1"'),
        ({"etag": '"é"'}, b"", ""),
        ({}, b'{"@odata.etag": "\\u20ac"}', ""),
        ({}, b'{"@odata.etag": "a\\nb"}', ""),
        ({}, b"", ""),
    ],
)
def test_an_etag_that_cannot_be_said_back_is_none(headers, body, tag):
    assert etag_of(Answer(200, headers, body)) == tag


@pytest.mark.parametrize(
    ("path", "key"),
    [
        ("/redfish/v1", "Links"),
        ("/redfish/v1", "Links/Sessions"),
        ("/redfish/v1", "Vendor"),
        (SYSTEM, "UUID"),
        (SYSTEM, "Links"),
        (SYSTEM, "@Redfish.Settings"),
        (SYSTEM, "PowerRestorePolicy@Redfish.AllowableValues"),
        (SYSTEM, "Boot"),
        (SYSTEM, "Boot/BootSourceOverrideTarget@Redfish.AllowableValues"),
        (SYSTEM, "Actions"),
        (SYSTEM, "Actions/#ComputerSystem.Reset"),
        (SYSTEM, "Actions/#ComputerSystem.Reset/target"),
        (SYSTEM, "Actions/#ComputerSystem.Reset/@Redfish.ActionInfo"),
        (SYSTEM, "Actions/#ComputerSystem.Reset/ResetType@Redfish.AllowableValues"),
    ],
)
def test_a_property_of_another_shape_is_no_more_than_an_error_of_this_bmc(inspect_bmc, path, key):
    for odd in ODD:
        document = documents([SystemSpec()])[path]
        if path == SYSTEM:
            document["PowerState"] = "On"
        *above, last = key.split("/")
        holder = document
        for name in above:
            holder = holder.setdefault(name, {})
        holder[last] = odd
        # Whatever it raises but BmcError fails the test.
        inspect_bmc(hurry=True, off="Actions" in key, over={path: Reply(200, document)})


def test_what_is_refused_in_an_odd_way_is_an_error_of_this_bmc(inspect_bmc):
    bodies: tuple[Any, ...] = ({"error": 7}, {"@Message.ExtendedInfo": 7})
    for body in bodies:
        inspect_bmc(hurry=True, over={SYSTEM: Reply(503, body, {"Retry-After": "²"})})
