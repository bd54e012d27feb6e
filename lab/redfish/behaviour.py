"""Deviations and faults of the Redfish BMC."""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any


class Action(StrEnum):
    """Effect of a rule on a request."""

    SERVE = "serve"  # served as usual, after `latency` seconds
    ANSWER = "answer"  # answered with `status`, not carried out
    APPLY = "apply"  # carried out, and answered with `status` all the same
    IGNORE = "ignore"  # answered as if it had been carried out
    HANG = "hang"  # never answered
    DROP = "drop"  # the connection ends without an answer
    LOSE = "lose"  # carried out, then the connection ends without an answer
    CUT = "cut"  # carried out, then the connection ends in the middle of the answer


@dataclass
class Rule:
    """Rule for requests.

    :ivar method: HTTP method; empty for any.
    :ivar path: regular expression, found anywhere in the path.
    :ivar status: HTTP status of the answer, for ANSWER and APPLY.
    :ivar message: `MessageId` of that answer.
    :ivar latency: seconds to wait first.
    :ivar count: number of requests that the rule applies to; None for all.
    """

    action: Action
    method: str = ""
    path: str = ""
    status: int = 400
    message: str = "Base.1.8.GeneralError"
    text: str = ""
    latency: float = 0.0
    count: int | None = None
    retry_after: int = 0

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> Rule:
        """Read a rule from `{match: {method, path}, action, status, message, text, latency, count, retry_after}`."""
        rest = {key: value for key, value in data.items() if key not in ("match", "action")}
        return cls(action=Action(data["action"]), **dict(data.get("match") or {}), **rest)

    def meets(self, method: str, path: str) -> bool:
        return self.count != 0 and self.method in ("", method) and bool(re.search(self.path, path))


class Rules:
    """Rules in force; the first one that matches a request applies. Any thread may add some."""

    def __init__(self, rules: Iterable[Mapping[str, Any]] = ()) -> None:
        self._lock = threading.Lock()
        self._rules = [Rule.of(rule) for rule in rules]

    def add(self, rule: Mapping[str, Any]) -> None:
        with self._lock:
            self._rules.append(Rule.of(rule))

    def clear(self) -> None:
        with self._lock:
            self._rules.clear()

    def take(self, method: str, path: str) -> Rule | None:
        """Find the rule for a request, and count it."""
        with self._lock:
            for rule in self._rules:
                if rule.meets(method, path):
                    if rule.count is not None:
                        rule.count -= 1
                    return rule
        return None


class Etag(StrEnum):
    """Treatment of ETags in a change."""

    NONE = "none"
    OFFERED = "offered"
    REQUIRED = "required"  # 428 without If-Match, 412 with another ETag
    WEAK = "weak"  # shows a weak ETag and accepts the strong one
    BROKEN = "broken"  # 412 with any ETag


class Mode(StrEnum):
    """Treatment of `BootSourceOverrideMode` in a change."""

    OPTIONAL = "optional"
    REQUIRED = "required"  # 400 for a change without a mode
    REFUSED = "refused"  # 400 for a change with a mode
    FORGOTTEN = "forgotten"  # becomes Legacy after a change without a mode


@dataclass
class Behaviour:
    """Deviations of a BMC, which may change while it runs.

    :ivar slots: number of sessions at the same time.
    :ivar basic: accept HTTP basic authentication.
    :ivar advertise: name basic authentication in the answer 401.
    :ivar session_service: offer sessions.
    :ivar full: status and message of a login when all sessions are in use.
    :ivar none_target: accept the boot target None.
    :ivar forgets_restore: number of power restore policies to accept without storing them.
    :ivar forgets_passwords: number of passwords to accept without storing them.
    :ivar applies_after: seconds until a new password is valid.
    :ivar keeps_letters: length to which passwords are cut; 0 for no limit.
    :ivar refuses_passwords: refuse every new password, and repeat it in the answer.
    :ivar must_change: show nothing but the user's account until the password is changed.
    :ivar ends_sessions: end all sessions when the password is changed.
    :ivar namesakes: list two accounts with the user's name.
    :ivar page: number of members on one page of a collection; 0 for all.
    :ivar same_state: status of a reset to the present power state.
    :ivar settles: seconds after a power off during which power on is refused.
    :ivar apply_times: offer an apply time for BIOS settings, and require it. Otherwise it is refused.
    :ivar lists_all_pending: list all BIOS settings as pending, not only the changed ones.
    :ivar one_bios_change: `MessageId` that refuses a BIOS change while another is pending; empty to accept it.
    """

    slots: int = 8
    basic: bool = True
    advertise: bool = True
    session_service: bool = True
    full: tuple[int, str] = (400, "Base.1.8.SessionLimitExceeded")
    etag: Etag = Etag.OFFERED
    mode: Mode = Mode.OPTIONAL
    none_target: bool = True
    forgets_restore: int = 0
    same_state: int = 409
    forgets_passwords: int = 0
    applies_after: float = 0.0
    keeps_letters: int = 0
    refuses_passwords: bool = False
    must_change: bool = False
    ends_sessions: bool = False
    namesakes: bool = False
    page: int = 0
    settles: float = 0.0
    apply_times: bool = True
    lists_all_pending: bool = False
    one_bios_change: str = ""

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> Behaviour:
        """Read the deviations from JSON."""
        kinds: dict[str, Callable[[Any], Any]] = {"etag": Etag, "mode": Mode, "full": tuple}
        return cls(**{key: kinds[key](value) if key in kinds else value for key, value in data.items()})
