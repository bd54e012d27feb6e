"""Notifications at a real ntfy server, in a network namespace."""

import json
import os
import subprocess

import httpx
import pytest

from metalswarm.features.notify.alerts import Alerts, Fault
from metalswarm.features.notify.webhook import LINES_PER_POST, Undelivered, post
from tests.acme import listens, running
from tests.unit.features.https.proxies import own_network
from tests.waiting import wait_for
from tools.ntfy import ntfy

pytestmark = [pytest.mark.root, pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]
COVERS = ("metalswarm/features/notify",)

TOPIC = "http://ops:p%40ss@127.0.0.1/blue"


@pytest.fixture(scope="module", autouse=True)
def server(tmp_path_factory):
    program, folder = ntfy(), tmp_path_factory.mktemp("ntfy")
    settings = {"NTFY_AUTH_FILE": f"{folder}/users.db", "NTFY_AUTH_DEFAULT_ACCESS": "deny-all"}
    with own_network(), running(folder / "log", program, "serve", **settings), pytest.MonkeyPatch.context() as patch:
        patch.setenv("no_proxy", "*")
        wait_for("ntfy listens", lambda: listens("127.0.0.1", 80))
        add_user = [program, "user", "add", "--role=admin", "ops"]
        subprocess.run(add_user, env=settings | {"NTFY_PASSWORD": "p@ss"}, check=True)
        yield


def latest_message():
    answer = httpx.get(f"{TOPIC}/json?poll=1", trust_env=False, timeout=60).raise_for_status()
    return json.loads(answer.text.splitlines()[-1])["message"]


def test_a_subscriber_gets_the_lines_as_they_are():
    lines = ["blue: node n2 is down", 'blue: job shop_report: <a> & "{{.text}}" failed in Köln']
    post(TOPIC, lines)
    assert latest_message().splitlines() == lines


@pytest.mark.parametrize("character", ["a", "&", "ü"])
def test_the_longest_message_arrives_whole(character):
    faults = {str(number): Fault(character * 5000) for number in range(LINES_PER_POST)}
    lines = [f"{'c' * 63}: {line}" for line in Alerts().after(faults, 0).unsent]
    post(TOPIC, lines)
    assert latest_message().splitlines() == lines


def test_a_wrong_password_is_noticed():
    with pytest.raises(Undelivered, match="HTTP status 401"):
        post(TOPIC.replace("p%40ss", "wrong"), ["blue: node n2 is down"])
