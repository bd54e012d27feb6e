from contextlib import nullcontext

import pytest

from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.machine.plan import DeleteReason
from metalswarm.runtime.command import cli_process
from metalswarm.runtime.provider.process import process
from tests.unit.small_fleet import OWNER, document, write_inventory


@pytest.fixture
def fresh(monkeypatch, tmp_path, told):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(process, "_ctx", None)
    monkeypatch.setattr(process, "_asked", set())
    monkeypatch.setattr(process, "_config", {})
    monkeypatch.setattr(process, "_pins", {})
    return told


def test_configuration_is_taken_once_and_nothing_is_read_for_it(fresh) -> None:
    process.configure({"metalswarm:fleet": "no json at all"})
    process.configure({"metalswarm:fleet": "{}"})
    with pytest.raises(ValueError, match="Expecting value"):
        process.ctx(OWNER)


def test_a_missing_fleet_is_named(fresh) -> None:
    process.configure({"metalswarm:seed": "x"})
    with pytest.raises(SettingsError, match="metalswarm:fleet: has no hosts"):
        process.ctx(OWNER)


def test_refused_settings_are_told_by_every_act(fresh, tmp_path) -> None:
    write_inventory(tmp_path)
    process.configure({"metalswarm:fleet": '{"inventory": ["inventory.yaml"], "pool": {}}'})
    for _ in range(2):
        with pytest.raises(SettingsError, match="pool"):
            process.ctx(OWNER)


def test_one_site_for_the_whole_process_with_its_cancel(fleet) -> None:
    ctx = process.ctx(OWNER)
    assert process.ctx(OWNER) is ctx
    assert ctx.run.cancel is process.session.cancel_event()
    assert ctx.fleet == fleet


def test_the_stock_server_is_missed_aloud_and_once(monkeypatch, fresh, capsys) -> None:
    monkeypatch.setattr(process.session, "_teller", None)
    monkeypatch.setattr(process.session, "_warner", None)
    process.configure({"a": "b"})
    process.configure({"a": "b"})
    assert capsys.readouterr().err.count("only 4 operations") == 1


def test_why_a_host_is_left_goes_by_what_the_program_asked_for(fresh) -> None:
    assert process.leaving("n1") is DeleteReason.DESTROYED
    process.remember("cluster", "n1")
    assert process.leaving("n1") is DeleteReason.REMOVED, "a cluster of that name is no host"
    process.remember("host", "n1")
    assert process.leaving("n1") is DeleteReason.REPLACED


def test_who_is_lost_is_the_inventorys_to_say(begin) -> None:
    begin(None, n5={"lost": True})
    assert process.is_lost(OWNER, "n5"), "in no pool, and known"
    assert not process.is_lost(OWNER, "n1")
    assert not process.is_lost(OWNER, "gone")


def test_a_peer_must_show_the_key_that_its_ready_link_pinned(begin) -> None:
    begin()
    process.learn_host_key("n1", None, current=True)
    process.learn_host_key("n1", "", current=False)
    assert process.ctx(OWNER).access("n1").host_key is None
    process.learn_host_key("n1", "ssh-ed25519 AAAA", current=False)
    assert process.ctx(OWNER).access("n1").host_key == "ssh-ed25519 AAAA"
    process.learn_host_key("n1", "ssh-ed25519 BBBB", current=True)
    process.learn_host_key("n1", "ssh-ed25519 AAAA", current=False)
    assert process.ctx(OWNER).access("n1").host_key == "ssh-ed25519 BBBB"


def test_a_destroy_that_the_settings_forbid_is_refused_and_an_up_is_not(begin) -> None:
    wanted = {**document(), "limits": {"destroy": "refuse"}}
    begin(wanted)
    with pytest.raises(PlanRefused, match=r"limits\.destroy: refuse"):
        process.refuse_destroy(OWNER)
    process.remember("host", "n1")
    process.refuse_destroy(OWNER)


def test_a_run_without_hosts_is_refused_unless_it_is_known_to_be_a_destroy(begin, monkeypatch) -> None:
    begin()
    process.refuse_destroy(OWNER)
    monkeypatch.setattr(cli_process, "find_cli", lambda: cli_process.CliProcess("pulumi", ("up", "-m", "destroy")))
    with pytest.raises(PlanRefused, match="the program has no hosts any more"):
        process.refuse_destroy(OWNER)
    monkeypatch.setattr(cli_process, "find_cli", lambda: None)
    with pytest.raises(PlanRefused, match="it is unknown whether it is `pulumi destroy`"):
        process.refuse_destroy(OWNER)


def test_a_destroy_is_refused_if_the_current_limits_cannot_be_read(begin, act, monkeypatch) -> None:
    begin()
    act("metalswarm.runtime.command.stack_config.read_config", SettingsError(["pulumi config: passphrase must be set"]))
    monkeypatch.delenv("PULUMI_RUN_PROGRAM", raising=False)
    monkeypatch.setattr(process, "_is_of_today", False)
    monkeypatch.setattr(process.session, "current_urn", lambda: "urn:pulumi:dev::shop::x::n1")
    process.load_clients()
    with pytest.raises(PlanRefused, match=r"unknown whether limits\.destroy allows") as refused:
        process.refuse_destroy(OWNER)
    assert refused.value.seen == "pulumi config: passphrase must be set"


@pytest.mark.parametrize("rule", ["allow", "refuse"])
def test_a_destroy_with_a_typed_passphrase_follows_the_current_limits(begin, monkeypatch, rule) -> None:
    def read(stack, *, secrets=True):
        if secrets:
            raise SettingsError(["pulumi config: passphrase must be set"])
        return {"metalswarm:fleet": f'{{"limits": {{"destroy": "{rule}"}}}}', "metalswarm:seed": ""}

    begin()
    monkeypatch.setattr("metalswarm.runtime.command.stack_config.read_config", read)
    monkeypatch.delenv("PULUMI_RUN_PROGRAM", raising=False)
    monkeypatch.setattr(process, "_is_of_today", False)
    monkeypatch.setattr(process.session, "current_urn", lambda: "urn:pulumi:dev::shop::x::n1")
    process.load_clients()
    with pytest.raises(PlanRefused, match="refuse forbids") if rule == "refuse" else nullcontext():
        process.refuse_destroy(OWNER)
