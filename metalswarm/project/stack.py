"""Settings and secrets of a stack, read with the Pulumi CLI."""

import json
import os
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache, cached_property, partial
from pathlib import Path
from typing import Any

from metalswarm.cluster.consents import with_renewal, without_used
from metalswarm.commands.status.last_update import DeployedService, compared_fleet, deployed_services
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault, SettingsError
from metalswarm.features.saved_members import members_in, unencrypted_clusters
from metalswarm.local.local_files import is_locked
from metalswarm.logs.debug_log import hide_arguments
from metalswarm.machine.unsaved import find_erased
from metalswarm.project.pulumi_cli import (
    ask_pulumi,
    check_stack_file,
    project_folder,
    project_name,
    selected_stack,
)
from metalswarm.settings.load import Unencrypted, load_fleet
from metalswarm.settings.reading.in_code import gives_hosts
from metalswarm.settings.secrets.credentials import Credentials, secret_names
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.settings.validate import known_names, natural
from metalswarm.stored.consents import stored_consents
from metalswarm.stored.data_directory import check_data
from metalswarm.stored.host_records import HostKeys, HostRecords
from metalswarm.stored.journal import read_journal
from metalswarm.stored.state import State
from metalswarm.stored.versions import newer_state_warning, refuse_newer_state
from metalswarm.wait import Run


class Stack:
    """A stack, as the Pulumi CLI shows it. Everything that asks Pulumi raises SettingsError if that fails.

    :param name: the value of `--stack`, with its organisation if it has one; None takes the selected stack.
    :param folder: of the project; None takes the nearest one upwards with a Pulumi.yaml.
    """

    def __init__(self, name: str | None, folder: Path | None = None) -> None:
        self._given = name
        self.folder = folder or project_folder()

    @cached_property
    def name(self) -> str:
        """Name by which Pulumi finds the stack."""
        return self._given or selected_stack(self.folder)

    @property
    def short_name(self) -> str:
        """Name without organisation and project, as in the name of the stack file."""
        return self.name.rpartition("/")[2]

    @property
    def owner(self) -> str:
        """`project/stack`, with the present names. The hosts of a renamed stack know it as :attr:`Fleet.owner`."""
        return f"{project_name(self.folder)}/{self.short_name}"

    def state(self) -> State:
        """Return the state, with the secret settings in plain text.

        :raises PlanRefused: it has a newer format.
        """
        state = State(self._ask("stack", "export"))
        if not state.has_secrets:
            return state
        hide_arguments()
        return State.revealed(self._ask("stack", "export", "--show-secrets"))

    def unencrypted(self) -> set[str]:
        """Return the ids of the clusters that run without a private network."""
        return unencrypted_clusters(members_in(self.state()))

    def history(self) -> list[dict[str, Any]]:
        """Return the last 100 operations on the stack, the newest first."""
        return list(self._ask("stack", "history", "--json", "--page-size", "100"))

    def config(self, **variables: str) -> dict[str, str]:
        """Return the configuration with decrypted secrets.

        :param variables: environment variables for Pulumi.
        """
        check_stack_file(self.folder, self.name)
        answer = self._ask("config", "--json", "--show-secrets", **variables)
        if answer.get("metalswarm:fleet", {}).get("secret"):
            hide_arguments()
        return {key: str(entry.get("value", "")) for key, entry in answer.items()}

    def _ask(self, *arguments: str, **variables: str) -> Any:
        return json.loads(ask_pulumi(self.folder, *arguments, "--stack", self.name, **variables))


def open_stack(stack: str | None = None, *, root: Path | None = None) -> tuple[Fleet, Credentials]:
    """Return fleet and credentials of a stack.

    :param stack: its name; None takes the selected one.
    :param root: the project's folder; None takes the nearest folder upwards with a Pulumi.yaml.
    :raises SettingsError: no project, no stack, wrong passphrase, or invalid settings.
    """
    found = Stack(stack, root)
    return _fleet(found, found.config(), found.unencrypted)


