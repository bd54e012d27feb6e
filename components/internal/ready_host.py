"""ReadyHost: a server, from any state to ready."""

import pulumi

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.host.spec import ReadySpec
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.boot_device import BootDevice
from metalswarm.providers.host_ready import HostReady
from metalswarm.providers.power import Power
from metalswarm.settings.spec import Fleet, HostSpec, PowerState


class ReadyHost(pulumi.ComponentResource):
    """The resources BootDevice, Power and HostReady of a host. A host that is wanted off has no HostReady.

    All resources of a protected host are protected, in the other components too. The engine deletes them one after the
    other and checks the protection of each only then.

    :ivar ready: None for a host that is wanted off.
    """

    def __init__(
        self,
        host: HostSpec,
        fleet: Fleet,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        super().__init__("metalswarm:index:ReadyHost", host.name, None, opts)
        own = pulumi.ResourceOptions(parent=self, protect=host.protected)
        self.boot = BootDevice(host.name, host_inputs(MachineSpec, fleet, host.name), own)
        power = Power(host.name, host_inputs(MachineSpec, fleet, host.name, parent_id=self.boot.id), own)
        self.ready: HostReady | None = None
        if host.power is PowerState.ON:
            self.ready = HostReady(host.name, host_inputs(ReadySpec, fleet, host.name, parent_id=power.id), own)
        self.register_outputs({})
