"""Registration of a host's hooks, which run one after the other."""

from collections.abc import Collection

import pulumi

from metalswarm.components.internal.inputs import hook_inputs
from metalswarm.components.internal.ready_host import ReadyHost
from metalswarm.providers.hook import Hook
from metalswarm.providers.host_ready import HostReady
from metalswarm.settings.spec import Fleet, HostSpec, Moment


def register_hooks(
    host: HostSpec,
    fleet: Fleet,
    moments: Collection[Moment],
    below: pulumi.CustomResource,
    ready: HostReady,
    parent: ReadyHost,
) -> list[Hook]:
    """Register the hooks of these moments.

    :param below: they run when this resource exists, and again when it is replaced.
    """
    hooks: list[Hook] = []
    for name, spec in host.hooks.items():
        if spec.moment in moments:
            inputs = hook_inputs(fleet, host.name, name, parent_id=below.id, host_key=ready.host_key)
            own = pulumi.ResourceOptions(parent=parent, depends_on=hooks[-1:], protect=host.protected)
            hooks.append(Hook(f"{host.name}.{name}", inputs, own))
    return hooks
