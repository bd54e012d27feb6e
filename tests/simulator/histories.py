"""Random histories: how they are made, played and shrunk."""

import random
import traceback
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.simulator.ledger import Violation
from tests.simulator.steps import Operator, started

# Weight and steps. S is a stack, H a host, W a placement. C is a choice, and `up!` an update with a fault.
_MOVES = (
    (8, "avoid S, up"),
    (5, "place S W, up"),
    (3, "place S H, up"),
    (3, "place S W, replicas S 2, up"),
    (4, "replicas S 1, up"),
    (2, "replicas S 2, up, replicas S 1, up"),
    (1, "replicas S 0, up"),
    (2, "image S, up"),
    (2, "start-first S, image S, up"),
    (3, "label H, up"),
    (1, "availability H drain, up"),
    (1, "availability H pause, up"),
    (1, "availability H active, up"),
    (4, "remove H, up"),
    (3, "add, up"),
    (4, "reinstall H, up"),
    (3, "patch web, up"),
    (1, "patch core, up"),
    (1, "rename-stack S, up"),
    (1, "rename-volume S, up"),
    (1, "keep-names S, rename-stack S, up"),
    (2, "remove-stack S, up"),
    (2, "add-stack S, up"),
    (1, "hold H, up"),
    (2, "hold H evict, up"),
    (2, "unhold, up"),
    (2, "lose H, up"),
    (1, "abandon H S, up"),
    (2, "forget, up"),
    (4, "by-hand S"),
    (3, "lose-state"),
    (2, "replicas S 0, up, delete-volume S, replicas S 1"),
    (3, "prune-volume S, status, follow C"),
    (1, "prune-volume S"),
    (1, "fill H"),
    (1, "fill others"),
    (1, "back-up"),
    (3, "restore"),
    (3, "die H"),
    (1, "off H"),
    (2, "cut H"),
    (2, "cut H, up, reconnect"),
    (2, "cut H, hold H evict, up, follow C, reconnect"),
    (1, "flap H"),
    (6, "repair"),
    (1, "registry-fails"),
    (1, "registry-fails, avoid S, up"),
    (1, "registry-fails, fail saves H, remove H, up"),
    (1, "stateless H, registry-fails, patch web, up"),
    (1, "fail sources H, patch web, up"),
    (1, "fail upgrade H, patch web, up"),
    (1, "fail logins H, avoid S, up"),
    (1, "patch web, reboot web, up"),
    (1, "daemon, up!"),
    (3, "workstation"),
    (3, "up"),
    (8, "follow C"),
    (3, "status"),
    (5, "revert, up"),
    (4, "repair, unhold, follow C"),
    (4, "avoid S, up!, follow C"),
    (2, "avoid S, up!, die H"),
    (1, "avoid S, up!, lose-state"),
    (1, "avoid S, up!, restore"),
    (1, "avoid S, up!, prune"),
    (2, "avoid S, up, lose H, up, follow C"),
    (2, "remove H, up!"),
    (2, "reinstall H, up!"),
    (1, "lose-state, reinstall H, up"),
    (1, "by-hand S, patch web, up"),
    (1, "by-hand S, off H, repair, up"),
    (4, "prune"),
)
# For every fourth hundred of seeds, from 100. K is a boundary, and R the second keeper.
_WITH_BACKUPS = (
    *_MOVES,
    (15, "timers"),
    (4, "volume-backup"),
    (6, "reinstall R, up"),
    (3, "reinstall R, up!, follow C"),
    (4, "remove R, up"),
    (25, "die H, heal H, up"),
    (10, "die H, heal H, up!, follow C"),
    (8, "die H, heal H, up, repair, timers"),
    (10, "cut H, heal H, up, reconnect, status"),
    (4, "cut H, heal H, up!, reconnect, follow C"),
    (4, "lose H, up, heal H, up"),
    (8, "prune-volume S, timers, up"),
    (10, "volume-restore S"),
    (8, "volume-restore S K"),
)
# For every fourth hundred of seeds, from 200.
_WITH_RELEASES = (
    *_MOVES,
    (25, "version, up"),
    (15, "version, up!"),
    (15, "version crashing, up, status"),
    (15, "version unmigratable, up, status"),
    (10, "version crashing, image S, up, revert, up"),
    (10, "version, image S, daemon, up"),
    (10, "hotfix, image S, up, status"),
    (10, "hotfix, follow C"),
    (10, "roll-back, image S, up, status"),
    (5, "plain-updates, up"),
)
# For every fourth hundred of seeds, from 300.
_WITH_REPLICAS = (
    *_MOVES,
    (25, "stall H"),
    (10, "stall H, elect"),
    (15, "pg-version, up"),
    (10, "pg-version crashing, up, revert, up"),
    (20, "reinstall H, up"),
    (10, "reinstall H, reinstall n2, reinstall n3, up"),
    (10, "reboot web, reboot core, up"),
    (5, "force H, reinstall H, up"),
    (10, "remove H, up"),
    (5, "availability H drain, up"),
)


