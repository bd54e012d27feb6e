"""The debug log of a command that talks to BMCs."""

import base64
import logging
import re
import threading

import pytest

from metalswarm.cli.main import main
from metalswarm.logs import debug_log
from tests.bmc import test_hardware
from tests.bmc.ipmi.conftest import PASSWORD, USER

project = test_hardware.project


@pytest.mark.parametrize(
    ("project", "call"),
    [("ipmi", r"ipmi \S+ s, code 0x00"), ("redfish", r"redfish \S+ s, status 200: GET /redfish/v1/Systems")],
    indirect=["project"],
    ids=["ipmi", "redfish"],
)
def test_a_command_logs_its_requests_without_the_password(project, call, tmp_path, monkeypatch):
    monkeypatch.setenv("METALSWARM_LOG", "debug")
    monkeypatch.setattr(debug_log, "_logger", logging.Logger("test"))
    monkeypatch.setattr(debug_log, "_has_secret_settings", threading.Event())
    monkeypatch.setattr("metalswarm.cli.main.prepare_streams", lambda _: None)
    monkeypatch.setattr("sys.argv", ["metalswarm", "status"])
    with pytest.raises(SystemExit):
        main()
    debug_log._logger.handlers[0].close()
    log = (tmp_path / ".metalswarm/debug.log").read_text()
    assert re.search(call, log), log
    assert PASSWORD not in log
    assert base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode() not in log
