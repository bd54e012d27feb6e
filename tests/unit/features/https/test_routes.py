"""The questions to a proxy, with the real Traefik before applications on loopback addresses."""

import os
import socketserver
from contextlib import ExitStack, suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest

from metalswarm.features.https.confirmation import is_failure
from metalswarm.features.https.host import settings_of
from metalswarm.features.https.program.inspection import inspect_routes
from metalswarm.features.https.program.routes import API_PORT, CLOSED, PARTLY_CLOSED, REJECTED, UNANSWERED
from metalswarm.features.https.program.swarm import wanted_domains
from metalswarm.features.https.spec import HttpsRole
from metalswarm.features.https.status import HttpsStatus, Routes
from metalswarm.features.https.trial_service import with_routes
from metalswarm.model.service import Service
from tests.acme import listens
from tests.unit.features.https.proxies import ADDRESSES, Swarm, own_network, serving
from tests.waiting import wait_for
from tools.acme import traefik

pytestmark = [pytest.mark.root, pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]
COVERS = ("metalswarm/features/https", "metalswarm/compose/generated/proxy.py", "metalswarm/compose/services/routes.py")

PROXY = ADDRESSES[0]
OPEN, ONE_TASK, NOT_HTTP, NOBODY = 8000, 8001, 8002, 8003
# Errors of applications, each in the words of Traefik's own page.
OWN_ERRORS = {401: "401 Unauthorized\n", 404: "404 page not found\n", 500: "Internal Server Error", 502: "Bad Gateway"}
PASSWORD = "correct-horse"


def router(name, rule, port=OPEN, **options):
    return {
        "traefik.enable": "true",
        f"traefik.http.routers.{name}.rule": rule,
        f"traefik.http.services.{name}.loadbalancer.server.port": str(port),
        **{f"traefik.http.routers.{name}.{key}": value for key, value in options.items()},
    }


SERVICES = {
    "good": {"metalswarm.domain": f"good.test:{OPEN}"},
    **{f"own{status}": {"metalswarm.domain": f"own{status}.test:{OPEN}"} for status in OWN_ERRORS},
    "api": router("Api", "Host(`good.test`) && PathPrefix(`/api`)"),
    "spare": router("spare", "Host(`spare.test`)", service="spare")
    | {"traefik.http.services.unused.loadbalancer.server.port": str(NOBODY)},
    "pattern": router("pattern", r"HostRegexp(`^x\.test$`)", **{"tls.domains[0].main": "x.test"})
    | {"metalswarm.certificates": ""},
    "wrong": {"metalswarm.domain": f"wrong.test:{NOBODY}"},
    "half": {"metalswarm.domain": f"half.test:{ONE_TASK}"},
    "uwsgi": {"metalswarm.domain": f"uwsgi.test:{NOT_HTTP}"},
    "list": router("list", "Host(`a.test`,`b.test`)"),
    "bracket": router("bracket", "Host(`k.test`) && (PathPrefix(`/`)"),
    "provider": router("provider", "Host(`p.test`)", middlewares="zip@docker"),
    "borrower": router("borrower", "Host(`q.test`)", middlewares="login"),
    "both": router("both", "Host(`two.test`)") | {"metalswarm.domain": f"one.test:{OPEN}"},
    "typo": router("typo", "Host(`typo.test`)", midlewares="zip"),
    "live": router("web", "Host(`live.test`)"),
    "staging": router("web", "Host(`staging.test`)"),
    "locked": router("locked", "Host(`locked.test`)", middlewares="users")
    | {"traefik.http.middlewares.users.basicauth.users": PASSWORD},
}


class Application(BaseHTTPRequestHandler):
    def do_GET(self):
        status = int(self.headers["Host"][3:6]) if self.headers["Host"].startswith("own") else 200
        self.send_response_only(status)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(OWN_ERRORS.get(status, f"port {self.server.server_port}").encode())


class Site(ExitStack):
    def start(self, folder):
        self.enter_context(own_network())
        for address in (("0.0.0.0", OPEN), ("127.0.0.1", ONE_TASK)):
            self.enter_context(serving(ThreadingHTTPServer(address, Application)))
        self.enter_context(serving(socketserver.TCPServer(("0.0.0.0", NOT_HTTP), socketserver.BaseRequestHandler)))
        self.swarm = self.enter_context(serving(Swarm(folder)))
        self.swarm.deploy(**SERVICES)
        role = HttpsRole("blue", "", "", "", PROXY, (PROXY,), 1)
        self.settings = replace(settings_of(role), docker_socket=self.swarm.server_address)
        assert self.ask() is None, "a host without a proxy has no routes"
        self.enter_context(self.swarm.proxy(PROXY, folder, f"--entrypoints.metalswarm.address=127.0.0.1:{API_PORT}"))
        wait_for("Traefik has the routes", self._serves)
        self.report = self.ask()
        self.faults = {fault.service.removeprefix("shop_"): fault for fault in self.report.faults}
        return self

    def _serves(self):
        with suppress(httpx.TransportError):
            return self.get("good.test").status_code == 200
        return False

    def ask(self, *services):
        return inspect_routes(self.settings, services, wanted_domains(self.settings).__contains__)

    def get(self, domain, path="/", scheme="https", **options):
        url = f"{scheme}://{PROXY}{path}"
        return httpx.get(url, headers={"Host": domain}, verify=False, trust_env=False, timeout=30, **options)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    traefik()  # downloads it while the network is in reach
    with Site() as site:
        yield site.start(tmp_path_factory.mktemp("site"))


