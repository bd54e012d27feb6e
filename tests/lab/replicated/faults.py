"""Faults of one host of the replicated database. Each lasts for a block."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Any

from lab.bmc.client import PowerAct
from lab.host import LabHost

type Fault = Callable[[LabHost], AbstractContextManager[None]]


@contextmanager
def power_cut(host: LabHost) -> Iterator[None]:
    assert host.kill()
    try:
        yield
    finally:
        host.power(PowerAct.ON)
        host.wait_for_ssh(seconds=120)


@contextmanager
def pulled_cable(host: LabHost) -> Iterator[None]:
    host.unplug_network()
    try:
        yield
    finally:
        host.plug_network()
        host.wait_for_ssh()


@contextmanager
def _armed(kind: str, host: LabHost, **how: Any) -> Iterator[None]:
    try:
        host.fault(kind, **how)
        yield
    finally:
        host.clear_faults(kind)
        host.wait_for_ssh()


lost_overlay: Fault = partial(_armed, "overlay-lost")
flapping_link: Fault = partial(_armed, "link-flaps")
hung_postmaster: Fault = partial(_armed, "process-frozen", process="^[^ ]*postgres -D /var/lib/postgresql/data/patroni")
hung_patroni: Fault = partial(_armed, "process-frozen", process="bin/patroni /etc/database")
hung_wal_receiver: Fault = partial(_armed, "process-frozen", process="^postgres: .*walreceiver")
hung_replay: Fault = partial(_armed, "process-frozen", process="^postgres: .*startup")
