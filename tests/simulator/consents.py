"""The consents that count, by the simulator's own record. All checks of a loss ask here, not the stack file."""

from __future__ import annotations

from typing import Any

_KEYS = ("abandon", "drop_backups", "fall_back", "restore")


class Consents:
    """Entries of `limits` that a successful update has had, with their number in `limits.renew`."""

    def __init__(self) -> None:
        self._used: dict[str, int] = {}

    def valid(self, limits: dict[str, Any], key: str) -> list[str]:
        """Return the entries of a key that may still cover a loss."""
        numbers = _numbers(limits)
        return [one for one in limits.get(key, ()) if numbers[f"{key}/{one}"] > self._used.get(f"{key}/{one}", 0)]

    def note_update(self, limits: dict[str, Any], *, succeeded: bool) -> None:
        """Forget the entries that the stack file no longer has. After a success, all others are used up."""
        used = {name: self._used.get(name, 0) for name in _numbers(limits)}
        self._used = {name: max(used[name], number) for name, number in _numbers(limits).items()} if succeeded else used


def _numbers(limits: dict[str, Any]) -> dict[str, int]:
    renewed = dict(entry.rsplit("@", 1) for entry in limits.get("renew", ()))
    names = (f"{key}/{entry}" for key in _KEYS for entry in limits.get(key, ()))
    return {name: int(renewed.get(name, 1)) for name in names}
