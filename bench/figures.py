"""Results of the benchmarks: medians, ratios and their limits, as tables and as a plot."""

import math
import os
import re
import statistics
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from xml.sax.saxutils import escape


def say(line: str) -> None:
    """Write a line of progress to standard error."""
    sys.stderr.write(line + "\n")


def memory_gib() -> int:
    """Return the memory of this machine."""
    return round(os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30)


@dataclass(frozen=True)
class Headline:
    """Row of the table at the top of docs/benchmarks.md."""

    title: str
    result: str
    baseline: str = "-"


@dataclass(frozen=True)
class Figure:
    """Ratio of two measured times, and its limit.

    :ivar measured: seconds of each run of the measured thing.
    :ivar against: seconds of each run of the reference, which alternates with `measured`.
    :ivar factor: largest ratio allowed.
    :ivar allowance: seconds that are added to the limit.
    """

    title: str
    measured: Sequence[float]
    against: Sequence[float]
    factor: float
    allowance: float = 0.0

    @property
    def ratio(self) -> float:
        return statistics.median(self.measured) / statistics.median(self.against)

    @property
    def limit(self) -> float:
        """Return the seconds that the median of `measured` may take."""
        return self.factor * statistics.median(self.against) + self.allowance

    @property
    def met(self) -> bool:
        return statistics.median(self.measured) <= self.limit

    def headline(self, title: str, baseline: str) -> Headline:
        return Headline(title, _median(self.measured), f"{baseline}: {_median(self.against)}")

    def rule(self) -> str:
        extra = f" + {self.allowance:g} s" if self.allowance else ""
        return f"at most {self.factor:g} x{extra}"


def markdown(figures: Sequence[Figure], *, goals: bool = True) -> str:
    """Make a table with one line for each figure.

    :param goals: add each figure's limit and whether it was met, which the manual leaves out.
    """
    rows = [["measurement", "time", "baseline", "ratio", "rule", "met"]]
    for figure in figures:
        times = map(median_and_range, (figure.measured, figure.against))
        rows.append([figure.title, *times, f"{figure.ratio:.2f}", figure.rule(), "yes" if figure.met else "**no**"])
    return goal_table(rows, goals=goals)


def goal_table(rows: Sequence[Sequence[str]], *, goals: bool) -> str:
    """Make a table with or without its last two columns, which have a goal and whether it was met."""
    return table_of(rows if goals else [row[:-2] for row in rows])


def table_of(rows: Sequence[Sequence[str]]) -> str:
    """Make a Markdown table whose head is the first row."""
    head, *body = (f"| {' | '.join(row)} |\n" for row in rows)
    return "".join([head, "|---" * len(rows[0]) + "|\n", *body])


def _median(seconds: Sequence[float]) -> str:
    return f"{statistics.median(seconds):.1f} s"


def median_and_range(seconds: Sequence[float], digits: int = 1) -> str:
    """Return the median with the shortest and the longest time. A single round has no range."""
    spread = f" ({min(seconds):.{digits}f}-{max(seconds):.{digits}f})" if len(seconds) > 1 else ""
    return f"{statistics.median(seconds):.{digits}f} s{spread}"


def put_section(path: Path, command: str, text: str, headlines: Sequence[Headline] = ()) -> None:
    """Replace the section that `command` wrote before, or append it; other sections stay.

    :param command: command as a person types it; a hidden comment in the document names it.
    :param headlines: replace the section's rows in the table at the top.
    """
    before = path.read_text(encoding="utf-8")
    start, end = f"<!-- {command} -->", f"<!-- end of {command} -->"
    part = f"{start}\n{text.strip()}\n{end}"
    found = re.compile(re.escape(start) + ".*?" + re.escape(end), re.DOTALL)
    # A function, because `sub` interprets backslashes in a replacement text.
    after = found.sub(lambda _: part, before) if found.search(before) else f"{before.rstrip()}\n\n{part}\n"
    path.write_text(_with_headlines(after, text, headlines) if headlines else after, encoding="utf-8")


