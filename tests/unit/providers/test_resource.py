import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from pulumi.output import Unknown

from metalswarm.errors import BmcError, BmcFault, Cancelled, HostError, HostFault, SettingsError
from metalswarm.machine.plan import DeleteReason
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import OWNER, document
from tests.waiting import wait_for

ACCESS = {"host": "n1", "address": "10.0.0.1"}
INPUTS = {
    "host": "n1",
    "owner": OWNER,
    "access": ACCESS,
    "parent_id": "n1/g1",
    "port": 22,
    "macs": ["a"],
    "host_key": None,
}


class Probe(HostResource):
    seen: Any = None

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['parent_id']}/probe"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        return {"made": props["port"], "before": sorted(before)}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        if isinstance(self.seen, Exception):
            raise self.seen
        return {"made": self.seen}

    def delete_remote(self, props: dict[str, Any]) -> None:
        self.seen = "undone"


def made(link: Probe, **inputs: Any) -> dict[str, Any]:
    return arriving(link.create(arriving({**INPUTS, **inputs})).outs)


def test_a_link_made_again_from_the_same_settings_is_the_same(fleet) -> None:
    link = Probe()
    first = link.create(arriving(INPUTS))
    assert first.id == "n1/g1/probe"
    assert first.outs == {k: v for k, v in INPUTS.items() if k not in ("hold", "host_key")} | {"made": 22, "before": []}
    assert not link.diff(first.id, arriving(first.outs), arriving(INPUTS)).changes


def test_unknowns_of_a_preview(fleet) -> None:
    link, outs = Probe(), made(Probe())
    below = link.diff("x", outs, {**arriving(INPUTS), "parent_id": Unknown()})
    assert (below.changes, below.replaces, below.delete_before_replace) == (True, ["parent_id"], True)
    other = link.diff("x", outs, {**arriving(INPUTS), "port": Unknown()})
    assert (other.changes, other.replaces) == (True, [])
    assert not link.diff("x", outs, {**arriving(INPUTS), "host_key": Unknown()}).changes
    assert link.check({}, {**arriving(INPUTS), "parent_id": Unknown()}).failures == []


def test_an_update_knows_what_was_there_before(fleet) -> None:
    link, outs = Probe(), made(Probe())
    updated = link.update("x", outs, arriving({**INPUTS, "port": 23})).outs
    assert updated["made"] == 23
    assert "made" in updated["before"]


def test_a_host_on_hold_is_registered_and_done_after_the_hold(begin) -> None:
    wanted = document()
    wanted["hosts"] = {"n1": {"hold": "RMA"}}
    begin(wanted)
    link = Probe()
    held = made(link, hold="RMA")
    assert held["pending"] == "RMA"
    assert "made" not in held
    assert not link.diff("x", held, arriving({**INPUTS, "hold": "RMA 2", "port": 99})).changes
    assert link.read("x", held).outs == held
    link.delete("x", held)
    assert link.seen is None

    begin()
    assert link.diff("x", held, arriving(INPUTS)).changes
    done = link.update("x", held, arriving(INPUTS)).outs
    assert "pending" not in done
    assert done["before"] == [], "its first update begins its incarnation"


def test_a_hold_keeps_a_link_that_stands_from_being_looked_at_or_taken_down(begin, told) -> None:
    begin()
    link = Probe()
    outs = made(link)
    wanted = document()
    wanted["hosts"] = {"n1": {"hold": "RMA"}}
    begin(wanted)
    link.seen = AssertionError("dialled")
    assert link.read("x", outs).outs == outs
    link.delete("x", outs)
    assert told.warnings == ["n1: on hold (RMA): not changed"]


@pytest.mark.parametrize(
    ("error", "condition"),
    [
        (HostError("no answer after 15.2 s", fault=HostFault.UNREACHABLE, host="n1"), "unreachable"),
        (BmcError("no answer", fault=BmcFault.TIMEOUT, host="n1"), "unreachable"),
        (HostError("the key is refused", fault=HostFault.AUTH, host="n1"), "authentication"),
        (SettingsError(["metalswarm:ssh-default: is missing"]), "not known"),
    ],
)
def test_what_cannot_be_asked_keeps_its_values_and_says_so_the_same_way_each_time(
    fleet, told, error, condition
) -> None:
    link = Probe()
    outs = made(link)
    link.seen = error
    read = link.read("x", outs)
    assert read.outs == {**outs, "condition": condition}
    assert str(error) in told.warnings[0]
    assert link.read("x", arriving(read.outs)).outs == arriving(read.outs)
    assert not link.diff("x", arriving(read.outs), arriving(INPUTS)).changes

    process._contacts.clear()  # the next run
    link.seen = 22
    assert link.read("x", arriving(read.outs)).outs == {**outs, "made": 22}


def test_a_host_without_power_is_off_whichever_resource_contacts_it_first(fleet, told, act) -> None:
    act("metalswarm.machine.observe.is_off", True)
    link, started = Probe(), Probe()
    started.starts_with_host = True  # type: ignore[misc]
    outs = made(link)
    link.seen = HostError("no answer", fault=HostFault.UNREACHABLE, host="n1", next_step="check the network")
    assert link.read("x", outs).outs["condition"] == "off"
    seen = arriving(started.read("x", outs).outs)
    assert seen == {**outs, "condition": "off"}
    assert told.warnings == ["n1: off\n  kept: the last known values"]
    assert not link.diff("x", seen, arriving(INPUTS)).changes
    assert started.diff("x", seen, arriving(INPUTS)).changes, "the update waits until it has started"


