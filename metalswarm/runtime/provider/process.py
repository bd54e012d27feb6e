"""State of the provider process, which serves one run of the engine.

Pulumi unpickles a provider object for each resource class and gives it no context. So they all use `process`.
"""

import json
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from metalswarm.actions import Action
from metalswarm.cluster.rollout_state.slots import RolloutSlots
from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.machine.plan import DeleteReason
from metalswarm.machine.spec import generation_of
from metalswarm.runtime.command import cli_process
from metalswarm.runtime.command.saved_state import load_state
from metalswarm.runtime.command.selected import RUN
from metalswarm.runtime.provider.consents import Consents
from metalswarm.runtime.provider.presence import Presence
from metalswarm.runtime.provider.preview import Preview
from metalswarm.runtime.provider.replaced_inputs import ReplacedInputs
from metalswarm.runtime.provider.session import Session
from metalswarm.runtime.provider.stall import Stalls
from metalswarm.runtime.provider.unsaved import Unsaved
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.data_directory import refuse_newer_data
from metalswarm.stored.host_records import HostRecords
from metalswarm.stored.update_logs import UpdateLog

if TYPE_CHECKING:
    from metalswarm.context import Context
    from metalswarm.pki.authority import Authority
    from metalswarm.settings.access import Access


@dataclass
class _Contact:
    """Result of the first contact with a host or its BMC in this run.

    :ivar known: set when there is a result.
    :ivar condition: short name of the failure; empty if the host or BMC answered.
    """

    known: threading.Event = field(default_factory=threading.Event)
    condition: str = ""


