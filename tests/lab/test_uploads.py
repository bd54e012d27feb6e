"""Releases of a built site with uploads, behind the proxy."""

import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

import pytest

from tests.acme import Page, always_answering, visit
from tests.lab.built_site import (
    DOMAIN,
    MANAGER,
    SLOW_SECONDS,
    WORKER,
    certificate_of,
    context_of,
    deploy_site,
    write_version,
)
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/compose/services/safe_updates.py",
    "metalswarm/deployment/documents.py",
    "metalswarm/docker/export_layers.py",
)


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path, compose_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2) as lab:
        yield deploy_site(lab, pulumi_bin, lab.spec.directory / "stack", megabytes=20)


def get(stack: LabStack, path: str = "/") -> Page:
    return visit(stack.address(MANAGER), DOMAIN, certificate_of(stack), path, timeout=3 * SLOW_SECONDS)


def web_tasks(stack: LabStack) -> list[dict]:
    wanted = {"service": ["shop_web"], "desired-state": ["running"]}
    return sorted(stack.docker("/tasks", params={"filters": json.dumps(wanted)}), key=lambda task: task["ID"])


def test_a_release_finishes_long_requests_and_exports_only_new_layers(stack: LabStack) -> None:
    write_version(stack, "2")
    began, slow = int(time.time()), []
    with ThreadPoolExecutor(20) as clients:

        def short_and_slow() -> Page:
            slow.append(clients.submit(get, stack, "/cgi-bin/slow"))
            return get(stack)

        with always_answering(short_and_slow, pause=2):
            output = stack.up().expect().output
    assert {(request.result().error, request.result().text) for request in slow} == {("", "1"), ("", "2")}
    for task in web_tasks(stack):
        created, healthy = map(datetime.fromisoformat, (task["CreatedAt"], task["Status"]["Timestamp"]))
        assert (healthy - created).total_seconds() < 30, "the first check must not wait for its interval"
    assert "gets the whole image" not in output
    saves = f"docker events --since {began} --until {int(time.time())} --filter event=save"
    assert [stack.ssh(host, saves) for host in (MANAGER, WORKER)] == ["", ""]
    image = stack.docker("/services/shop_web")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
    for host in (MANAGER, WORKER):
        assert stack.ssh(host, f"docker run --rm --network none {image} cat /www/index.html") == "2"


def test_a_crashing_version_costs_no_request_and_is_built_by_the_last_builder(stack: LabStack) -> None:
    mark = "/var/lib/docker/metalswarm-builder"
    assert sum(bool(stack.ssh(host, f"ls {mark}", check=False)) for host in (MANAGER, WORKER)) == 1
    # Without a mark, the worker would build.
    stack.ssh(WORKER, f"rm -f {mark}")
    stack.ssh(MANAGER, f"touch {mark}")
    serve = context_of(stack) / "code" / "serve"
    working = serve.read_text()
    serve.write_text("exit 1")
    with always_answering(lambda: get(stack), pause=0.5):
        stack.up().expect(ok=False)
    serve.write_text(working)
    assert get(stack).text == "2"
    assert not stack.ssh(WORKER, f"ls {mark}", check=False)


def test_a_service_keeps_its_tasks_when_only_the_migration_changes(stack: LabStack) -> None:
    before, compose = web_tasks(stack), context_of(stack) / "compose.yaml"
    compose.write_text(compose.read_text().replace("/media/schema", "/media/tables"))
    stack.up().expect()
    assert [task["ID"] for task in web_tasks(stack)] == [task["ID"] for task in before]
    assert stack.docker("/services/shop_migrate")["Spec"]["TaskTemplate"]["RestartPolicy"]["Condition"] == "none"
