"""Questions about volumes that only the operator can answer, with the edit for each answer. No I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from metalswarm.errors import PlanRefused
from metalswarm.grouping import grouped
from metalswarm.settings.sections.limits import Limits
from metalswarm.volumes.stock.census_spec import DATA, Copy, Usage


@dataclass(frozen=True)
class Choice:
    """One way out of a doubt.

    :ivar aim: completes "To ...". Choices of several volumes with the same aim become one edit.
    :ivar abandon, fall_back: entries for the settings of these names.
    """

    aim: str
    abandon: tuple[str, ...]
    fall_back: tuple[str, ...] = ()


@dataclass(frozen=True)
class Doubt:
    """Reason why the data of a volume is not safe.

    :ivar why: follows the name of the volume.
    :ivar cure: the way out that gives up no data.
    :ivar hosts: those that have the data, or may have it.
    :ivar copies: those between which the operator chooses.
    :ivar missing: the current copy is gone.
    :ivar what: names the volume.
    """

    why: str
    cure: str
    hosts: tuple[str, ...]
    choices: tuple[Choice, ...]
    copies: tuple[Copy, ...] = ()
    missing: bool = False
    what: str = ""

    def about(self, what: str) -> Doubt:
        return replace(self, what=what)

    def reason(self, usage: Mapping[Copy, Usage]) -> str:
        """Return `why` with a line for each copy."""
        return self.why + "".join(f"\n    {describe_copy(one, usage)}" for one in self.copies)


def describe_copy(copy: Copy, usage: Mapping[Copy, Usage]) -> str:
    place = copy.host if copy.kind is DATA else f"{copy.host}, directory {copy.directory}"
    if copy not in usage:
        return f"{place}: size and last write unknown"
    origin = "" if copy.kind is not DATA else "; was bound" if copy.marker else "; was never bound"
    return f"{place}: {usage[copy]}{origin}"


def entries(hosts: Iterable[str], volumes: Collection[str]) -> tuple[str, ...]:
    return tuple(f"{host}/{name}" for host in hosts for name in volumes)


def is_abandoned(abandon: Collection[str], host: str, volumes: Iterable[str]) -> bool:
    """Return True if the setting `limits.abandon` gives up these volumes on a host."""
    return all(f"{host}/{name}" in abandon for name in volumes)


def give_up(hosts: Collection[str], volumes: Collection[str]) -> Choice:
    return Choice(f"give up the data on {', '.join(hosts)}", entries(hosts, volumes))


def restore_by_hand(host: str) -> str:
    return f"restore it on {host} from a backup"


def describe_choices(choices: Iterable[Choice], limits: Limits) -> str:
    """Return a sentence for each aim. Its edit keeps the present entries, except those that contradict it."""
    by_aim = grouped((choice.aim, choice) for choice in choices)
    sentences = []
    for aim, same in by_aim.items():
        abandon = [entry for one in same for entry in one.abandon]
        if any(one.fall_back for one in same):  # the other volumes of that host have no older copy
            hosts = {entry.partition("/")[0] for entry in abandon}
            abandon += [
                entry
                for host in sorted(hosts)
                for one in by_aim.get(give_up([host], ()).aim, ())
                for entry in one.abandon
            ]
        decided = {entry.partition("/")[2] for entry in abandon} if aim.startswith("continue") else set()
        kept = [entry for entry in limits.abandon if entry.partition("/")[2] not in decided]
        edits = [_edit("abandon", (*kept, *abandon))]
        if older := [entry for one in same for entry in one.fall_back]:
            others = [entry for entry in limits.fall_back if entry.partition("/")[2] not in decided]
            edits.append(_edit("fall_back", (*others, *older)))
        sentences.append(f"To {aim}, set {' and '.join(edits)} in the stack file")
    return ". ".join(sentences)


def _edit(key: str, values: Iterable[str]) -> str:
    return f"`limits.{key}: [{', '.join(dict.fromkeys(values))}]`"


def refusal(doubts: Sequence[Doubt], usage: Mapping[Copy, Usage], limits: Limits) -> PlanRefused:
    """Return one error for all doubts, so that one edit answers them all."""
    cures = "; ".join(dict.fromkeys(one.cure for one in doubts))
    choices = describe_choices((choice for one in doubts for choice in one.choices), limits)
    if choices and any(doubt.missing for doubt in doubts):  # a consent alone gives a plain update nothing to do
        choices += ". After that edit, run `pulumi up --refresh`"
    return PlanRefused(
        "\n  ".join(f"{one.what} {one.reason(usage)}" for one in doubts),
        next_step=". ".join(filter(None, (cures, choices))),
    )
