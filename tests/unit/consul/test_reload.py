"""The reload of an agent that refuses the management token."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from metalswarm.consul import secrets
from metalswarm.consul.api import ConsulRefused
from metalswarm.wait import Run


@pytest.mark.parametrize(
    ("accessor", "verb"),
    [
        pytest.param("c8d3a796-b1de-8a8e-ba69-4ca8e8d8b189", "restart", id="its policy is cached as missing"),
        pytest.param("primary-dc-down", "reload", id="no server is reachable"),
        pytest.param("00000000-0000-0000-0000-000000000002", "reload", id="anonymous"),
    ],
)
def test_only_an_agent_that_would_refuse_it_for_ever_is_restarted(monkeypatch, accessor, verb):
    seen = f"403: Permission denied: token with AccessorID '{accessor}' lacks permission 'agent:write' on \"n2\""
    refusal = ConsulRefused("refused", status=403, seen=seen)
    api, ssh = Mock(put=Mock(side_effect=[refusal, None])), Mock()
    monkeypatch.setattr(secrets, "open_api", lambda *_: nullcontext(api))
    secrets.reload_agent(ssh, Mock(), deadline=Run().deadline(60))
    ssh.run.assert_called_once_with(["systemctl", verb, "--", "consul.service"], check=False)