@pytest.mark.parametrize(
    ("service", "reason"),
    [
        ("list", "unexpected number of parameters"),
        ("bracket", "expected ')'"),
        ("provider", 'middleware "zip@docker" does not exist'),
        ("both", "cannot be linked automatically with multiple Services"),
        ("typo", "field not found, node: midlewares"),
        ("live", "defined multiple times"),
        ("staging", "defined multiple times"),
        ("locked", "error parsing BasicUser"),
    ],
)
def test_a_rejected_router_is_reported_with_traefiks_reason(site, service, reason):
    fault = site.faults[service]
    assert fault.kind == REJECTED
    assert reason in fault.reason
    assert "error=" not in fault.reason
    assert PASSWORD not in repr(site.report)


def test_the_errors_of_an_application_are_no_faults_of_its_route(site):
    assert site.report.answers == {
        **{f"https://own{status}.test/": status for status in OWN_ERRORS},
        **dict.fromkeys(("https://good.test/", "https://good.test/api", "https://spare.test/"), 200),
    }
    assert not site.faults.keys() & {"good", "api", "spare", "pattern", *(f"own{status}" for status in OWN_ERRORS)}


def test_a_port_that_is_closed_or_speaks_no_http_is_a_fault(site):
    assert [site.faults[name].kind for name in ("wrong", "half", "uwsgi")] == [CLOSED, PARTLY_CLOSED, UNANSWERED]


def test_status_names_a_fault_of_all_proxies_once_with_its_cure(site):
    report = site.ask("shop_wrong", "shop_own500", "shop_pattern")
    status = HttpsStatus("blue", {"n1": [], "n2": []}, {"n1": report, "n2": report})
    (problem,) = status.problems()
    assert problem.text == "blue: the proxy cannot connect to port 8003 of shop_wrong (wrong.test): connection refused"
    assert problem.next_step() == "make shop_wrong listen on 0.0.0.0:8003, or correct the port in its labels"
    error, certificate = status.lines()
    assert error == "blue: the proxy reaches https://own500.test/, but the application answers 500"
    assert certificate.startswith("blue: the proxy routes x.test to shop_pattern, but no certificate is ordered")


def test_a_release_fails_neither_for_another_stack_nor_for_one_host(site):
    def failing(other_proxy, foreign):
        routes = Routes("blue", {"n1": report, "n2": other_proxy, "n3": "does not answer"})
        return {fault.service for fault in routes.faults() if is_failure(routes, fault, foreign)}

    report = site.ask("shop_wrong", "shop_half", "shop_borrower")
    assert failing(report, ()) == {"shop_wrong", "shop_borrower"}
    assert failing(report, {"login"}) == {"shop_wrong"}
    assert failing(site.ask("shop_good"), ()) == set()


def test_the_api_is_not_served_to_visitors(site):
    assert not listens(PROXY, API_PORT)
    assert site.get("127.0.0.1", "/api/rawdata").status_code == 404
    assert site.get("127.0.0.1", "/api/rawdata", "http").status_code == 301


def test_a_label_that_publishes_the_api_is_a_fault_unless_the_options_ask_for_the_api(site):
    before, labels = site.swarm.services, router("dash", "Host(`dash.test`)", service="api@internal")
    site.swarm.services = [*before, {"ID": "dash", "Spec": {"Name": "dash", "Labels": labels}}]
    try:
        wait_for("Traefik has the router", lambda: not site.ask("dash").faults)
        status = HttpsStatus("blue", {"n1": []}, {"n1": site.ask("dash")})
    finally:
        site.swarm.services = before
    assert "the router dash publishes Traefik's API" in status.problems()[0].text
    assert not replace(status, wants_api=True).problems()


def test_a_trial_gets_the_visitors_and_keeps_the_middlewares_of_its_service(site):
    def labels(port):
        return router("shop", "Host(`shop.test`)", port, middlewares="guard@swarm", service="shop") | {
            "traefik.http.middlewares.guard.chain.middlewares": "login",
            "traefik.http.middlewares.login.basicauth.users": "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=",
        }

    trial = with_routes(Service("trial", {"Name": "trial", "Labels": {"metalswarm.trial": "shop"}}), labels(OPEN))
    before = site.swarm.services
    site.swarm.services = [
        *(entry for entry in before if entry["ID"] != "shop_borrower"),
        {"ID": "shop", "Spec": {"Name": "shop", "Labels": labels(NOBODY)}},
        {"ID": "trial", "Spec": trial.spec},
    ]
    try:
        wait_for("Traefik has the trial's routes", lambda: not site.ask("trial").faults)
        assert site.get("shop.test").status_code == 401
        assert {site.get("shop.test", auth=("ann", "password")).text for _ in range(6)} == {f"port {OPEN}"}
        assert [fault.kind for fault in site.ask("shop").faults] == [CLOSED]
    finally:
        site.swarm.services = before