def test_one_verdict_a_run_is_enough_for_a_host_that_does_not_answer(fleet, told) -> None:
    first, second = Probe(), Probe()
    outs = made(first)
    first.seen = HostError("no answer", fault=HostFault.UNREACHABLE, host="n1")
    second.seen = AssertionError("dialled")
    first.read("x", outs)
    assert second.read("x", outs).outs == {**outs, "condition": "unreachable"}
    assert len(told.warnings) == 1


def test_parallel_reads_of_a_dead_host_contact_it_once(fleet) -> None:
    outs, contacts = made(Probe()), []
    dialling = threading.Event()

    class Dead(Probe):
        def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
            contacts.append(props["host"])
            dialling.wait(5)
            raise HostError("no answer", fault=HostFault.UNREACHABLE, host="n1")

    with ThreadPoolExecutor(4) as threads:
        reads = [threads.submit(Dead().read, "x", outs) for _ in range(4)]
        wait_for("a read has begun", lambda: contacts)
        dialling.set()
        assert [read.result().outs["condition"] for read in reads] == ["unreachable"] * 4
    assert contacts == ["n1"]


def test_what_lived_in_a_system_that_was_installed_anew_is_not_taken_down_again(fleet, told, monkeypatch) -> None:
    link = Probe()
    outs = made(link)
    monkeypatch.setattr(process, "outlived", lambda owner, host, incarnation, host_key: True)
    link.delete_remote = lambda props: pytest.fail("dialled the new system for the old one's link")
    link.delete("x", outs)
    assert told.warnings == ["n1: was reinstalled already, nothing to remove"]


def test_an_interrupt_is_no_condition_of_a_host(fleet) -> None:
    link = Probe()
    outs = made(link)
    link.seen = Cancelled("cancelled while waiting")
    with pytest.raises(Cancelled):
        link.read("x", outs)


def test_an_output_that_hides_an_input_is_a_bug_and_not_a_change_for_ever(fleet) -> None:
    class Hiding(Probe):
        def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
            return {"port": 1}

    with pytest.raises(RuntimeError, match="hide inputs"):
        Hiding().create(arriving(INPUTS))


def test_a_check_tells_the_process_what_the_program_asks_for(fleet) -> None:
    assert process.leaving("n1") is DeleteReason.DESTROYED
    Probe().check({}, arriving(INPUTS))
    assert process.leaving("n1") is DeleteReason.REPLACED
    assert process.leaving("n2") is DeleteReason.REMOVED


class Membership(Probe):
    evicts = True


def test_a_host_on_hold_is_evicted_once_and_joins_as_new_after_the_hold(begin) -> None:
    begin()
    link = Membership()
    outs = made(link)
    wanted = document()
    wanted["hosts"] = {"n1": {"hold": "RMA", "evict": True}}
    begin(wanted)
    held = arriving({**INPUTS, "hold": "RMA", "evict": True})
    assert not Probe().diff("x", outs, held).changes, "what is no membership is left alone"
    assert (link.diff("x", outs, held).changes, link.diff("x", outs, held).replaces) == (True, [])
    evicted = arriving(link.update("x", outs, held).outs)
    assert link.seen == "undone"
    assert (evicted["pending"], evicted["evicted"]) == ("RMA", True)
    assert not link.diff("x", evicted, held).changes
    link.seen = AssertionError("dialled")
    assert link.read("x", evicted).outs == evicted
    link.delete("x", evicted)

    begin()
    assert link.diff("x", evicted, arriving(INPUTS)).changes
    back = link.update("x", evicted, arriving(INPUTS)).outs
    assert back["before"] == [], "nothing of its former membership counts"
    assert not {"pending", "evicted", "evict"} & set(back)


@pytest.mark.parametrize(
    ("condition", "words"),
    [
        ("unreachable", "n1: did not answer at the last refresh (unreachable)"),
        ("host key", "run `metalswarm doctor n1`, which shows"),
        ("unclaimed", None),
    ],
)
def test_what_the_last_refresh_could_not_see_is_said_once_a_run(fleet, told, condition, words) -> None:
    outs = {**made(Probe()), "condition": condition}
    for _ in range(2):
        assert not Probe().diff("x", outs, arriving(INPUTS)).changes
    assert [words in line for line in told.warnings] == ([True] if words else [])


@pytest.mark.parametrize("settled", [{"hold": "RMA"}, {"lost": True}])
def test_a_condition_is_not_repeated_when_the_settings_answer_it(begin, told, settled) -> None:
    begin()
    outs = {**made(Probe()), "condition": "unreachable"}
    Probe().diff("x", outs, {**arriving(INPUTS), "parent_id": "n1/g2"})  # replaced
    begin(None, n1=settled)
    Probe().diff("x", outs, arriving({**INPUTS, "hold": settled.get("hold", "")}))
    assert told.warnings == []
