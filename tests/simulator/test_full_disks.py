"""A rolling change of the managers while the Consul server of one has a full disk."""

from metalswarm.consul import full_disks
from tests.simulator import connections, test_guards

start = test_guards.start


def test_the_other_managers_fail_early_and_name_the_disk(start, monkeypatch):
    user, autopilot = start("large"), connections.Consul.autopilot

    def without_n3(api):
        servers = autopilot(api)["Servers"]
        return {"Servers": [server | {"Healthy": server["Name"] != "n3" and server["Healthy"]} for server in servers]}

    monkeypatch.setattr(connections.Consul, "autopilot", without_n3)
    monkeypatch.setattr(full_disks, "_full_mount", lambda ssh: "/" if ssh.access.host == "n3" else "")
    began = user.world.clock.now
    assert "n3: no free space on /" in user.fails("daemon; up")
    assert user.world.clock.now - began < 1800
