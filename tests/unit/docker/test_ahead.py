"""The preparation of an engine's restart, which may never follow."""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from metalswarm.docker.ahead import prepare_restart
from metalswarm.docker.config import AUTHORITIES, TLS_DIRECTORY, is_ahead
from metalswarm.docker.engine import ensure_engine
from metalswarm.docker.spec import DROP_IN, STARTED, EngineSpec
from metalswarm.host.service import UNIT_FOLDER
from metalswarm.runtime.provider.process import process
from tests.unit.features.machine import Machine
from tests.unit.providers.conftest import begin as begin
from tests.unit.providers.conftest import told as told
from tests.unit.small_fleet import OWNER

_RESULTS = {
    "DockerApi": nullcontext(),
    "_answering": "26.1",
    "_fragment": "ExecStart=/usr/sbin/dockerd",
    "_unmask": True,
    "ensure_package": "26.1",
    **dict.fromkeys(("check_tls", "ensure_active", "find_lost_rules", "read_data_folder", "record_data"), None),
    **dict.fromkeys(("refuse_cut_off", "refuse_wrong_address", "renew_runtime", "stop"), None),
}


class _WithoutRoot(Machine):
    def script(self, text, *arguments, **options):
        return super().script(f"chown() {{ :; }}\n{text}", *arguments, **options)


@pytest.fixture
def engine(begin, tmp_path, monkeypatch):
    spec, machine, ctx = EngineSpec.of(begin(), "n2"), _WithoutRoot(tmp_path / "n2"), process.ctx(OWNER)
    monkeypatch.setattr(type(ctx), "ssh", machine)
    for name, result in _RESULTS.items():
        monkeypatch.setattr(f"metalswarm.docker.engine.{name}", lambda *_, result=result, **__: result)
    monkeypatch.setattr("metalswarm.docker.engine.within_limits", lambda run, ssh, daemon: daemon)
    ensure_engine(ctx, spec)
    return ctx, spec, machine


def test_the_host_remembers_a_change_until_the_resource_has_checked_it(engine):
    ctx, spec, machine = engine
    edited, seen = replace(spec, daemon={"log-level": "warn"}), []
    for each in (replace(spec, ahead=True), replace(edited, ahead=True), replace(edited, ahead=True), edited):
        restarted = ensure_engine(ctx, each).restarted
        seen.append((bool(restarted), is_ahead(machine.read(STARTED).decode())))
    assert seen == [(False, False), (True, True), (False, True), (False, False)]


def test_the_api_of_an_ipv6_host_stays_at_its_own_address_in_a_private_network(engine):
    ctx, spec, machine = engine
    access = replace(spec.access, address="198.18.0.2", outer="2001:db8::2")
    assert ensure_engine(ctx, replace(spec, access=access)).endpoint == "tcp://[2001:db8::2]:2376"
    assert b"-H tcp://[::]:2376" in machine.read(f"{UNIT_FOLDER}/{DROP_IN}")


@pytest.mark.parametrize("edit", [{"ca": 2}, {"floating": "10.0.0.100"}])
def test_a_certificate_is_not_replaced_before_the_drain_so_that_a_revert_leaves_nothing(engine, edit):
    ctx, spec, machine = engine
    files = (f"{TLS_DIRECTORY}/cert.pem", AUTHORITIES)
    before = machine.read_all(*files)

    assert "certificate changed" in prepare_restart(ctx, replace(spec, **edit))
    assert (machine.read_all(*files), prepare_restart(ctx, spec)) == (before, "")
    ensure_engine(ctx, replace(spec, **edit))
    assert (machine.read(files[0]) == before[0], prepare_restart(ctx, replace(spec, **edit))) == (False, "")
