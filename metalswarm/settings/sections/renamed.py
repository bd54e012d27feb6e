"""The setting `renamed`, with which a stack keeps its hosts after `pulumi stack rename`.

Hosts, services, volumes, backups and the data directory carry the first name of their stack. Docker cannot relabel a
network or a volume, so they keep that name.
"""

from dataclasses import dataclass
from typing import Annotated

from metalswarm.settings.values.rules import Setting, matching

_STACK = matching(
    r"(?a)[\w.-]+", "is not the name of a stack", "a name without organisation and project, like production"
)
_STACK_OR_OWNER = matching(
    r"(?a)([\w.-]+/)?[\w.-]+",
    "is not the name of a stack",
    "a name like prod, or with its former project, like shop/prod",
)


@dataclass(frozen=True)
class Renamed(Setting):
    """The names of a stack after `pulumi stack rename`.

    :ivar old: the stack's first name, which its hosts and data keep; `project/stack` if the project had another name.
    :ivar new: the stack's present name. A copy of the configuration thus cannot take the identity of this stack.
    """

    old: Annotated[str, _STACK_OR_OWNER]
    new: Annotated[str, _STACK]

    def owner(self, project: str) -> str:
        """Return `project/stack` as the hosts know it."""
        return self.old if "/" in self.old else f"{project}/{self.old}"
