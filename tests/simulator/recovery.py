"""The end of each random history: the hardware is repaired, and following the advice has to give a green `status`."""

import re
from typing import TYPE_CHECKING

from tests.lab.advice import parts_of

if TYPE_CHECKING:
    from tests.simulator.steps import Operator

_MOST_ADVICE = 10

# The step `follow` makes edits and runs `pulumi up`. These are the words of all other advice, with their steps.
_STEPS = {
    r"bring (?:back )?(n\d+)": [r"bring-back \1", "up refresh"],
    r"(n\d+) is (?:declared lost|on hold)[^:]*: undo that": [r"bring-back \1", "up refresh"],
    r"undo the (change|edit that)|change at most \d of them per update": ["revert", "up"],
    r"^keep a majority of them unchanged": ["revert", "up"],
    r"^run the same command again: after each leader election": ["up"],
    r"only needs more time to start": ["catch-up", "up"],
    r"(`placement`|constraint `.*`) of the service `db` in shop": ["place a any", "up"],
    r"(`placement`|constraint `.*`) of the service `db` in blog": ["place b any", "up"],
    r"remove `\S+` from `limits\.(\w+)`": [r"forget \1", "up"],
    r"(service `\w+` in site.yml|site_web|site_migrate)": ["version", "up"],
    r"systemctl start metalswarm-backup-check": ["timers", "status"],
    r"refused: shop\w*.yml.* matches no host": ["place a any", "up"],
    r"refused: blog\w*.yml.* matches no host": ["place b any", "up"],
    r"refused: hosts.(n\d+).fence .* needs an eviction": [r"bring-back \1", "up"],
    r"^(repair the replica of|read `metalswarm logs) data_pg": ["repair", "revert", "up refresh", "catch-up"],
    r"^add a host that can run data_pg": ["minimum 0", "up"],
    r"service `pg` in data.yml|data_pg": ["minimum 0", "pg-version", "up"],
    r"^correct `placement` of shop": ["place a any", "up"],
    r"^correct `placement` of blog": ["place b any", "up"],
    r"^to keep the data, ": ["follow 1"],
    r"^add a Docker stack": ["add-stack a", "up"],
    r"^bring these hosts back": ["unhold", "up refresh"],
    r"^remove (n\d+) from its pool, run `pulumi up`, and add": [r"remove \1", "up"],
    r"^check the host's power and network": ["repair", "up refresh"],
    r"^switch (n\d+) off, or add": [r"off \1", "up"],
    r"^switch the host off.*`metalswarm power (n\d+) off": [r"off \1", "up"],
    r"^run `metalswarm power (n\d+) off": [r"off \1", "status"],
    r"^run `metalswarm heal (n\d+)`": [r"heal \1", "up"],
    r"^run `metalswarm volume restore ([\w ]+) --time latest`": [r"restore-as-advised \1"],
    r"^run `metalswarm status`": ["status"],
    r"^run `metalswarm volume backup": ["volume-backup", "status"],
    r"^run `metalswarm ssh n\d+ 'docker node rm --force ([\w-]+)'`": [r"remove-node \1", "status"],
    r"^run `metalswarm ssh n\d+ 'docker service rm (\w+)'`": [r"remove-service \1", "up"],
}
# What an advice offers for the case that its first step has not helped.
_SECOND_STEPS = {
    r"If that has no changes, add (n\d+) to a pool": [r"bring-back \1", "up"],
    r"If it stays on, run `metalswarm power (n\d+) off`": [r"off \1", "status"],
}


def recover(operator: Operator) -> None:
    """Follow the advice of `status`, and that of each update which fails meanwhile."""
    ledger = operator.world.ledger
    operator.do("repair")
    operator.do("status")
    followed: list[str] = []
    while operator.advice and not ledger.violations:
        advice = operator.advice
        if advice.startswith("correct these settings"):
            advice = " ".join(str(operator.outcome.errors[0]).split())
        steps = _steps_for(advice, repeated=advice in followed)
        if not steps or len(followed) == _MOST_ADVICE:
            ledger.report("following the advice does not end in a green status", advice)
            return
        followed.append(advice)
        for step in steps:
            operator.do(step)
        if not operator.advice:
            operator.do("status")


def _steps_for(advice: str, *, repeated: bool) -> list[str]:
    """Prefer the cure. Give up data only if there is none, or if it has not helped."""
    has_choices = "set `limits." in advice
    if repeated and has_choices:
        return ["follow 1"]
    if repeated and (steps := _matching(_SECOND_STEPS, advice)):
        return steps
    if steps := _matching(_STEPS, advice.partition(". To ")[0]):
        return steps
    if parts_of(advice):
        return ["follow"]
    return ["follow 1"] if has_choices else []


def _matching(table: dict[str, list[str]], advice: str) -> list[str]:
    """Return the steps of the first entry whose words the advice has."""
    for words, steps in table.items():
        if match := re.search(words, advice):
            return [match.expand(step) for step in steps]
    return []
