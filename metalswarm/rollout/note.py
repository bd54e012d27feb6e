"""The note on a host that was drained for a change and has not passed its health check yet."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field

from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.spec import HookSpec
from metalswarm.ssh.session import Ssh


@dataclass(frozen=True)
class DrainNote:
    """Everything that a later run needs to finish or revert the change.

    :ivar availability: of the node before the drain.
    :ivar by: layer that drained it.
    :ivar services: IDs of the services that worked on it.
    :ivar hooks: those that have been started since, by name. Pulumi's state may not have them yet.
    """

    availability: str = "active"
    by: str = ""
    services: tuple[str, ...] = ()
    hooks: Mapping[str, HookSpec] = field(default_factory=dict)


def read_drain(ssh: Ssh) -> DrainNote | None:
    """Return the host's note, or None. A damaged one still shows that the host was drained."""
    content = ssh.read(DRAINED_NOTE)
    if content is None:
        return None
    try:
        found = json.loads(content)
    except ValueError:
        return DrainNote()
    return decode(DrainNote, found) if isinstance(found, dict) else DrainNote()


def write_drain(ssh: Ssh, note: DrainNote) -> None:
    ssh.write(DRAINED_NOTE, json.dumps(encode(note)) + "\n", mode=0o600)
