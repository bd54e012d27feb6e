"""A separate SSH address in the inventory, in stored resources and in messages."""

import socket

import asyncssh
import pytest

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.errors import HostError, HostFault, SettingsError
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.boot_device import machine_spec
from metalswarm.providers.properties import pinned_access
from metalswarm.runtime.provider.process import process
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.validate import claimed_twice
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet

OLD = {"ssh": {"address": "old.example.net", "port": 2201}}
NEW = {"ssh": {"address": "new.example.net", "port": 2202}}


def test_a_host_without_one_keeps_its_inputs(fleet):
    assert host_inputs(MachineSpec, fleet, "n1")["access"] == {"host": "n1", "address": "10.0.0.1"}


@pytest.mark.parametrize(
    ("stored", "now", "replaced", "used"),
    [
        ({}, NEW, False, ("new.example.net", 2202)),
        (OLD, NEW, False, ("new.example.net", 2202)),
        (OLD, {}, False, ("10.0.0.1", 22)),
        (OLD, NEW, True, ("old.example.net", 2201)),
        (OLD, {**NEW, "address": "10.0.0.9"}, False, ("old.example.net", 2201)),
    ],
)
def test_a_deletion_uses_the_current_ssh_address_of_the_same_server(begin, stored, now, replaced, used):
    props = host_inputs(MachineSpec, begin(n1=stored), "n1")
    begin(n1=now)
    if replaced:
        process.note_replaced("n1")
    for access in (pinned_access(props), machine_spec(props).access):
        assert (access.login_address, access.port) == used


def test_hosts_share_an_ssh_address_only_with_different_ports(tmp_path):
    small_fleet(tmp_path, n1=OLD, n2={"ssh": {**OLD["ssh"], "port": 2202}})
    with pytest.raises(SettingsError, match=r"hosts.n2.ssh.address = old.example.net: is also used by n1"):
        small_fleet(tmp_path, n1=OLD, n2=OLD)


def test_two_stacks_may_use_the_same_private_addresses(tmp_path):
    def rented(site):
        hosts = {f"n{i}": {"bmc": f"bmc{i}.{site}", "ssh": {"address": f"n{i}.{site}"}} for i in range(1, 5)}
        return small_fleet(tmp_path, **hosts)

    assert not claimed_twice({"a": rented("example.net"), "b": rented("example.org")})
    assert "the same SSH address" in claimed_twice({"a": rented("example.net"), "b": rented("example.net")})[0]


def test_a_name_that_does_not_resolve_is_no_sign_of_a_dead_host(tmp_path, monkeypatch):
    def unknown(*_, **__):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)
    key = asyncssh.generate_private_key("ssh-ed25519").export_private_key().decode()
    credentials = Credentials.from_config({"metalswarm:ssh-default": key}, {})
    with SshPool(credentials) as pool, pytest.raises(HostError, match=r"DNS record of old\.example\.net") as caught:
        pool.connect(small_fleet(tmp_path, n1=OLD).hosts["n1"].access, deadline=Run().deadline(2))
    assert caught.value.fault is HostFault.SETUP
