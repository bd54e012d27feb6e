"""Preview lines and advice about evicted hosts. No I/O."""

from collections.abc import Iterator

from metalswarm.actions import Action, Step, Verb
from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.spec import Fleet, HostFacts


def newly_fenced(old: Fleet, new: Fleet, fence: Fence) -> list[HostFacts]:
    """Return the members that get this value of `fence`. Later updates leave them alone, for their repair."""
    candidates = (new.facts(name) for name, host in old.hosts.items() if host.cluster and host.fence is not fence)
    return [host for host in candidates if host and host.fence is fence]


def describe_fencing(old: Fleet, new: Fleet) -> Iterator[Step]:
    for host in newly_fenced(old, new, Fence.BMC):
        text = f"{host.name}: WILL BE POWERED OFF through its BMC, without a shutdown, before it is replaced"
        yield Step(text, [Action(Verb.POWER_OFF, host.name)])
    for host in newly_fenced(old, new, Fence.CONFIRMED):
        yield Step(f"{host.name}: COUNTS AS POWERED OFF on your word (fence: confirmed)")


def fence_edit(host: HostFacts, fence: Fence) -> str:
    """Return the advice that sets `fence`, with the keys that it needs."""
    values = [f"fence: {fence}"]
    if not host.evict:
        values.insert(0, "evict: true")
    if not host.hold:
        values.insert(0, "hold: dead")
    settings = " and ".join(f"`hosts.{host.name}.{value}`" for value in values)
    return f"set {settings} in the stack file"


def end_eviction(fleet: Fleet, host: HostFacts) -> str:
    """Return the advice that takes a host back into service, and withdraws the consent to restore its volumes."""
    values = {"hold": host.hold, "evict": host.evict, "fence": host.fence}
    paths = [f"`hosts.{host.name}.{key}`" for key, value in values.items() if value]
    if any(entry.startswith(f"{host.name}/") for entry in fleet.limits.restore):
        paths.append("`limits.restore`")
    return f"remove {' and '.join(paths)} from the stack file"


def undo_heal(fleet: Fleet, host: HostFacts) -> str:
    """Return the advice for a host that has come back before the update that was to replace it."""
    return (
        f"undo the edit of `heal`, because {host.name} is running and has its latest data: {end_eviction(fleet, host)}"
    )
