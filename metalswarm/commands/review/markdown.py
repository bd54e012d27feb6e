"""Text of the comment that a reviewer reads."""

import re
from collections.abc import Iterator, Sequence

from metalswarm.commands.review.approval import Verdict
from metalswarm.commands.review.events import Preview
from metalswarm.settings.validate import natural

LIMIT = 60_000
"""Length of a comment. GitHub refuses one above 65,536 characters."""

_SHOWN = 100


def render(preview: Preview, verdict: Verdict, merged: Sequence[str] = ()) -> str:
    """Describe a preview, what cannot be undone first.

    :param merged: lines about changes that are merged and not deployed.
    """
    return "\n".join(_lines(preview, verdict, merged)) + "\n"


def shorten(text: str, elsewhere: str) -> str:
    """Cut a text to the length of a comment, after a whole line.

    :param elsewhere: sentence that says where the whole text is.
    """
    if len(text) <= LIMIT:
        return text
    end = f"\n\n**Cut at {LIMIT:,} characters.** {elsewhere}\n"
    return text[: LIMIT - len(end)].rpartition("\n")[0] + end


def _lines(preview: Preview, verdict: Verdict, merged: Sequence[str]) -> Iterator[str]:
    report, loss = preview.report, verdict.loss
    erased = sorted(loss.hosts, key=natural)
    yield loss.mark()
    yield f"### Plan of `{loss.stack}`"
    if erased:
        approval = f" Approved by {loss.approver}." if loss.approver else ""
        approval = f" To approve it, {verdict.missing}." if verdict.missing else approval
        yield from (
            "",
            "> [!CAUTION]",
            f"> **The disks of {len(erased)} {'host' if len(erased) == 1 else 'hosts'} will be erased: "
            f"{', '.join(erased)}.**{approval}",
        )
    if preview.refusals:
        yield from ("", "> [!WARNING]", "> **Refused: do not merge.** An update would change nothing.")
        yield from ("", fenced("\n".join(preview.refusals)))
    yield from _section([*(f"**Warning:** {plain(text)}" for text in preview.warnings), *map(plain, report.lines)])
    if report.drifted:
        hosts = [f"{host} ({', '.join(report.drifted[host])})" for host in sorted(report.drifted, key=natural)]
        yield from ("", f"**Drift, corrected by the same update:** {plain(', '.join(hosts))}.")
    alike: dict[str, list[str]] = {}
    for host, changed in sorted(report.settings.items(), key=lambda item: natural(item[0])):
        what = "<br>".join(f"{_code(key)}: {_code(old)} → {_code(new)}" for key, (old, new) in changed.items())
        alike.setdefault(what, []).append(host)
    yield from _table(("host", "changed settings"), [(", ".join(hosts), what) for what, hosts in alike.items()])
    others = [
        (f"{_code(one.name)} ({_code(one.type)})", one.operation, ", ".join(map(_code, one.properties)))
        for one in preview.others
    ]
    yield from _table(("other resource", "operation", "changed properties"), others)
    if merged:
        yield from ("", "**Merged, not yet deployed**, and no part of this pull request:")
        yield from _section([plain(line) for line in merged])
    compared = f"Commit {loss.commit[:10]}, compared" if loss.commit else "Compared"
    yield from ("", f"<sub>{compared} with the last update. No host was contacted.</sub>")


def _section(lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield ""
        yield from (f"- {line}" for line in lines)


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> Iterator[str]:
    if rows:
        yield from ("", f"| {' | '.join(head)} |", f"|{'---|' * len(head)}")
        yield from (f"| {' | '.join(row)} |" for row in rows)


def plain(text: str) -> str:
    """Return a text on one line, and escape what Markdown would read as formatting, except in simple code."""
    special = r"(?<!`)`[^`]+`(?!`)|[\\`*_<>\[\]|~&]|^[#+-]"
    return re.sub(special, lambda found: found[0] if len(found[0]) > 1 else f"\\{found[0]}", " ".join(text.split()))


def fenced(text: str) -> str:
    """Format a text of any content as a block of code."""
    fence = _longer_than_any(text).ljust(3, "`")
    return f"{fence}text\n{text}\n{fence}"


def _longer_than_any(text: str) -> str:
    """Return backticks that nothing in the text closes."""
    return max(re.findall("`+", text), key=len, default="") + "`"


def _code(text: str) -> str:
    """Format a value of any content as code, on one line of a table."""
    if not text:
        return "none"
    line = " ".join(text.split())
    line = line if len(line) <= _SHOWN else line[: _SHOWN - 3] + "..."
    line = line.replace("|", "\\|")
    marks = _longer_than_any(line)
    return f"{marks} {line} {marks}" if "`" in line else f"`{line}`"
