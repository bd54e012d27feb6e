"""The certificates of a manager that becomes a worker."""

import pytest

from metalswarm.compose.syntax.names import PROXY_DIRECTORY
from metalswarm.features.https.files import SETTINGS
from metalswarm.features.service import enter_service, finish_demotion
from metalswarm.runtime.provider.process import process
from tests.unit.features import machine as machines
from tests.unit.small_fleet import OWNER

CERTIFICATES, ROLE = f"{PROXY_DIRECTORY}/certificates.yml", "/run/role"
ENGINE = f'systemctl() {{ :; }}\ndocker() {{ [ "$1" != info ] || cat {ROLE}; }}\n'


def managed_by(host):
    https = {"email": "ops@example.net", "server": "https://acme.test/"}
    return {"clusters": {"blue": {"managers": [host], "https": https}}}


@pytest.fixture(autouse=True)
def serving(stack, machine, monkeypatch):
    stack.up(managed_by("n2"))
    machine.write(CERTIFICATES, "keys")
    machine.write(ROLE, "active true")
    monkeypatch.setattr(machines, "_PROGRAMS", machines._PROGRAMS + ENGINE)


def test_a_proxy_keeps_its_certificates_until_its_host_is_a_worker(stack, machine):
    stack.up(managed_by("n1"))
    assert not machine.read(SETTINGS)
    ctx = process.ctx(OWNER)
    for role in ("active true", "locked false", "active false"):
        assert machine.read(CERTIFICATES)
        machine.write(ROLE, role)
        enter_service(ctx, ctx.access("n2"), "blue")
    assert not machine.read(CERTIFICATES)


def test_a_host_that_was_demoted_by_hand_loses_them_at_once(stack, machine):
    machine.write(ROLE, "active false")
    stack.up(managed_by("n1"))
    assert not machine.read(CERTIFICATES)


def test_a_destroy_deletes_them(stack, machine):
    stack.destroy()
    assert not machine.read(CERTIFICATES)


def test_a_manager_that_moves_to_another_pool_keeps_them_until_it_has_left(stack, machine):
    stack.up(managed_by("n1") | {"pools": {"core": {"hosts": ["n1"]}, "engines": {"hosts": ["n2", "n3"]}}})
    assert machine.read(CERTIFICATES)
    ctx = process.ctx(OWNER)
    finish_demotion(ctx, ctx.access("n2"), "blue")
    assert not machine.read(CERTIFICATES)
