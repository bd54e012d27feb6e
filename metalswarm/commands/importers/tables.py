"""Tables as spreadsheets and databases save them: text with any delimiter, and workbooks."""

import csv
import re
import zipfile
from collections import Counter
from collections.abc import Iterator, Sequence
from io import BytesIO, StringIO
from itertools import islice

lazy from python_calamine import CalamineError, CalamineWorkbook, SheetTypeEnum, SheetVisibleEnum

from metalswarm.commands.importers.columns import Field, Named, field_of
from metalswarm.commands.importers.rows import Row, ServerList, text_of
from metalswarm.errors import InputError

_DELIMITERS = {",": "commas", ";": "semicolons", "\t": "tabs", "|": "bars"}
# Titles of the table, dates and remarks may stand above the titles of its columns.
_ABOVE = 50
# A workbook is compressed, and could hold much more than the memory.
_LARGEST_WORKBOOK = 256 * 2**20

Line = tuple[str, Sequence[str]]
"""Place and cells of a line."""


def read_table(text: str, file: str, named: Named | None = None) -> ServerList | None:
    """Read a table of text; None if no line has titles of columns.

    :param file: its name, for messages.
    :raises InputError: quotes are not closed, or a line has more cells than titles.
    """
    known = {mark: _header([*islice(_lines(text, mark), _ABOVE)], named)[1] for mark in _DELIMITERS}
    mark = max(known, key=lambda mark: known[mark])
    if not known[mark]:
        return None
    try:
        lines = list(_lines(text, mark, strict=True))
    except csv.Error as error:
        raise InputError([f"{file}: {error}; allowed: quotes in pairs, around whole cells"]) from None
    return ServerList(f"a table with {_DELIMITERS[mark]}", _below_header(lines, file, named) or (), is_table=True)


def _lines(text: str, delimiter: str, *, strict: bool = False) -> Iterator[Line]:
    reader = csv.reader(StringIO(text, newline=""), delimiter=delimiter, skipinitialspace=True, strict=strict)
    first = 1
    try:
        for cells in reader:
            # The second line of a table in Markdown has only hyphens and colons.
            if not all(re.fullmatch(r"[\s:-]*", cell) for cell in cells):
                yield f"line {first}", [text_of(cell) for cell in cells]
            first = reader.line_num + 1
    except csv.Error as error:
        if strict:
            raise csv.Error(f"line {first}: {error}") from None


def _header(lines: Sequence[Line], named: Named | None) -> tuple[int, int]:
    """Return the line with the titles of the columns, and how many of them are known; 0 without such a line."""
    best = (0, 0)
    for number, (_, cells) in enumerate(lines[:_ABOVE]):
        known = sum(field_of(cell, named) is not None for cell in cells)
        # A list of names has one column. `[server]` is a section of Ansible, `server:` a key in YAML.
        if known > best[1] and (known > 1 or re.fullmatch(r"[\w -]+", "".join(cells))):
            best = number, known
    return best


def _below_header(lines: Sequence[Line], file: str, named: Named | None) -> tuple[Row, ...] | None:
    """Return the rows below the titles of the columns; None without titles."""
    number, known = _header(lines, named)
    if not known:
        return None
    titles = lines[number][1]
    repeated = (title for title, often in Counter(titles).items() if often > 1)
    twice = [title for title in repeated if field_of(title, named) not in (None, Field.MAC)]
    if twice:
        what = f"two columns are titled {twice[0]}; allowed: titles such as `IP` and `BMC IP`"
        raise InputError([f"{file}: {lines[number][0]}: {what}"])
    rows = []
    for place, cells in lines[number + 1 :]:
        if any(cells[len(titles) :]):
            raise InputError(
                [
                    f"{file}: {place}: has {len(cells)} cells below {len(titles)} titles; "
                    "allowed: a title for each cell, and quotes around text with a delimiter"
                ]
            )
        if len(cells) == len(titles) and sorted(cells) == sorted(titles):
            # Some programs repeat the titles on each page. Tables that were joined may have another order.
            titles = cells
        elif any(cells):
            values: dict[str, tuple[str, ...]] = {}
            for title, cell in zip(titles, cells, strict=False):
                if title and cell:
                    values[title] = (*values.get(title, ()), cell)
            rows.append(Row(place, values))
    return tuple(rows)


def read_workbook(content: bytes, file: str, named: Named | None = None) -> ServerList:
    """Read all sheets of a workbook that have titles of columns.

    :param file: its name, for messages.
    :raises InputError: it cannot be read, or no sheet has titles.
    """
    if zipfile.is_zipfile(BytesIO(content)):
        with zipfile.ZipFile(BytesIO(content)) as archive:
            if sum(part.file_size for part in archive.infolist()) > _LARGEST_WORKBOOK:
                raise InputError(
                    [f"{file}: is too large; allowed: a workbook of at most {_LARGEST_WORKBOOK >> 20} MiB"]
                )
    try:
        book = CalamineWorkbook.from_filelike(BytesIO(content))
        sheets = {
            sheet.name: book.get_sheet_by_name(sheet.name, load_merged_cells=False).to_python(skip_empty_area=False)
            for sheet in book.sheets_metadata
            if sheet.visible is SheetVisibleEnum.Visible and sheet.typ is SheetTypeEnum.WorkSheet
        }
    except CalamineError as error:
        raise InputError([f"{file}: is no workbook that can be read ({error}); allowed: save it as CSV"]) from None
    rows: list[Row] = []
    left_out = []
    for name, cells in sheets.items():
        where = f"sheet {name}, " if len(sheets) > 1 else ""
        lines = [(f"{where}line {number}", [text_of(cell) for cell in line]) for number, line in enumerate(cells, 1)]
        below = _below_header(lines, file, named)
        rows += below or ()
        if below is None and cells:
            left_out.append(f"left out, because no line has titles of columns: sheet {name}")
    return ServerList("a workbook", tuple(rows), is_table=True, notes=tuple(left_out))