def _with_headlines(page: str, section: str, headlines: Sequence[Headline]) -> str:
    """Replace the rows of the page's first table that link to the section, or append them to it."""
    heading = section.strip().splitlines()[0].removeprefix("## ")
    link = "(#" + re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") + ")"
    table = next(block for block in page.split("\n\n") if block.startswith("|"))
    old = table.splitlines()
    place = next((number for number, row in enumerate(old) if link in row), len(old))
    rows = [row for row in old if link not in row]
    rows[place:place] = [f"| [{one.title}]{link} | {one.result} | {one.baseline} |" for one in headlines]
    return page.replace(table, "\n".join(rows), 1)


_PARALLEL, _SEQUENCE = 8, 20
_MEMORY = 150
_HEALTHY_SHARE = 0.10
_JUDGED_DEAD = 5


@dataclass(frozen=True)
class Sweep:
    """Power status of all BMCs, read once in each round.

    :ivar at_once: highest number of BMCs asked at the same time.
    :ivar seconds: length of each round.
    :ivar cpu: processor seconds of the client's processes in each round, which other programs do not lengthen.
    """

    client: str
    bmcs: int
    at_once: int
    seconds: Sequence[float]
    cpu: Sequence[float]

    @property
    def median(self) -> float:
        return statistics.median(self.seconds)


@dataclass(frozen=True)
class PowerOn:
    """Power-on of all BMCs in one run, some of them dead.

    :ivar percent: share of dead BMCs; `dead` is their number.
    :ivar deadline: seconds from the start after which every operation has to be over.
    :ivar done: seconds from the start at which each healthy BMC was seen on.
    :ivar failed: number of healthy BMCs that were not switched on.
    :ivar seconds: length of all operations, those on dead BMCs included.
    :ivar gave_up: seconds from the start at which the client gave up each BMC that answers nothing.
    :ivar controls: number of chassis controls that each healthy BMC carried out.
    :ivar memory: peak resident bytes of the client.
    """

    percent: int
    dead: int
    deadline: float
    done: Sequence[float]
    failed: int
    seconds: float
    gave_up: Sequence[float]
    controls: Sequence[int]
    memory: int
    threads: int
    hung: int

    @property
    def slowest(self) -> float:
        """Return the time of the slowest healthy BMC."""
        return max(self.done)


@dataclass(frozen=True)
class AnsibleFigures:
    """Ansible and our client on the same BMCs.

    :ivar missing: reason why Ansible was not measured; empty if it was.
    """

    title: str
    sweeps: Sequence[Sweep] = ()
    missing: str = ""


@dataclass(frozen=True)
class Measured:
    """Results of `make bench-bmc`.

    :ivar ours, whole: our client; `whole` includes start and end of its Python process.
    """

    cores: int
    memory_gib: int
    load: float
    ours: Sweep
    whole: Sweep
    parallel: Sweep
    sequence: Sweep
    ansible: AnsibleFigures
    power: Sequence[PowerOn]


@dataclass(frozen=True)
class Rule:
    """Goal, and whether it was met."""

    text: str
    measured: str
    met: bool


def rules(run: Measured) -> list[Rule]:
    """Compare the results with each goal."""
    healthy = next(one for one in run.power if one.percent == 0)
    judged = next(one for one in run.power if one.percent == _JUDGED_DEAD)
    allowed = judged.deadline + _HEALTHY_SHARE * healthy.seconds
    memory = max(one.memory for one in run.power) / 1e6
    controls = {count for one in run.power for count in one.controls}
    hung, failed = sum(one.hung for one in run.power), sum(one.failed for one in run.power)
    return [
        _faster(run.ours, run.parallel, _PARALLEL),
        _faster(run.ours, run.sequence, _SEQUENCE),
        Rule(
            f"power-on with {_JUDGED_DEAD} % dead: at most their deadline and 10 % of the healthy time",
            f"{judged.seconds:.2f} s of {allowed:.2f} s",
            judged.seconds <= allowed,
        ),
        Rule(f"memory of the client: under {_MEMORY} MB", f"{memory:.0f} MB", memory < _MEMORY),
        Rule("hung operations: none", str(hung), hung == 0),
        Rule(
            "power controls that a healthy BMC carried out: exactly 1",
            ", ".join(str(count) for count in sorted(controls)),
            controls == {1},
        ),
        Rule("healthy BMCs that were not switched on: none", str(failed), failed == 0),
    ]


