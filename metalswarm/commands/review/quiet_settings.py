"""Lines of a preview about changed settings that no resource has as an input, such as a deadline or a pool's name."""

import re
from collections.abc import Iterator

from metalswarm.cluster.preview import names_in_short
from metalswarm.commands.review.report import Settings, flat_settings
from metalswarm.settings.codec import plain_values
from metalswarm.settings.secrets.seeds import split_number
from metalswarm.settings.sections.requirements import spell_size
from metalswarm.settings.spec import Fleet

_QUIET = re.compile(
    r"folder$|(limits|deadlines|registries|renamed|unmanaged)\."
    r"|clusters\.[^.]+\.(name|override|backup|swarm\.rebalance|identity\.(join|swarm))\b"
    r"|hosts\.[^.]+\.(pool|max_unavailable|blank|protected|rack)$"
)
"""Settings that the program uses in each run, or that only the engine or FleetPlan keeps."""

_SECRET = re.compile(r"clusters\.[^.]+\.(workloads|stacks)\.")
"""Settings that may hold a secret: variables of Compose files. The Docker stacks have lines of their own."""

_OF_A_SPARE = re.compile(r"hosts\.[^.]+\.(hold|lost|evict)$")
"""Settings whose change is described for members of clusters."""

_ROTATION = re.compile(r"clusters\.[^.]+\.identity\.")
_SIZE = re.compile(r"clusters\.[^.]+\.backup\.volumes\.reserve$")
_DERIVED = re.compile(r"\.(chosen|scales_reserve)$")
_AWAY = "max_unavailable"


def describe_quiet_settings(last: Fleet, now: Fleet, *, alone: bool) -> Iterator[str]:
    """Yield a line for each changed setting that changes no resource of a host.

    :param last: settings of the last update.
    :param alone: the preview has no other line, so every changed setting is one of these.
    """
    added, removed = _only_listed(now, last), _only_listed(last, now)
    for names, change in ((added, "added to"), (removed, "removed from")):
        if names and alone:
            yield f"{names_in_short(sorted(names))}: {change} the inventory, and in no pool"
    yield from _changed_settings(_without(last, removed), _without(now, added), alone=alone)


def _only_listed(fleet: Fleet, other: Fleet) -> set[str]:
    """Return the hosts that are in no pool of `fleet`, and that `other` does not know."""
    return {name for name in fleet.unmanaged if other.facts(name) is None}


def _without(fleet: Fleet, names: set[str]) -> Settings:
    values = plain_values(fleet)
    return {**values, "unmanaged": {name: facts for name, facts in values["unmanaged"].items() if name not in names}}


def _changed_settings(before: Settings, after: Settings, *, alone: bool) -> Iterator[str]:
    old, new = (dict(flat_settings(side, floats="g")) for side in (before, after))
    found: dict[tuple[str, str, str], list[str]] = {}
    for path in sorted({*old, *new}):
        was, will = old.get(path, ""), new.get(path, "")
        if _ROTATION.match(path) and was and will:
            was, will = (str(split_number(int(number))[0]) for number in (was, will))
        shown = not _SECRET.match(path) if alone else _is_quiet(path, before, after)
        if was == will or not shown:
            continue
        if _SIZE.match(path):
            was, will = (size and spell_size(int(size)) for size in (was, will))
        kind, _, rest = path.partition(".")
        host, _, key = rest.partition(".")
        of_host = kind in ("hosts", "unmanaged")
        found.setdefault((key if of_host else path, was, will), []).extend([host] if of_host else [])
    for (setting, was, will), hosts in found.items():
        yield f"setting {setting}{f' of {names_in_short(hosts)}' if hosts else ''}: {was or 'none'} to {will or 'none'}"


def _is_quiet(path: str, before: Settings, after: Settings) -> bool:
    kind, _, rest = path.partition(".")
    name = rest.partition(".")[0]
    if kind in ("hosts", "clusters", "unmanaged") and not (name in before[kind] and name in after[kind]):
        return False  # all of it comes or goes, which other lines say
    if ".backup.volumes." in path and kind == "clusters":
        was, will = (side[kind][name]["backup"]["volumes"] for side in (before, after))
        if _DERIVED.search(path) or (not (was and will) and (was or will)["chosen"]):
            return False  # nobody has written these, and the hosts have lines for them
    if kind == "hosts":
        was, will = before["hosts"][name], after["hosts"][name]
        if (was["purpose"], was["cluster"]) != (will["purpose"], will["cluster"]):
            return False  # the host moves, and gets all settings of its new pool
        limits = ((was, before["limits"]), (will, after["limits"]))
        if path.endswith(".max_unavailable") and all(each[_AWAY] == limit[_AWAY] for each, limit in limits):
            return bool(was["pool"] != will["pool"])  # `limits` has its line
        if _OF_A_SPARE.match(path):
            return will["cluster"] is None
    return bool(_QUIET.match(path))
