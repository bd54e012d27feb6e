"""What `validate` and the preview say about Traefik labels and the proxy's settings."""

from __future__ import annotations

import json

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.errors import SettingsError
from tests.acme import self_signed
from tests.unit.compose.test_prepare import with_docker
from tests.unit.features.https.label_cases import DOMAIN, REFUSED, TCP, UNDEFINED, WORKING, site
from tests.unit.small_fleet import document, small_fleet

pytestmark = with_docker
_PROXIES = {}


def web(labels, /, replicas=1, **keys):
    return {"web": {"image": "web:1", "deploy": {"labels": labels, "replicas": replicas}, **keys}}


def normalise(source):
    """The files of these tests are in Docker's normal form already, so only the proxy's needs Docker."""
    (text,) = source.files.values()
    if source.place and text not in _PROXIES:
        _PROXIES[text] = normalise_here(source)
    return _PROXIES.get(text) or json.loads(text)


@pytest.fixture
def prepare(tmp_path):
    """A function that checks the stacks a, b and so on."""

    def check(*stacks, key="", **https):
        files = {name: f"{name}.yml" for name in "abc"[: len(stacks)]}
        for file, services in zip(files.values(), stacks, strict=True):
            (tmp_path / file).write_text(json.dumps({"services": services}))
        wanted = document()
        wanted["clusters"]["blue"] |= {"stacks": files, "https": {"email": "ops@shop.test", **https}}
        fleet = small_fleet(tmp_path, wanted)
        return prepare_stacks(fleet, "blue", tmp_path, {"own": key}, normalise=normalise)

    return check


@pytest.fixture
def warnings(prepare):
    def of(*stacks, **https):
        return "\n".join(note for note in prepare(*stacks, **https).notes if ": warning: " in note)

    return of


@pytest.fixture
def refusal(prepare):
    def of(*stacks, **https):
        with pytest.raises(SettingsError) as refused:
            prepare(*stacks, **https)
        return "\n".join(refused.value.problems)

    return of


@pytest.mark.parametrize("case", REFUSED)
def test_a_router_that_traefik_would_drop_is_refused(refusal, case):
    services, words = REFUSED[case]
    assert words in refusal(*map(web, services))


@pytest.mark.parametrize("case", UNDEFINED)
def test_a_router_that_lacks_something_gets_a_warning(warnings, case):
    services, words = UNDEFINED[case]
    assert words in warnings(*map(web, services))


@pytest.mark.parametrize("case", WORKING)
def test_labels_that_work_get_no_warning(warnings, case):
    assert warnings(*map(web, WORKING[case])) == ""


def test_options_can_allow_the_old_syntax_another_provider_and_the_api(warnings, refusal):
    labels = site("a", "Path(`/a`, `/b`)", ".middlewares=zip@docker", ".service=api@internal")
    options = ["--core.defaultRuleSyntax=v2", "--providers.docker", "--api.dashboard=true"]
    assert warnings(web(labels), options=options) == ""
    assert "would publish Traefik's API" in refusal(web(labels), options=options[:2])


def test_a_staging_site_cannot_take_requests_of_the_live_site(refusal):
    assert refusal(web(site("live", service="shop")), web(site("staging", service="shop"))) == (
        "b.yml: line 1: services.web.deploy.labels.traefik.http.services.shop: is also a Traefik service of service "
        "a_web, so each would get requests for the other's site; allowed: a name of its own in each of the two, "
        "like b-shop"
    )


def test_two_sites_of_one_stack_that_share_a_traefik_service_get_a_warning(warnings):
    services = web(site("shop", service="app")) | {"api": web(site("api", service="app"))["web"]}
    assert "gets a share of the requests for service a_" in warnings(services)


def test_two_versions_of_one_site_may_share_their_names(warnings):
    shop = web(site("shop"))
    assert warnings(shop | {"canary": shop["web"]}) == ""
    assert "service b_web gets a share of the requests for service a_web" in warnings(shop, shop)
    assert warnings(shop, web(site("shop", "Host(`next.test`)"), replicas=0)) == ""


def test_a_domain_in_the_rule_of_another_stack_gets_a_warning(warnings):
    assert warnings(web(DOMAIN), web(site("b", "Host(`b.test`) || Host(`ONE.test`)"))) == (
        "b: warning: one.test is a domain of both service a_web and service b_web, and only one of them gets its "
        "requests. Remove it from the other"
    )


@pytest.mark.parametrize(
    ("labels", "missing"),
    [
        (site("a", "host(`l.test`)"), "l.test"),
        (site("a", "Host(`a.test`,`b.test`)", ".rulesyntax=v2"), "b.test"),
        (site("a", "HostRegexp(`.+`)", ".tls.domains[0].main=x.test", ".tls.domains[0].sans=y.test"), "x.test, y.test"),
        (TCP | {"traefik.tcp.routers.a.tls": "true"}, "db.test"),
    ],
)
def test_a_domain_without_a_certificate_is_named_until_the_label_lists_it(warnings, labels, missing):
    assert f"the router a of web gets no certificate for {missing}. List" in warnings(web(labels))
    assert warnings(web(labels | {"metalswarm.certificates": f"a.test, {missing}"})) == ""