@dataclass(frozen=True)
class LastUpdate:
    """The last update of a stack, to compare the running systems with.

    :ivar fleet: its settings. Without access to the state, those of the settings files.
    :ivar note: a line for the operator if the files differ from the last update.
    :ivar services: result of :func:`deployed_services`.
    :ivar updating: an update runs now, on a machine with the same data folder.
    :ivar installing: hosts whose installation has begun and whose new system has not answered yet.
    :ivar name: of the stack; empty if its state cannot be read.
    :ivar killed: hosts that a killed update has changed, which the state does not show. Without `erased`.
    :ivar erased: result of :func:`find_erased`.
    :ivar unreadable: what to do about a state that cannot be read; empty if it can.
    :ivar state: without resources if it cannot be read.
    """

    fleet: Fleet
    credentials: Credentials
    note: str = ""
    services: Mapping[str, Mapping[str, DeployedService]] = field(default_factory=dict)
    updating: bool = False
    installing: tuple[str, ...] = ()
    name: str = ""
    killed: tuple[str, ...] = ()
    erased: Mapping[str, int] = field(default_factory=dict)
    unreadable: str = ""
    state: State = field(default_factory=State, repr=False)


def open_last_update(stack: str | None = None) -> LastUpdate:
    """Read the last update of a stack from its state.

    :param stack: as in :func:`open_stack`.
    :raises SettingsError: see :func:`open_stack`.
    """
    found = Stack(stack)
    try:
        state = found.state()
    except SettingsError as error:
        note = f"{error.problems[0]}. The hosts are compared with the files"
        return LastUpdate(*_without_state(found.folder, stack, error), note, unreadable=error.next_step)
    files, credentials = open_stack(found.name)
    data = files.data(found.folder)
    records = HostRecords(data.records)
    installing = records.installing(files.hosts, state.host_keys)
    if is_locked(data.lock):
        note = "an update is running, so hosts and services are compared with the configuration files"
        return LastUpdate(files, credentials, note, updating=True, installing=installing, state=state)
    fleet, note = compared_fleet(files, state)
    changes = read_journal(data).values()
    erased = find_erased(files, changes, records)
    killed = sorted({change.host for change in changes if change.host} - erased.keys(), key=natural)
    return LastUpdate(
        fleet,
        credentials,
        note,
        deployed_services(state),
        installing=installing,
        name=found.name,
        killed=tuple(killed),
        erased=erased,
        state=state,
    )


def _without_state(folder: Path, stack: str | None, cause: SettingsError) -> tuple[Fleet, Credentials]:
    """Read a stack's settings and secrets without its backend.

    :raises SettingsError: `cause`, if the stack file or its secrets cannot be read either.
    """
    files = [path.name.removeprefix("Pulumi.").removesuffix(".yaml") for path in folder.glob("Pulumi.*.yaml")]
    name = (stack or files[0]).split("/")[-1] if stack or len(files) == 1 else ""
    project = project_name(folder)
    if name not in files:
        raise cause
    found = Stack(name, folder)
    # Pulumi decrypts a stack file only with a backend that has the stack. An empty one will do.
    with tempfile.TemporaryDirectory(prefix="metalswarm-") as backend:
        stacks = Path(backend, ".pulumi", "stacks", project)
        stacks.mkdir(parents=True)
        Path(backend, ".pulumi", "meta.yaml").write_text("version: 1\n")
        checkpoint = {"stack": f"organization/{project}/{name}", "latest": None}
        (stacks / f"{name}.json").write_text(json.dumps({"version": 3, "checkpoint": checkpoint}))
        try:
            config = found.config(PULUMI_BACKEND_URL=f"file://{backend}")
        except SettingsError:
            raise cause from None
    fleet, credentials = _fleet(found, config, tuple)
    try:
        credentials.check(secret_names(fleet, contacted=True))
    except SettingsError:
        # A secret can be stored only after the cause is cured.
        raise cause from None
    return fleet, credentials


