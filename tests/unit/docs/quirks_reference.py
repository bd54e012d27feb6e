"""The reference of BMC quirks, from their table in the source."""

from metalswarm.bmc.quirks import QUIRKS

_HEAD = """\
# BMC quirks

<!-- `make docs` writes this page from metalswarm/bmc/quirks.py. -->

Metalswarm corrects these deviations from the standards. The recorded replies follow the named sources, not real \
hardware. If your BMC behaves differently, [report it](../bare-metal/quirks.md#report-a-bmc).

| family | treatment | source | recorded reply |
|---|---|---|---|
"""


def quirks_reference() -> str:
    lines = []
    for row in QUIRKS:
        treatment = "; ".join(f"`{name}`: {_shown(value)}" for name, value in row.treat)
        lines.append(f"| {row.family} | {treatment} | {row.source} | `tests/recorded/{row.recorded}` |\n")
    return _HEAD + "".join(lines)


def _shown(value: object) -> str:
    if isinstance(value, tuple):
        return ", ".join(f"`{item}`" for item in value)
    return f"{value:#04x}" if type(value) is int else str(value)
