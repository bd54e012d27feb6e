"""Two servers go from one stack to another, one by removal and one by a destroy, with the rows of a database."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from lab.api import Lab
from tests.engine.project import Project
from tests.lab import stack as stack_module
from tests.lab.advice import Person
from tests.lab.database import DATA, DB, THREE_HOSTS, VOLUME, Database, placed
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, marker, warnings
from tests.waiting import wait_for
from tools.pulumi import pulumi

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/volumes", "metalswarm/host", "metalswarm/cluster/rollout_state")


def open_stack(folder: Path, lab: Lab, project: str, manager: str, generation: int) -> Database:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(stack_module, "Project", lambda *given, name: replace(Project(*given), name=project))
        stack = LabStack(folder / project, pulumi(), lab)
    THREE_HOSTS.describe(stack)
    stack.compares = False
    stack.fleet["hosts"] = {}
    pool = {"cluster": "blue", "generation": generation, "on_destroy": "keep", "on_leave": "keep"}
    stack.fleet["pools"] = {"core": {**pool, "hosts": [manager]}, "web": {**pool, "hosts": []}}
    stack.fleet["clusters"]["blue"]["managers"] = [manager]
    return Database(stack)


def refused(stack: LabStack, host: str) -> str:
    """Run an update that does not take a host over, and return that error."""
    outcome = stack.up().expect(ok=False)
    assert not re.search("no longer on|older copy|different copies", outcome.output), outcome.output
    errors = outcome.diagnostics("error")
    (error,) = (event["message"] for event in errors if event.get("urn", "").endswith(f"HostReady::{host}"))
    assert f"{host}: is not taken over, because it has volumes of the stack prod/dev" in error
    return str(error)


def follow(stack: LabStack, message: str, verb: str) -> str:
    """Type the command of a message."""
    (command,) = re.findall(rf"`(metalswarm volume {verb} [^`]+)`", message)
    done = Person(stack).run(command)
    assert done.returncode == 0, done.stdout
    print(message, done.stdout, sep="\n")
    return done.stdout


def test_rows_reach_another_stack_only_with_consent(tmp_path: Path) -> None:
    with small_lab(hosts=2) as lab:
        prod, staging = open_stack(tmp_path, lab, "prod", "n1", 1), open_stack(tmp_path, lab, "staging", "n2", 0)
        prod.stack.fleet["pools"]["web"]["hosts"] = ["n2"]
        prod.stack.up().expect()
        THREE_HOSTS.fill(prod.stack)
        prod.write({"db": DB})
        prod.stack.up().expect()
        first_row = prod.rows()[0]

        prod.write(placed("node.role == manager"))
        prod.stack.fleet["pools"]["web"]["hosts"] = []
        assert f"n2 keeps its copy of {VOLUME} on its disk" in prod.stack.preview().expect().output
        assert warnings(prod.stack.up().expect(), f"n2: these volumes of prod/dev stay on its disk: {VOLUME} (stale)")

        staging.write(placed("node.role == manager"))
        refusal = refused(staging.stack, "n2")
        assert (marker(staging.stack, "n2")["owner"], marker(staging.stack, "n2")["state"]) == ("prod/dev", "released")
        follow(staging.stack, refusal, "accept")
        staging.stack.up().expect()
        served = staging.stack.ssh("n2", "docker exec $(docker ps -q) /bin/busybox head -n 1 /data/rows")
        assert served.split() == first_row

        (listing,) = warnings(prod.stack.destroy().expect(), "stay on its disk")
        assert f"n1: these volumes of prod/dev stay on its disk: {VOLUME} (_data)" in listing
        staging.stack.fleet["pools"]["web"]["hosts"] = ["n1"]
        refused(staging.stack, "n1")
        assert staging.stack.ssh("n1", f"head -n 1 {DATA}/rows").split() == first_row
        assert f"n1: deleted {VOLUME}" in follow(prod.stack, listing, "purge")
        assert VOLUME not in staging.stack.ssh("n1", "ls /var/lib/docker/volumes")

        staging.write({"db": DB}, name="crm")
        check_violated_plan(staging.stack)
        staging.stack.up().expect()
        wait_for("n1 has joined", lambda: staging.stack.swarm_nodes("n2")["n1"]["state"] == "ready")
        assert VOLUME not in staging.stack.ssh("n1", "docker volume ls --quiet; ls /var/lib/docker/volumes")


def check_violated_plan(stack: LabStack) -> None:
    """The engine refuses a resource of n1, while the deployment waits for that host because of a new volume."""
    path = stack.project.folder / "plan.json"
    stack.preview("--save-plan", str(path)).expect()
    plan = json.loads(path.read_text())
    (urn,) = (urn for urn in plan["resourcePlans"] if urn.endswith("ConsulMember::n1"))
    plan["resourcePlans"][urn]["goal"]["protect"] = True
    path.write_text(json.dumps(plan))
    outcome = stack.project.up("--plan", str(path), timeout=240).expect(ok=False)
    print(outcome.output)
    assert "ConsulMember::n1 violates plan" in outcome.output
    assert "n1 is not ready yet" in json.dumps(outcome.events)
