"""The identify LED over Redfish, in the places and spellings that BMCs have."""

from collections.abc import Iterator
from typing import Any

import pytest

from lab.redfish.http import Reply, Request, refusal
from lab.redfish.responder import Responder
from metalswarm.errors import BmcError
from metalswarm.wait import Run
from tests.bmc.ipmi.conftest import PASSWORD, USER

SYSTEM, CHASSIS = "/redfish/v1/Systems/1", "/redfish/v1/Chassis/1"


class WithLed(Responder):
    """BMC whose LED cannot blink."""

    def _patch(self, path: str, request: Request) -> Reply:
        if request.body.keys() - self.tree[path].keys() or "Blinking" in request.body.values():
            return refusal(400, "Base.1.8.PropertyValueNotInList")
        self.tree[path] |= request.body
        return Reply(200, {})


@pytest.fixture
def responder(certificate) -> Iterator[Responder]:
    responder = WithLed(USER, PASSWORD, certificate=certificate)
    responder.tree[SYSTEM]["Links"]["Chassis"] = [{"@odata.id": CHASSIS}]
    responder.tree[CHASSIS] = {"@odata.id": CHASSIS}
    yield responder
    responder.close()


@pytest.mark.parametrize("path", [SYSTEM, CHASSIS])
@pytest.mark.parametrize(
    ("name", "on", "off"), [("LocationIndicatorActive", True, False), ("IndicatorLED", "Lit", "Off")]
)
def test_the_led_is_switched(responder, at, make_pool, path: str, name: str, on: Any, off: Any) -> None:
    responder.tree[path][name] = off
    with make_pool().open(at(responder), deadline=Run().deadline(30)) as bmc:
        bmc.identify(on=True)
        assert responder.tree[path][name] == on
        bmc.identify(on=False)
    assert responder.tree[path][name] == off


def test_a_bmc_without_an_led_says_so(responder, at, make_pool) -> None:
    opened = make_pool().open(at(responder), deadline=Run().deadline(30))
    with pytest.raises(BmcError, match="shows no identify LED"), opened as bmc:
        bmc.identify(on=True)
