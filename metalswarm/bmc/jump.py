"""BMCs behind a jump host. A failure of the jump host has a fault of its own, because it proves nothing about a BMC."""

import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from metalswarm.bmc.errors import failure, usual
from metalswarm.bmc.rmcp.udp import Endpoint, Relayed, Unreachable, resolve
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress, BmcProtocol, Jump
from metalswarm.wait import LOOK_SECONDS, Deadline, Run
lazy from metalswarm.ssh.gateway import GatewayFailed

if TYPE_CHECKING:
    from metalswarm.ssh.pool import SshPool


SshSource = Callable[[], "SshPool"]
"""Returns the SSH connections of a run. It is called only for a BMC with a jump host."""

# Seconds for a jump host that has just worked to show that it still does.
_AGAIN_SECONDS = 5.0
_OF_A_SCAN = "start the jump host if it is off, or correct its entry under `jumps` in the inventory"


class JumpRoute:
    """Implementation of :class:`metalswarm.bmc.rmcp.udp.Route`.

    :param bmc: the BMC that errors name; None for a scan.
    :raises SettingsError: the key profile of the jump host has no secret.
    """

    def __init__(self, jump: Jump, ssh: SshSource | None, bmc: BmcAddress | None = None) -> None:
        if ssh is None:
            raise RuntimeError("a jump host needs SSH connections")
        self._jump = jump
        self._bmc = bmc
        self._gateway = ssh().gateway(jump)

    def check(self, run: Run, *, udp: bool, anew: bool = False, seconds: float = LOOK_SECONDS) -> None:
        """Check that the jump host answers.

        :param udp: it must also relay UDP.
        :param anew: ask it even if its connection is open.
        :raises BmcError: JUMP.
        """
        with self._own_failures():
            self._gateway.check(run.deadline(seconds), udp=udp, anew=anew)

    def stream(self, endpoint: Endpoint, limit: Deadline) -> socket.socket:
        with self._own_failures():
            return self._gateway.stream(endpoint.address, endpoint.port, limit)

    @contextmanager
    def datagrams(self, endpoint: Endpoint, run: Run) -> Iterator[Relayed]:
        with ExitStack() as stack:
            with self._own_failures():
                flow = stack.enter_context(
                    self._gateway.flow(endpoint.address, endpoint.port, run.deadline(LOOK_SECONDS))
                )
            yield flow

    @contextmanager
    def _own_failures(self) -> Iterator[None]:
        try:
            yield
        except GatewayFailed as failed:
            bmc, jump = self._bmc, f"jump host {self._jump.address} cannot be used"
            raise BmcError(
                f"BMC {bmc.address}: its {jump}" if bmc else f"the {jump}",
                fault=BmcFault.JUMP,
                host=bmc.host if bmc else None,
                seen=str(failed),
                next_step=failed.next_step or (usual(BmcFault.JUMP, bmc) if bmc else _OF_A_SCAN),
            ) from None


def route_to(address: BmcAddress, ssh: SshSource | None) -> JumpRoute | None:
    """Return the way to a BMC; None without a jump host. Nothing is sent."""
    return JumpRoute(address.jump, ssh, address) if address.jump else None


def endpoint_of(address: BmcAddress, ssh: SshSource | None) -> Endpoint:
    """Resolve the address of a BMC, or leave that to its jump host."""
    try:
        return resolve(address.address, address.port, route_to(address, ssh))
    except Unreachable as error:
        raise failure(address, BmcFault.UNREACHABLE, "its name cannot be resolved", seen=str(error)) from None


@contextmanager
def through_jump(address: BmcAddress, ssh: SshSource | None, deadline: Deadline) -> Iterator[JumpRoute | None]:
    """Guard a visit of a BMC: check its jump host before, and again if the BMC does not answer.

    :raises BmcError: JUMP.
    """
    route = route_to(address, ssh)
    if route is None:
        yield None
        return
    udp = address.protocol is not BmcProtocol.REDFISH
    route.check(deadline.run, udp=udp, seconds=min(LOOK_SECONDS, deadline.remaining))
    try:
        yield route
    except BmcError as error:
        if error.fault not in (BmcFault.TIMEOUT, BmcFault.UNREACHABLE):
            raise
        try:
            route.check(deadline.run, udp=udp, anew=True, seconds=_AGAIN_SECONDS)
        except BmcError as failed:
            failed.tried = (*error.tried, error.what)
            raise failed from None
        raise
