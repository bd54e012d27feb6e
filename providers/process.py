"""State of the provider process: the context of its operations and the hosts that the program registered."""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from metalswarm.actions import Action
from metalswarm.machine.plan import DeleteReason
from metalswarm.machine.spec import generation_of
from metalswarm.providers import cli_process
from metalswarm.providers.server import runtime
from metalswarm.settings.data_folder import DataFolder
from metalswarm.update_log import UpdateLog

if TYPE_CHECKING:
    from metalswarm.context import Context
    from metalswarm.machine.records import HostRecords
    from metalswarm.pki.authority import Authority

__all__ = [
    "authority",
    "configure",
    "contact",
    "ctx",
    "data",
    "document",
    "has_registered",
    "is_contacted",
    "is_given_up",
    "is_lost",
    "is_open",
    "learn_host_key",
    "leaving",
    "load_clients",
    "note_replaced",
    "note_settled",
    "outlived",
    "records",
    "refuse_destroy",
    "remember",
    "say_once",
    "take_settings",
    "update_log",
    "warn",
]


@dataclass
class _Contact:
    """Result of the first contact with a host or its BMC in this run.

    :ivar known: set when there is a result.
    :ivar condition: short name of the failure; empty if the host or BMC answered.
    """

    known: threading.Event = field(default_factory=threading.Event)
    condition: str = ""


update_log = UpdateLog()
"""Log of the operations of this process."""

_lock = threading.Lock()
_loading = threading.Lock()
_config: dict[str, str] = {}
_settings = ""
_ctx: Context | None = None
_is_of_today = False
_is_outdated = False
_asked: set[tuple[str, str]] = set()
_pins: dict[str, str] = {}
_contacts: dict[str, _Contact] = {}
_told: set[str] = set()
_replaced: set[str] = set()
_settled: set[str] = set()


def load_clients(module: str = "metalswarm.providers.acts") -> None:
    """Import everything that operations need, once and in one thread. Called before each operation.

    :param module: import only this one, for a call that is no operation of a resource.
    """
    from importlib import import_module

    with _loading:
        import_module(module)
        _take_todays_config()


def _take_todays_config() -> None:
    """Replace the configuration of the last update, which the engine passes on if it runs no program."""
    global _is_of_today, _is_outdated
    urn = runtime.current_urn()
    runs_program = os.environ.get("PULUMI_RUN_PROGRAM", "").lower() in ("1", "true")
    if _is_of_today or _settings or runs_program or has_registered() or not urn:
        return
    _is_of_today = True
    from metalswarm.errors import SettingsError
    from metalswarm.providers.stack_config import read_config

    try:
        found = read_config(urn.split(":")[2])
    except SettingsError as error:
        _is_outdated = True
        runtime.warn(
            "the settings and passwords of the last update are used, because those of today cannot be read: "
            f"{error.problems[0]}\n  next: type `export PULUMI_RUN_PROGRAM=true` to use those of today"
        )
    else:
        # A stack can outlive its file.
        if found:
            with _lock:
                _config.clear()
                _config.update(found)


def configure(config: Mapping[str, Any]) -> None:
    """Store the stack's configuration. It is read only when an operation needs it."""
    with _lock:
        if _config:
            return
        _config.update({str(key): str(value) for key, value in config.items()})
    if not runtime.is_ours():
        runtime.warn(
            "metalswarm: Pulumi's standard provider server runs only 4 operations at a time; "
            "restore `plugins.providers` in Pulumi.yaml"
        )


