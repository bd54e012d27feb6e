"""The boot initiator mailbox of a BMC."""

from collections.abc import Callable

from metalswarm.bmc.interface import HasMailbox
from metalswarm.bmc.mailbox import Mailbox
from metalswarm.wait import Run
from tests.bmc.conftest import make_pool
from tests.bmc.ipmi.conftest import address_of
from tests.bmc.simulator import SimulatedBmc


def test_a_secret_stays_until_it_is_overwritten(start_bmc: Callable[..., SimulatedBmc]) -> None:
    simulated = start_bmc(boot_flags=True)
    pool = make_pool()
    with pool.open(simulated.address, deadline=Run().deadline(20)) as bmc:
        assert isinstance(bmc, HasMailbox)
        assert bmc.mailbox() == bytes(16)
        mailbox = Mailbox(pool, simulated.address, bmc, Run())
        first, second = mailbox.leave_secret(), mailbox.leave_secret()
        assert bytes.fromhex(second).startswith(b"MSW1")
        assert first != second
        assert bmc.mailbox() == bytes.fromhex(second)


def test_a_bmc_without_one_gets_no_secret(start, pool) -> None:  # type: ignore[no-untyped-def]
    with pool.open(address_of(start(mailbox=False)), deadline=Run().deadline(20)) as bmc:
        assert Mailbox(pool, bmc.address, bmc, Run()).leave_secret() == ""
        assert bmc.mailbox() is None
