"""The rollout of several features of one host, and of edits that fail on the way."""

import pytest

from metalswarm.errors import HostError, HostFault
from metalswarm.features.network.plan import FEATURE as NETWORK
from metalswarm.features.network.plan import FILE
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.server.unfinished import Unfinished
from tests.lab.scenario import patched
from tests.unit.features.test_contract import CASES, pool
from tests.unit.previewing import preview_of
from tests.unit.settings.test_layout import NETWORK as BONDED
from tests.unit.settings.test_layout import fleet
from tests.unit.small_fleet import OWNER, document

ALL = pool(network={"mtu": 9000}, upgrade="march", reboot="march", bios={"BootMode": "Bios"})


def test_all_features_get_one_drain_and_one_reboot(stack, machine, told):
    stack.up(ALL)
    assert machine.events == ["download", "drain", "network", "upgrade", "reboot", "check"]
    assert "n2: docker.io was kept back" in told.warnings


@pytest.mark.parametrize(("fails", "events"), [("download", []), ("drain", ["download", "undrain"])])
def test_a_failure_before_the_first_change_leaves_the_host_in_service(stack, machine, fails, events):
    machine.fails = fails
    with pytest.raises(Unfinished):
        stack.up(ALL)
    assert machine.events == events


@pytest.mark.parametrize(("edit", "returns"), [(pool(upgrade="march"), True), (ALL, False)])
def test_a_step_that_changed_nothing_returns_the_host_unless_an_earlier_one_did(
    stack, machine, monkeypatch, edit, returns
):
    def refuse(*_):
        error = HostError("apt is busy", fault=HostFault.TIMEOUT)
        error.untouched = True
        raise error

    monkeypatch.setattr("metalswarm.features.upgrade.host.upgrade_packages", refuse)
    with pytest.raises(Unfinished):
        stack.up(edit)
    assert ("undrain" in machine.events) is returns
    assert process.ctx(OWNER).slots.has_stopped("n2")
    assert (process.data(OWNER).records / "unchecked/n2.system").exists() is not returns


def test_drift_that_no_preview_has_named_drains_the_host_only_in_the_next_update(stack, machine, told):
    stack.up(pool(network={"mtu": 9000}))
    CASES["network"].by_hand(machine)
    edit = pool(network={"mtu": 9000}, settings={"timezone": "Asia/Tokyo"})
    stack.up(edit)
    assert not machine.events
    assert FILE in told.warnings[-1]
    stack.up(edit)
    assert machine.events == ["drain", "network", "check"]


@pytest.mark.parametrize("text", ["", "- a", "network: 1", "network: {ethernets: {a: }}", "{"])
def test_a_damaged_netplan_file_is_drift(stack, machine, text):
    stack.up(pool(network={"mtu": 9000}))
    machine.write(FILE, text)
    assert FILE in stack.status().cause


@pytest.mark.parametrize("reverted", [{"BootMode": "Uefi"}, {"AssetTag": "new"}, {}])
def test_a_reverted_bios_value_does_not_stay_pending(stack, machine, reverted):
    machine.fails = "reboot"
    with pytest.raises(Unfinished):
        stack.up(pool(bios={"BootMode": "Bios"}))
    assert machine.pending == {"BootMode": "Bios"}
    stack.up(pool(bios=reverted))
    assert (machine.pending, machine.bios["BootMode"]) == ({}, "Uefi")


def test_other_bios_values_have_a_first_host_of_their_own(stack):
    proven = set()
    for values in ({"BootMode": "Bios"}, {"AssetTag": "new"}):
        stack.up(pool(bios=values))
        proven |= process.ctx(OWNER).slots.trials._proven
    assert len(proven) == 2


def test_the_hosts_of_a_pool_share_a_network_edit_and_another_gateway_is_another_edit(tmp_path):
    fleets = [fleet(tmp_path, edit={"boot": {"gateway": f"10.0.0.{last}"}}, network=BONDED) for last in (254, 245)]
    one, other = ({NETWORK.edit(NETWORK.spec(each, host)) for host in ("n1", "n2")} for each in fleets)
    assert (len(one), len(one | other)) == (1, 2)


def test_the_preview_names_one_drain_for_an_upgrade_and_a_reboot(begin):
    old, new = begin(), begin(patched(document(), pool(upgrade="march", reboot="k2")))
    upgrade, reboot = (line for line in preview_of(old, new).lines if "drain" in line)
    assert "drained in turn" in upgrade
    assert reboot.startswith("the host reboots (k2), in the same drain: n1, n2")


@pytest.mark.parametrize(("hooks", "drains"), [({}, 1), ({"repository": {"after": "ready", "run": "true"}}, 2)])
def test_the_preview_says_whether_a_new_engine_shares_the_drain_of_an_upgrade(begin, hooks, drains):
    edit = pool(upgrade="march", hooks=hooks) | {"docker": {"version": "99.*"}}
    old, new = begin(), begin(patched(document(), edit))
    lines = [line for line in preview_of(old, new).lines if "drain" in line and "n2" in line]
    assert (len(lines), sum("in the same drain" not in line for line in lines)) == (2, drains), lines
