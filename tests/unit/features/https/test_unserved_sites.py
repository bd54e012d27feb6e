"""Sites that get no requests although Traefik rejects none of their routers. These tests need no Docker."""

import json

import pytest

from metalswarm.compose.previews.changes import StacksUpdate
from tests.unit.features.https import test_labels
from tests.unit.features.https.label_cases import DOMAIN, site
from tests.unit.features.https.test_labels import web

prepare, refusal, warnings = test_labels.prepare, test_labels.refusal, test_labels.warnings


@pytest.fixture(autouse=True)
def without_docker(monkeypatch):
    def normalise(source):
        (text,) = source.files.values()
        return {"services": {}} if source.place else json.loads(text)

    monkeypatch.setattr(test_labels, "normalise", normalise)


@pytest.mark.parametrize("label", ["traefik.frontend.rule", "traefik.http.router.a.rule"])
def test_a_service_that_no_router_leads_to_is_refused(warnings, refusal, label):
    labels = site("a")
    labels[label] = labels.pop("traefik.http.routers.a.rule")
    assert "has no router, so the service gets no requests" in refusal(web(labels))
    assert warnings(web(labels), web(site("b", "", ".service=a@swarm"))) == ""
    assert warnings(web(labels), options=["--providers.swarm.defaultRule=Host(`a.test`)"]) == ""


def test_a_domain_that_traefik_is_told_to_ignore_gets_a_warning(warnings):
    assert "does not serve the domain of web" in warnings(web(DOMAIN | {"traefik.enable": "false"}))


def test_the_preview_names_the_domains_of_a_removed_service_unless_another_keeps_serving_them(prepare):
    def losses(before, after):
        return [*StacksUpdate(prepare(before).plan(bytes(32)), prepare(after).plan(bytes(32))).losses()]

    renamed = {"app": web(DOMAIN)["web"]}
    assert losses(web(DOMAIN), renamed) == ["service a_web is removed, which interrupts one.test"]
    canary = {"canary": web(site("shop"))["web"]}
    assert losses(web(site("shop")) | canary, web(site("shop"))) == ["service a_canary is removed"]
