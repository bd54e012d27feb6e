"""The text of shell scripts that are files of this package."""

import re
from importlib.resources import files
from pathlib import Path

_INCLUDE = re.compile(r"^\. (\.\.?/\S+\.sh)\n", re.MULTILINE)
_PLACEHOLDER = re.compile(r"@([A-Z][A-Z_]*)@")
_LINT_DIRECTIVE = re.compile(r"^ *# shellcheck .*\n", re.MULTILINE)


def read_script(package: str, name: str) -> str:
    """Return a script as one text. A line `. ./other.sh` is replaced by that file, because hosts do not have it."""
    return _with_includes(Path(str(files(package)), name))


def _with_includes(path: Path) -> str:
    return _INCLUDE.sub(lambda line: _with_includes(path.parent / line[1]), path.read_text(encoding="utf-8"))


def fill_script(template: str, **values: object) -> str:
    """Replace each `@NAME@` by the value of `name`, unquoted, and drop the template's directives for ShellCheck.

    :raises KeyError: a placeholder has no value.
    """
    return _PLACEHOLDER.sub(lambda name: str(values[name[1].lower()]), _LINT_DIRECTIVE.sub("", template))
