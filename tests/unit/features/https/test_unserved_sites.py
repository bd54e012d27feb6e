"""Sites that get no requests although Traefik rejects none of their routers. These tests need no Docker."""

from __future__ import annotations

import json

import pytest

from tests.unit.features.https import test_labels
from tests.unit.features.https.label_cases import DOMAIN, site
from tests.unit.features.https.test_labels import web

prepare, warnings = test_labels.prepare, test_labels.warnings


@pytest.fixture(autouse=True)
def without_docker(monkeypatch):
    def normalise(source):
        (text,) = source.files.values()
        return {"services": {}} if source.place else json.loads(text)

    monkeypatch.setattr(test_labels, "normalise", normalise)


@pytest.mark.parametrize("label", ["traefik.frontend.rule", "traefik.http.router.a.rule"])
def test_a_service_that_no_router_leads_to_gets_a_warning(warnings, label):
    labels = site("a")
    labels[label] = labels.pop("traefik.http.routers.a.rule")
    assert "no router leads to web" in warnings(web(labels))
    assert warnings(web(labels), web(site("b", "", ".service=a@swarm"))) == ""
    assert warnings(web(labels), options=["--providers.swarm.defaultRule=Host(`a.test`)"]) == ""


def test_a_domain_that_traefik_is_told_to_ignore_gets_a_warning(warnings):
    assert "does not serve the domain of web" in warnings(web(DOMAIN | {"traefik.enable": "false"}))
