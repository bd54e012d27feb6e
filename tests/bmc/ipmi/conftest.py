from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pytest

from lab.bmc.responder import Responder
from lab.bmc.session import Behaviour
from metalswarm.bmc.pool import BmcPool
from metalswarm.settings.access import BmcAddress, BmcProtocol, IpmiDriver
from metalswarm.settings.secrets.credentials import BmcLogin

USER, PASSWORD = "admin", "s3cret-of-test"


@dataclass
class OneLogin:
    login: BmcLogin

    def bmc(self, profile: str) -> BmcLogin:
        return self.login


def address_of(responder: Responder, driver: IpmiDriver = IpmiDriver.BUILTIN) -> BmcAddress:
    return BmcAddress("n1", responder.address, responder.port, BmcProtocol.IPMI, "rack", driver=driver)


@pytest.fixture
def start() -> Iterator[Callable[..., Responder]]:
    """Starts small BMCs with the given behaviour."""
    running: list[Responder] = []

    def _start(**behaviour: object) -> Responder:
        running.append(Responder(USER, PASSWORD, Behaviour(**behaviour)))  # type: ignore[arg-type]
        return running[-1]

    yield _start
    for responder in running:
        responder.close()


@pytest.fixture
def pool() -> BmcPool:
    return BmcPool(OneLogin(BmcLogin(USER, PASSWORD)), sessions=8, per_subnet=8, interval=0)
