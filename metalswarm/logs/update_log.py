"""Log of an update: its operations with their times, progress lines and actions."""

from dataclasses import dataclass

from metalswarm.actions import Action


@dataclass(frozen=True)
class Operation:
    """Operation on a resource.

    :ivar urn: of the resource.
    :ivar subject: its host; for others its cluster, or the stack.
    :ivar action: `create`, `update` or `delete`.
    :ivar began: seconds since 1970.
    :ivar ended: the same; None for one that runs, or that was killed.
    :ivar progress: time and text of each progress line.
    :ivar error: its first line; empty without one.
    :ivar actions: those that it has begun, in their order.
    """

    urn: str
    subject: str
    action: str
    began: float
    ended: float | None = None
    progress: tuple[tuple[float, str], ...] = ()
    error: str = ""
    actions: tuple[Action, ...] = ()

    @property
    def resource(self) -> str:
        """The type of the resource, like `SwarmNode`."""
        return self.urn.split("::")[2].rpartition(":")[2]

    @property
    def seconds(self) -> float:
        """Its length; 0 if it has not ended."""
        return self.ended - self.began if self.ended else 0