def generate(seed: int) -> list[str]:
    """Return a history of 4 to 7 events, each of one or a few steps. Its first line names the cluster."""
    pick = random.Random(seed)
    steps = [f"start {pick.choice(['small'] * 5 + ['mixed'] * 2 + ['large'])} {seed}"]
    if pick.random() < 0.25:
        steps.append(f"release {pick.choice(['0.2', '0.3'])}")
    moves = {1: _WITH_BACKUPS, 2: _WITH_RELEASES, 3: _WITH_REPLICAS}.get(seed // 100 % 4, _MOVES)
    if moves is _WITH_RELEASES:
        steps += [*pick.choice([[], ["plain-updates"]]), "version", "up"]
    if moves is _WITH_REPLICAS:
        steps += ["replicated", f"minimum {pick.choice('233')}", "up"]
    keeper = ""
    if seed // 400 % 2:  # the default backups. For some seeds, they begin with whichever update comes next.
        steps += ["backups", "up", "timers"] if moves is _WITH_BACKUPS or seed % 2 else ["backups"]
        keeper = ("n1", "n2", "n4")[seed % 3]  # Metalswarm chooses these in one of the shapes
    elif moves is _WITH_BACKUPS:
        # No host backs up to itself. So if the first keeper has a volume, the second one has its only backup.
        first, keeper = pick.choice([("n1", "n2"), ("n1", "n3"), ("n1", "n4"), ("n2", "n3"), ("n2", "n4")])
        steps += [f"backups {first} {keeper}", "up", "timers"]

    def host(stack: str) -> str:
        return f"@{stack}" if pick.random() < 0.6 else pick.choice(["n2", "n3", "n4", "n5", "n2", "n3", "n4", "n1"])

    def update(stack: str, *, fails: bool) -> str:
        options = ["refresh"] if pick.random() < 0.2 else []
        if fails or pick.random() < 0.25:
            at = pick.randint(1, pick.choice([40, 40, 80] if fails else [4, 12, 40]))
            kind = pick.choice(["kill"] * 4 + ["interrupt", "die", "die", "off", "cut", "flap", "fill"])
            victim = {"kill": "", "interrupt": "", "fill": ":others"}.get(kind, f":{host(stack)}")
            options.append(f"{kind}={at}{victim}")
        return " ".join(["up", *options])

    for move in pick.choices([text for _, text in moves], [weight for weight, _ in moves], k=pick.randint(4, 7)):
        stack = pick.choice("aab")
        values = {"S": stack, "R": keeper, "H": host(stack), "W": pick.choice(["web", "web", "any", "manager"])}
        values["C"] = str(pick.randint(0, 3))
        values["K"] = str(pick.randint(1, 30)) if move.endswith("K") else ""
        for step in move.split(", "):
            if step not in ("up", "up!"):
                steps.append(" ".join(values.get(word, word) for word in step.split()))
            elif pick.random() < 0.9:
                steps.append(update(stack, fails=step == "up!"))
    return [*steps, "status", "ls", "recover"]


@dataclass(frozen=True)
class Result:
    """A history up to its first violation, and what has happened in it."""

    steps: list[str]
    violation: Violation | None
    trace: list[str]


def play(steps: Sequence[str]) -> Result:
    """Play a history that begins with `start SHAPE SEED`. The seed decides Swarm's choices and the order of threads."""
    _, shape, seed = steps[0].split()
    simulation = started(shape)
    world, done = simulation.world, [steps[0]]
    world.clock.random.seed(int(seed))
    with simulation.running():
        operator = Operator(simulation)
        for step in steps[1:]:
            done.append(step)
            try:
                operator.do(step)
            except Exception as error:
                frame = traceback.extract_tb(error.__traceback__)[-1]
                world.trace.append("".join(traceback.format_exception(error, limit=-8)))
                world.ledger.report(f"{type(error).__name__} in {Path(frame.filename).name}, {frame.name}", str(error))
            if world.ledger.violations:
                break
    # An outage often comes first, and would hide a loss in the same step.
    worst = min(world.ledger.violations, key=lambda one: "outage" in one.kind, default=None)
    return Result(done, worst, world.trace)


def _simpler(steps: list[str]) -> Iterator[list[str]]:
    for size in (4, 2, 1):
        for at in range(len(steps) - size, 0, -1):
            yield steps[:at] + steps[at + size :]
    if " small " not in steps[0]:
        yield [f"start small {steps[0].split()[2]}", *steps[1:]]
    for at, (name, *options) in enumerate(map(str.split, steps)):
        for option in options if name == "up" else ():
            yield [*steps[:at], " ".join([name, *(one for one in options if one != option)]), *steps[at + 1 :]]


def shrink(result: Result) -> Result:
    """Return a history with the same kind of violation, from which no step or option can be left out."""
    kind = result.violation.kind
    while True:
        tried = map(play, _simpler(result.steps))
        simpler = next((one for one in tried if one.violation and one.violation.kind == kind), None)
        if simpler is None:
            return result
        result = simpler
