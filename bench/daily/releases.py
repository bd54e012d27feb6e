"""A new image tag for one service, by `pulumi up` and by Docker's own command."""

import shlex
import time
from collections.abc import Sequence
from datetime import datetime
from itertools import pairwise

from bench.daily.cluster import IMAGES, MANAGER, compose_file, set_image
from bench.figures import say
from metalswarm.stored.update_logs import read_logs
from tests.lab.stack import LabStack
from tests.waiting import wait_for

PHASES = ("Pulumi's start", "`FleetPlan`", "preparation", "Swarm's update", "final checks", "Pulumi's exit")


def measure_releases(stack: LabStack, name: str, rounds: int) -> tuple[list[Sequence[float]], list[float]]:
    """Return the phases of each release of a stack, and the seconds of Docker's command for a copy of it."""
    _deploy_copy(stack, name, IMAGES[0])
    ours, dockers = [], []
    for number in range(1, rounds + 1):
        image = IMAGES[number % 2]
        ours.append(_release(stack, name, image))
        dockers.append(_deploy_copy(stack, name, image))
        wait_for("the end of Swarm's update", lambda: _update(stack, f"{name}copy")["State"] == "completed", seconds=60)
        _check_tasks(stack, f"{name}copy", image)
        phases = " + ".join(f"{seconds:.1f}" for seconds in ours[-1])
        say(f"release {number} of {rounds}, {name}: {phases} s, Docker {dockers[-1]:.1f} s")
    return ours, dockers


def _release(stack: LabStack, name: str, image: str) -> Sequence[float]:
    """Return the seconds of each phase. The hosts have this machine's clock."""
    set_image(stack.project, name, image)
    began = time.time()
    ended = began + stack.project.up().expect().seconds
    _check_tasks(stack, name, image)
    (logs,) = (stack.project.folder / ".metalswarm" / "updates").iterdir()
    operations = {operation.resource: operation for operation in read_logs(logs, newest=1)[0]}
    plan, stacks, update = operations["FleetPlan"], operations["DockerStacks"], _update(stack, name)
    swarm = (datetime.fromisoformat(update[key]).timestamp() for key in ("StartedAt", "CompletedAt"))
    marks = (began, plan.began, stacks.began, *swarm, stacks.began + stacks.seconds, ended)
    return [end - start for start, end in pairwise(marks)]


def _deploy_copy(stack: LabStack, name: str, image: str) -> float:
    """Return the seconds on the manager, without the login."""
    deploy = f"PASSWORD=x docker stack deploy --detach=false --resolve-image=never -c - {name}copy >&2"
    timed = f"date +%s.%N && echo {shlex.quote(compose_file(name, image))} | {deploy} && date +%s.%N"
    began, ended = map(float, stack.ssh(MANAGER, timed).split())
    return ended - began


def _update(stack: LabStack, name: str) -> dict[str, str]:
    return dict(stack.docker(f"/services/{name}_web")["UpdateStatus"])


def _check_tasks(stack: LabStack, name: str, image: str) -> None:
    tasks = stack.docker("/tasks", params={"filters": f'{{"service":["{name}_web"],"desired-state":["running"]}}'})
    found = [(task["Status"]["State"], task["Spec"]["ContainerSpec"]["Image"]) for task in tasks]
    assert found == [("running", image)] * 2, found
