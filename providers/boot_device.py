"""BootDevice: the first resource of a host; boots the installation of each new generation."""

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pulumi
from pulumi.dynamic import DiffResult, Resource

from metalswarm.cluster.diff import BEGUN
from metalswarm.cluster.quorum import Rule, waives
from metalswarm.errors import HostError, PlanRefused
from metalswarm.host.identity import is_replaced, refuse_other_metal
from metalswarm.machine.plan import DeleteReason, DiskLoss, disk_loss, ends_incarnation, is_wiped
from metalswarm.machine.spec import MachineSpec, generation_of
from metalswarm.machine.unsaved import begun_generation, continue_installation
from metalswarm.providers.properties import incarnation_of
from metalswarm.providers.resource import HostResource
from metalswarm.rollout.change import Installed
from metalswarm.rollout.disks import known_loss
from metalswarm.runtime.provider import leftovers
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.provider.stack_state import read_architecture
from metalswarm.settings.codec import decode
from metalswarm.settings.sections.installation import InstallSpec

if TYPE_CHECKING:
    from metalswarm.stored.host_records import HostRecord


class BootDeviceProvider(HostResource):
    inputs = MachineSpec
    in_system = False
    replaces = ()
    quiet = ("generation", "install", "power_restore")

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['host']}/{machine_spec(props).incarnation}"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.machine.boot import arm_boot, keep_boot

        owner = str(props["owner"])
        ctx, spec = process.ctx(owner), machine_spec(props)
        leftovers.remove(owner, spec.host)
        if "installed" in before:
            report = keep_boot(ctx, spec, int(before["installed"]), guid=str(before.get("bmc_guid") or ""))
        else:
            report = arm_boot(ctx, spec, process.records(owner))
        process.learn_guid(spec.host, report.guid)
        # A killed run may have finished the installation. Only its journal then has the name of the system.
        killed = process.unsaved.earlier(owner).get(self.identity(props))
        known = killed.props if killed and killed.operation == "create" else before
        system = known.get("system") if report.system is None else report.system
        made = {"device": report.device, "installed": report.installed, "bmc_guid": report.guid}
        storage = str(spec.install.storage or "") if spec.install and report.system else known.get("storage")
        made |= {"storage": storage} if storage else {}
        return made if system is None else {**made, "system": system}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.machine.boot import lasting_device

        spec = machine_spec(props)
        return {"device": lasting_device(process.ctx(spec.owner), spec, spec.bmc)} if spec.bmc else {}

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        seen, spec = self._full(olds), self._full(news)
        if not spec.get("hold") and "installed" in seen:
            install = decode(InstallSpec, spec["install"]) if spec.get("install") else None
            begun = generation_of(id_.partition("/")[2]) if "system" in seen else 0
            storage = str(seen.get("storage", ""))
            installed = Installed(int(seen["installed"]), str(seen.get("system", "")), begun, install, storage)
            process.preview.note_installed(str(spec["host"]), installed)
            self._refuse_lower_generation(str(spec["owner"]), str(spec["host"]), int(spec["generation"]))
            if is_replaced(seen, spec):
                process.note_replaced(str(spec["host"]))
            refused = refuse_other_metal(seen, spec)
            if refused and not self._waives_identity(spec):
                raise PlanRefused(refused.reason, next_step=process.consents.explained(refused.next_step))
            if refused:
                process.warn(f"identity overridden: {refused.reason}")
        return super().diff(id_, olds, news)

    def _waives_identity(self, spec: dict[str, Any]) -> bool:
        """Ask the valid settings too, because the inputs keep a waiver that is used up."""
        if not waives(spec.get("override", ()), Rule.IDENTITY):
            return False
        plan = process.preview.planned()
        fleet = plan.fleet if plan else process.ctx(str(spec["owner"])).fleet
        return waives(fleet.overrides_of(str(spec["host"])), Rule.IDENTITY)

    def _refuse_lower_generation(self, owner: str, host: str, wanted: int) -> None:
        """Refuse to take back a reinstallation that a killed run has started.

        :param wanted: generation in the settings.
        :raises PlanRefused: the disks are being erased, so the former system is lost.
        """
        begun = leftovers.find(owner, host)
        generation = begun_generation(begun, process.records(owner).read(host)) if begun else 0
        if generation > wanted:
            raise PlanRefused(
                f"{host}: a killed run has begun to install generation {generation}, so its former system is lost",
                next_step=continue_installation(host, generation),
            )

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        device = ("device",) if olds.get("device", "default") != news["boot_device"] else ()
        return (*device, BEGUN) if leftovers.find(str(news["owner"]), str(news["host"])) else device

    def more_replaces(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        # A resource without `installed` was registered during a hold. Its first update decides on the boot.
        if "installed" not in olds:
            return ()
        return ends_incarnation(decode(MachineSpec, olds), decode(MachineSpec, news), installed=int(olds["installed"]))

    def foresee(self, olds: dict[str, Any], news: dict[str, Any]) -> dict[str, Any]:
        before = decode(MachineSpec, olds) if "installed" in olds else None
        after = decode(MachineSpec, news)
        if before and is_wiped(before, after) and not after.generation:
            raise PlanRefused(
                f"{after.host}: leaves a pool with on_leave: reinstall, but generation 0 never installs",
                next_step=f"put {after.host} back into its last pool, set `on_leave: keep` there for one update, and "
                f"then move it. To reinstall it, which erases its disks, set `hosts.{after.host}.generation: 1` in the "
                "stack file",
            )
        moved = before is not None and before.power is not after.power
        loss = disk_loss(before, after, installed=int(olds.get("installed", 0)))
        replaced = before is not None and is_replaced(olds, news)
        stays = 0
        if loss is DiskLoss.FIRST and not replaced:
            loss, stays = known_loss(_record(after), after)
        install = None if loss is DiskLoss.NONE else after.install
        if install and after.access.host_key:
            raise PlanRefused(
                f"{after.host}: has a host_key in the inventory, but its installation makes a new one",
                next_step=f"remove `hosts.{after.host}.host_key` from the inventory",
            )
        if install and before and not replaced:
            _refuse_other_cpu(after)
        if install and install.storage and install.storage.docker and not replaced:
            _refuse_used_disk(after.host, install, str(olds.get("storage", "")))
        return {
            "disks": loss,
            "power": after.power.value if moved else "",
            "install": install,
            "replaced": replaced,
            "stays": stays,
        }

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.machine.boot import disarm_boot

        spec = machine_spec(props)
        disarm_boot(
            process.ctx(spec.owner),
            spec,
            process.records(spec.owner),
            installed=int(props.get("installed", 0)),
            superseded=process.leaving(spec.host) is DeleteReason.REPLACED,
            guid=str(props.get("bmc_guid") or ""),
        )


def _refuse_other_cpu(spec: MachineSpec) -> None:
    """Refuse a reinstallation that would stop at the network boot, after the host has left its cluster."""
    if (cpu := read_architecture(spec.owner, spec.host)) not in ("", "x86_64"):
        raise PlanRefused(
            f"{spec.host}: its CPU is {cpu}, and the boot service installs only x86-64 servers",
            next_step=f"keep {spec.host} in a pool without `system` and `generation`, and install it by other means",
        )


def _refuse_used_disk(host: str, install: InstallSpec, present: str) -> None:
    """Refuse a reinstallation that would stop at Docker's disk, after the host has left its cluster."""
    assert install.storage is not None
    if "Docker" in present and set(install.wipe) <= {install.storage.system}:
        raise PlanRefused(
            f"{host}: its disk for Docker holds data, which a reinstallation erases only if `wipe` names that disk",
            next_step=f"add a selector for that disk to `wipe` of the pool of {host} in the stack file, such as "
            "`wipe: [{kind: nvme}]`",
        )


def _record(spec: MachineSpec) -> HostRecord | None:
    """Read the host's record on this workstation, which may know a system that the state does not."""
    try:
        return process.records(spec.owner).read(spec.host)
    except HostError as error:
        # The update of this host fails with the same error; others continue.
        process.warn(str(error))
        return None


def machine_spec(props: dict[str, Any]) -> MachineSpec:
    """Read the spec of `BootDevice` or `Power`, and add the current ways to host and BMC, `blank` and `lost`."""
    ctx = process.ctx(str(props["owner"]))
    facts = ctx.fleet.facts(str(props["host"]))
    spec = decode(MachineSpec, props)
    if facts and not ctx.is_replaced(spec.host):
        bmc = spec.bmc.reached_as(facts.bmc) if spec.bmc else None
        spec = replace(spec, access=spec.access.routed_as(facts.access), bmc=bmc)
    if "parent_id" in props:
        # The settings may have another generation than the one that BootDevice has installed.
        spec = replace(spec, generation=generation_of(incarnation_of(props)))
    return replace(spec, blank=bool(facts and facts.blank), lost=bool(facts and facts.lost))


class BootDevice(Resource, module="metalswarm", name="BootDevice"):
    """Outputs: `device` (permanent boot device), `installed` (generation of the installed system), `bmc_guid`
    (identifies the BMC at any address), `system` (name of the system that was installed; empty if another server than
    the boot service installed it), `storage` (the disks of that installation).
    """

    device: pulumi.Output[str]
    installed: pulumi.Output[int]
    bmc_guid: pulumi.Output[str]
    on_destroy: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        computed = dict.fromkeys(("device", "installed", "bmc_guid"))
        super().__init__(BootDeviceProvider(), name, {"on_destroy": None, **props, **computed}, opts)