def ctx(owner: str) -> Context:
    """Return the context of this run, opened at first use and closed at the end of the process.

    :raises SettingsError: the configuration, or a file that it names, is invalid.
    """
    # Imported here, because the program and previews import this module too and do not need the clients.
    from metalswarm.context import Context
    from metalswarm.settings.credentials import Credentials
    from metalswarm.settings.load import load_fleet
    from metalswarm.wait import Run

    global _ctx
    with _lock:
        if _ctx is None:
            fleet = load_fleet(document(), root=Path.cwd(), owner=owner)
            run = Run(cancel=runtime.cancel_event(), progress=_progress, orphaned=runtime.is_orphaned, record=_record)
            credentials = Credentials.from_config(_config, os.environ)
            _ctx = Context.open(
                fleet, credentials, run, pins=_pins, replaced=_replaced, settled=_settled, folder=Path.cwd()
            )
            runtime.at_exit(_ctx.close)
            serving = [one.name for one in fleet.hosts.values() if one.power == "on" and not (one.hold or one.lost)]
            _ctx.slots.trials.resume(fleet.data(Path.cwd()).records / "unchecked", serving)
        return _ctx


def _progress(line: str) -> None:
    update_log.progress(runtime.current_urn(), line)
    runtime.progress(line)


def _record(action: Action) -> None:
    update_log.record(runtime.current_urn(), action)


def document() -> dict[str, Any]:
    """Return the settings as in the stack file.

    :raises SettingsError: there are none.
    """
    from metalswarm.errors import SettingsError
    from metalswarm.settings.in_code import gives_hosts
    from metalswarm.settings.keys import nested
    from metalswarm.settings.stack_model import FleetModel

    given = json.loads(_settings or _config.get("metalswarm:fleet") or "{}")
    if not gives_hosts(given, Path.cwd()):
        raise SettingsError(
            ["metalswarm:fleet: has no hosts. The program may have them, but Pulumi has not run it"],
            next_step="run the same command with `--run-program`, or first type `export PULUMI_RUN_PROGRAM=true`",
        )
    return nested(given, FleetModel)


def take_settings(fleet: str) -> None:
    """Use this fleet document instead of that in the stack's configuration.

    :param fleet: as JSON.
    """
    global _settings
    _settings = fleet


def is_open() -> bool:
    """Return True if an operation of this process has opened the context."""
    with _lock:
        return _ctx is not None


def authority(cluster: str, generation: int) -> Authority | None:
    """Return the CA that is derived from this run's seed; None without a seed, which a preview does not need.

    :param generation: rotation number.
    """
    from metalswarm.errors import SettingsError
    from metalswarm.pki.authority import Authority
    from metalswarm.settings.credentials import Credentials

    try:
        with _lock:
            seed = Credentials.from_config(dict(_config), os.environ).seed()
    except SettingsError:
        return None
    return Authority.of(seed, cluster, generation)


def data(owner: str) -> DataFolder:
    """Return the folder with the data of earlier runs."""
    return DataFolder.of_config(Path.cwd(), owner, _settings or _config.get("metalswarm:fleet"))


def records(owner: str) -> HostRecords:
    """Return the records of the stack's hosts."""
    from metalswarm.machine.records import HostRecords

    return HostRecords(data(owner).records)


def remember(kind: str, name: str) -> None:
    """Note that the program registered this resource in this run."""
    with _lock:
        _asked.add((kind, name))


def has_registered() -> bool:
    """Return True if the engine has checked a resource that the program registered, as it never does in a destroy."""
    with _lock:
        return bool(_asked)


def warn(line: str) -> None:
    """Attach a warning to the current resource."""
    runtime.warn(line)


def learn_host_key(host: str, key: object, *, current: bool) -> None:
    """Store the host key from the first contact, for connections that other operations make to this host.

    :param key: from a resource's outputs; values that are no text are ignored.
    :param current: True if HostReady reports the key. Keys from other resources never replace a known one.
    """
    if not isinstance(key, str) or not key:
        return
    with _lock:
        if current:
            _pins[host] = key
        else:
            _pins.setdefault(host, key)


def note_replaced(host: str) -> None:
    """Note that this run's settings put different hardware under the host's name.

    The old host may not answer any more.
    """
    with _lock:
        _replaced.add(host)


def note_settled(host: str) -> None:
    """Note that the host's swarm membership needs no change in this run, so that no operation waits for one."""
    with _lock:
        _settled.add(host)