def _faster(ours: Sweep, other: Sweep, factor: int) -> Rule:
    ratio = other.median / ours.median
    return Rule(f"status sweep: at least {factor} x faster than {other.client}", f"{ratio:.1f} x", ratio >= factor)


_TEXT = """## {bmcs} BMCs

`make bench-bmc` ({cores} cores, {memory} GiB, a load of {load:.1f}), with Metalswarm's default limits. `ipmi_sim`
simulates the BMCs in {subnets} subnets on the same machine.

![status sweeps and power-on]({plot})

| reading the power state | BMCs | in parallel | rounds | time | ratio | CPU |
|---|---|---|---|---|---|---|
{sweeps}

*With start* includes Python's start. Powering on all servers, while *dead* BMCs are unreachable or fall silent
after the login:

| dead | total | slowest healthy | timeout | memory | threads | hung | commands | failed |
|---|---|---|---|---|---|---|---|---|
{power}

*Hung* operations outlived their timeout. *Commands* counts each healthy BMC's power commands, and *failed* the healthy
BMCs whose server stayed off.
"""


def report(run: Measured, *, subnets: int, plot: str) -> str:
    """Write the section of docs/benchmarks.md about BMCs."""
    sweeps = [_sweep(run.ours, run.ours), _sweep(run.whole, run.ours)]
    sweeps += [_sweep(other, run.ours) for other in (run.parallel, run.sequence)]
    if run.ansible.missing:
        sweeps.append(f"| {run.ansible.title} | - | - | - | not measured: {run.ansible.missing} | - | - |")
    else:
        ours = run.ansible.sweeps[0]
        sweeps += [_sweep(one, ours) for one in run.ansible.sweeps]
    return _TEXT.format(
        bmcs=run.ours.bmcs,
        subnets=subnets,
        cores=run.cores,
        memory=run.memory_gib,
        load=run.load,
        plot=plot,
        sweeps="\n".join(sweeps),
        power="\n".join(_power(one) for one in run.power),
    )


def verdicts(run: Measured) -> str:
    """Make a table of the goals and whether they were met, which the manual leaves out."""
    rows = [[rule.text, rule.measured, "yes" if rule.met else "**no**"] for rule in rules(run)]
    return table_of([["goal", "measured", "met"], *rows])


def _sweep(sweep: Sweep, ours: Sweep) -> str:
    seconds = median_and_range(sweep.seconds, 2)
    ratio = "1" if sweep is ours else f"{sweep.median / ours.median:.1f} x"
    return (
        f"| {sweep.client} | {sweep.bmcs} | {sweep.at_once} | {len(sweep.seconds)} | {seconds} "
        f"| {ratio} | {statistics.median(sweep.cpu):.2f} s |"
    )


def _power(one: PowerOn) -> str:
    counts = sorted(set(one.controls))
    return (
        f"| {one.dead} ({one.percent} %) | {one.seconds:.2f} s | {one.slowest:.2f} s | {one.deadline:.0f} s "
        f"| {one.memory / 1e6:.0f} MB | {one.threads} | {one.hung} | {', '.join(str(count) for count in counts)} "
        f"| {one.failed} |"
    )


_WIDTH, _LEFT, _PLOT = 860, 250, 560
_BAR, _GAP = 22, 12
_HEIGHT = 240
_COLOURS = ("#1a7f37", "#bf8700", "#cf222e")
_STYLE = "font-family: sans-serif; font-size: 13px"


