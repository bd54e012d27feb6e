"""Commands require the host key that an update has pinned, although the inventory has none."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from metalswarm.commands.status import ask_host
from metalswarm.commands.status.hardware import BmcVisit
from metalswarm.consul.connect import member_api
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.pool import SshPool
from metalswarm.stored.host_records import HostKeys
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet

KEY = "ssh-ed25519 AAAA"


@pytest.fixture
def required(monkeypatch: pytest.MonkeyPatch) -> list[str | None]:
    """Give the host key that each connection requires. Every host shows another one."""
    keys: list[str | None] = []

    def connect(pool: SshPool, access: Access, **_: Any) -> None:
        keys.append(access.host_key)
        raise HostError("host key differs", fault=HostFault.HOST_KEY, host=access.host)

    monkeypatch.setattr(SshPool, "connect", connect)
    monkeypatch.setattr(ask_host, "visit_bmc", lambda ctx, bmc: BmcVisit("on"))
    return keys


@pytest.fixture
def ctx(tmp_path: Path, required: list[str | None]) -> Iterator[Context]:
    pins = HostKeys()
    pins["n1"] = KEY
    pins.unread["n2"] = HostError("its key is unknown", fault=HostFault.HOST_KEY, host="n2", next_step="log in")
    with Context.open(small_fleet(tmp_path), Credentials.from_config({}, {}), Run(), pins=pins) as opened:
        yield opened


def test_status_requires_the_pinned_key(ctx: Context, required: list[str | None]) -> None:
    ask_host.ask_host(ctx, ctx.fleet.hosts["n1"])
    assert required == [KEY]


def test_status_names_a_host_whose_key_is_unknown_and_leaves_it_alone(ctx: Context, required: list[str | None]) -> None:
    ready = ask_host.ask_host(ctx, ctx.fleet.hosts["n2"]).ready
    assert ready is not None
    assert (ready.condition, ready.next_step, required) == ("refused", "log in", [])


def test_the_first_consul_server_must_show_the_pinned_key_too(ctx: Context, required: list[str | None]) -> None:
    spec = MemberSpec.asking(ctx.fleet, "blue")
    with pytest.raises(HostError), member_api(ctx, spec, spec.host, deadline=ctx.run.deadline(1)):
        pass
    assert required == [KEY]
