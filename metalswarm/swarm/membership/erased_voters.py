"""The guard for managers that are erased while they vote. After a lost state, no resource makes them leave in turn."""

import threading

from metalswarm.cluster.quorum import Rule, majority, waives
from metalswarm.errors import PlanRefused
from metalswarm.settings.spec import ClusterSpec
from metalswarm.swarm.state import View


class ErasedVoters:
    """The nodes that this run erases. Swarm calls them reachable for some time, so they are counted here."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._nodes: set[str] = set()

    def admit(self, cluster: ClusterSpec, view: View, host: str) -> None:
        """Count a host as erased.

        :raises PlanRefused: the other managers would have no majority.
        """
        own = {node.id for node in view.incarnations_of(host)} & {*view.reachable}
        if not own or waives(cluster.override, Rule.QUORUM) or waives(cluster.override, Rule.LAST):
            return
        with self._guard:
            if len({*view.reachable} - self._nodes - own) < majority(len(view.managers)):
                raise PlanRefused(
                    f"is not reinstalled, because it is still a manager of {cluster.name}, and the swarm would lose "
                    "its quorum. The state does not know this host, so it cannot leave the swarm first",
                    host=host,
                    next_step=f"undo the edit that reinstalls {host}, and run `pulumi up`, which rebuilds the state. "
                    "Then repeat the edit. To give up the swarm with its services and secrets, set "
                    f"`clusters.{cluster.name}.override: [last]` in the stack file",
                )
            self._nodes |= own
