"""Changes that the engine finds in a preview: of one resource of a host, and how far it interrupts the host."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from fnmatch import fnmatchcase
from typing import Any

from metalswarm.actions import Action, Step, Verb
from metalswarm.cluster.hooks import HookChange
from metalswarm.docker.restart import EngineFacts, plan_restart
from metalswarm.docker.spec import describe_fixes
from metalswarm.machine.plan import DiskLoss
from metalswarm.settings.sections.installation import InstallSpec


class Operation(StrEnum):
    CREATE = "create"
    REPLACE = "replace"
    UPDATE = "update"


@dataclass(frozen=True)
class Change:
    """A host's resource that the engine will create, replace or update.

    :ivar resource: its type.
    :ivar keys: changed inputs and drifted outputs.
    :ivar disrupts: reasons for an interruption of the host's services.
    :ivar explained: those of `keys` that these reasons name.
    :ivar disks: what happens to the host's disks; only for `BootDevice`.
    :ivar install: what the boot service installs; None for another installer.
    :ivar replaced: another server takes the host's name.
    :ivar stays: generation of an installed system that the state does not know, and that stays; 0 for none.
    :ivar power: new power state, if it changes.
    :ivar first_power: wanted power state of a host whose present one is not known.
    :ivar settings: what is set on the host without an interruption.
    :ivar drift: those of `keys` that no setting changes.
    :ivar hook: only for `Hook`.
    """

    host: str
    resource: str
    operation: Operation
    keys: tuple[str, ...] = ()
    disrupts: tuple[Step, ...] = ()
    explained: tuple[str, ...] = ()
    disks: DiskLoss = DiskLoss.NONE
    power: str = ""
    first_power: str = ""
    settings: tuple[Step, ...] = ()
    drift: tuple[str, ...] = ()
    hook: HookChange | None = None
    install: InstallSpec | None = None
    replaced: bool = False
    stays: int = 0

    @property
    def is_arrival(self) -> bool:
        """True for the first resource of a server that is new in the stack."""
        return self.resource == "BootDevice" and (self.operation is Operation.CREATE or self.replaced)

    @property
    def hooks(self) -> tuple[Step, ...]:
        """Descriptions of what happens to a hook."""
        return self.hook.describe(self.keys, replaced=self.operation is Operation.REPLACE) if self.hook else ()


@dataclass(frozen=True)
class Installed:
    """Installed system of a host, or one whose installation is not finished.

    :ivar system: its name; empty if another server than the boot service installed it.
    :ivar begun: generation that this stack has begun to install; 0 for a system that was there before.
    :ivar install: what the boot service would install now; None for another installer.
    :ivar storage: description of the disks that it was installed on; empty without `storage`.
    """

    generation: int = 0
    system: str = ""
    begun: int = 0
    install: InstallSpec | None = None
    storage: str = ""


_CERTIFICATE = {
    "ca": "new CA",
    "renewal_due": "new certificate",
    "floating": "the floating address in its certificate changes",
}


def disruptions(old: Mapping[str, Any], new: Mapping[str, Any], keys: Collection[str]) -> tuple[Step, ...]:
    """Describe the updates that interrupt a host's services.

    :param old: outputs of the resource.
    :param keys: its disruptive inputs and drifted outputs that change.
    """
    lines = (plan_restart(_recorded_engine(old, new, keys)), _consul_restart(old, new, keys), _rejoin(old, new))
    return tuple(line for line in lines if line)


def _recorded_engine(old: Mapping[str, Any], new: Mapping[str, Any], keys: Collection[str]) -> EngineFacts:
    return EngineFacts(
        [*_edits_of_engine(old, new, keys)],
        edited="daemon.json" if "edited" in keys else "",
        lacks_rules="lost_rules" in keys,
        accepts_hosts="refuses_hosts" in keys,
        runs=old.get("running", True) or None,  # somebody may have started it since the refresh
        may_be_current="reconfigured" in keys,
        is_kept=bool(new.get("keep")),
    )


def _edits_of_engine(old: Mapping[str, Any], new: Mapping[str, Any], keys: Collection[str]) -> Iterator[str]:
    if "package" in keys:
        yield f"package: {old.get('package') or 'none'} to {new['package']}"
    if "version" in keys and not _installed_version_stays(old, new):
        yield f"version: {old.get('version') or 'none'} to {new['version']}"
    if "daemon" in keys:
        before, after = old.get("daemon") or {}, new["daemon"]
        changed = sorted(key for key in {*before, *after} if before.get(key) != after.get(key))
        yield f"daemon.json: {', '.join(changed)}"
    yield from (text for key, text in _CERTIFICATE.items() if key in keys)
    if "fixes" in keys:
        yield f"fixes: {describe_fixes(old['fixes'])}"
    was, will = ((props.get("access") or {}).get("outer") or "" for props in (old, new))
    if "engine_version" in old and (_new_address(old, new).text or was != will):
        yield "certificate for its new address"


def _installed_version_stays(old: Mapping[str, Any], new: Mapping[str, Any]) -> bool:
    installed = str(old.get("engine_version"))
    # An engine that does not have its own version either is the one from before a killed update.
    return fnmatchcase(installed, old["version"]) and fnmatchcase(installed, new["version"])


def _consul_restart(old: Mapping[str, Any], new: Mapping[str, Any], keys: Collection[str]) -> Step | None:
    reasons = []
    if "access" in keys and "artifact" in old and _new_address(old, new).text:
        reasons.append("new address")
    if "artifact" in keys:
        versions = dict.fromkeys(str((props.get("artifact") or {}).get("version", "none")) for props in (old, new))
        reasons.append(" to ".join(versions))
    if not reasons:
        return None
    return Step(f"the Consul agent restarts ({'; '.join(reasons)})", [Action(Verb.RESTART_CONSUL)])


def _rejoin(old: Mapping[str, Any], new: Mapping[str, Any]) -> Step | None:
    why = joins_again(old, new)
    if not why:
        return None
    exception = ", unless the quorum needs it" if new["role"] == "manager" else ""
    text = f"the {new['role']} leaves its swarm and joins again{exception} ({why})"
    line = Step(text, [Action(Verb.LEAVE), Action(Verb.JOIN)])
    return line.doubting(line.will) if exception or _new_address(old, new).may_stay else line


def explained(old: Mapping[str, Any], new: Mapping[str, Any], keys: Collection[str]) -> tuple[str, ...]:
    """Return those of the changed keys that :func:`disruptions` describes."""
    return tuple(key for key in sorted(keys) if disruptions(old, new, {key}))


def joins_again(old: Mapping[str, Any], new: Mapping[str, Any]) -> str:
    """Return why a swarm node may leave its swarm and join again with another address, or an empty string.

    :param old: outputs of the resource; empty for a new one.
    """
    return _new_address(old, new).text if "node_id" in old and "swarm" in new else ""


@dataclass(frozen=True)
class _AddressChange:
    """A change of the address or interface that a host advertises.

    :ivar text: empty if there is none.
    :ivar may_stay: the swarm uses an interface, whose address only the host knows.
    """

    text: str
    may_stay: bool = False


def _new_address(old: Mapping[str, Any], new: Mapping[str, Any]) -> _AddressChange:
    card, interface = ((each.get("swarm") or {}).get("interface") for each in (old, new))
    was, will = ((each.get("access") or {}).get("address") for each in (old, new))
    if card != interface:
        return _AddressChange(f"address: {card or was} to {interface or will}")
    if was != will and interface:
        return _AddressChange(f"address: {was} to {will}, unless {interface} keeps its own", may_stay=True)
    if was != will:
        return _AddressChange(f"address: {was} to {will}")
    found = str(old.get("membership", ""))
    return _AddressChange(found if found.startswith("moved: ") else "")
