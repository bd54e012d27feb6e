"""Removal of resources that a killed run has created and the settings do not want. The engine does not know them."""

from contextvars import copy_context
from importlib import import_module

from metalswarm.errors import MetalError
from metalswarm.machine.plan import DeleteReason
from metalswarm.machine.unsaved import find_leftovers
from metalswarm.parallel import in_background
from metalswarm.runtime.provider.process import process
from metalswarm.stored.journal import UnsavedChange


def find(owner: str, host: str) -> list[UnsavedChange]:
    """Return the leftovers on a host in the order of their removal.

    :param owner: `project/stack`.
    """
    changes = process.unsaved.earlier(owner).values()
    if not changes:
        return []
    destroying = process.leaving(host) is DeleteReason.DESTROYED
    found = find_leftovers(None if destroying else process.ctx(owner).fleet, changes, host)
    return [change for change in found if not process.unsaved.is_deleted(owner, change.id)]


def hosts(owner: str) -> list[str]:
    """Return the hosts with leftovers.

    :param owner: `project/stack`.
    """
    changed = {change.host for change in process.unsaved.earlier(owner).values() if change.host}
    return [host for host in sorted(changed) if find(owner, host)]


def remove(owner: str, host: str) -> None:
    """Remove the leftovers on a host, before its other resources are changed.

    :param owner: `project/stack`.
    """
    for change in find(owner, host):
        module, _, name = change.provider.partition(":")
        getattr(import_module(module), name)().end(change.id, dict(change.props))


def remove_others(owner: str) -> None:
    """Remove the leftovers on hosts in no pool, or on every host of a destroyed stack, all hosts at once.

    :param owner: `project/stack`.
    :raises MetalError: the first error; the other hosts are done all the same.
    """
    if not process.unsaved.earlier(owner):
        return
    process.load_clients()
    fleet = process.ctx(owner).fleet
    process.unsaved.settle(fleet)
    left = [host for host in hosts(owner) if host not in fleet.hosts or process.leaving(host) is DeleteReason.DESTROYED]
    operation = copy_context()
    with in_background(lambda host: operation.copy().run(remove, owner, host), left) as removals:
        errors = [error for removal in removals.values() if (error := removal.exception())]
    if errors:
        raise next((error for error in errors if isinstance(error, MetalError)), errors[0])
