"""The debug log. `tests/lab/test_main_path.py` searches that of a whole cluster's life for its secrets."""

import logging
import re
import threading

import httpx
import pytest

from metalswarm.errors import InputError
from metalswarm.logs import debug_log
from metalswarm.logs.debug_log import hide_arguments, logged, start_debug_log
from metalswarm.logs.logged_http import LoggedClient


@pytest.fixture
def log(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("METALSWARM_LOG", "debug")
    monkeypatch.setattr(debug_log, "_logger", logging.Logger("test"))
    monkeypatch.setattr(debug_log, "_has_secret_settings", threading.Event())
    yield start_debug_log()
    debug_log._logger.handlers[0].close()


def test_an_api_call_is_logged_without_its_headers_query_and_bodies(log):
    transport = httpx.MockTransport(lambda request: httpx.Response(403, text="planted"))
    with LoggedClient("n1", transport=transport) as client:
        client.put("http://me:planted@localhost/v1/kv?token=planted", headers={"Token": "planted"}, content="planted")
    assert re.fullmatch(r"[\d :,-]+ \[\d+\] n1 http \d+\.\d{3} s, status 403: PUT /v1/kv\n", log.read_text())
    assert log.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize(
    "command",
    ["curl 'https://me:pl@nted@example.net/a?key=planted'", "DELETE /redfish/v1/SessionService/Sessions/planted"],
)
def test_a_failed_call_is_logged_without_private_parts(log, command):
    with pytest.raises(TimeoutError), logged("ssh", "n1", command):
        raise TimeoutError("planted")
    assert f"TimeoutError: {command[:12]}" in log.read_text()
    assert "nted" not in log.read_text()


def test_arguments_are_left_out_if_settings_are_secret(log):
    hide_arguments()
    with logged("ssh", "n1", "timedatectl set-timezone planted"):
        pass
    assert log.read_text().endswith("done: timedatectl\n")


@pytest.mark.parametrize(("variable", "value"), [("METALSWARM_LOG", "loud"), ("METALSWARM_LOG_FILE", "/dev/null/log")])
def test_bad_values_are_refused(monkeypatch, variable, value):
    monkeypatch.setenv("METALSWARM_LOG", "debug")
    monkeypatch.setenv(variable, value)
    with pytest.raises(InputError, match=f"{variable} = {value}: .*; allowed: "):
        start_debug_log()
