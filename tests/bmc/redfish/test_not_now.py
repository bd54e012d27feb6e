"""Redfish BMCs that cannot answer or obey now: the request is repeated until the deadline of the operation."""

import pytest

from metalswarm.bmc.interface import BootTarget, Power
from metalswarm.bmc.redfish.http import Answer
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.spec import PowerRestore
from tests.waiting import hurried

SYSTEM = {"method": "GET", "path": "Systems/1$"}
PATCH = {"method": "PATCH"}
RESET = {"method": "POST", "path": "Reset$"}


@pytest.fixture
def opened(at, make_pool):
    """Open a BMC for an operation whose clock goes ten times as fast."""

    def _opened(responder, seconds=300.0, run=None):
        return make_pool().open(at(responder), deadline=(run or hurried()).deadline(seconds))

    return _opened


def test_a_power_cycle_waits_until_power_on_is_possible_again(redfish, opened):
    responder = redfish(settles=2.0)  # 20 s of the operation
    responder.machine.state = "On"
    with opened(responder) as bmc:
        bmc.power_cycle()
    assert responder.machine.executed == ["ForceOff", "On"]


@pytest.mark.parametrize("status", [409, 429, 500, 502, 503, 504])
def test_a_refused_reset_is_sent_again_no_earlier_than_the_bmc_asks(redfish, opened, status):
    responder, run = redfish(), hurried()
    responder.fault({"match": RESET, "action": "answer", "status": status, "retry_after": 12, "count": 2})
    with opened(responder, run=run) as bmc:
        began = run.clock()
        bmc.power_on()
        assert run.clock() - began >= 24
    assert (responder.machine.executed, responder.asked("POST", "Reset$")) == (["On"], 3)


@pytest.mark.parametrize(("status", "sent"), [(400, 1), (403, 1), (500, 1), (409, 3), (503, 3)])
def test_a_refused_graceful_shutdown_does_not_hold_up_the_power_off(redfish, opened, status, sent):
    responder, run = redfish(), hurried()
    responder.machine.state = "On"
    responder.fault({"match": RESET, "action": "answer", "status": status, "count": sent})
    with opened(responder, 600, run) as bmc:
        began = run.clock()
        bmc.power_off(soft=300)
        assert run.clock() - began < 120
    assert (responder.machine.executed, responder.asked("POST", "Reset$")) == (["ForceOff"], sent + 1)


def test_a_bmc_that_asks_for_more_time_than_the_deadline_is_an_error_at_once(redfish, opened):
    responder, run = redfish(), hurried()
    responder.fault({"match": RESET, "action": "answer", "status": 503, "retry_after": 3600})
    began = run.clock()
    refused = "refuses chassis control on, so the power is off"
    with pytest.raises(BmcError, match=refused) as caught, opened(responder, run=run) as bmc:
        bmc.power_on()
    assert run.clock() - began < 150
    assert (caught.value.fault, caught.value.code) == (BmcFault.COMMAND, 503)
    assert caught.value.next_step.startswith("run the same command again, because the BMC refuses power commands")
    assert responder.asked("POST", "Reset$") == 1


@pytest.mark.parametrize("fault", [{"action": "cut"}, {"action": "drop"}, {"action": "answer", "status": 500}])
def test_a_read_that_fails_for_the_moment_is_repeated(redfish, opened, fault):
    responder = redfish()
    responder.fault({"match": SYSTEM, "count": 2, **fault})
    with opened(responder) as bmc:
        assert bmc.power() is Power.OFF


@pytest.mark.parametrize(
    ("body", "cut"),
    [(b'{"PowerState": "O', True), (b'{"PowerState": "On"} \n', False), (b"", False), (b"<html>", False)],
)
def test_json_that_ends_in_the_middle_is_recognised_without_a_length(body, cut):
    assert Answer(200, body=body).is_cut is cut


def test_a_slow_answer_is_waited_for_as_long_as_the_deadline_allows(redfish, opened):
    responder = redfish()
    responder.fault({"match": SYSTEM, "action": "serve", "latency": 1.8, "count": 1})  # 18 s of the operation
    with opened(responder) as bmc:
        assert bmc.power() is Power.OFF
    assert responder.asked("GET", "Systems/1$") == 1


@pytest.mark.parametrize("status", [409, 500, 503])
def test_settings_that_cannot_be_changed_now_are_written_again_until_the_deadline(redfish, opened, status):
    responder = redfish()
    with opened(responder) as bmc:
        responder.fault({"match": PATCH, "action": "answer", "status": status, "count": 5})
        bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
        responder.fault({"match": PATCH, "action": "answer", "status": status, "count": 5})
        bmc.set_power_restore(PowerRestore.ON)
        assert (bmc.boot_device().target, bmc.power_restore()) == (BootTarget.PXE, PowerRestore.ON)
