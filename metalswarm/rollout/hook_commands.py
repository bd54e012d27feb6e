"""The commands of hooks that an update will run, for the summary of its preview. No I/O."""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from metalswarm.actions import Step, Verb
from metalswarm.cluster.diff import BEGUN
from metalswarm.cluster.hooks import describe_end
from metalswarm.cluster.preview import names_in_short
from metalswarm.rollout.change import Change, Operation
from metalswarm.rollout.unfinished import Built
from metalswarm.settings.spec import Fleet


@dataclass(frozen=True, order=True)
class HookCommand:
    """The description of a command, without its hosts.

    :ivar skips_unreachable: the update continues without it if a host does not answer.
    """

    line: Step
    skips_unreachable: bool = False

    @classmethod
    def of(cls, line: Step) -> HookCommand:
        return cls(line, skips_unreachable=any(action.verb is Verb.END_HOOK for action in line.may))

    def on(self, hosts: Sequence[str]) -> Step:
        exception = " (skipped if a host is unreachable)" if self.skips_unreachable else ""
        return self.line.about(hosts, f"{self.line}: {names_in_short(hosts)}{exception}")


def hook_commands(
    old: Fleet, new: Fleet, changes: Collection[Change], built: Built, drains: Callable[[Change], bool]
) -> dict[HookCommand, set[str]]:
    """Return the hosts of each command, except for hooks that drain their host first."""
    running = [(change.host, HookCommand.of(line)) for change in changes if not drains(change) for line in change.hooks]
    hosts: dict[HookCommand, set[str]] = {}
    for host, command in (*running, *_ending(old, new, changes, built)):
        hosts.setdefault(command, set()).add(host)
    return hosts


def _ending(old: Fleet, new: Fleet, changes: Collection[Change], built: Built) -> Iterator[tuple[str, HookCommand]]:
    """Yield host and command of each hook that is undone, because it or its host is removed."""
    replaced = {change.host for change in changes if change.operation is Operation.REPLACE}
    failed = {(stored.host, stored.props["hook"]) for stored in built.of("Hook") if stored.props.get(BEGUN)}
    for (name, hook), spec in built.hooks(old).items():
        was, now, facts = old.hosts.get(name), new.hosts.get(name), new.facts(name)
        if (now and hook in now.hooks) or (facts and facts.hold):
            continue
        leaves = now is None or was is None or now.assignment != was.assignment or name in replaced
        line = describe_end(hook, spec, leaves=leaves)
        if not line:
            continue
        if line.will and (name, hook) in failed:
            # The state keeps a hook with `drain` whose command has failed, but there is nothing to undo.
            yield name, HookCommand(Step(f"{line}, if it has ever succeeded", may=line.will))
        else:
            yield name, HookCommand.of(line)


def with_wanted_hooks(changes: Collection[Change], wanted: Fleet, erased: set[str]) -> Iterator[Change]:
    """Give hooks their new settings. When a host's chain is replaced, the engine asks with the old ones."""
    begins = {one.host for one in changes if one.resource == "HostReady" and one.operation is not Operation.UPDATE}
    for change in changes:
        host = wanted.hosts.get(change.host)
        # With `--target`, the engine may leave out the settings.
        if change.hook is None or not wanted.hosts:
            yield change
        elif host and change.hook.name in host.hooks:
            returns = change.host in begins - erased
            yield replace(change, hook=replace(change.hook, new=host.hooks[change.hook.name], returns=returns))
