"""Each operation requires the stored key of a host, even if it runs before that host's own resources."""

from dataclasses import replace

import pytest

from metalswarm.errors import ClusterError, HostError, SettingsError
from metalswarm.host.firewall import was_ready
from metalswarm.providers.docker_stacks import DockerStacksProvider
from metalswarm.runtime.command import saved_state
from metalswarm.runtime.provider.process import process
from metalswarm.ssh.pool import SshPool
from metalswarm.stored.host_records import HostRecord
from tests.unit.small_fleet import OWNER

OLD, NEW = "ssh-ed25519 OLD", "ssh-ed25519 NEW"


@pytest.fixture
def state(fleet, monkeypatch):
    """Give the keys in the state, by host."""
    keys = {}

    def export(owner):
        kind = "pulumi-python:dynamic/metalswarm:HostReady"
        resources = [{"type": kind, "outputs": {"host": host, "host_key": key}} for host, key in keys.items()]
        return {"deployment": {"resources": resources}}

    monkeypatch.setattr(saved_state, "_export", export)
    return keys


def required_key(host):
    return process.ctx(OWNER).access(host).host_key


def test_a_refresh_asks_no_manager_that_shows_another_key(fleet, state, monkeypatch):
    state.update(dict.fromkeys(fleet.hosts, OLD))
    # This stand-in for a connection has a key, and fails the test at any command.
    monkeypatch.setattr(SshPool, "connect", lambda pool, access, deadline: replace(access, host_key=NEW))
    with pytest.raises(ClusterError, match="n1: its SSH host key has changed"):
        DockerStacksProvider().refresh({"owner": OWNER, "cluster": "blue", "stacks": {}})


def test_a_key_of_this_run_replaces_the_stored_one(state):
    state["n1"] = OLD
    process.remember("host", "n1")
    assert required_key("n1") == OLD
    process.learn_host_key("n1", NEW, current=True)
    assert required_key("n1") == NEW


def test_the_system_that_a_killed_update_has_installed_is_accepted(state):
    state["n1"] = OLD
    process.records(OWNER).write("n1", HostRecord(2, host_key=NEW, former=(OLD,)))
    assert required_key("n1") == NEW


def test_an_unreadable_record_refuses_only_a_host_without_a_key_in_the_state(state):
    state["n2"] = OLD
    for host in ("n1", "n2"):
        process.records(OWNER).write(host, HostRecord(1, host_key=OLD))
    for record in process.data(OWNER).records.glob("n*"):
        record.write_text("{")
    with pytest.raises(HostError, match="record cannot be read"):
        required_key("n1")
    assert required_key("n2") == OLD


def test_a_record_from_a_destroyed_stack_does_not_shut_out_a_new_host(state):
    process.records(OWNER).write("n1", HostRecord(1, host_key=OLD))
    assert required_key("n1") == OLD
    process.remember("host", "n1")
    assert required_key("n1") is None


def test_without_the_state_the_records_count_with_one_warning(fleet, told, monkeypatch):
    monkeypatch.setattr(saved_state, "_export", lambda owner: "access denied")
    process.records(OWNER).write("n1", HostRecord(1, host_key=OLD))
    assert (required_key("n1"), required_key("n2")) == (OLD, None)
    (warning,) = told.warnings
    assert "access denied" in warning
    with pytest.raises(SettingsError):
        process.ctx(OWNER).saved_host_key("n1")


def test_a_stored_key_does_not_make_a_host_ready(fleet, state):
    state["n1"] = OLD
    assert not was_ready(process.ctx(OWNER), fleet.hosts["n1"])
    process.learn_host_key("n1", OLD, current=True)
    assert was_ready(process.ctx(OWNER), fleet.hosts["n1"])
