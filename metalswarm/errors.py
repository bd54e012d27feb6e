"""Errors that say what failed, what was tried, what was seen and what to do next."""

import re
from collections.abc import Sequence
from enum import StrEnum
from itertools import groupby

BUSY_CODES = (0xC0, 0xC3, 0xD1, 0xD2, 429, 502, 503, 504)
"""Answers of a BMC that cannot do now what is asked: IPMI completion codes and HTTP statuses."""

_ORDINAL = re.compile(r"^(\w+) \d+(?=, )")


class MetalError(Exception):
    """An error for the operator.

    :ivar what: the failure in one clause, without the host's name.
    :ivar host: name in the inventory; None if the error concerns no single host.
    :ivar tried: attempts, in order.
    :ivar seen: the last observation.
    :ivar next_step: advice for the operator.
    :ivar untouched: the failed step has left its host as it was, so the rollout returns the host to service.
    """

    untouched = False

    def __init__(
        self,
        what: str,
        *,
        host: str | None = None,
        tried: Sequence[str] = (),
        seen: str | None = None,
        next_step: str | None = None,
    ) -> None:
        self.what = what
        self.host = host
        self.tried = tuple(tried)
        self.seen = seen
        self.next_step = next_step or ""
        super().__init__(what)

    @property
    def brief(self) -> str:
        """The failure and the first line of the last observation, for use inside another error."""
        seen = (self.seen or "").partition("\n")[0]
        return f"{self.what} ({seen})" if seen else self.what

    @property
    def text(self) -> str:
        """The whole message without the host's name."""
        lines = [self.what]
        if self.tried:
            lines.append("  tried: " + "; ".join(_folded(self.tried)))
        if self.seen:
            lines.append("  last seen: " + self.seen)
        if self.next_step:
            lines.append("  next: " + self.next_step)
        return "\n".join(lines)

    def __str__(self) -> str:
        return f"{self.host}: {self.text}" if self.host else self.text


def _folded(entries: Sequence[str]) -> list[str]:
    """Merge equal neighbours into one entry with a count. Numbers of attempts, as in "login 2, ...", are ignored."""
    runs = [(each, list(run)) for each, run in groupby(entries, lambda entry: _ORDINAL.sub(r"\1", entry))]
    return [f"{len(run)}x {each}" if len(run) > 1 else run[0] for each, run in runs]


class SettingsError(MetalError):
    """Invalid settings; nothing was changed.

    :ivar problems: one line each, with path, value and allowed values.
    """

    def __init__(self, problems: Sequence[str], *, next_step: str | None = None) -> None:
        self.problems = tuple(problems)
        super().__init__(
            "configuration refused:\n  " + "\n  ".join(self.problems),
            next_step=next_step or "correct these settings, then run again",
        )


class InputError(SettingsError):
    """Invalid arguments of a command; nothing was changed.

    :ivar problems: one line each, with argument, value and allowed values.
    """

    def __init__(self, problems: Sequence[str], *, next_step: str | None = None) -> None:
        super().__init__(problems, next_step=next_step)
        self.what = "\n".join(self.problems)
        # Each line says what is allowed.
        self.next_step = next_step or ""


class PlanRefused(MetalError):
    """A valid but forbidden change; nothing was changed."""


class Cancelled(MetalError):
    """An interrupted wait. The next run continues."""


class BmcFault(StrEnum):
    TIMEOUT = "timeout"
    UNREACHABLE = "unreachable"
    AUTH = "authentication"
    PRIVILEGE = "privilege"
    NO_SLOT = "no session slot"
    SUITE = "cipher suite"
    CERTIFICATE = "certificate"
    PROTOCOL = "protocol"
    COMMAND = "command refused"
    NOT_APPLIED = "not applied"
    # The way to the BMC failed, which says nothing about the BMC or its server.
    JUMP = "jump host"


class BmcError(MetalError):
    """A failed request to a BMC.

    :ivar fault: class of the failure, which decides about retries.
    :ivar code: IPMI completion code or HTTP status, if any.
    """

    def __init__(self, what: str, *, fault: BmcFault, code: int | None = None, **kw: object) -> None:
        self.fault = fault
        self.code = code
        super().__init__(what, **kw)  # type: ignore[arg-type]

    @property
    def word(self) -> str:
        """The class of the failure as shown to the operator. Unlike `fault`, it separates "busy" from "timeout"."""
        return "busy" if self.fault is BmcFault.TIMEOUT and self.code in BUSY_CODES else str(self.fault)


class HostFault(StrEnum):
    UNREACHABLE = "unreachable"
    AUTH = "authentication"
    # The connection failed before it reached the host's login, so it says nothing about the host.
    SETUP = "connection setup"
    HOST_KEY = "host key"
    COMMAND = "command failed"
    NOT_READY = "not ready"
    OLD_SYSTEM = "old system"
    NOT_OURS = "not ours"
    TIMEOUT = "timeout"


SILENT = (HostFault.UNREACHABLE, HostFault.TIMEOUT)
"""Faults of a host that does not answer. It may be off, dead or cut off."""


class HostError(MetalError):
    """A host that cannot be reached, is the wrong one, or failed to run a command.

    :ivar fault: class of the failure, which decides about retries.
    """

    def __init__(self, what: str, *, fault: HostFault, **kw: object) -> None:
        self.fault = fault
        super().__init__(what, **kw)  # type: ignore[arg-type]


class ClusterError(MetalError):
    """A cluster whose Docker, Swarm, Consul or container manager did not reach the wanted state."""


class Late(ClusterError):
    """A wait has ended at its deadline. Its caller catches this apart from the errors of its probe."""

    @classmethod
    def of(cls, what: str, seen: str) -> Late:
        return cls(what, seen=seen)