def _fleet(stack: Stack, config: Mapping[str, str], unencrypted: Unencrypted) -> tuple[Fleet, Credentials]:
    credentials = Credentials.from_config(config, os.environ)
    document = json.loads(config.get("metalswarm:fleet") or "null")
    in_program = not gives_hosts(document, stack.folder)
    if in_program and (fleet := stack.state().program_fleet):
        return fleet, credentials
    try:
        return load_fleet(document, root=stack.folder, owner=stack.owner, unencrypted=unencrypted), credentials
    except SettingsError as error:
        if in_program and document is not None:
            error.next_step = "if the program defines the hosts, run `pulumi up` first: commands use its last update"
        raise


def open_context(
    fleet: Fleet, credentials: Credentials, run: Run, stack: Stack | None = None, *, writes: bool = False
) -> Context:
    """Open the context of a stack, with the known host keys, and without the consents that the next update ignores.

    :param stack: None takes the one that owns the fleet, in the nearest project and the default organisation.
    :param writes: the command changes volumes, images or a cluster's state.
    :raises SettingsError: the data folder cannot be used.
    :raises PlanRefused: it writes, and a newer version has made the last update; or the data has a newer format.
    """
    stack = stack or Stack(fleet.stack)
    data = fleet.data(stack.folder)
    check_data(data, stack.folder)
    records = HostRecords(data.records)
    try:
        state = stack.state()
    except SettingsError as error:
        state, keys = State(), _local_host_keys(fleet, records, error)
    else:
        # A host that has just been removed from its pool still has its key in the state.
        saved = state.host_keys
        keys = records.host_keys({*fleet.hosts, *saved}, saved)
    if writes:
        refuse_newer_state(state, fleet.limits.downgrade)
    elif warning := newer_state_warning(state):
        sys.stderr.write(f"warning: {warning}\n")
    used = stored_consents(state)
    # The advice that ends an eviction has to name `fence` as long as the stack file has it.
    ignored = {name: number for name, number in used.items() if not name.startswith("fence/")}
    return Context.open(
        without_used(fleet, ignored) if ignored else fleet,
        credentials,
        run,
        folder=stack.folder,
        pins=keys,
        knows=lambda host: host in keys or records.knows(host),
        # An unreadable state must raise its error again, because an unknown GUID is no permission.
        known_guid=lambda host: (state if state.resources else stack.state()).bmc_guid(host),
        revoked_keys=lambda: state.revoked_keys,
        saved_members=cache(lambda: members_in(state)),
        complete_advice=partial(with_renewal, fleet=fleet, used=used),
    )


def _local_host_keys(fleet: Fleet, records: HostRecords, error: SettingsError) -> HostKeys:
    """Return the pinned host keys without the state. A host without a local record cannot be contacted."""
    keys = records.host_keys(fleet.hosts)
    for host in {*fleet.hosts, *fleet.unmanaged} - keys.keys():
        keys.unread[host] = HostError(
            "its SSH host key cannot be checked, because the stack's state cannot be read; nothing was sent",
            fault=HostFault.HOST_KEY,
            host=host,
            seen=error.problems[0],
            next_step=error.next_step,
        )
    return keys


def open_secrets(stack: str | None = None) -> Credentials:
    """Return the secrets of a stack in the nearest project, even if its settings are invalid.

    :raises SettingsError: no project, no stack, or a wrong passphrase.
    """
    return Credentials.from_config(Stack(stack).config(), os.environ)


def named_cluster(fleet: Fleet, name: str) -> ClusterSpec:
    """Return the cluster with this name.

    :raises InputError: the settings have no such cluster.
    """
    clusters = {cluster.name: cluster for cluster in fleet.clusters.values()}
    known_names("CLUSTER", [name], clusters, "cluster in the configuration")
    return clusters[name]
