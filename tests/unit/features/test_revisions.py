"""The scripts of a new release reach existing hosts, and one unreadable feature does not hold up the others."""

import pytest

from metalswarm.errors import BmcError, BmcFault
from metalswarm.features.plan import REVISIONS
from metalswarm.runtime.server.unfinished import Unfinished
from tests.unit.features.machine import KEYS
from tests.unit.features.test_contract import CASES, CONFIGURABLE
from tests.unit.features.test_ssh_keys import listing


@pytest.mark.parametrize("stored", ["another revision", "no revision, like release 0.4"])
@pytest.mark.parametrize("feature", [one for one in CONFIGURABLE if one.revision], ids=lambda feature: feature.name)
def test_a_new_revision_is_announced_and_applied_once_without_a_drain(stack, machine, feature, stored):
    case = CASES[feature.name]
    configuration = case.edit(case.values[0])
    if case.at_creation:
        stack.state = {}
    stack.up(configuration)
    wanted = machine.snapshot()
    case.by_hand(machine)  # the files of the earlier release
    stack.state[feature.resource][REVISIONS][feature.name] = "earlier"
    if stored != "another revision":
        del stack.state[feature.resource][REVISIONS][feature.name]

    stack.up(configuration)
    revision, *effects = stack.lines
    assert revision == f"`{feature.name}` is updated to revision {feature.revision} (no service restarts)"
    assert bool(effects) == (stored != "another revision" and feature.name in ("backups", "firewall"))
    assert (machine.snapshot(), stack.done) == (wanted, [])
    assert stack.status().ready

    stack.up(configuration)
    assert not stack.lines


def bios(tag):
    return {"pools": {"core": {"bios": {"AssetTag": tag}}}}


def silence_bmc(monkeypatch):
    def silent(*_):
        raise BmcError("no answer", fault=BmcFault.TIMEOUT)

    monkeypatch.setattr("metalswarm.features.bios.host.read_bios", silent)


def test_a_dead_bmc_does_not_keep_a_revoked_key_valid(stack, machine, monkeypatch, told):
    stack.up(bios("one") | listing("alice", "bobby"))
    silence_bmc(monkeypatch)
    stack.up(bios("one") | listing("alice"))
    assert b"bobby" not in machine.read(KEYS)
    assert "n2: bios was not checked: no answer" in told.warnings


def test_an_edited_feature_that_cannot_be_read_fails_the_update(stack, monkeypatch):
    stack.up(bios("one"))
    silence_bmc(monkeypatch)
    with pytest.raises(Unfinished, match="no answer"):
        stack.up(bios("two"))
