"""No step of an update trusts whoever answers at a host's address."""

import pytest

from tests.simulator.connections import Ssh
from tests.simulator.hosts import Host
from tests.simulator.steps import Operator, started


@pytest.mark.parametrize("key", ["ssh-ed25519 other", "ssh-rsa other"])
@pytest.mark.parametrize("steps", ["image a; up", "workstation; remove @a; up", "workstation; up refresh"])
def test_nothing_is_sent_to_a_manager_with_another_key(steps, key, monkeypatch):
    simulation, real_key, is_open, asked = started("large"), Host.key.fget, Ssh.is_open.fget, set()
    monkeypatch.setattr(Host, "key", property(lambda host: key if host.name == "n1" else real_key(host)))
    monkeypatch.setattr(Ssh, "is_open", property(lambda ssh: asked.add(ssh.host.name) or is_open(ssh)))
    with simulation.running():
        operator = Operator(simulation)
        for step in steps.split("; "):
            operator.do(step)
    assert "n2" in asked
    assert "n1" not in asked
