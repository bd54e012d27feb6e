"""The lines of `pulumi up` that the demo shows."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

__all__ = ["shorten"]

_STAGES = {
    "HostReady": "system installed and reachable",
    "DockerEngine": "Docker Engine running",
    "ConsulMember": "registered in Consul",
    "SwarmNode": "joined the swarm",
    "ManagerNode": "StackEngine running",
    "DockerStacks": "Docker stacks deployed",
}
_DONE = re.compile(r"/metalswarm:(\w+) (\S+) (created|updated|deleted)\b")
_SHOWN_SECTIONS = ("Resources:", "Duration:")
# After a destroy, Pulumi counts the resources of the program as unchanged, and advises to remove the stack.
_MISLEADING = re.compile(r"unchanged|\bstack\b")


def shorten(lines: Iterable[str]) -> Iterator[str]:
    """Yield one line for each host and stage, then Pulumi's result."""
    seen = set()
    verb, result = "", False
    for line in lines:
        if line.startswith(("Updating", "Destroying")):
            verb = line.split()[0]
        if verb and line.startswith(_SHOWN_SECTIONS):
            result = True
        if result and line.strip() and not (verb == "Destroying" and _MISLEADING.search(line)):
            yield line.rstrip()
        elif (done := _DONE.search(line)) and done[1] in _STAGES and done[0] not in seen:
            seen.add(done[0])
            kind, name, action = done.groups()
            yield f"{name}: {_STAGES[kind] if action == 'created' else f'{kind} {action}'}"
