"""BootService: the host of a provisioning network that installs systems."""

from contextlib import suppress
from typing import Any

import pulumi
from pulumi.dynamic import Resource

from metalswarm.cluster.diff import BEGUN
from metalswarm.errors import SILENT, HostError, HostFault, MetalError
from metalswarm.providers.resource import HostResource
from metalswarm.rollout.change import Operation
from metalswarm.runtime.provider.process import process
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.sections.installation import BootSpec, System
from metalswarm.settings.spec import Fleet
from metalswarm.wait import Run


class BootServiceProvider(HostResource):
    in_system = False
    replaces = ()

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['owner']}/boot/{decode(BootSpec, props['service']).subnet or 'any'}"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.netboot.boot_host import ensure_service, remove_service

        ctx, boot = process.ctx(str(props["owner"])), decode(BootSpec, props["service"])
        moves = bool(before) and _moves(before, props)
        if moves:
            # Two services would answer the same requests.
            self._remove(before, moves=decode(BootSpec, before["service"]).place == boot.place)
        try:
            ensure_service(ctx, boot, [decode(System, image) for image in props["images"]])
        except MetalError as error:
            if (moves or not before) and getattr(error, "fault", None) not in SILENT:
                # The state does not know this service, so no `pulumi destroy` would remove what is there.
                with suppress(MetalError):
                    remove_service(ctx.with_run(Run()), boot, moves=moves)
            raise
        return {}

    def _note(self, operation: Operation, seen: dict[str, Any], spec: dict[str, Any], **what: Any) -> None:
        line = f"boot service: {decode(BootSpec, spec['service']).describe()}"
        if operation is Operation.UPDATE and BEGUN not in what["keys"] and not _moves(seen, spec):
            line = f"the boot service is updated in place ({', '.join(what['keys'])})"
        process.preview.note_line(line)

    def delete_remote(self, props: dict[str, Any]) -> None:
        self._remove(props, moves=False)

    def _remove(self, props: dict[str, Any], *, moves: bool) -> None:
        from metalswarm.netboot.boot_host import remove_service

        boot = decode(BootSpec, props["service"])
        try:
            remove_service(process.ctx(str(props["owner"])), boot, moves=moves)
        except HostError as error:
            # Without this service, the stack would have no way to a host that is gone or has another owner.
            if error.fault not in (*SILENT, HostFault.AUTH, HostFault.HOST_KEY):
                raise
            process.warn(f"the boot service on {boot.place} was not removed: {error.what}")


def _moves(old: dict[str, Any], new: dict[str, Any]) -> bool:
    """Return True if the service changes its host or interface."""
    before, after = (decode(BootSpec, props["service"]) for props in (old, new))
    return (before.place, before.interface) != (after.place, after.interface)


class BootService(Resource, module="metalswarm", name="BootService"):
    """A resource without outputs, named after its network. Inputs: `service` (of the setting `boot`), `images`."""

    def __init__(self, fleet: Fleet, boot: BootSpec, opts: pulumi.ResourceOptions | None = None) -> None:
        props = {
            "owner": fleet.owner,
            "service": encode(boot),
            "images": [encode(image) for image in fleet.images(boot)],
        }
        super().__init__(BootServiceProvider(), boot.subnet or fleet.owner.rpartition("/")[2], props, opts)