@contextmanager
def contact(subject: str) -> Iterator[_Contact]:
    """Let one resource contact a host or BMC first, while its other resources wait for the result.

    A dead host thus costs one timeout in a run, although the engine reads all its resources at the same time.
    """
    with _lock:
        first = subject not in _contacts
        found = _contacts.setdefault(subject, _Contact())
    if not first:
        found.known.wait()
    try:
        yield found
    finally:
        found.known.set()


def is_contacted(subject: str) -> bool:
    """Return True if this run has contacted the host or BMC to read it."""
    with _lock:
        return subject in _contacts


def outlived(owner: str, host: str, incarnation: str, host_key: str = "") -> bool:
    """Return True if the system of that incarnation is gone, because the host records show a later installation.

    :param incarnation: `g<generation>`, with or without a suffix.
    :param host_key: of that system, as the state has it; empty if unknown. Records without it are older than the state.
    """
    known = records(owner).read(host)
    if known is None or not incarnation or (host_key and not known.follows(host_key)):
        return False
    if known.armed:
        return known.armed != incarnation
    return generation_of(incarnation) < known.installed


def is_lost(owner: str, host: str) -> bool:
    """Return True if the inventory declares the host lost."""
    facts = ctx(owner).fleet.facts(host)
    return facts is not None and facts.lost


def is_given_up(owner: str, host: str) -> bool:
    """Return True if the host is lost or evicted: Metalswarm no longer contacts it, and its cluster removes it."""
    facts = ctx(owner).fleet.facts(host)
    return facts is not None and facts.given_up


def say_once(subject: str, line: str) -> None:
    """Attach a warning to the current resource, once per `subject` in this process."""
    with _lock:
        if subject in _told:
            return
        _told.add(subject)
    runtime.warn(line)


def refuse_destroy(owner: str) -> None:
    """Refuse to remove the whole stack, unless the command is `pulumi destroy` and `limits.destroy` allows it.

    :raises PlanRefused: nothing was touched.
    """
    from metalswarm.errors import PlanRefused, SettingsError
    from metalswarm.providers.stack_config import read_destroy_rule
    from metalswarm.settings.spec import DestroyRule

    if has_registered():
        return
    cli = cli_process.find_cli()
    if cli is None:
        raise PlanRefused(
            f"this run would delete all of {owner}, and it is unknown whether it is `pulumi destroy`; "
            "nothing was touched",
            seen="the process of the Pulumi CLI is not among the readable parents of Metalswarm's provider",
            next_step="for an update, restore the program, which has called `metalswarm.run()` or `metalswarm.Swarm`. "
            "To give all servers back, run `pulumi destroy` outside any sandbox that hides processes",
        )
    if not cli.is_destroy:
        raise PlanRefused(
            f"the program has no hosts any more, so this update would delete all of {owner}; nothing was touched",
            next_step="restore the program, which has called `metalswarm.run()` or `metalswarm.Swarm`. To give all "
            "servers back, then run `pulumi destroy`",
        )
    try:
        today = read_destroy_rule(owner.rpartition("/")[2]) if _is_outdated else ""
    except SettingsError as error:
        raise PlanRefused(
            f"it is unknown whether limits.destroy allows destroying {owner}, because the current configuration "
            "cannot be read; nothing was touched",
            seen=error.problems[0],
            next_step="run `pulumi destroy --run-program`, which passes the current configuration on",
        ) from None
    if (today or ctx(owner).fleet.limits.destroy) == DestroyRule.REFUSE:
        raise PlanRefused(
            f"limits.destroy: refuse forbids destroying {owner}; nothing was touched",
            next_step="keep the stack, or set `limits.destroy: allow` in the stack file to delete it with all services",
        )


def leaving(host: str) -> DeleteReason:
    """Return why a resource of this host is being deleted.

    The engine does not say it. But it calls `check` for every resource of a program before it deletes anything, and
    never during a destroy.
    """
    with _lock:
        if ("host", host) in _asked:
            return DeleteReason.REPLACED
        return DeleteReason.REMOVED if _asked else DeleteReason.DESTROYED