class ProviderProcess:
    """Everything that the operations of one run share."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self.preview = Preview()
        self.consents = Consents()
        self.unsaved = Unsaved(self.data, session, self.seeds)
        self.presence = Presence(session)
        self.stalls = Stalls()
        self.replaced_inputs = ReplacedInputs()
        # The first operations of a run begin, and may fail, before its context is open.
        self.slots = RolloutSlots()
        self.update_log = UpdateLog()
        self._lock = threading.Lock()
        self._loading = threading.Lock()
        self._preparing = threading.Lock()
        self._config: dict[str, str] = {}
        self._settings = ""
        self._ctx: Context | None = None
        self._is_of_today = False
        self._is_outdated = False
        self._reads = False
        self._asked: set[tuple[str, str]] = set()
        self._pins: dict[str, str] = {}
        self._guids: dict[str, str] = {}
        self._contacts: dict[str, _Contact] = {}
        self._told: set[str] = set()
        self._replaced: set[str] = set()
        self._settled: set[str] = set()
        self._prepared: dict[str, Exception | None] = {}

    def load_clients(self, module: str = "metalswarm.runtime.provider.acts") -> None:
        """Import everything that operations need, once and in one thread. Called before each operation.

        :param module: import only this one, for a call that is no operation of a resource.
        """
        with self._loading:
            import_module(module)
            self._take_todays_config()

    def _take_todays_config(self) -> None:
        """Replace the configuration of the last update, which the engine passes on if it runs no program."""
        urn = self.session.current_urn()
        runs_program = os.environ.get("PULUMI_RUN_PROGRAM", "").lower() in ("1", "true")
        if self._is_of_today or self._settings or runs_program or self.has_registered() or not urn:
            return
        self._is_of_today = True
        from metalswarm.runtime.command.stack_config import read_config

        try:
            found = read_config(urn.split(":")[2])
        except SettingsError as error:
            self._is_outdated = True
            self.session.warn(
                "the configuration and passwords of the last update are used, because today's configuration "
                f"cannot be read: {error.problems[0]}\n"
                "  next: type `export PULUMI_RUN_PROGRAM=true` to use today's configuration"
            )
        else:
            # A stack can outlive its file.
            if found:
                with self._lock:
                    self._config.clear()
                    self._config.update(found)

    def configure(self, config: Mapping[str, Any]) -> None:
        """Store the stack's configuration. It is read only when an operation needs it."""
        with self._lock:
            if self._config:
                return
            self._config.update({str(key): str(value) for key, value in config.items()})
        if not self.session.is_ours():
            self.session.warn(
                "metalswarm: Pulumi's standard provider server runs only 4 operations at a time; "
                "restore `plugins.providers` in Pulumi.yaml"
            )

    def setting(self, key: str) -> str:
        """Return a value of the stack's configuration; empty if it is not set."""
        with self._lock:
            return self._config.get(key, "")

    def ctx(self, owner: str) -> Context:
        """Return the context of this run, opened at first use and closed at the end of the process.

        :raises SettingsError: the configuration, or a file that it names, is invalid.
        """
        # Imported here, because the program and previews import this module too and do not need the clients.
        from metalswarm.context import Context
        from metalswarm.runtime.command.state_members import read_unencrypted
        from metalswarm.runtime.provider.stored_keys import StoredKeys
        from metalswarm.settings.load import load_fleet
        from metalswarm.settings.secrets.credentials import Credentials
        from metalswarm.wait import Run

        with self._lock:
            if self._ctx is None:
                stack, unencrypted = RUN.stack_of(owner), partial(read_unencrypted, owner)
                fleet = load_fleet(self.document(), root=Path.cwd(), owner=owner, stack=stack, unencrypted=unencrypted)
                refuse_newer_data(fleet.data(Path.cwd()))
                self._written, fleet = fleet, self.consents.valid(fleet)
                run = Run(
                    cancel=self.session.cancel_event(),
                    progress=self._progress,
                    orphaned=self.session.is_orphaned,
                    record=self._record,
                )
                credentials = Credentials.from_config(self._config, os.environ)
                keys = StoredKeys(
                    owner,
                    self.records(owner),
                    fleet.hosts,
                    has_begun_hosts=self._has_begun_hosts,
                    warn_once=partial(self.say_once, "stored host keys"),
                )
                opened = Context.open(
                    fleet,
                    credentials,
                    run,
                    pins=self._pins,
                    replaced=self._replaced,
                    settled=self._settled,
                    folder=Path.cwd(),
                    known_guid=partial(self._known_guid, owner),
                    slots=self.slots,
                    knows=keys.knows,
                )
                self._ctx = replace(
                    opened,
                    before_erase=self._before_erase,
                    declared_minimums=self._declared_minimums,
                    saved_host_key=keys.in_state,
                    saved_members=cache(partial(self._saved_members, owner)),
                    expected_host_key=keys.expected,
                    revoked_keys=partial(self._revoked_keys, owner),
                )
                self.session.at_exit(self._ctx.close)
                serving = [one.name for one in fleet.hosts.values() if one.power == "on" and not (one.hold or one.lost)]
                self.slots.trials.resume(fleet.data(Path.cwd()).records / "unchecked", serving)
            return self._ctx

    def drop_used_consents(self) -> None:
        """Update a context that a refresh has opened before the check of the plan."""
        self._ctx = self._ctx and replace(self._ctx, fleet=self.consents.valid(self._written))

    def _progress(self, line: str) -> None:
        self.update_log.progress(self.session.current_urn(), line)
        self.session.progress(line)

    def _record(self, action: Action) -> None:
        self.update_log.record(self.session.current_urn(), action)

    def document(self) -> dict[str, Any]:
        """Return the settings as in the stack file.

        :raises SettingsError: there are none.
        """
        from metalswarm.settings.models.stack_model import FleetModel
        from metalswarm.settings.reading.in_code import gives_hosts
        from metalswarm.settings.values.keys import nested

        given = json.loads(self._settings or self._config.get("metalswarm:fleet") or "{}")
        if not gives_hosts(given, Path.cwd()):
            raise SettingsError(
                ["metalswarm:fleet: has no hosts. The program may have them, but Pulumi has not run it"],
                next_step="run the same command with `--run-program`, or first type `export PULUMI_RUN_PROGRAM=true`",
            )
        return nested(given, FleetModel)

    def take_settings(self, fleet: str) -> None:
        """Use this fleet document instead of that in the stack's configuration.

        :param fleet: as JSON.
        """
        self._settings = fleet

    def is_open(self) -> bool:
        """Return True if an operation of this process has opened the context."""
        with self._lock:
            return self._ctx is not None

    def seeds(self) -> tuple[bytes, ...]:
        """Return the seeds of this run.

        :raises SettingsError: the stack has none.
        """
        from metalswarm.settings.secrets.credentials import Credentials

        with self._lock:
            return Credentials.from_config(dict(self._config), os.environ).seeds()

    def authority(self, cluster: str, generation: int) -> Authority | None:
        """Return the CA that is derived from this run's seed; None without a seed, which a preview does not need.

        :param generation: rotation number.
        """
        from metalswarm.pki.authority import Authority

        try:
            return Authority.of(self.seeds(), cluster, generation)
        except SettingsError:
            return None

    def data(self, owner: str) -> DataFolder:
        """Return the folder with the data of earlier runs."""
        return DataFolder.of_config(Path.cwd(), owner, self._settings or self._config.get("metalswarm:fleet"))

    def records(self, owner: str) -> HostRecords:
        """Return the records of the stack's hosts."""
        return HostRecords(self.data(owner).records)

    def remember(self, kind: str, name: str) -> None:
        """Note that the program registered this resource in this run."""
        with self._lock:
            self._asked.add((kind, name))

    def has_registered(self) -> bool:
        """Return True if the engine has checked a resource of the program, as it never does in a destroy."""
        with self._lock:
            return bool(self._asked)

    def warn(self, line: str) -> None:
        """Attach a warning to the current resource."""
        self.session.warn(self.consents.explained(line))

    def learn_host_key(self, host: str, key: object, *, current: bool) -> None:
        """Store the host key from the first contact, for connections that other operations make to this host.

        :param key: from a resource's outputs; values that are no text are ignored.
        :param current: True if HostReady reports the key. Keys from other resources never replace a known one.
        """
        if not isinstance(key, str) or not key:
            return
        with self._lock:
            if current:
                self._pins[host] = key
            else:
                self._pins.setdefault(host, key)

    def learn_guid(self, host: str, guid: str) -> None:
        """Store the GUID of a host's BMC that this run has accepted. It takes the place of the one in the state."""
        self._guids[host] = guid

    def _before_erase(self, ctx: Context, host: str, access: Access | None) -> None:
        from metalswarm.features.service import used_features
        from metalswarm.volumes.updating.guard import before_erase

        # `on_destroy: reinstall` asks for exactly this, and the volumes have nowhere to go.
        if self.leaving(host) is DeleteReason.DESTROYED:
            return
        before_erase(ctx, host, access)
        if access:
            for feature in used_features(ctx.fleet.hosts.values()).values():
                feature.before_erase(ctx, access)

    def _declared_minimums(self, ctx: Context, cluster: str) -> dict[str, int]:
        from metalswarm.volumes.records.hosts import read_declared

        return read_declared(ctx, cluster).minimums if cluster in ctx.fleet.clusters else {}

    def _has_begun_hosts(self) -> bool:
        with self._lock:
            return any(kind == "host" for kind, _ in self._asked)

    def _known_guid(self, owner: str, host: str) -> str:
        return self._guids[host] if host in self._guids else load_state(owner).bmc_guid(host)

    def _saved_members(self, owner: str) -> Mapping[str, Any]:
        from metalswarm.runtime.command.state_members import read_members

        try:
            return read_members(owner)
        except SettingsError as error:
            self._progress(f"a host that leaves may keep its access to the cluster's ports: {error.problems[0]}")
            return {}

    def _revoked_keys(self, owner: str) -> Mapping[str, str]:
        if plan := self.preview.planned():
            return plan.revoked_keys
        try:
            return load_state(owner).revoked_keys
        except SettingsError as error:
            raise PlanRefused(
                "the revoked SSH keys are unknown, because the state cannot be read",
                seen=error.problems[0],
                next_step="run `pulumi up` without `--target`",
            ) from None

    def note_replaced(self, host: str) -> None:
        """Note that this run's settings put different hardware under the host's name.

        The old host may not answer any more.
        """
        with self._lock:
            self._replaced.add(host)

    def note_settled(self, host: str) -> None:
        """Note that the host's swarm membership needs no change in this run, so that no operation waits for one."""
        with self._lock:
            self._settled.add(host)

    @contextmanager
    def contact(self, subject: str) -> Iterator[_Contact]:
        """Let one resource contact a host or BMC first, while its other resources wait for the result.

        A dead host thus costs one timeout in a run, although the engine reads all its resources at the same time.
        """
        with self._lock:
            first = subject not in self._contacts
            found = self._contacts.setdefault(subject, _Contact())
        if not first:
            found.known.wait()
        try:
            yield found
        finally:
            found.known.set()

    def is_contacted(self, subject: str) -> bool:
        """Return True if this run has contacted the host or BMC to read it."""
        with self._lock:
            return subject in self._contacts

    def outlived(self, owner: str, host: str, incarnation: str, host_key: str = "") -> bool:
        """Return True if the system of that incarnation is gone, because the host records show a later installation.

        :param incarnation: `g<generation>`, with or without a suffix.
        :param host_key: of that system, from the state; empty if unknown. Records without it are older than the state.
        """
        known = self.records(owner).read(host)
        if known is None or not incarnation or (host_key and not known.follows(host_key)):
            return False
        if known.armed:
            return known.armed != incarnation
        return generation_of(incarnation) < known.installed

    def is_lost(self, owner: str, host: str) -> bool:
        """Return True if the inventory declares the host lost."""
        facts = self.ctx(owner).fleet.facts(host)
        return facts is not None and facts.lost

    def is_given_up(self, owner: str, host: str) -> bool:
        """Return True if the host is lost or evicted: Metalswarm no longer contacts it, and its cluster removes it."""
        facts = self.ctx(owner).fleet.facts(host)
        return facts is not None and facts.given_up

    def say_once(self, subject: str, line: str) -> None:
        """Attach a warning to the current resource, once per `subject` in this process."""
        with self._lock:
            if subject in self._told:
                return
            self._told.add(subject)
        self.session.warn(line)

    def refuse_destroy(self, owner: str) -> None:
        """Refuse to remove the whole stack, unless the command is `pulumi destroy` and `limits.destroy` allows it.

        :raises PlanRefused: nothing was touched.
        """
        from metalswarm.rollout.destroying import forbidden_destroy
        from metalswarm.runtime.command.stack_config import read_destroy_rule
        from metalswarm.settings.sections.limits import DestroyRule

        if self.has_registered():
            return
        cli = cli_process.find_cli()
        if cli is None:
            raise PlanRefused(
                f"this run would delete all of {owner}, and it is unknown whether it is `pulumi destroy`; "
                "nothing was touched",
                seen="the process of the Pulumi CLI is not among the readable parents of Metalswarm's provider",
                next_step="for an update, restore the program, which has called `metalswarm.run()` or "
                "`metalswarm.Swarm`. To give all servers back, run `pulumi destroy` outside any sandbox that hides "
                "processes",
            )
        if not cli.is_destroy:
            raise PlanRefused(
                f"the program has no hosts any more, so this update would delete all of {owner}; nothing was touched",
                next_step="restore the program, which has called `metalswarm.run()` or `metalswarm.Swarm`. To give all "
                "servers back, then run `pulumi destroy`",
            )
        try:
            today = read_destroy_rule(RUN.stack_of(owner)) if self._is_outdated else ""
        except SettingsError as error:
            raise PlanRefused(
                f"it is unknown whether limits.destroy allows destroying {owner}, because the current configuration "
                "cannot be read; nothing was touched",
                seen=error.problems[0],
                next_step="run `pulumi destroy --run-program`, which passes the current configuration on",
            ) from None
        if (today or self.ctx(owner).fleet.limits.destroy) == DestroyRule.REFUSE:
            raise forbidden_destroy(owner)

    def leaving(self, host: str) -> DeleteReason:
        """Return why a resource of this host is being deleted.

        The engine does not say it. But it calls `check` for every resource of a program before it deletes anything, and
        never during a destroy.
        """
        with self._lock:
            if ("host", host) in self._asked:
                return DeleteReason.REPLACED
            return DeleteReason.REMOVED if self._asked else DeleteReason.DESTROYED

    def note_read(self) -> None:
        """Note that the engine reads resources in this run."""
        self._reads = True

    def is_idle(self) -> bool:
        """Return True if the engine has neither checked nor read a resource. The configuration may be missing then."""
        return not (self._reads or self.has_registered())

    def is_destroy(self) -> bool:
        """Return True in `pulumi destroy`, also with `--refresh`. Without the command line, an idle run counts."""
        cli = cli_process.find_cli()
        return cli.is_destroy and not self.has_registered() if cli else self.is_idle()

    def prepare_once(self, owner: str, prepare: Callable[[str], None]) -> None:
        """Call a function once for a stack. Other operations wait for it, and fail with it."""
        with self._preparing:
            if owner not in self._prepared:
                try:
                    prepare(owner)
                    self._prepared[owner] = None
                except Exception as error:
                    self._prepared[owner] = error
            if failure := self._prepared[owner]:
                raise failure


process = ProviderProcess(Session())
