"""Command at which a shell script failed, from the lines that the shell prints with `set -v` when it reads them."""

import re

_LONGEST = 160
# Last line of a compound command, and the start of its first one.
_OPENED = {
    "fi": r"if\b",
    "done": r"(for|while|until)\b",
    "esac": r"case\b",
    "}": r".*\{$",
    ")": r".*\($",
}


def traced(script: str) -> str:
    """Make the shell print each line of a script to stderr right before it runs the line.

    POSIX shells have no other means to name the failed command. A single line needs none.
    """
    return f"set -v\n{script}\n" if len(_lines(script)) > 1 else f"{script}\n"


def failed_command(script: str, output: str) -> str:
    """Return the command that a traced script ran last.

    :param output: everything that the script printed.
    """
    lines = _lines(script)
    last, printed = _follow_trace(lines, output)
    if last is None and printed and len(lines) > 1:
        return "an unknown line of the script; the start of its output is lost"
    last = last or 0
    command = [line.strip() for line in lines[_first(lines, last) : last + 1]]
    shown = command[0] if len(command) == 1 else f"{command[0]} ... {command[-1]}"
    return shown if len(shown) <= _LONGEST else f"{shown[:_LONGEST]}..."


def without_trace(script: str, output: str) -> list[str]:
    """Return the lines that the commands of a traced script printed."""
    lines = _lines(script)
    if len(lines) < 2:
        return output.splitlines()
    _, printed = _follow_trace(lines, output)
    return printed


def _follow_trace(lines: list[str], output: str) -> tuple[int | None, list[str]]:
    """Return the index of the last line that the shell has read, and the lines that commands printed.

    The shell reads each line once, in order. After output without a final newline, its trace continues that line.
    """
    read, printed = 0, []
    for line in map(str.rstrip, output.splitlines()):
        if read < len(lines) and line.endswith(lines[read]):
            printed.append(line.removesuffix(lines[read]).rstrip())
            read += 1
        elif line not in lines:
            printed.append(line)
        elif line in lines[read:] and line.strip() not in _OPENED:
            # The trace has a gap. A word like `done` is no sign of one, because commands print it too.
            read = lines.index(line, read) + 1
    return (read - 1 if read else None), [line for line in printed if line]


def _lines(script: str) -> list[str]:
    return [line.rstrip() for line in script.splitlines() if line.strip()]


def _first(lines: list[str], last: int) -> int:
    """Find the line at which the command that ends in line `last` begins."""
    end = lines[last]
    indent = len(end) - len(end.lstrip())
    if opened := _OPENED.get(end.strip()):
        begins = re.compile(rf"\s{{{indent}}}{opened}")
    else:  # it may end a here-document
        begins = re.compile(rf".*<<-?\s*['\"]?{re.escape(end.strip())}\b")
    return next((place for place in range(last - 1, -1, -1) if begins.match(lines[place])), last)
