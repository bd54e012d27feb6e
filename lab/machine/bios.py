"""BIOS settings of a machine. Pending values become current at the next boot."""

import json
from pathlib import Path

from lab.process import replace_file

Values = dict[str, str | int | bool | None]

_DEFAULTS: Values = {
    "LogicalProc": "Enabled",
    "ProcVirtualization": "Enabled",
    "NumaNodesPerSocket": "1",
    "AcPwrRcvryUserDelay": 60,
    "QuietBoot": True,
    "SetupPassword": None,
}


class Bios:
    """Settings in two files, which the BMC and the firmware of a machine share.

    :param directory: of the machine.
    """

    def __init__(self, directory: Path) -> None:
        self._current, self._pending = directory / "bios.json", directory / "bios-pending.json"

    def current(self) -> Values:
        return _DEFAULTS | _read(self._current)

    def pending(self) -> Values:
        """Return the values that the next boot changes."""
        return _read(self._pending)

    def set_by_hand(self, **values: str | int | bool) -> None:
        """Change current values at once, like a person in the BIOS setup."""
        replace_file(self._current, json.dumps(self.current() | values))

    def stage(self, values: Values) -> None:
        """Add pending values. One that equals the current value is no longer pending."""
        current, pending = self.current(), self.pending() | values
        replace_file(self._pending, json.dumps({name: new for name, new in pending.items() if new != current[name]}))

    def boot(self, *, ignored: bool = False) -> None:
        """Apply the pending values.

        :param ignored: drop them instead.
        """
        if (pending := self.pending()) and not ignored:
            replace_file(self._current, json.dumps(self.current() | pending))
        self._pending.unlink(missing_ok=True)


def _read(path: Path) -> Values:
    try:
        return dict(json.loads(path.read_text()))
    except FileNotFoundError:
        return {}
