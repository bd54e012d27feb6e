"""Changes to inventory files: add found machines and update moved BMCs. All files are validated first."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from metalswarm.commands.discover.entries import Scheme, bmc_map, entry_lines, name_of
from metalswarm.commands.discover.match import Found, Known, Match, Verdict
from metalswarm.commands.discover.scan import Discovery
from metalswarm.errors import InputError, SettingsError
from metalswarm.local.local_files import draft_of, write_file
from metalswarm.local.manual import settings_page
from metalswarm.paths import path_exists
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import read_inventory
from metalswarm.settings.writing.edit import child, with_entries
from metalswarm.settings.writing.render import quoted, schema_comment

_HEAD = """\
# Found by `metalswarm discover`. Before you use a host, set the address of its system and remove its hold.
# You may also change its name. {page} explains every key.
hosts:
"""
_INDENT = "  "
_NO_BMC = "none"


def new_document(lines: Sequence[str], root: Path | None = None) -> str:
    """Make a new inventory file with these entries.

    :param root: the project's folder; None for the current one.
    """
    head = _HEAD.format(page=settings_page(root))
    return head + "".join(f"{_INDENT}{line}\n" for line in lines) if lines else head.rstrip("\n") + " {}\n"


def add_entries(text: str, lines: Sequence[str], *, file: str) -> str:
    """Add entries after the last host of a file.

    :param lines: without indentation.
    :raises SettingsError: the file's layout does not allow adding lines without changing others.
    """
    if not lines:
        return text
    hosts = _hosts(text, file)
    if hosts is None:
        gap = "" if not text or text.endswith("\n") else "\n"
        return f"{text}{gap}hosts:\n" + "".join(f"{_INDENT}{line}\n" for line in lines)
    is_empty_map = isinstance(hosts, yaml.MappingNode) and not hosts.value
    if is_empty_map or (isinstance(hosts, yaml.ScalarNode) and hosts.value in ("", "~", "null")):
        block = "".join(f"\n{_INDENT}{line}" for line in lines)
        return text[: hosts.start_mark.index].rstrip(" ") + block + text[hosts.end_mark.index :]
    if not isinstance(hosts, yaml.MappingNode) or hosts.flow_style:
        raise SettingsError([f"{file}: hosts is not a map with one host in each line; allowed: a block map"])
    return with_entries(text, hosts, lines)


def move_bmc(text: str, host: str, address: str, *, file: str, instead: str = "", system: str = "") -> str:
    """Change the address of a host's BMC, and its system if the entry has one.

    :param instead: replacement for `none`; empty for the address alone.
    :param system: Id of the system at the new address; empty if unknown.
    :raises SettingsError: address or system are not written in the host's own entry, or the new system is unknown.
    """
    entry = child(_hosts(text, file), host)
    bmc = child(entry, "bmc")
    place = child(bmc, "address") if isinstance(bmc, yaml.MappingNode) else bmc
    slot = child(bmc, "system")
    merged = slot is None and child(bmc, "<<") is not None
    if not _is_own(place, entry) or (slot is not None and not _is_own(slot, entry)) or merged:
        by_hand = f"the address {address}" + (f" and the system {system}" if system else "")
        raise SettingsError(
            [f"{file}: hosts.{host}.bmc: is an anchor or a merged map; allowed: values in the entry itself"],
            next_step=f"write {by_hand} into the file by hand",
        )
    if slot is not None and not system:
        raise SettingsError(
            [f"{file}: hosts.{host}.bmc.system = {slot.value}: belongs to another BMC; allowed: a system of {address}"],
            next_step=f"its new system is unknown: write the address {address} and the system by hand",
        )
    assert place is not None
    shown = address if ":" not in address else json.dumps(address)
    if instead and place is bmc and place.value == _NO_BMC:
        shown = instead
    changes = [(place, shown)] if place.value != address else []
    if slot is not None and slot.value != system:
        changes.append((slot, quoted(system)))
    for node, value in sorted(changes, key=lambda change: -change[0].start_mark.index):
        text = text[: node.start_mark.index] + value + text[node.end_mark.index :]
    return text


def _is_own(node: yaml.Node | None, entry: yaml.Node | None) -> bool:
    """Return True if the node is a single value inside the entry itself."""
    return (
        entry is not None
        and isinstance(node, yaml.ScalarNode)
        and entry.start_mark.index <= node.start_mark.index
        and node.end_mark.index <= entry.end_mark.index
    )


def _hosts(text: str, file: str) -> yaml.Node | None:
    try:
        node = yaml.compose(text, Loader=yaml.SafeLoader)
    except yaml.YAMLError as error:
        raise SettingsError([f"{file}: is not YAML: {getattr(error, 'problem', None) or error}"]) from None
    if node is None:
        return None
    if not isinstance(node, yaml.MappingNode) or node.flow_style:
        raise SettingsError([f"{file}: does not hold a block map at the top; allowed: an inventory file"])
    return child(node, "hosts")


@dataclass(frozen=True)
class Written:
    """Result of writing inventory files.

    :ivar texts: contents of new or changed files.
    :ivar names: names of new entries by BMC address, with the system if the BMC has several.
    :ivar moved: hosts whose BMC address was updated.
    :ivar refused: reasons for skipped entries by BMC address, with the system if the BMC has several.
    """

    texts: Mapping[Path, str] = field(default_factory=dict, repr=False)
    names: Mapping[str, str] = field(default_factory=dict)
    moved: tuple[str, ...] = ()
    refused: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class _Change:
    """Change of one entry: lines of a new one, or a new BMC address.

    :ivar name: name of the host.
    :ivar known: None for a new host.
    """

    name: str
    found: Found
    lines: Sequence[str] = ()
    known: Known | None = None


def write_down(
    found: Discovery,
    *,
    to: Path | None,
    inventories: Sequence[Path] = (),
    profile: str = "",
    hosts: Scheme | None = None,
    update: bool = False,
    ca: str = "",
    root: Path = Path(),
) -> Written:
    """Add new machines to `to`, and write each changed file atomically. Existing entries are kept.

    Invalid changes are skipped and reported; all others are written.

    :param to: None writes no new entries. Their document is returned under the path `-`.
    :param inventories: existing inventory files.
    :param profile: credential profile of new entries; `default` if empty.
    :param hosts: rule for the addresses of hosts; None gives each a placeholder and a hold.
    :param update: update moved BMCs in their files. An entry without a BMC gets a complete one, with `profile` or the
        file's default.
    :param ca: PEM file of the authority, for new entries.
    :param root: base folder of relative paths in the files.
    :raises SettingsError: the existing files are invalid, or entries cannot be added to one. Nothing was written.
    """
    drafts = _Drafts(to, tuple(inventories), profile, ca, root)
    changes = [*(_moves(found) if update else ()), *_entries(found, profile or "default", hosts, ca)]
    kept = drafts.keep([], changes)
    texts = drafts.texts(kept)
    for path, text in texts.items():
        if path != Path("-"):
            write_file(path, text)
    return Written(
        texts,
        {each.found.place: each.name for each in kept if each.known is None},
        tuple(each.name for each in kept if each.known is not None),
        drafts.refused,
    )


@dataclass
class _Drafts:
    """Possible contents of the files.

    :ivar sound: the existing files are valid.
    """

    to: Path | None
    inventories: Sequence[Path]
    profile: str
    ca: str
    root: Path
    sound: bool = False
    refused: dict[str, str] = field(default_factory=dict)

    def keep(self, sure: list[_Change], more: list[_Change]) -> list[_Change]:
        """Return the changes that keep the files valid. Finds invalid ones by bisection.

        :param sure: changes that are known to be valid together.
        :raises SettingsError: the files are invalid without any change from `more`.
        """
        try:
            check_texts(self.texts([*sure, *more]), self.inventories, self.root)
        except SettingsError as error:
            if not more:
                raise
            if len(more) > 1:
                half = len(more) // 2
                return self.keep(self.keep(sure, more[:half]), more[half:])
            if not self.sound:
                check_texts({}, self.inventories, self.root)
                self.sound = True
            self.refused[more[0].found.place] = _reason(error)
            return sure
        return [*sure, *more]

    def texts(self, changes: Sequence[_Change]) -> dict[Path, str]:
        """Return the contents of the files with these changes.

        :raises SettingsError: a file cannot be changed in this way.
        """
        texts: dict[Path, str] = {}
        lines: list[str] = []
        for each in changes:
            lines += each.lines
            if each.known is None:
                continue
            file = Path(each.known.file)
            before = texts.get(file) or file.read_text(encoding="utf-8")
            there = each.known.answers_at(each.found.address)
            texts[file] = move_bmc(
                before,
                each.name,
                each.known.bmc if there else each.found.address,
                file=str(file),
                instead=bmc_map(each.found, self.profile, self.ca),
                system=each.found.slot,
            )
        if self.to is not None and path_exists(self.to):
            before = texts.get(self.to) or self.to.read_text(encoding="utf-8")
            if lines:
                texts[self.to] = add_entries(before, lines, file=str(self.to))
        elif lines:
            head = schema_comment("inventory", self.to) if self.to else ""
            texts[self.to or Path("-")] = head + new_document(lines, self.root)
        return texts


def _reason(error: SettingsError) -> str:
    return " ".join("; ".join((*error.problems, *([error.next_step] if error.next_step else []))).split())


def _moves(found: Discovery) -> Iterator[_Change]:
    for each in found.matches:
        if each.verdict is Verdict.MOVED and each.known is not None:
            yield _Change(each.known.host, each.found, known=each.known)


def _entries(found: Discovery, profile: str, hosts: Scheme | None, ca: str) -> Iterator[_Change]:
    taken = {each.host for each in found.known}
    for each in found.matches:
        if each.verdict is not Verdict.NEW or each.found.trouble:
            continue  # after a failed login the machine may be a known one
        name = name_of(each.found, taken)
        taken.add(name)
        # Several systems share the BMC's address, so no host address can be derived from it.
        address = hosts.address(each.found.address) if hosts and not each.found.system else ""
        yield _Change(name, each.found, entry_lines(each.found, name, credentials=profile, address=address, ca=ca))


def check_texts(texts: Mapping[Path, str], inventories: Sequence[Path], root: Path) -> None:
    """Validate all files together with their new contents."""
    problems = Problems()
    with TemporaryDirectory(prefix="metalswarm-") as folder:
        copies: dict[Path, Path] = {}
        for number, (path, text) in enumerate(texts.items()):
            copies[path] = Path(folder) / f"{number}.yaml"
            copies[path].write_text(text, encoding="utf-8")
        files = dict.fromkeys((*inventories, *texts))
        shown = {str(copies.get(path, path).absolute()): str(path) for path in files}
        read_inventory(list(shown), root, problems)
        for number, line in enumerate(problems.lines):
            for read, name in shown.items():
                line = line.replace(read, name)
            problems.lines[number] = line
    problems.raise_if_any()


def check_writable(path: Path, what: str) -> None:
    """Check that a file can be written, without changing it. Creates its directory.

    :param what: the option that names the file.
    :raises InputError: the file cannot be written.
    """
    new = draft_of(path)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        if path_exists(path):
            path.read_bytes()
        new.touch()
        new.unlink()
    except OSError as error:
        reason = "cannot be read" if error.filename == str(path) else f"{path.parent} is not writable"
        raise InputError(
            [f"{what} = {path}: {reason} ({error.strerror}); allowed: a file in a writable directory"],
            next_step="name another file, or correct the directory's owner and mode; nothing was sent to any BMC",
        ) from None


def left(found: Discovery, written: Written, *, to: Path | None) -> tuple[Match, ...]:
    """Return the found machines that still need a decision.

    Without a login, a BMC at the address of a known one counts as the known one.

    :param to: file that new entries were written to; None for none.
    """
    return tuple(each for each in found.matches if _is_left(each, written, to))


def is_moved(match: Match, written: Written) -> bool:
    """Return True if the new address was written to the inventory."""
    return match.known is not None and match.known.host in written.moved


def _is_left(match: Match, written: Written, to: Path | None) -> bool:
    if match.found.trouble:
        return True
    if match.verdict is Verdict.NEW:
        return to is None or match.found.place not in written.names
    return match.asks and not is_moved(match, written)
