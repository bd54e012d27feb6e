"""Benchmark of large stacks, whose hosts are on hold and therefore exist only in the settings (`make bench-scale`)."""

import json
import os
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from bench.figures import Figure, markdown, memory_gib, put_section, say
from tests.engine.project import CHECKOUT, Project
from tools.pulumi import pulumi

TURNS = 3
CREATED = 100
SMALL, LARGE = 50, 500

PLAIN = """\
from parts import Part
from pulumi import ComponentResource, ResourceOptions

for number in range({hosts}):
    host = f"h{{number:03d}}"
    inputs = {{
        "host": host,
        "owner": "plain",
        "access": {{"host": host, "address": "192.0.2.1"}},
        "bmc": {{"host": host, "address": "192.0.2.2", "credentials": "default", "port": 623, "protocol": "ipmi"}},
    }}
    below = None
    for kind in ("Ready", "Docker"):
        component = ComponentResource(f"plain:index:{{kind}}", host)
        for name in ("first", "second"):
            more = {{"parent_id": below.id}} if below else {{}}
            below = Part(f"{{host}}-{{kind}}-{{name}}", {{**inputs, **more}}, ResourceOptions(parent=component))
"""
PARTS = """\
from pulumi.dynamic import CreateResult, Resource, ResourceProvider


class PartProvider(ResourceProvider):
    serialize_as_secret_always = False

    def create(self, props):
        return CreateResult(props["host"], props)


class Part(Resource):
    def __init__(self, name, props, opts):
        super().__init__(PartProvider(), name, props, opts)
"""

TEXT = """## Large stacks

`make bench-scale` ({cores} cores, {memory} GiB, {turns} rounds). Each host has 6 resources and is on hold, so the
times cover only Pulumi and Metalswarm.

{table}
The *plain program* creates equivalent resources and inputs with Pulumi's SDK alone. *Pulumi's log* is in
`~/.pulumi/logs`. *Checkpoints*, off by default, make the time quadratic in the number of hosts.
"""


def main() -> int:
    engine = pulumi()
    with tempfile.TemporaryDirectory(prefix="metalswarm-bench-") as folder:
        created = _created(engine, Path(folder))
        small, plain, quiet = _unchanged(engine, Path(folder))
    figures = [created, small, plain, quiet]
    text = TEXT.format(cores=os.cpu_count(), memory=memory_gib(), turns=TURNS, table=markdown(figures, goals=False))
    headline = plain.headline(f"update of {LARGE} hosts on hold", "a plain Pulumi program")
    put_section(CHECKOUT / "docs" / "benchmarks.md", "make bench-scale", text, [headline])
    sys.stdout.write(markdown(figures))
    return 0 if all(figure.met for figure in figures) else 1


def empty_stack(folder: Path, engine: Path) -> Project:
    """Create and apply a stack whose program only imports Pulumi's SDK."""
    project = Project(folder, engine, name="empty").create("import pulumi\n")
    project.up().expect()
    return project


def light_stack(folder: Path, engine: Path, hosts: int) -> Project:
    """Create a stack of so many hosts that nobody contacts. Nothing is applied yet."""
    project = Project(folder, engine, "metalswarm").create((CHECKOUT / "__main__.py").read_text())
    project.environment |= {
        "METALSWARM_SEED": "QUJD" * 10 + "QUI=",
        "PULUMI_CONTINUE_ON_ERROR": "true",
        "PYTHONPATH": str(CHECKOUT),
    }
    names = [f"h{number:03d}" for number in range(hosts)]
    inventory: dict[str, Any] = {
        "defaults": {"ssh": {"user": "root"}, "bmc": {"protocol": "ipmi", "credentials": "default"}},
        "hosts": {
            name: {"address": f"10.1.{at // 250}.{at % 250 + 1}", "bmc": f"10.9.{at // 250}.{at % 250 + 1}"}
            for at, name in enumerate(names)
        },
    }
    for host in inventory["hosts"].values():
        host["hold"] = "light: nobody contacts it"
    (folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
    fleet = {
        "inventory": ["inventory.yaml"],
        "docker": {"package": "docker.io", "version": "20.10.24*"},
        "pools": {"engines": {"purpose": "docker", "hosts": names}},
    }
    project.config({"metalswarm:fleet": json.dumps(fleet)})
    return project


def _created(engine: Path, folder: Path) -> Figure:
    """Measure the first update, without and with checkpoints."""
    seconds: dict[str, list[float]] = {"true": [], "false": []}
    for turn in range(TURNS):
        for skip, taken in seconds.items():
            stack = light_stack(folder / f"created-{turn}-{skip}", engine, CREATED)
            stack.environment["PULUMI_SKIP_CHECKPOINTS"] = skip
            taken.append(stack.up(timeout=3000).expect().seconds)
            stack.remove()
        say(f"turn {turn + 1} of {TURNS}: {CREATED} hosts without, with checkpoints: {seconds}")
    title = f"first update of {CREATED} hosts without checkpoints, against with them"
    return Figure(title, seconds["true"], seconds["false"], 0.5)


def plain_stack(folder: Path, engine: Path, hosts: int) -> Project:
    """Create a stack of as many resources as :func:`light_stack` has, without Metalswarm. Nothing is applied yet."""
    return Project(folder, engine, "plain").create(
        PLAIN.format(hosts=hosts), modules={"parts.py": PARTS}, stock_server=True
    )


def _unchanged(engine: Path, folder: Path) -> tuple[Figure, ...]:
    """Measure an update without changes of a large stack, beside a small one, a plain program and no log."""
    stacks = {
        "large": light_stack(folder / "unchanged-large", engine, LARGE),
        "small": light_stack(folder / "unchanged-small", engine, SMALL),
        "plain": plain_stack(folder / "unchanged-plain", engine, LARGE),
    }
    for stack in stacks.values():
        stack.up(timeout=3000).expect()
    # Pulumi writes no log if a file has the place of its folder.
    home = folder / "home-without-log"
    home.mkdir()
    (home / "logs").touch()
    large = stacks["large"]
    stacks["quiet"] = replace(large, environment={**large.environment, "PULUMI_HOME": str(home)})
    seconds: dict[str, list[float]] = {name: [] for name in stacks}
    for turn in range(TURNS):
        for name, stack in stacks.items():
            outcome = stack.up(timeout=3000).expect()
            assert set(outcome.changes) == {"same"}
            seconds[name].append(outcome.seconds)
        say(f"turn {turn + 1} of {TURNS}: without changes: {seconds}")
    title = f"{LARGE} unchanged hosts"
    return (
        Figure(f"{title}, against {SMALL}", seconds["large"], seconds["small"], LARGE / SMALL),
        Figure(f"{title}, against a plain program", seconds["large"], seconds["plain"], 1),
        Figure(f"{title} without Pulumi's log, against with it", seconds["quiet"], seconds["large"], 0.8),
    )


if __name__ == "__main__":
    sys.exit(main())
