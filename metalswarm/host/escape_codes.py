"""Terminal escape codes in the output of hosts, containers and serial consoles."""

import re

# Source: ECMA-48. Control sequences such as colours, window titles, and short codes such as character sets.
_ESCAPE_CODE = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(?:\x07|\x1b\\)|[ -/]*[0-~])")
_CONTROL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]")


def strip_escape_codes(text: str) -> str:
    """Remove escape codes, and control characters except tabs and line ends."""
    return _CONTROL.sub("", _ESCAPE_CODE.sub("", text))
