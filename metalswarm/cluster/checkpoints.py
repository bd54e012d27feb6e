"""The next update must learn what a killed one has changed, from the state or from the journal. No I/O."""

from collections.abc import Mapping
from pathlib import PurePath

from metalswarm.errors import PlanRefused
from metalswarm.settings.spec import Fleet


def relies_on_own_disk(fleet: Fleet, env: Mapping[str, str]) -> bool:
    """Return True if only the journal in this checkout knows the changes of an update until that update ends."""
    may_be_share = PurePath(fleet.folder).is_absolute()
    return env.get("PULUMI_SKIP_CHECKPOINTS", "").lower() in ("1", "true") and not may_be_share


def refuse_shared_state(backend: str) -> None:
    """Refuse such an update if other machines can continue it. Pulumi Cloud saves each step anyway."""
    if backend and not backend.startswith(("file:", "http:", "https:")):
        raise PlanRefused(
            f"the state in {backend} would be saved only at the end of an update. If that update is killed, no other "
            "machine could find its changes; nothing was touched",
            next_step="in .envrc, change `true` to `false` in the line of PULUMI_SKIP_CHECKPOINTS, and type `export "
            "PULUMI_SKIP_CHECKPOINTS=false`. For 100 hosts or more, set `folder` in the stack file to the absolute "
            "path of a network share instead",
        )
