"""Access to a BMC's mailbox, which only IPMI has, from a session of either protocol."""

import secrets
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from metalswarm.bmc.interface import Bmc, HasIdentifiers, HasMailbox
from metalswarm.errors import BmcError
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.wait import Run

if TYPE_CHECKING:
    from metalswarm.bmc.pool import BmcPool


_MARK = bytes.fromhex("4d535731")
"""Begin of a secret in the BMC's mailbox, which may hold the data of other programs."""
_SECRET_BYTES = 16
# Seconds for IPMI beside a Redfish session, whose deadline goes on meanwhile.
_BESIDE_SECONDS = 6.0


def new_secret() -> str:
    return (_MARK + secrets.token_bytes(_SECRET_BYTES - len(_MARK))).hex()


@dataclass(frozen=True)
class Mailbox:
    """Mailbox of an open BMC. With `protocol: auto`, it is reached over IPMI beside Redfish.

    :ivar address: as in the inventory.
    """

    pool: BmcPool
    address: BmcAddress
    bmc: Bmc
    run: Run

    def leave_secret(self) -> str:
        """Leave a new secret, by which the machine proves itself. Return it; empty without a mailbox."""
        secret = new_secret()
        return secret if self.write(secret) else ""

    def write(self, secret: str) -> bool:
        """Return True if the BMC has confirmed the secret. After a lost answer, it may have it all the same."""
        return self._use(lambda bmc: bmc.set_mailbox(bytes.fromhex(secret)))

    def clear(self) -> None:
        self._use(lambda bmc: bmc.set_mailbox(bytes(_SECRET_BYTES)))

    def works(self) -> bool:
        """Write the mailbox with its own content, so that a pending installation goes on."""
        return self._use(lambda bmc: (content := bmc.mailbox()) is not None and bmc.set_mailbox(content))

    def _use(self, action: Callable[[HasMailbox], bool]) -> bool:
        bmc, address = self.bmc, self.address
        if isinstance(bmc, HasMailbox):
            return action(bmc)
        # IPMI cannot select one of several systems.
        if address.protocol is not BmcProtocol.AUTO or not isinstance(bmc, HasIdentifiers) or bmc.has_other_systems():
            return False
        deadline = self.run.deadline(_BESIDE_SECONDS)
        try:
            with self.pool.ipmi_beside(address, bmc.address.credentials, deadline=deadline) as ipmi:
                return isinstance(ipmi, HasMailbox) and action(ipmi)
        except BmcError as error:
            self.run.progress(f"{address.host}: cannot use the mailbox of its BMC over IPMI ({error.what})")
            return False
