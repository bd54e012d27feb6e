"""Servers that the user types as arguments of a command."""

from collections.abc import Iterable

from metalswarm.commands.importers.rows import Row, ServerList, ip_in, text_of
from metalswarm.settings.problems import Problems

_KEYS = {"bmc", "rack"}
_FORMS = "NAME=ADDRESS,bmc=ADDRESS, NAME=ADDRESS,bmc=none or USER@ADDRESS, with IP addresses"


def read_arguments(entries: Iterable[str]) -> ServerList:
    """Read hosts as `NAME=ADDRESS,bmc=ADDRESS` or `[NAME=]USER@ADDRESS[,bmc=ADDRESS]`; `,rack=NAME` may follow.

    :raises SettingsError: an entry has another form, or a name is given twice.
    """
    problems, rows = Problems(), {}
    for entry in entries:
        first, *parts = entry.split(",")
        name, _, target = first.rpartition("=")
        user, _, address = target.rpartition("@")
        more = dict(part.partition("=")[::2] for part in parts)
        is_whole = ip_in(address) if user else name and address and "bmc" in more
        if not is_whole or set(more) - _KEYS or len(more) != len(parts):
            problems.add("HOST", "is not a host", _FORMS, value=entry)
        elif (label := name or address) in rows:
            problems.add("HOST", f"{label} is given twice", "each name once", value=entry)
        else:
            values = {"name": name, "address": address, "ssh_user": user, **more}
            rows[label] = Row(entry, {key: (text,) for key, value in values.items() if (text := text_of(value))})
    problems.raise_if_any()
    return ServerList("arguments", tuple(rows.values()))