def plot(run: Measured) -> str:
    """Draw status times as bars and power-on as curves, in SVG."""
    sweeps = [run.ours, run.whole, run.parallel, run.sequence]
    bars = _bars(sweeps, top=46)
    above = 46 + len(sweeps) * (_BAR + _GAP) + 36
    curves = _curves(run.power, top=above + 40, bmcs=run.ours.bmcs)
    height = above + 40 + _HEIGHT + 76
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{_WIDTH}" height="{height}" style="{_STYLE}">\n'
        f'<rect width="{_WIDTH}" height="{height}" fill="#ffffff"/>\n'
        + _text(20, 26, f"Power status of {run.ours.bmcs} BMCs, median seconds", bold=True)
        + bars
        + _text(20, above + 18, "Power-on: healthy BMCs that are on, over seconds", bold=True)
        + curves
        + "</svg>\n"
    )


def _bars(sweeps: Sequence[Sweep], *, top: int) -> str:
    scale, ticks = _scale(max(sweep.median for sweep in sweeps))
    bottom = top + len(sweeps) * (_BAR + _GAP)
    parts = [_axis(ticks, scale, top, bottom)]
    for row, sweep in enumerate(sweeps):
        y = top + row * (_BAR + _GAP) + _GAP // 2
        width = sweep.median / scale * _PLOT
        colour = _COLOURS[0] if row < 2 else "#57606a"
        parts.append(_text(_LEFT - 10, y + 16, f"{sweep.client}, {sweep.at_once} at once", anchor="end"))
        parts.append(f'<rect x="{_LEFT}" y="{y}" width="{width:.2f}" height="{_BAR}" fill="{colour}"/>\n')
        parts.append(_text(_LEFT + width + 6, y + 16, f"{sweep.median:.2f} s"))
    return "".join(parts)


def _curves(power: Sequence[PowerOn], *, top: int, bmcs: int) -> str:
    scale, ticks = _scale(max(one.slowest for one in power))
    bottom = top + _HEIGHT
    parts = [_axis(ticks, scale, top, bottom)]
    for count in (0, bmcs // 2, bmcs):
        parts.append(_text(_LEFT - 10, bottom - count / bmcs * _HEIGHT + 4, str(count), anchor="end"))
    for row, one in enumerate(power):
        colour = _COLOURS[row % len(_COLOURS)]
        points = [(0.0, 0)] + [(when, number) for number, when in enumerate(sorted(one.done), 1)]
        path = " ".join(
            f"{_LEFT + when / scale * _PLOT:.1f},{bottom - number / bmcs * _HEIGHT:.1f}" for when, number in points
        )
        parts.append(f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="2"/>\n')
        y = top + 14 + 20 * row
        parts.append(f'<rect x="20" y="{y - 10}" width="14" height="4" fill="{colour}"/>\n')
        parts.append(_text(42, y - 4, f"{one.percent} % dead: {len(one.done)} on"))
    return "".join(parts)


def _axis(ticks: Sequence[float], scale: float, top: int, bottom: int) -> str:
    parts = []
    for tick in ticks:
        x = _LEFT + tick / scale * _PLOT
        parts.append(f'<line x1="{x:.1f}" y1="{top}" x2="{x:.1f}" y2="{bottom}" stroke="#d0d7de"/>\n')
        parts.append(_text(x, bottom + 18, f"{tick:g}", anchor="middle"))
    return "".join(parts)


def _scale(most: float) -> tuple[float, list[float]]:
    """Choose the end of an axis that begins at zero, and its ticks."""
    rough = most / 5
    size = 10 ** math.floor(math.log10(rough))
    step = next(size * factor for factor in (1, 2, 5, 10) if size * factor >= rough)
    count = math.ceil(most / step)
    return step * count, [round(step * number, 10) for number in range(count + 1)]


def _text(x: float, y: float, text: str, *, anchor: str = "start", bold: bool = False) -> str:
    weight = ' font-weight="bold"' if bold else ""
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}"{weight}>{escape(text)}</text>\n'
