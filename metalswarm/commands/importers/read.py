"""Detection of a file's format by its content."""

import json
import re
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from metalswarm.commands.importers.ansible import is_ini, read_ini
from metalswarm.commands.importers.columns import Named
from metalswarm.commands.importers.documents import read_document, read_documents
from metalswarm.commands.importers.rows import ServerList
from metalswarm.commands.importers.tables import read_table, read_workbook
from metalswarm.errors import InputError, SettingsError
from metalswarm.paths import is_dir
from metalswarm.settings.reading.inventory import MOST_HOSTS
from metalswarm.settings.reading.yaml_files import ForeignLoader, load_yaml

_LARGEST = 64 * 2**20
# Zip archives are xlsx and ods, the other is xls.
_WORKBOOKS = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
_CONTROL = re.compile("[\0-\x08\x0e-\x1f]")


def read_list(path: Path, named: Named | None = None) -> ServerList:
    """Read a list of servers in any known format.

    :raises InputError: it cannot be read, or has none.
    """
    file = path.name
    try:
        if is_dir(path):
            raise InputError(
                [f"{path}: is a directory; allowed: a file"],
                next_step=f"for Ansible's directory, `ansible-inventory --list -i {path} > servers.json` writes a file",
            )
        with path.open("rb") as opened:
            content = opened.read(_LARGEST + 1)
    except OSError as error:
        raise InputError([f"{path}: cannot be read ({error.strerror}); allowed: a list of servers"]) from None
    if len(content) > _LARGEST:
        raise InputError([f"{path}: is too large; allowed: at most {_LARGEST >> 20} MiB"])
    if content.startswith(_WORKBOOKS):
        found = read_workbook(content, file, named)
    else:
        found = _read_text(_decode(content, file), file, named)
    if not found.rows:
        raise InputError([f"{file}: has no servers; allowed: a list with at least one"])
    if len(found.rows) > MOST_HOSTS:
        raise InputError([f"{file}: has {len(found.rows)} servers; allowed: at most {MOST_HOSTS}"])
    beside = [name for name in ("group_vars", "host_vars") if is_dir(path.parent / name)]
    if beside and "inventory_hostname" in found.rows[0].values and not found.is_complete:
        note = f"{' and '.join(beside)} are not read; to include them, import the output of `ansible-inventory --list`"
        return replace(found, notes=(*found.notes, note))
    return found


def _decode(content: bytes, file: str) -> str:
    with suppress(UnicodeDecodeError):
        if not _CONTROL.search(text := content.decode("utf-8-sig")):
            return text
    raise InputError(
        [f"{file}: is not text in UTF-8; allowed: a workbook, or text in UTF-8"],
        next_step='save the file as UTF-8. In Excel, choose "CSV UTF-8", or import the workbook itself',
    )


def _read_text(text: str, file: str, named: Named | None) -> ServerList:
    # Old spreadsheets end lines with a carriage return. Text from a chat may have marks around it.
    text = re.sub(r"^```.*$", "", text.replace("\r\n", "\n").replace("\r", "\n"), flags=re.MULTILINE)
    if is_ini(text):
        return read_ini(text, file)
    if re.sub(r"^[ \t]*(#|//).*$", "", text, flags=re.MULTILINE).lstrip()[:1] in ("{", "["):
        return read_document(_json(text, file), file, named)
    if table := read_table(text, file, named):
        return table
    try:
        documents = _yaml(text)
    except SettingsError as error:
        if re.search(r"^[\w.-]+:(\s|$)", text, re.MULTILINE):
            raise InputError([f"{file}: {problem}" for problem in error.problems]) from None
        documents = []
    if documents and all(isinstance(data, dict | list) for data in documents):
        return read_documents(documents, file, named)
    return read_ini(text, file)


def _yaml(text: str) -> list[Any]:
    """Return the documents that are not empty."""
    documents, line = [], 0
    for part in re.split(r"^(?=---(?:\s|$))", text, flags=re.MULTILINE):
        try:
            documents.append(load_yaml(part, ForeignLoader)[0])
        except SettingsError:
            load_yaml("\n" * line + part, ForeignLoader)  # raises it again, with the line in the whole file
            raise
        line += part.count("\n")
    return [data for data in documents if data is not None]


def _json(text: str, file: str) -> Any:
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        # YAML also has comments and commas after the last entry.
        with suppress(SettingsError):
            return load_yaml(re.sub(r"^[ \t]*//.*$", "", text, flags=re.MULTILINE), ForeignLoader)[0]
        what = f"{file}: line {error.lineno}: is not JSON: {error.msg}"
        raise InputError([f"{what}; allowed: the output of the program, unchanged"]) from None
    except RecursionError:
        raise InputError([f"{file}: is nested too deeply; allowed: a list of servers"]) from None