def test_a_pattern_of_domains_needs_the_label_or_an_own_certificate(warnings, tmp_path):
    pattern = web(site("a", r"HostRegexp(`^.+\.a\.test`)"))
    assert "gets no certificate, because its rule names no domain" in warnings(pattern)
    key = self_signed(tmp_path, "own", "DNS:*.a.test")[1].read_text()
    assert warnings(pattern, key=key, certificates=[{"file": "own.pem", "key": "own"}]) == ""
    assert warnings(web(site("a", "PathPrefix(`/host`)"))) == ""


def test_a_rule_on_the_container_gets_a_warning_unless_traefik_is_switched_off(warnings):
    labels = site("a")
    rule = {"traefik.http.routers.a.rule": labels.pop("traefik.http.routers.a.rule")}
    assert warnings(web(labels, labels=rule)).endswith("Move them from `labels` to `deploy.labels`")
    assert warnings(web({}, labels=rule)).endswith('to `deploy.labels`, with `traefik.enable: "true"`')
    assert warnings(web(labels | rule, labels=rule)) == ""
    assert warnings(web({}, labels=rule | {"traefik.enable": "false"})) == ""


def test_a_service_on_a_port_of_the_proxy_is_told_what_replaces_the_port(refusal):
    ports = [{"target": 8000, "published": 80}]
    assert "`metalswarm.domain: YOUR-DOMAIN:8000` in `deploy.labels` instead" in refusal(web({}, ports=ports))
    assert "a Traefik of your own, which `https` replaces" in refusal(web({}, ports=ports, image="traefik:v3"))


def test_a_full_network_of_the_proxy_is_cured_by_its_subnet(prepare, refusal):
    stacks = [web({"metalswarm.domain": f"{name}.test:80"}, replicas=90) for name in "abc"]
    assert refusal(*stacks).startswith("clusters.blue.https.subnet: is not set, so the proxy's network has 253 ")
    assert refusal(*stacks, subnet="10.250.0.0/24").startswith("clusters.blue.https.subnet = 10.250.0.0/24: has 252")
    network = prepare(*stacks, subnet="10.250.0.0/22").normal["https"]["networks"]["proxy"]
    assert network["ipam"] == {"config": [{"subnet": "10.250.0.0/22"}]}


def test_an_example_address_is_refused_only_if_lets_encrypt_would_get_it(warnings, refusal):
    public = web({"metalswarm.domain": "shop.org:80"})
    assert refusal(public, email="ops@Example.net").startswith("clusters.blue.https.email = ops@Example.net: is an ex")
    assert warnings(public, email="ops@example.net", server="https://ca.test/") == ""
    assert warnings(web(DOMAIN), email="ops@example.net") == ""


@pytest.mark.parametrize(
    ("tag", "is_old"),
    [("v3.3", True), ("3.6.0", True), ("v3.6", False), ("v3.6.1", False), ("v3", False), ("a", False)],
)
def test_a_traefik_that_fails_with_a_current_engine_gets_a_warning(warnings, tag, is_old):
    assert ("finds no service on Docker Engine 29" in warnings(image=f"registry.test:5000/traefik:{tag}")) == is_old


def test_traefik_2_is_refused(refusal):
    assert "https.image = traefik:v2.11: does not know the proxy's options" in refusal(image="traefik:v2.11")


def test_an_entry_point_for_visitors_needs_its_port_and_one_for_metrics_stays_closed(prepare, warnings):
    database = web(TCP | {"traefik.tcp.routers.a.entrypoints": "db", "traefik.tcp.routers.a.rule": "HostSNI(`*`)"})
    options = ["--entryPoints.db.address=:5432", "--entrypoints.m.address=:8082", "--entrypoints.websecure.http3"]
    assert warnings(database, options=options).splitlines() == [
        "https: warning: the entry point db is unreachable from outside. Add 5432/tcp to `https.ports`",
        "https: warning: HTTP/3 of websecure is unreachable from outside. Add 443/udp to `https.ports`",
    ]
    assert warnings(database, options=options, ports=[5432, "443/udp"]) == ""
    ports = prepare(options=options, ports=[5432, "443/udp"]).normal["https"]["services"]["proxy"]["ports"]
    assert [f"{port['published']}/{port['protocol']}" for port in ports] == ["80/tcp", "443/tcp", "5432/tcp", "443/udp"]


def test_an_allow_list_that_admits_all_visitors_with_ipv6_gets_a_warning(warnings):
    def allowing(ranges):
        return warnings(web(site("a", "", ".middlewares=own", f"middlewares.own.ipallowlist.sourcerange={ranges}")))

    assert "172.16.0.0/12 in the middleware own admits every visitor" in allowing("10.0.0.0/8, 172.16.0.0/12")
    assert allowing("10.0.0.0/8, 172.16.0.0/16, fd00::/8") == ""
