"""The judgement of answers and configurations as Traefik 3.7 gives them."""

from io import BytesIO
from unittest.mock import MagicMock

import pytest

from metalswarm.features.https.program import inspection
from metalswarm.features.https.program.routes import UNANSWERED, RoutedService, RouteReport


def routed(rule):
    router = {"rule": rule, "status": "enabled", "using": ["websecure"], "tls": {}}
    return RoutedService("shop_web", {"traefik.http.routers.web.rule": rule}, {"routers": {"web@swarm": router}})


@pytest.mark.parametrize(("headers", "faults"), [({}, [UNANSWERED]), ({"Content-Type": "text/plain"}, [])])
def test_traefiks_own_500_is_a_fault_and_that_of_an_application_is_none(monkeypatch, headers, faults):
    """Traefik answers so if the port speaks SSH, or has a certificate that Traefik does not trust."""
    answer = MagicMock(status=500, read=BytesIO(b"Internal Server Error").read, getheader=headers.get)
    for module in ("socket", "ssl"):
        monkeypatch.setattr(inspection, module, MagicMock())
    monkeypatch.setattr(inspection, "HTTPConnection", lambda name: MagicMock(getresponse=lambda: answer))
    report = RouteReport()
    inspection._visit_all("127.0.0.1", [routed("Host(`shop.test`)")], report)
    assert [fault.kind for fault in report.faults] == faults


@pytest.mark.parametrize(
    ("rule", "urls"),
    [
        ("Host(`shop.test`) && PathPrefix(`/api`)", ["https://shop.test/api"]),
        ("PathPrefix(`/api`) && Host(`shop.test`)", ["https://shop.test/api"]),
        ("PathPrefix(`/api`) && (Host(`a.test`) || Host(`b.test`))", ["https://a.test/api", "https://b.test/api"]),
        ("!PathPrefix(`/api`) && Host(`shop.test`)", []),
    ],
)
def test_a_prefix_is_asked_for_on_either_side_of_its_host(rule, urls):
    assert routed(rule).urls() == urls


@pytest.mark.parametrize(("rule", "ports"), [("Host(`shop-login`)", []), ("Host(`login.shop.test`)", [9999])])
def test_the_dummy_port_of_a_service_that_only_defines_middlewares_need_not_be_open(rule, ports):
    """Traefik gives a service without routers a router for its name, unless an option sets another default rule."""
    labels = {
        "traefik.http.middlewares.zip.compress": "true",
        "traefik.http.services.dummy.loadbalancer.server.port": "9999",
    }
    traefik = {
        "routers": {"shop-login@swarm": {"rule": rule}},
        "services": {"dummy@swarm": {"usedBy": ["shop-login@swarm"]}},
    }
    assert RoutedService("shop_login", labels, traefik).used_ports() == ports
