import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from metalswarm.docker.config import (
    accepts_hosts,
    daemon_json,
    ensure_swarm_port,
    foreign_keys,
    listening_drop_in,
    port_units,
    without_ours,
)
from metalswarm.docker.engine import Started, restart_reasons
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import PlanRefused
from metalswarm.host.selinux import Mode
from metalswarm.pki.authority import trusted, trusted_for_users
from metalswarm.settings.access import Access
from metalswarm.wait import Run

DEBIAN = """
[Service]
Type=notify
EnvironmentFile=-/etc/default/docker
ExecStart=/usr/sbin/dockerd -H fd:// --containerd=/run/containerd/containerd.sock $DOCKER_OPTS
ExecReload=/bin/kill -s HUP $MAINPID
"""
UPSTREAM = """
[Service]
ExecStart=/usr/bin/dockerd -H fd:// \\
  --containerd=/run/containerd/containerd.sock
"""


def test_user_keys_stay_and_ours_are_added() -> None:
    written = json.loads(daemon_json({"log-driver": "local"}, host="n1", in_swarm=True))
    assert written["log-driver"] == "local"
    assert written["tlsverify"] is True
    assert written["tlskey"].endswith("/key.pem")
    assert "hosts" not in written


@pytest.mark.parametrize("key", ["hosts", "tls", "tlsverify", "tlscacert", "tlscert", "tlskey"])
def test_nobody_opens_the_engine_by_its_configuration(key: str) -> None:
    with pytest.raises(PlanRefused, match=key):
        daemon_json({key: False}, host="n1", in_swarm=False)


@pytest.mark.parametrize("daemon", [{"live-restore": True}, {"firewall-backend": "nftables"}])
def test_what_an_engine_refuses_in_swarm_mode_is_refused_in_a_swarm_only(daemon) -> None:
    (key,) = daemon
    with pytest.raises(PlanRefused, match=key):
        daemon_json(daemon, host="n1", in_swarm=True)
    assert key in daemon_json(daemon, host="n1", in_swarm=False)


def test_nftables_works_only_in_a_swarm_that_adds_no_rules() -> None:
    nftables = {"firewall-backend": "nftables"}
    assert "nftables" in daemon_json({**nftables, "iptables": False}, host="n1", in_swarm=True)
    with pytest.raises(PlanRefused, match="firewall-backend"):
        daemon_json({**nftables, "features": {"swarm-nftables": True}}, host="n1", in_swarm=True)


def test_settings_of_others_are_named_before_they_are_lost() -> None:
    wanted = daemon_json({"log-driver": "local"}, host="n1", in_swarm=True)
    assert foreign_keys('{"data-root": "/srv", "log-driver": "local"}', None, wanted) == ["data-root"]
    assert foreign_keys('{"log-driver": "journald"}', None, wanted) == ["log-driver"]
    assert foreign_keys('{"log-driver": "local"}', None, wanted) == []
    assert foreign_keys("{", None, wanted) == ["(the file is not JSON)"]
    assert foreign_keys(None, None, wanted) == []
    # What was changed in a file of ours is drift, and is set right.
    assert foreign_keys('{"data-root": "/srv"}', wanted, wanted) == []


def test_removal_leaves_the_user_s_keys() -> None:
    written = daemon_json({"log-driver": "local"}, host="n1", in_swarm=True)
    assert json.loads(without_ours(written) or "") == {"log-driver": "local"}
    assert without_ours(daemon_json({}, host="n1", in_swarm=True)) is None
    assert without_ours("not json") == "not json"


@pytest.mark.parametrize(
    ("fragment", "command"),
    [
        (
            DEBIAN,
            "/usr/sbin/dockerd -H fd:// --containerd=/run/containerd/containerd.sock"
            " -H tcp://0.0.0.0:2376 $DOCKER_OPTS",
        ),
        (UPSTREAM, "/usr/bin/dockerd -H fd:// --containerd=/run/containerd/containerd.sock -H tcp://0.0.0.0:2376"),
        (
            "[Service]\nExecStart=/usr/bin/dockerd\n",
            "/usr/bin/dockerd -H unix:///var/run/docker.sock -H tcp://0.0.0.0:2376",
        ),
    ],
)
def test_the_packaged_command_is_extended(fragment: str, command: str) -> None:
    lines = listening_drop_in(fragment, host="n1", address="10.0.0.1").splitlines()
    assert lines[:2] == ["[Service]", "ExecStart="]
    assert " ".join(lines[2].removeprefix("ExecStart=").split()) == command


