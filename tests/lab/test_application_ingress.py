"""Miniflux with Docker's defaults, an ingress port and virtual addresses, on a host with its own kernel."""

from pathlib import Path

import pytest

from tests.acme import Pebble
from tests.lab.actions import report_of
from tests.lab.applications.sites import Sites
from tests.lab.floating import no_failed_request, request
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.lengthy, pytest.mark.emulated]
COVERS = ("metalswarm/deployment", "metalswarm/swarm/network")

NEWS, PATH = "news/compose.yaml", "/healthcheck"
DOMAIN = 'labels: {metalswarm.domain: "news.test:8080"}'


def test_a_published_application_gets_a_release_a_port_and_https(pulumi_bin: Path, compose_bin: Path, tmp_path: Path):
    with (
        small_lab(hosts=1, own_kernel=True) as lab,
        Pebble(tmp_path / "pebble", str(lab.spec.mirror_address)) as pebble,
    ):
        sites = Sites(LabStack(tmp_path / "project", pulumi_bin, lab), pebble.start())
        del sites.stack.fleet["deadlines"]  # the demo's are too short for such a host
        sites.prepare()
        sites.add("news", ipvs=True)
        sites.edit(NEWS, f"replicas: 3\n      {DOMAIN}", 'replicas: 2\n    ports: ["80:8080"]')
        sites.up().expect()
        release(sites)
        add_port(sites)
        add_https(sites)
        status = sites.status()
        assert status.returncode == 0, status


def release(sites: Sites) -> None:
    old = {*sites.tasks("news_web")}
    sites.edit("news/Dockerfile", "USER nobody", "ENV POLLING_FREQUENCY=30\nUSER nobody")
    with no_failed_request(sites.stack.address("n1"), 80, PATH, every=1):
        sites.up().expect()
    assert not old & {*sites.tasks("news_web")}


def add_port(sites: Sites) -> None:
    sites.edit(NEWS, '"80:8080"', '"80:8080", "81:8080"')
    assert "ports of service news_web close briefly" in "\n".join(report_of(sites.stack.preview()).lines)
    sites.up().expect()
    assert [request(sites.stack.address("n1"), port, PATH) for port in (80, 81)] == ["", ""]


def add_https(sites: Sites) -> None:
    sites.add_https()
    sites.edit(NEWS, '    ports: ["80:8080", "81:8080"]', f'      {DOMAIN}\n    ports: ["81:8080"]')
    assert "ports of service news_web close briefly" in "\n".join(report_of(sites.stack.preview()).lines)
    sites.up().expect()
    assert "Miniflux" in sites.visit("news").text
    assert not request(sites.stack.address("n1"), 81, PATH)
