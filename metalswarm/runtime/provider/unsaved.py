"""Journal of a run's changes, kept until the engine has saved its state.

Without checkpoints, the engine writes the state at the end of a run. If the engine is killed, the next run finds the
changes here. It repeats or undoes them, whatever the settings say by then.
"""

import base64
import json
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

import pulumi

from metalswarm.cluster.preview import names_in_short
from metalswarm.errors import SettingsError
from metalswarm.machine.unsaved import find_erased
from metalswarm.runtime.command.saved_state import load_state
from metalswarm.runtime.provider.session import Session
from metalswarm.settings.data_folder import DataFolder
from metalswarm.settings.secrets.secrecy import NAMES
from metalswarm.settings.secrets.seeds import Seeds, all_seeds
from metalswarm.settings.spec import Fleet
from metalswarm.stored.data_directory import check_data, left_behind
from metalswarm.stored.host_records import HostRecords
from metalswarm.stored.journal import (
    Operation,
    UnsavedChange,
    append_change,
    await_end,
    keep_changes,
    open_journal,
    read_journal,
)
from metalswarm.wait import Run

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM


_NONCE = 12


class Unsaved:
    """The journal of this process.

    :param data: returns the data folder of a `project/stack`.
    :param seed: returns the stack's seeds.
    """

    def __init__(self, data: Callable[[str], DataFolder], session: Session, seed: Callable[[], Seeds]) -> None:
        self._data, self._session, self._seed = data, session, seed
        self._lock = threading.RLock()
        self._file: IO[str] | None = None
        self._earlier: dict[str, UnsavedChange] | None = None
        self._own: dict[str, UnsavedChange] = {}
        self._failed = False
        self._settled = False
        self._held: frozenset[str] = frozenset()

    def earlier(self, owner: str) -> Mapping[str, UnsavedChange]:
        """Return the changes of killed runs by the resource's id, the oldest first."""
        with self._lock:
            if self._earlier is None:
                found = read_journal(self._data(owner))
                self._earlier = {id_: unseal(one, self._seed()) if one.sealed else one for id_, one in found.items()}
            return self._earlier

    def is_deleted(self, owner: str, id_: str) -> bool:
        """Return True if a killed run or this one has deleted the resource."""
        with self._lock:
            last = self._own.get(id_) or self.earlier(owner).get(id_)
            return last is not None and last.operation == "delete" and last.ended

    @contextmanager
    def changing(
        self, provider: type, operation: Operation, id_: str, props: Mapping[str, Any]
    ) -> Iterator[dict[str, Any]]:
        """Note an operation on a resource before and after the block. The block adds the outputs to the yielded map."""
        name, owner = f"{provider.__module__}:{provider.__qualname__}", str(props["owner"])
        outputs: dict[str, Any] = {}
        try:
            self._write(owner, UnsavedChange(id_, name, operation, False, props))
            yield outputs
            self._write(owner, UnsavedChange(id_, name, operation, True, outputs or props))
        except BaseException:
            self._failed = True
            raise

    def settle(self, fleet: Fleet) -> None:
        """Note that this run compares all resources with the settings. Only hosts on hold keep earlier changes."""
        with self._lock:
            self._open(fleet.owner)
            self._settled = True
            self._held = frozenset(host for host in (*fleet.hosts, *fleet.unmanaged) if _is_held(fleet, host))

    def _write(self, owner: str, change: UnsavedChange) -> None:
        with self._lock:
            self._own[change.id] = change
            file = self._open(owner)
            stored = seal(change, self._seed()) if self._may_hold_secret(owner, change) else change
            append_change(file, stored)

    def _may_hold_secret(self, owner: str, change: UnsavedChange) -> bool:
        if self._session.secrecy or any(one.sealed for one in self.earlier(owner).values()):
            return True
        if change.operation != "delete" or not self._session.is_ours():
            return False
        # The resource may be older than the last update, and a destroy need not run the program.
        try:
            return load_state(owner).has_secrets
        except SettingsError:
            return True

    def _open(self, owner: str) -> IO[str]:
        if self._file is None:
            self.earlier(owner)
            self._file = open_journal(self._data(owner))
            self._session.at_exit(self._end, first=True)
        return self._file

    def _end(self) -> None:
        """Forget the changes that the engine saves now. After a kill, all of them stay."""
        if self._file is not None and not self._session.is_orphaned():
            keep_changes(self._file, self._is_left)

    def _is_left(self, change: UnsavedChange) -> bool:
        """Return True if the next run must still know the change, because the state does not show it."""
        if change.id in self._own:
            # The engine remembers its own failed operations, but not the removal of what it does not know.
            return change.id in (self._earlier or {}) and not self._own[change.id].ended
        return self._failed or not self._settled or change.host in self._held


def _is_held(fleet: Fleet, host: str) -> bool:
    facts = fleet.facts(host)
    return bool(facts and facts.hold)


def warnings(fleet: Fleet) -> list[str]:
    """Return a line that names the hosts which a killed run has changed; nothing without any.

    Leaves out hosts that the update refuses, because their errors say what to do.

    :raises SettingsError: this is no preview, and the data folder cannot be used.
    :raises ClusterError: this is no preview, and another update still runs.
    """
    root = Path.cwd()
    data = fleet.data(root)
    if not pulumi.runtime.is_dry_run():
        check_data(data, root)
        await_end(data, Run(progress=pulumi.log.info))
    elif left := left_behind(data, root):
        return [f"{left.problems[0]}. An update will be refused\n  next: {left.next_step}"]
    changes = read_journal(data).values()
    refused = find_erased(fleet, changes, HostRecords(data.records))
    hosts = sorted({change.host for change in changes if change.host} - refused.keys())
    if not hosts:
        return []
    whom = "them" if len(hosts) > 1 else "it"
    names = names_in_short(hosts)
    return [f"the last run was killed while it changed {names}; `pulumi up` brings {whom} to the present configuration"]


def seal(change: UnsavedChange, seed: Seeds) -> UnsavedChange:
    """Encrypt the properties, which may be secret settings. The names stay readable for `metalswarm status`."""
    nonce = os.urandom(_NONCE)
    sealed = nonce + _cipher(all_seeds(seed)[-1]).encrypt(
        nonce, json.dumps(dict(change.props)).encode(), change.id.encode()
    )
    names = {name: change.props[name] for name in NAMES if name in change.props}
    return replace(change, props=names, sealed=base64.b64encode(sealed).decode())


def unseal(change: UnsavedChange, seed: Seeds) -> UnsavedChange:
    """Return the change with all its properties.

    :raises SettingsError: it was encrypted with another seed.
    """
    from cryptography.exceptions import InvalidTag

    sealed = base64.b64decode(change.sealed)
    for one in all_seeds(seed):
        with suppress(InvalidTag):
            props = _cipher(one).decrypt(sealed[:_NONCE], sealed[_NONCE:], change.id.encode())
            return replace(change, props=json.loads(props))
    raise SettingsError(
        ["metalswarm:seed: does not decrypt the journal of the killed update; allowed: the seed of that update"],
        next_step="set the original seed with `pulumi config set --secret metalswarm:seed`",
    )


def _cipher(seed: bytes) -> AESGCM:
    # Imported here, because programs and previews import this module too.
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    from metalswarm.pki.secrets import derive

    return AESGCM(derive(seed, "journal"))
