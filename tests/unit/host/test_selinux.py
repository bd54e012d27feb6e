"""The rules of SELinux's policy. No lab host can have SELinux, so its files and `setsebool` are imitated."""

import re
from pathlib import Path

import pytest

import metalswarm
from metalswarm.docker import config
from metalswarm.errors import HostError
from metalswarm.features.floating import files as floating
from metalswarm.host import selinux
from metalswarm.wait import Run
from tests.unit.host.replay import Replay

BIND, CONNECT = "systemd_socket_proxyd_bind_any", "systemd_socket_proxyd_connect_any"


@pytest.fixture
def host(tmp_path, monkeypatch):
    monkeypatch.setattr(selinux, "_FILES", str(tmp_path))
    (tmp_path / "booleans").mkdir()
    (tmp_path / "booleans" / BIND).write_text("1 1")
    (tmp_path / "booleans" / CONNECT).write_text("0 0")
    host = Replay(tmp_path)
    host.program("setsebool", f'#!/bin/sh\necho "$@" >>{tmp_path}/set\n')
    return host


@pytest.fixture
def units(monkeypatch):
    written = {}
    monkeypatch.setattr(config, "ensure_units", lambda ssh, texts, **_: written.update(texts))
    for name in ("_proxy", "_listening", "stop", "ensure_active"):
        monkeypatch.setattr(config, name, lambda *_, **__: "")
    return written


def open_port(host):
    config.ensure_swarm_port(host.ssh, 2475, deadline=Run().deadline(30))


@pytest.mark.parametrize("enforce", ["0", "1"])
def test_the_proxy_of_a_manager_gets_its_booleans_and_its_domain(host, units, enforce):
    (host.folder / "enforce").write_text(enforce)
    open_port(host)
    assert (host.folder / "set").read_text() == f"-P {CONNECT}=on\n"
    assert units["metalswarm-swarm-port.service"].endswith(":2376\nUser=nobody\n")


def test_a_host_without_selinux_keeps_its_unit(host, units):
    open_port(host)
    assert not (host.folder / "set").exists()
    assert units["metalswarm-swarm-port.service"].endswith(":2376\nDynamicUser=yes\nNoNewPrivileges=yes\n")


def test_a_boolean_that_cannot_be_set_stops_the_update_with_its_cure(host, units):
    (host.folder / "enforce").write_text("1")
    host.program("setsebool", "#!/bin/sh\nexit 127\n")
    with pytest.raises(HostError, match=f"setsebool -P {CONNECT}=on"):
        open_port(host)
    assert not units


def test_keepalived_uses_only_the_paths_of_its_policy():
    (arguments,) = re.findall(r"^ExecStart=\S+(.*)", floating.SERVICE, re.MULTILINE)
    assert set(re.findall(r" (/\S+)/", arguments)) == {"/run/keepalived-metalswarm"}
    assert 'script "$check"' in floating.SCRIPT.text
    assert "\ncheck=/usr/libexec/keepalived/" in floating.SCRIPT.text


def test_no_unit_is_an_init_script_and_nothing_switches_selinux_off():
    forbidden = re.compile(r"Exec[A-Z]\w+=[-+]?(\S*/)?((ba)?sh |\{[\w.]*SCRIPT)|setenforce|SELINUX=")
    sources = [path for path in Path(metalswarm.__file__).parent.rglob("*") if path.suffix in (".py", ".sh")]
    assert [str(path) for path in sources if forbidden.search(path.read_text())] == []
