"""Benchmark of the release of one changed line of Wagtail, beside Docker's own commands (`make bench-release`)."""

import argparse
import json
import os
import shlex
import sys
import time
from dataclasses import dataclass
from statistics import median
from typing import Any

import yaml

from bench.figures import Figure, median_and_range, put_section, say
from lab.install import docker_compose
from lab.spec import LabSpec
from metalswarm.wait import Run
from tests.acme import Pebble
from tests.engine.project import CHECKOUT
from tests.lab.applications.sites import Sites
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for
from tools.pulumi import pulumi

COMMAND = "make bench-release"
GOAL = 1.2
_MANAGER, _COMPOSE, _COPY = "n1", "cms/compose.yaml", "copy"

TEXT = """## One changed line

`{command}` ({cores} cores, {rounds} rounds). One line of a Wagtail site changes. The site has two replicas,
a domain, a shared volume and a migration, and BuildKit builds it on a host.

| measurement | time | ratio of `pulumi up` |
|---|---|---|
| `pulumi up --skip-preview` | {ours} | |
| Docker's commands | {dockers} | {ratio:.2f} |
| Docker's commands, until Swarm reports the update as completed | {completed} | {completed_ratio:.2f} |

Docker's commands are `docker build`, then `docker stack deploy --detach=false` for the migration and again for the
site, with the same health check and update settings. They use one host, and no proxy. Metalswarm also starts Pulumi,
copies the new layers to a second host, tries the new version, waits for Swarm's report, and checks the route. Most of
these steps take as long for a small application, whose ratio is therefore higher.
"""


@dataclass(frozen=True)
class _Round:
    """Seconds of the update, of Docker's commands, and from their start until Swarm has completed its update."""

    ours: float
    dockers: float
    completed: float


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 10))
    count = parser.parse_args().rounds
    os.environ["PATH"] += f":{docker_compose(LabSpec.cache, Run()).parent}"
    with small_lab(hosts=2) as lab, Pebble(lab.spec.directory / "pebble", str(lab.spec.mirror_address)) as pebble:
        sites = Sites(LabStack(lab.spec.directory / "stack", pulumi(), lab), pebble.start())
        _install(sites)
        rounds = [_release(sites, version) for version in range(2, count + 2)]
    return 0 if _report(rounds).met else 1


def _install(sites: Sites) -> None:
    say("installing the cluster")
    sites.prepare()
    sites.add_https()
    sites.add("cms")
    sites.edit(_COMPOSE, "media: {}", 'media: {labels: {metalswarm.shared: "true"}}')
    sites.up().expect()
    sites.stack.shell("metalswarm context blue --certs certificates")
    _release_copy(sites, 1)


def _release(sites: Sites, version: int) -> _Round:
    sites.edit("cms/mysite/visits.py", f'VERSION = "{version - 1}"', f'VERSION = "{version}"')
    ours = sites.up().expect().seconds
    assert sites.visit("cms", "/version").text.startswith(f"version {version} ")

    began = time.monotonic()
    _release_copy(sites, version)
    dockers = time.monotonic() - began
    wait_for("the end of Swarm's update", lambda: sites.update_state(f"{_COPY}_web") == "completed", seconds=120)
    completed = time.monotonic() - began
    images = [task["Spec"]["ContainerSpec"]["Image"] for task in sites.tasks(f"{_COPY}_web").values()]
    assert images == [f"{_COPY}:{version}"] * 2
    assert _safety_settings(sites, _COPY) == _safety_settings(sites, "cms"), "the baseline has other settings"
    say(f"version {version}: {ours:.1f} s, Docker {dockers:.1f} s, load {os.getloadavg()[0]:.1f}")
    return _Round(ours, dockers, completed)


def _release_copy(sites: Sites, version: int) -> None:
    """Release the same files with Docker's commands, on the manager. The worker has the cache of Metalswarm's build."""
    image = f"{_COPY}:{version}"
    steps = [
        f"export DOCKER_HOST=tcp://{sites.stack.address(_MANAGER)}:2475",
        "export DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=certificates",
        "export DB_PASSWORD=$METALSWARM_SECRET_DB SECRET_KEY=$METALSWARM_SECRET_KEY",
        f"docker build --tag={image} cms",
    ]
    # The copy uses the site's database.
    shared = {"volumes": {"media": {}}, "networks": {"default": {"name": "cms_default", "external": True}}}
    for name, service in _services(sites, image).items():
        document = shlex.quote(json.dumps({"services": {name: service}, **shared}))
        steps.append(f"echo {document} | docker stack deploy --detach=false --resolve-image=never -c - {_COPY}")
    sites.stack.shell("\n".join(steps), timeout=600)


def _services(sites: Sites, image: str) -> dict[str, dict[str, Any]]:
    """Return the migration and the site, with the values that Metalswarm fills in."""
    written = yaml.safe_load((sites.stack.project.folder / _COMPOSE).read_text())["services"]
    common = {"image": image, "environment": written["web"]["environment"]}
    here = {"placement": {"constraints": ["node.role == manager"]}, "endpoint_mode": "dnsrr"}
    update = {"order": "start-first", "failure_action": "rollback", "monitor": "10s", "delay": "2s"}
    return {
        "migrate": {
            **common,
            "command": written["migrate"]["command"],
            "deploy": {**here, "mode": "replicated-job", "restart_policy": {"condition": "none"}},
        },
        "web": {
            **common,
            "volumes": written["web"]["volumes"],
            "healthcheck": {**written["web"]["healthcheck"], "start_interval": "1s"},
            "stop_grace_period": "30s",
            "deploy": {**here, "replicas": 2, "update_config": update},
        },
    }


def _safety_settings(sites: Sites, name: str) -> tuple[Any, ...]:
    spec = sites.stack.docker(f"/services/{name}_web")["Spec"]
    container = spec["TaskTemplate"]["ContainerSpec"]
    return spec["UpdateConfig"], container["Healthcheck"], container["StopGracePeriod"]


def _report(rounds: list[_Round]) -> Figure:
    ours, completed = [turn.ours for turn in rounds], [turn.completed for turn in rounds]
    figure = Figure("a release of one changed line", ours, [turn.dockers for turn in rounds], GOAL)
    text = TEXT.format(
        command=COMMAND,
        cores=os.cpu_count(),
        rounds=len(rounds),
        ours=median_and_range(ours),
        dockers=median_and_range(figure.against),
        ratio=figure.ratio,
        completed=median_and_range(completed),
        completed_ratio=median(ours) / median(completed),
    )
    headline = figure.headline(figure.title, "`docker build` and `docker stack deploy`")
    put_section(CHECKOUT / "docs" / "benchmarks.md", COMMAND, text, [headline])
    sys.stdout.write(text)
    return figure


if __name__ == "__main__":
    sys.exit(main())
