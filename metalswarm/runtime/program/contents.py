"""Contents of the clusters in the state, as the last `pulumi up` or `pulumi refresh` has seen them.

They are outputs of the component `SwarmCluster`. The engine stores those after each run, and shows no change for them.
"""

from typing import TYPE_CHECKING, Any

import pulumi

from metalswarm.runtime.server import CONTENTS

if TYPE_CHECKING:
    from metalswarm.components.internal.fleet import BuiltFleet


async def read_contents(built: BuiltFleet) -> dict[str, Any]:
    """Return the contents by cluster id, as the state has them."""
    found = {}
    for cluster, swarm in built.swarms.items():
        # The SDK gives a program no outputs of its own components.
        urn = await swarm.urn.future()
        answer = await pulumi.runtime.invoke_async("pulumi:pulumi:getResource", {"urn": urn})
        if observed := answer["state"].get("observed"):
            found[cluster] = observed
    return found


async def update_contents(owner: str, built: BuiltFleet) -> None:
    """Look at the living clusters. Keep what is known of one that does not answer.

    A preview makes the same calls to the engine and leaves the result unknown. Otherwise the update would violate a
    plan that the preview has saved.
    """
    if not built.swarms:
        return
    known = await read_contents(built)
    if pulumi.runtime.is_dry_run():
        known = dict.fromkeys(built.swarms, pulumi.UNKNOWN)
    else:
        known |= await pulumi.runtime.invoke_async(CONTENTS, {"owner": owner})
    for cluster, swarm in built.swarms.items():
        swarm.register_outputs({"observed": known[cluster]} if cluster in known else {})
