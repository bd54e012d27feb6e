"""A running cluster of release 0.5 with a built site behind the proxy, a migration and a database."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from metalswarm.settings.sections.https import HttpsSpec
from tests.acme import visit
from tests.lab.built_site import DOMAIN, MANAGER, certificate_of, context_of, describe_site, write_version
from tests.lab.database import DB
from tests.lab.labs import small_lab
from tests.lab.other_commit import use_checkout, use_commit
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/compat", "metalswarm/compose", "metalswarm/deployment", "metalswarm/features/https")


def write_files_of_the_release(stack: LabStack) -> None:
    """Give the site a database instead of its shared volume, and a `.env` that enters the build."""
    file = context_of(stack) / "compose.yaml"
    document = yaml.safe_load(file.read_text())
    services = document["services"]
    del services["web"]["volumes"], services["migrate"]["volumes"]
    services["migrate"]["command"] = "true"
    services["db"] = DB | {"image": "busybox:1.37", "deploy": {"endpoint_mode": "dnsrr"}}
    file.write_text(yaml.safe_dump({"services": services, "volumes": {"data": {}}}))
    (context_of(stack) / ".env").write_text("TOKEN=made-up-for-this-test\n")


def own_tasks(stack: LabStack) -> dict[str, str]:
    """Return the state of each task that the site's services have or had."""
    tasks = stack.docker("/tasks", params={"filters": '{"service": ["shop_web", "shop_migrate", "shop_db"]}'})
    return {task["ID"]: task["Status"]["State"] for task in tasks}


def served(stack: LabStack) -> str:
    return visit(stack.address(MANAGER), DOMAIN, certificate_of(stack)).text


def test_the_upgrade_restarts_no_service_and_runs_no_job(pulumi_bin: Path, compose_bin: Path, tmp_path: Path):
    with small_lab(hosts=2) as lab:
        stack = describe_site(lab, pulumi_bin, tmp_path / "project", megabytes=1)
        write_files_of_the_release(stack)
        stack.fleet["clusters"]["blue"]["https"]["image"] = HttpsSpec.image  # the only tag that the lab has
        stack.compares = False
        use_commit(stack, "9da3a9f", tmp_path / "release")
        stack.up(timeout=900).expect()
        before = own_tasks(stack)
        assert sorted(before.values()) == ["complete", "running", "running", "running"]

        use_checkout(stack)
        stack.compares = True
        assert "the build gets .env" in stack.preview().expect().output
        stack.up().expect()
        assert (own_tasks(stack), served(stack)) == (before, "1")
        status = stack.metalswarm("status", "--stack", "dev", timeout=300)
        assert status.returncode == 0, status.stdout + status.stderr
        assert set(stack.preview("--refresh").expect().changes) == {"same"}

        write_version(stack, "2")
        stack.up().expect()
        assert served(stack) == "2"
