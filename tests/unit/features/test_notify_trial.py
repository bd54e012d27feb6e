"""The test message for a new webhook, from a host's real Python to a real receiver."""

import json
from dataclasses import replace

import pytest

from metalswarm.errors import MetalError
from metalswarm.features.notify.spec import NotifySpec
from metalswarm.features.notify.tick import SETTINGS
from metalswarm.features.notify.trial import try_webhook
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.server.unfinished import Unfinished
from tests.unit.features.machine import Machine
from tests.unit.features.test_notify import webhook as webhook
from tests.unit.small_fleet import OWNER
from tests.webhook import Webhook

SPEC = NotifySpec("ops", cluster="blue", manager=True)


@pytest.fixture(autouse=True)
def posting(request, webhook, monkeypatch):
    monkeypatch.setattr(Machine, "posts_messages", True)
    monkeypatch.setenv("no_proxy", "*")
    request.getfixturevalue("stack")
    monkeypatch.setattr("metalswarm.settings.secrets.credentials.Credentials.secret", lambda *_: webhook.url)


def try_on(machine, spec=SPEC):
    ctx = replace(process.ctx(OWNER), saved_host_key=lambda host: "ssh-ed25519 AAAA")
    return try_webhook(ctx, machine.connect(ctx.access("n2")), spec)


def test_each_new_url_gets_one_message_from_a_manager(machine, webhook):
    assert try_on(machine, replace(SPEC, manager=False)) == webhook.lines == []
    assert try_on(machine) == try_on(machine) == []
    assert webhook.lines == ["blue: test message from n2; the faults of this cluster will be posted here"]
    webhook.url += "/slack"
    try_on(machine)
    assert len(webhook.lines) == 2


def test_a_new_url_that_refuses_is_an_error_each_time(machine, webhook):
    webhook.status = 400
    for _ in range(2):
        with pytest.raises(MetalError, match=r"(?s)last seen: HTTP status 400.*Discord must end with /slack") as error:
            try_on(machine)
    assert Webhook.TOKEN not in str(error.value)


@pytest.mark.parametrize("user", ["n2", "n1"])
def test_a_url_that_a_manager_already_uses_gives_only_a_warning(machine, webhook, monkeypatch, tmp_path, user):
    other = Machine(tmp_path / "n1")
    monkeypatch.setattr("metalswarm.features.notify.trial.connect_quietly", lambda ctx, host: {"n1": other}[host])
    {"n1": other, "n2": machine}[user].write(SETTINGS, json.dumps({"webhook": webhook.url, "heartbeat": ""}))
    webhook.status = 503
    (warning,) = try_on(machine)
    assert warning.startswith("the webhook in secret ops has not accepted a test message")


def test_an_update_announces_the_message_and_installs_no_url_that_refuses_it(stack, machine, webhook):
    edit = {"clusters": {"blue": {"managers": ["n2"], "notify": "ops"}}}
    webhook.status = 404
    with pytest.raises(Unfinished) as failure:
        stack.up(edit)
    assert "has not accepted a test message" in str(failure.value.cause)
    assert not machine.read(SETTINGS)
    webhook.status = 200
    stack.up(edit)
    assert any("a test message" in line for line in stack.lines)
    assert len(webhook.lines) == 1