def test_a_unit_without_dockerd_is_refused() -> None:
    with pytest.raises(PlanRefused, match="dockerd"):
        listening_drop_in("[Service]\nExecStart=/usr/bin/podman system service\n", host="n1", address="10.0.0.1")


def test_an_engine_refuses_hosts_only_after_a_start_with_the_authorities_for_users() -> None:
    for_all, for_users = (bundle(bytes(32), "blue", 1) for bundle in (trusted, trusted_for_users))
    fields = {"package": "1", "configuration": "c", "unit": "u", "certificate": "c", "authority": "a"}
    released, closed = json.dumps(fields), Started(**fields)
    assert restart_reasons(released, closed) == ()
    assert not accepts_hosts(None, None), "a new engine"
    assert not accepts_hosts(closed.to_json(), for_users)
    assert accepts_hosts(released, for_all)
    assert accepts_hosts(released, for_users), "a run was killed before the restart"
    assert accepts_hosts(replace(closed, refuses_hosts=False).to_json(), for_users)
    assert accepts_hosts(closed.to_json(), for_all)
    assert accepts_hosts("{", for_users)


def test_restart_reasons() -> None:
    fields = {"package": "1", "configuration": "{}", "unit": "u", "certificate": "c", "authority": "a"}
    now = Started(**fields)
    assert restart_reasons(now.to_json(), now) == ()
    assert restart_reasons(None, now) != ()
    assert restart_reasons("{", now) != ()
    assert restart_reasons("[]", now) != ()
    for key in fields:
        assert restart_reasons(Started(**{**fields, key: "other"}).to_json(), now) == (f"{key} changed",)


def test_swarm_port_units() -> None:
    socket, service = port_units(2475, "/usr/lib/systemd/systemd-socket-proxyd", "10.0.0.1")
    assert "ListenStream=0.0.0.0:2475\n" in socket
    assert "ExecStart=/usr/lib/systemd/systemd-socket-proxyd 127.0.0.1:2376\n" in service


def test_the_engine_of_a_host_with_an_ipv6_address_listens_on_both_families() -> None:
    unit = listening_drop_in("[Service]\nExecStart=/usr/bin/dockerd\n", host="n1", address="fd00::1")
    assert unit.endswith("-H tcp://[::]:2376\n")
    socket, _ = port_units(2475, "/usr/lib/systemd/systemd-socket-proxyd", "fd00::1")
    assert "ListenStream=[::]:2475\n" in socket


def test_the_swarm_port_of_an_ipv6_host_listens_on_both_families_in_a_private_network(monkeypatch) -> None:
    written: dict[str, str] = {}
    monkeypatch.setattr("metalswarm.docker.config.ensure_units", lambda ssh, texts, **_: written.update(texts))
    monkeypatch.setattr("metalswarm.host.selinux.read_mode", lambda _: Mode.DISABLED)
    for name in ("_proxy", "_listening", "stop", "ensure_active"):
        monkeypatch.setattr(f"metalswarm.docker.config.{name}", lambda *_, **__: "")
    ssh = SimpleNamespace(access=Access("n1", "198.18.0.1", outer="2001:db8::1"))
    ensure_swarm_port(ssh, 2475, deadline=Run().deadline(30))
    assert "ListenStream=[::]:2475\n" in written["metalswarm-swarm-port.socket"]


def test_certificate_is_for_every_name_the_host_is_reached_by() -> None:
    def spec(address: str) -> EngineSpec:
        return EngineSpec(host="n1", access=Access("n1", address), authority="blue")

    assert spec("10.0.0.1").subjects() == (("n1", "localhost"), ("127.0.0.1", "10.0.0.1"))
    assert spec("fd00::1").subjects() == (("n1", "localhost"), ("127.0.0.1", "fd00::1"))
    assert spec("n1.example.net").subjects() == (("n1", "localhost", "n1.example.net"), ("127.0.0.1",))
