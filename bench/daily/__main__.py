"""Benchmark of an application's release, preview and image transfer, on a lab of its own (`make bench-daily`)."""

import argparse
import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from statistics import median

from bench.daily.cluster import CLUSTER, PLAIN, SAFE, STACKS, deploy_applications
from bench.daily.layers import IMAGE_MB, measure_bytes
from bench.daily.previews import measure_previews
from bench.daily.releases import PHASES, measure_releases
from bench.figures import Figure, Headline, put_section, say, table_of
from lab.api import Lab
from lab.install import docker_cli, docker_compose
from lab.spec import LabSpec
from metalswarm.wait import Run
from tests.engine.project import CHECKOUT
from tests.lab.stack import LabStack

COMMAND = "make bench-daily"
TIME_GOAL, BYTES_GOAL = 1.3, 2

SPEC = LabSpec(
    name="benday",
    hosts=CLUSTER.hosts,
    subnet=IPv4Network("10.48.0.0/24"),
    bmc_base=IPv4Address("127.0.48.0"),
    directory=CHECKOUT / ".metalswarm" / "bench-daily",
)

TEXT = """## The daily change

`{command}`: {cores} cores, initial load {load:.1f}, medians of {rounds}. Two hosts run {stacks} Docker stacks with
`compose: true`. One service with two replicas gets another image.

{table}
The release's phases, in seconds: {phases}.

With [safe updates](applications/releases.md#safe-updates), Docker's command returns while Swarm may still roll back;
Metalswarm waits. The bytes are all traffic to the busier host, without a registry.
"""


@dataclass(frozen=True)
class Results:
    """`phases` has the seconds of each run of `release`; `sent` and `changed` are bytes."""

    release: Figure
    safe_release: Figure
    preview: Figure
    first_preview: Figure
    phases: Sequence[Sequence[float]]
    sent: int
    changed: int


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 10))
    rounds, load, lab = parser.parse_args().rounds, os.getloadavg()[0], Lab.from_spec(SPEC)
    lab.down()
    try:
        lab.up()
        docker = docker_cli(SPEC.directory / "mirror" / "www" / SPEC.system, SPEC.cache / "docker-cli")
        os.environ["PATH"] += f":{docker.parent}:{docker_compose(SPEC.cache, Run()).parent}"
        say("installing the cluster")
        results = _measure(CLUSTER.build(lab), rounds)
    finally:
        lab.down()
    _report(results, rounds, load)
    return 0 if results.release.met and results.preview.met and results.sent <= BYTES_GOAL * results.changed else 1


def _measure(stack: LabStack, rounds: int) -> Results:
    say(f"deploying {STACKS} Docker stacks")
    deploy_applications(stack, 1)
    with_one = stack.project.copy(SPEC.directory / "one")
    deploy_applications(stack, STACKS)
    warm, cold = measure_previews([stack.project.copy(SPEC.directory / "many"), with_one], rounds)
    phases, docker = measure_releases(stack, PLAIN, rounds)
    safe_phases, safe_docker = measure_releases(stack, SAFE, rounds)
    return Results(
        Figure(
            "`up --skip-preview`, against `docker stack deploy --detach=false`", [*map(sum, phases)], docker, TIME_GOAL
        ),
        Figure("with safe updates", [*map(sum, safe_phases)], safe_docker, TIME_GOAL),
        Figure("preview, against one stack", *warm, TIME_GOAL),
        Figure("with empty caches", *cold, TIME_GOAL),
        phases,
        *measure_bytes(stack),
    )


def _report(results: Results, rounds: int, load: float) -> None:
    rows = [["measurement", "result", "baseline", "ratio"]]
    for figure in (results.release, results.safe_release, results.preview, results.first_preview):
        times = (f"{median(seconds):.1f} s" for seconds in (figure.measured, figure.against))
        rows.append([figure.title, *times, f"{figure.ratio:.2f}"])
    line = f"one changed line in a {IMAGE_MB} MB image"
    sent, changed = (f"{size / 1e6:.1f} MB" for size in (results.sent, results.changed))
    rows.append([f"{line}, against its layer", sent, changed, f"{results.sent / results.changed:.2f}"])
    phases = ", ".join(f"{name} {median(seconds):.1f}" for name, *seconds in zip(PHASES, *results.phases, strict=True))
    text = TEXT.format(
        command=COMMAND,
        cores=os.cpu_count(),
        load=load,
        rounds=rounds,
        stacks=STACKS,
        table=table_of(rows),
        phases=phases,
    )
    headlines = [
        results.release.headline(f"a release among {STACKS} Docker stacks", "`docker stack deploy`"),
        results.preview.headline("its preview", "one stack"),
        Headline(line, sent, f"its layer: {changed}"),
    ]
    put_section(CHECKOUT / "docs" / "benchmarks.md", COMMAND, text, headlines)
    sys.stdout.write(text)


if __name__ == "__main__":
    sys.exit(main())
