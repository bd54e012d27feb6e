"""The change in a process of its own that is killed (SIGKILL) at one boundary of what it does outside itself."""

import multiprocessing
import os
import signal
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from metalswarm.bmc.change_password import ensure_password
from metalswarm.bmc.ipmi.users import IpmiAccount, IpmiPasswordLogin
from metalswarm.bmc.password_journal import Records
from metalswarm.bmc.pool import BmcPool
from metalswarm.bmc.redfish.users import RedfishAccount, RedfishPasswordLogin
from metalswarm.errors import BmcError
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.secrets.credentials import Credentials
from tests.bmc.passwords.locking import Bench, limit

_STEPS = (
    (Records, "write"),
    (Records, "forget"),
    (IpmiPasswordLogin, "login"),
    (IpmiAccount, "ask"),
    (RedfishPasswordLogin, "login"),
    (RedfishAccount, "ask"),
)
# A server without threads forks the children: this process has threads, whose locks a child would inherit.
_processes = multiprocessing.get_context("forkserver")
_processes.set_forkserver_preload([__name__])


def killed_at(bench: Bench, boundary: int) -> bool:
    """False where the change ended before it came to the boundary."""
    where = (encode(bench.address), str(bench.folder), dict(bench.secrets))
    child = _processes.Process(target=_change, args=(boundary, *where))
    child.start()
    child.join()
    assert child.exitcode in (0, -signal.SIGKILL)
    return bool(child.exitcode)


def _change(boundary: int, address: dict[str, Any], folder: str, secrets: dict[str, str]) -> None:
    passed_all = _die_at(boundary)
    credentials, records = Credentials.from_config(secrets, {}), Records(Path(folder))
    pool = BmcPool(credentials, sessions=4, per_subnet=4, interval=0, records=records)
    bmc = decode(BmcAddress, address)
    with suppress(BmcError):
        ensure_password(pool, credentials, bmc, "new", deadline=limit(bmc))
        passed_all()


def _die_at(boundary: int) -> Callable[[], None]:
    passed = 0

    def pass_one() -> None:
        nonlocal passed
        passed += 1
        if passed == boundary:
            os.kill(os.getpid(), signal.SIGKILL)

    for owner, name in _STEPS:
        real = getattr(owner, name)

        def step(*args: object, _real=real, **kw: object) -> object:
            pass_one()  # before one step is after the one before it
            return _real(*args, **kw)

        setattr(owner, name, step)
    return pass_one
