"""Good and bad releases of Wagtail and Miniflux, while clients visit both. The tests continue one another."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.acme import Page, Pebble
from tests.lab.actions import report_of
from tests.lab.applications.sites import Sites
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.story, pytest.mark.lengthy]
COVERS = ("metalswarm/deployment", "metalswarm/features/https", "metalswarm/compose/services/safe_updates.py")

CMS, NEWS = "cms/compose.yaml", "news/compose.yaml"


@pytest.fixture(scope="module")
def sites(pulumi_bin: Path, compose_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    with (
        small_lab(hosts=2) as lab,
        Pebble(tmp_path_factory.mktemp("acme") / "pebble", str(lab.spec.mirror_address)) as pebble,
    ):
        sites = Sites(LabStack(lab.spec.directory / "stack", pulumi_bin, lab), pebble.start())
        sites.prepare()
        sites.add_https()
        for name in ("cms", "news"):
            sites.add(name)
        sites.up().expect()
        yield sites


@pytest.fixture(scope="module")
def clients(sites: Sites) -> Iterator[list[list[Page]]]:
    with sites.visited() as answers:
        yield answers


@pytest.fixture(autouse=True)
def served(clients: list[list[Page]]) -> Iterator[None]:
    """Name the test during which a request has failed."""
    counts = [len(answers) for answers in clients]
    yield
    failed = [page.error for answers, old in zip(clients, counts, strict=True) for page in answers[old:] if page.error]
    assert not failed


def test_both_applications_run_from_their_dockerfiles(sites: Sites) -> None:
    assert "Welcome to your new Wagtail site" in sites.visit("cms").text
    assert "Miniflux" in sites.visit("news").text
    for service in ("cms_web", "news_web"):
        assert "buildkit" in sites.history(service)
    status = sites.status()
    assert status.returncode == 0, status


def test_uploads_and_database_are_on_one_host(sites: Sites) -> None:
    assert len({task["NodeID"] for service in ("cms_web", "cms_db") for task in sites.tasks(service).values()}) == 1


def test_an_upload_may_take_over_a_minute(sites: Sites) -> None:
    assert sites.upload(70) == "70000"


def test_a_copy_with_the_same_traefik_labels_is_refused(sites: Sites) -> None:
    labels = (
        'traefik.enable: "true", traefik.http.routers.web.rule: "Host(`${DOMAIN}`)", '
        'traefik.http.services.web.loadbalancer.server.port: "8080"'
    )
    news = sites.stacks["news"]
    for name in ("news", "staging"):
        sites.stacks[name] = news | {"environment": {"DOMAIN": f"{name}.test"}}
    try:
        with sites.edited(NEWS, 'metalswarm.domain: "news.test:8080"', labels):
            refusal = sites.up().expect(ok=False).output
    finally:
        sites.stacks["news"] = news
        del sites.stacks["staging"]
    assert "Traefik" in refusal, refusal
    assert "staging" in refusal
    assert not [service for service in sites.stack.docker("/services") if "staging" in service["Spec"]["Name"]]


def test_a_version_that_the_proxy_cannot_reach_replaces_nothing(sites: Sites) -> None:
    """Without its variable, Miniflux listens on 127.0.0.1, where its health check finds it."""
    before = {service: sites.tasks(service).keys() for service in ("cms_web", "news_web")}
    with (
        sites.edited(CMS, "cms.test:8000", "cms.test:8080"),
        sites.edited("news/Dockerfile", "ENV LISTEN_ADDR=0.0.0.0:8080", ""),
    ):
        output = sites.up().expect(ok=False).output
    for words in ("service cms_web was not updated", "service news_web was not updated", "127.0.0.1"):
        assert words in output, output
    assert {service: sites.tasks(service).keys() for service in before} == before


def test_a_crashing_version_never_replaces_the_last_good_replica(sites: Sites) -> None:
    """Wagtail crashes at once, and has a volume. Miniflux crashes after 7 s, and has no health check."""
    cms, news = ({*sites.tasks(service)} for service in ("cms_web", "news_web"))
    check = "healthcheck: {test: [CMD, miniflux, -healthcheck, auto], interval: 10s}"
    with sites.edited("cms/mysite/wsgi.py", "import os", "import os, a_forgotten_package"):
        with sites.edited(NEWS, check, 'command: sh -c "timeout 7 miniflux; exit 1"'):
            assert "a_forgotten_package" in sites.up().expect(ok=False).output
        assert len(news & {*sites.tasks("news_web")}) >= 2
        survivors = cms & {*sites.tasks("cms_web")}
        assert survivors

        assert "METALSWARM_RETRY=cms" in sites.up().expect(ok=False).output
        assert survivors <= {*sites.tasks("cms_web")}
        assert len(sites.tasks("news_web")) == 3


def test_a_release_with_uploads_does_not_wait_for_another_stacks_job(sites: Sites) -> None:
    sites.edit("cms/mysite/visits.py", 'VERSION = "1"', 'VERSION = "2"')
    sites.edit(CMS, "media: {}", 'media: {labels: {metalswarm.shared: "true"}}')
    assert "interrupt" not in "\n".join(report_of(sites.stack.preview()).lines)
    old = {*sites.tasks("cms_web")}

    def is_released() -> bool:
        assert not update.done(), update.result().output
        return not old & {*sites.tasks("cms_web")} and sites.update_state("cms_web") == "completed"

    with sites.edited(NEWS, "miniflux -migrate", "sleep 1d"), ThreadPoolExecutor(1) as background:
        update = background.submit(sites.up)
        try:
            wait_for("Wagtail is released", is_released, seconds=1200, interval=2)
            assert sites.tasks("news_migrate")
        finally:
            for job in sites.tasks("news_migrate").values():
                sites.stack.ssh(sites.host_of(job), f"docker kill {job['Status']['ContainerStatus']['ContainerID']}")
        assert "news_migrate" in json.dumps(update.result().expect(ok=False).diagnostics("error"))
    assert sites.visit("cms", "/version").text.startswith("version 2")
    assert sites.visit("cms", "/upload").text == "70000"


def test_reverted_files_end_all_faults(sites: Sites) -> None:
    # If a broken task crashes while Swarm replaces it, it gets two successors. One may still finish its requests.
    wait_for("Wagtail has two tasks", lambda: len(sites.tasks("cms_web")) == 2, interval=1)
    before = sites.tasks("cms_web").keys()
    sites.up().expect()
    assert sites.tasks("cms_web").keys() == before
    status = sites.status()
    assert status.returncode == 0, status
