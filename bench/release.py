"""Benchmark of the release of one changed line, beside Docker's own commands (`make bench-release`)."""

from __future__ import annotations

import argparse
import io
import json
import os
import shlex
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Any

from bench.figures import Figure, put_section, say
from lab.install import docker_compose
from lab.spec import LabSpec
from metalswarm.wait import Run
from tests.acme import visit
from tests.engine.project import CHECKOUT
from tests.lab import built_site
from tests.lab.built_site import DOMAIN, MANAGER
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for
from tools.pulumi import pulumi

COMMAND = "make bench-release"
GOAL, IMAGE_MB = 1.2, 280
_COPY, _CONTEXT = "copy", "/tmp/copy"  # noqa: S108  (on a virtual server)

TEXT = """## One changed line

`{command}` ({cores} cores, initial load {load:.1f}, medians of {rounds}). One line changes in a {size} MB image. Its
service has two replicas, a domain, a shared volume and a migration. `pulumi up --skip-preview` took {ours:.1f} s, and
Docker's commands {dockers:.1f} s, which is a ratio of {ratio:.2f}.

The baseline is `docker build`, then `docker stack deploy --detach=false` for the migration and again for the service,
with the same health check and update settings. It runs on one host, and has no proxy. Metalswarm also copies the
image to a second host, checks the route, and waits until Swarm can no longer roll back.
"""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 10))
    rounds, load = parser.parse_args().rounds, os.getloadavg()[0]
    os.environ["PATH"] += f":{docker_compose(LabSpec.cache, Run()).parent}"
    with tempfile.TemporaryDirectory(prefix="metalswarm-") as home, small_lab(hosts=2) as lab:
        say("installing the cluster")
        figure = _measure(built_site.deploy_site(lab, pulumi(), Path(home, "project"), megabytes=IMAGE_MB), rounds)
    text = TEXT.format(
        command=COMMAND,
        cores=os.cpu_count(),
        load=load,
        rounds=rounds,
        size=IMAGE_MB,
        ours=median(figure.measured),
        dockers=median(figure.against),
        ratio=figure.ratio,
    )
    headline = figure.headline(figure.title, "`docker build` and `docker stack deploy`")
    put_section(CHECKOUT / "docs" / "benchmarks.md", COMMAND, text, [headline])
    sys.stdout.write(text)
    return 0 if figure.met else 1


def _measure(stack: LabStack, rounds: int) -> Figure:
    _release_copy(stack, "1")
    ours, dockers = [], []
    for number in range(1, rounds + 1):
        version = str(number + 1)
        built_site.write_version(stack, version)
        ours.append(stack.project.up().expect().seconds)
        assert visit(stack.address(MANAGER), DOMAIN, built_site.certificate_of(stack)).text == version
        dockers.append(_release_copy(stack, version))
        wait_for("the end of Swarm's update", lambda: _has_completed(stack), seconds=120)
        assert _safety_settings(stack, _COPY) == _safety_settings(stack, "shop"), "the baseline has other settings"
        say(f"release {number} of {rounds}: {ours[-1]:.1f} s, Docker {dockers[-1]:.1f} s")
    return Figure("a release of one changed line", ours, dockers, GOAL)


def _release_copy(stack: LabStack, version: str) -> float:
    """Release the same files with Docker's commands on the manager. Return the seconds, without the upload."""
    _upload_context(stack)
    image = f"{_COPY}:{version}"
    steps = [f"docker build --network=none --tag={image} {_CONTEXT}"]
    for name, service in _services(image).items():
        document = shlex.quote(json.dumps({"services": {name: service}, "volumes": {"media": {}}}))
        steps.append(f"echo {document} | docker stack deploy --detach=false --resolve-image=never -c - {_COPY}")
    began = time.monotonic()
    subprocess.run([*stack._ssh_command(MANAGER), " && ".join(steps)], check=True, capture_output=True, timeout=600)
    seconds = time.monotonic() - began
    assert stack.ssh(MANAGER, f"cat /var/lib/docker/volumes/{_COPY}_media/_data/schema") == version
    return seconds


def _upload_context(stack: LabStack) -> None:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        archive.add(built_site.context_of(stack), ".")
    unpack = f"mkdir -p {_CONTEXT} && tar -x -C {_CONTEXT}"
    subprocess.run([*stack._ssh_command(MANAGER), unpack], input=packed.getvalue(), check=True, timeout=60)


def _services(image: str) -> dict[str, dict[str, Any]]:
    """Return the migration and the service, with the values that Metalswarm fills in."""
    common = {"image": image, "volumes": ["media:/media"]}
    here = {"placement": {"constraints": ["node.role == manager"]}, "endpoint_mode": "dnsrr"}
    update = {"order": "start-first", "failure_action": "rollback", "monitor": "10s", "delay": "2s"}
    return {
        "migrate": {
            **common,
            "command": built_site.MIGRATION,
            "deploy": {**here, "mode": "replicated-job", "restart_policy": {"condition": "none"}},
        },
        "web": {
            **common,
            "healthcheck": {**built_site.HEALTH_CHECK, "start_interval": "1s"},
            "stop_grace_period": "30s",
            "deploy": {**here, "replicas": 2, "update_config": update},
        },
    }


def _has_completed(stack: LabStack) -> bool:
    return bool(stack.docker(f"/services/{_COPY}_web")["UpdateStatus"]["State"] == "completed")


def _safety_settings(stack: LabStack, name: str) -> tuple[Any, ...]:
    spec = stack.docker(f"/services/{name}_web")["Spec"]
    container = spec["TaskTemplate"]["ContainerSpec"]
    return spec["UpdateConfig"], container["Healthcheck"], container["StopGracePeriod"]


if __name__ == "__main__":
    sys.exit(main())
