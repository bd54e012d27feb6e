"""Edits of a stack's settings files by commands, shown as a difference."""

import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from difflib import unified_diff
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.text import Text

from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.proposals.program import Program, program_draft
from metalswarm.commands.proposals.servers import Server, known_servers
from metalswarm.errors import HostError, InputError, SettingsError
from metalswarm.local.local_files import write_file
from metalswarm.paths import path_exists
from metalswarm.project.encrypted_settings import decrypt_settings
from metalswarm.project.stack import Stack
from metalswarm.settings.load import FLEET_KEY, fleet_of, load_stack, load_stack_file
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.in_code import gives_hosts
from metalswarm.settings.reading.parse import read_intent, with_includes
from metalswarm.settings.reading.yaml_files import StackLoader, read_yaml
from metalswarm.settings.spec import Fleet
from metalswarm.settings.writing.edit import change_values, has_value
from metalswarm.settings.writing.render import inline
from metalswarm.stored.host_records import HostRecords
from metalswarm.stored.state import State
from metalswarm.stored.volume_records import count_data


@dataclass(frozen=True)
class StackSettings:
    """Settings files of a stack, and a draft for their changes.

    :ivar stack: its name.
    :ivar path: of the stack file.
    :ivar includes: files that it includes. The later ones have priority.
    :ivar program: None if the files have the hosts. Otherwise the draft cannot be written.
    """

    stack: str
    path: Path
    includes: tuple[Path, ...]
    draft: Draft
    program: Program | None = None

    @classmethod
    def open(cls, stack: str | None) -> StackSettings:
        """Read the settings, and what the state and the records know of the servers.

        :raises SettingsError: the settings are invalid, or in a program that had no update yet.
        """
        found = Stack(stack)
        folder = found.folder
        path = folder / f"Pulumi.{found.short_name}.yaml"
        if not path_exists(path):
            files = ", ".join(sorted(file.name for file in folder.glob("Pulumi.*.yaml")))
            raise InputError(
                [f"{path.name}: does not exist; allowed: a stack with a configuration, here {files or 'none'}"]
            )
        problems = Problems()
        data = decrypt_settings(read_yaml(path, path.name, problems, StackLoader) or {}, path, folder)
        document = fleet_of(data.get("config"))
        problems.raise_if_any()
        if not gives_hosts(document, folder):
            state = found.state()
            if fleet := state.program_fleet:
                draft = program_draft(fleet, _servers(fleet, state, folder), count_data(fleet, folder))
                return cls(found.name, path, (), draft, Program(draft, state.program_swarms))
            if document is not None:
                raise SettingsError(
                    [f"{path.name}: has no hosts, and the program's hosts are known only after its first update"],
                    next_step="`pulumi up`",
                )
        fleet = load_stack(data, path.name, root=folder, owner=found.owner, unencrypted=found.unencrypted)
        intent = read_intent(with_includes(document, folder, Problems()), Problems())
        names = document.get("include") or []
        includes = tuple(folder / file for file in ([names] if isinstance(names, str) else names))
        return cls(
            found.name,
            path,
            includes,
            Draft(fleet, intent, _servers(fleet, found.state(), folder), data=count_data(fleet, folder)),
        )

    def write(self) -> dict[Path, tuple[str, str]]:
        """Write the changes of the draft, and return the text of each changed file before and after.

        :raises SettingsError: they cannot be written, or the new settings are invalid. Nothing is changed then.
        """
        changed = self._texts(self.draft.changes)
        try:
            for path, (_, after) in changed.items():
                write_file(path.resolve(), after)
            folder = self.path.parent
            stack = Stack(self.stack, folder)
            load_stack_file(
                self.path, root=folder, owner=stack.owner, decrypt=decrypt_settings, unencrypted=stack.unencrypted
            )
        except BaseException:
            restore_files(changed)
            raise
        return changed

    def _texts(self, changes: Mapping[tuple[str, ...], Any]) -> dict[Path, tuple[str, str]]:
        """Return the text of each file to change, before and after. A value is changed in the file that has it."""
        before = {path: _read(path) for path in (self.path, *reversed(self.includes))}
        key = FLEET_KEY if has_value(before[self.path], ("config", FLEET_KEY)) else "fleet"
        above = {path: ("config", key) if path == self.path else () for path in before}
        after = dict(before)
        for keys, value in changes.items():
            places = [path for path in before if has_value(after[path], (*above[path], *keys))]
            path = (places or [self.path])[0]
            try:
                after[path] = change_values(after[path], {(*above[path], *keys): value}, file=path.name)
            except SettingsError as error:
                lines = " and ".join(f"`{'.'.join(place)}: {inline(new)}`" for place, new in changes.items())
                error.next_step = f"write {lines} into the file by hand. Nothing was changed"
                raise
        return {path: (text, after[path]) for path, text in before.items() if after[path] != text}


def _servers(fleet: Fleet, state: State, folder: Path) -> dict[str, Server]:
    records, known = HostRecords(fleet.data(folder).records), {}
    for host in fleet.hosts:
        with suppress(HostError):  # The update of this host names a damaged record.
            if entry := records.read(host):
                known[host] = entry
    return known_servers(fleet, state, known)


def restore_files(changed: Mapping[Path, tuple[str, str]]) -> None:
    """Give each file the text that it had before :meth:`StackSettings.write`."""
    for path, (before, _) in changed.items():
        write_file(path.resolve(), before)


def _read(path: Path) -> str:
    """Return the text of a file with its own line ends.

    :raises SettingsError: it is not in UTF-8.
    """
    try:
        return path.read_bytes().decode("utf-8")
    except UnicodeDecodeError:
        raise SettingsError([f"{path.name}: is not in UTF-8; allowed: save the file as UTF-8"]) from None


def print_difference(changed: Mapping[Path, tuple[str, str]]) -> None:
    """Print what has changed in each file."""
    console = Console(width=None if sys.stdout.isatty() else 10**6, highlight=False, markup=False)
    styles = {"+": "green", "-": "red", "@": "dim"}
    for path, texts in changed.items():
        before, after = (text.splitlines() for text in texts)
        for line in unified_diff(before, after, path.name, path.name, n=1, lineterm=""):
            console.print(Text(line, style=styles.get(line[:1], "")), soft_wrap=True)
