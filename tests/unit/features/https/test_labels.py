"""What `validate` and the preview say about Traefik labels and the proxy's settings."""

import json

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.errors import SettingsError
from metalswarm.model.finding import Severity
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
        as_written = {name: {"files": file, "compose": False} for name, file in files.items()}
        wanted["clusters"]["blue"] |= {"stacks": as_written, "https": {"email": "ops@shop.test", **https}}
        fleet = small_fleet(tmp_path, wanted)
        return prepare_stacks(fleet, "blue", tmp_path, {"own": key}, normalise=normalise)

    return check


@pytest.fixture
def warnings(prepare):
    def of(*stacks, **https):
        prepared = prepare(*stacks, **https)
        prepared.refuse_harms()
        return "\n".join(found.text for found in prepared.findings if found.severity is Severity.WARNING)

    return of


@pytest.fixture
def refusal(prepare):
    def of(*stacks, **https):
        with pytest.raises(SettingsError) as refused:
            prepare(*stacks, **https).refuse_harms()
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


def test_two_sites_of_one_stack_cannot_share_a_traefik_service(refusal):
    services = web(site("shop", service="app")) | {"api": web(site("api", service="app"))["web"]}
    assert "so each would get a share of the other's requests; allowed: a name of its own" in refusal(services)


def test_two_versions_of_one_site_may_share_their_names_only_in_one_stack(warnings, refusal):
    shop = web(site("shop"))
    assert warnings(shop | {"canary": shop["web"]}) == ""
    assert "is also a Traefik service of service a_web, so each would get a share" in refusal(shop, shop)
    assert warnings(shop, web(site("shop", "Host(`next.test`)"), replicas=0)) == ""


def test_a_domain_in_the_rule_of_another_stack_is_refused(refusal):
    assert refusal(web(DOMAIN), web(site("b", "Host(`b.test`) || Host(`ONE.test`)"))) == (
        "b.yml: line 1: services.web.deploy.labels.traefik.http.routers.b = one.test: is also a domain of service "
        "a_web, and only one of the two would get its requests; allowed: each domain once; or a path or a `priority` "
        "in one of the two routers"
    )


@pytest.mark.parametrize(
    ("labels", "domains"),
    [
        (site("a", "host(`l.test`)"), "l.test"),
        (site("a", "Host(`a.test`,`b.test`)", ".rulesyntax=v2"), "a.test,b.test"),
        (site("a", "HostRegexp(`.+`)", ".tls.domains[0].main=x.test", ".tls.domains[0].sans=y.test"), "x.test,y.test"),
        (TCP | {"traefik.tcp.routers.a.tls": "true"}, "db.test"),
        (TCP | {"traefik.tcp.routers.a.tls.passthrough": "true"}, ""),
        (site("a", "", ".entrypoints=web"), ""),
    ],
)
def test_each_domain_for_which_the_proxy_ends_tls_gets_a_certificate(prepare, warnings, labels, domains):
    assert prepare(web(labels)).normal["a"]["services"]["web"]["deploy"]["labels"]["metalswarm.certificates"] == domains
    assert warnings(web(labels)) == ""


def test_a_domain_that_the_users_own_list_omits_is_named(warnings):
    labels = site("a", "Host(`a.test`) || Host(`b.test`)") | {"metalswarm.certificates": "a.test"}
    assert "the router a of web gets no certificate for b.test. List" in warnings(web(labels))


def test_a_pattern_of_domains_needs_the_label_or_an_own_certificate(warnings, refusal, tmp_path):
    labels = site("a", r"HostRegexp(`^.+\.a\.test`)")
    assert "a.rule: names no domain, so the router gets no certificate" in refusal(web(labels))
    assert warnings(web(labels | {"metalswarm.certificates": "www.a.test"})) == ""
    key = self_signed(tmp_path, "own", "DNS:*.a.test")[1].read_text()
    assert warnings(web(labels), key=key, certificates=[{"file": "own.pem", "key": "own"}]) == ""
    assert warnings(web(site("a", "PathPrefix(`/host`)"))) == ""


def test_a_rule_on_the_container_is_refused_unless_traefik_is_switched_off(warnings, refusal):
    labels = site("a")
    rule = {"traefik.http.routers.a.rule": labels.pop("traefik.http.routers.a.rule")}
    assert "allowed: the same labels in `deploy.labels`; or" in refusal(web(labels, labels=rule))
    assert 'in `deploy.labels`, with `traefik.enable: "true"`' in refusal(web({}, labels=rule))
    assert warnings(web(labels | rule, labels=rule)) == ""
    assert warnings(web({}, labels=rule | {"traefik.enable": "false"})) == ""
    assert warnings(web({"traefik.enable": "false"}, labels=rule | {"traefik.enable": "true"})) == ""


def test_a_router_may_be_switched_off(warnings):
    assert warnings(web(site("a") | {"traefik.enable": "false"})) == ""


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
def test_a_traefik_that_fails_with_a_current_engine_is_refused(prepare, tag, is_old):
    harms = prepare(image=f"registry.test:5000/traefik:{tag}").harms
    assert ["finds no service on Docker Engine 29" in harm for harm in harms] == [True] * is_old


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


def allowing(ranges, *more):
    return web(site("a", "", ".middlewares=own", f"middlewares.own.ipallowlist.sourcerange={ranges}", *more))


def test_an_allow_list_that_admits_all_visitors_with_ipv6_is_refused_with_the_ranges_that_do_not(warnings, refusal):
    rest = "172.16.0.0/15,172.19.0.0/16,172.20.0.0/14,172.24.0.0/13"
    assert refusal(allowing("10.0.0.0/8, 172.16.0.0/12")).endswith(
        "own.ipallowlist.sourcerange = 172.16.0.0/12: admits every visitor who reaches a manager by IPv6, because "
        f"Docker relays them from 172.18.0.1; allowed: {rest} in its place"
    )
    assert warnings(allowing(f"10.0.0.0/8, {rest}, fd00::/8")) == ""
    assert warnings(allowing("0.0.0.0/0")) == ""
    assert refusal(allowing("172.18.0.1")).endswith("allowed: the other ranges without this one")


def test_an_allow_list_is_safe_only_if_it_reads_the_address_from_a_header(warnings, refusal):
    strategy = "middlewares.own.ipallowlist.ipstrategy"
    assert warnings(allowing("172.16.0.0/12", f"{strategy}.depth=1")) == ""
    for option in ("depth=0", "ipv6subnet=64"):
        assert "admits every visitor" in refusal(allowing("172.16.0.0/12", f"{strategy}.{option}"))


def test_a_rule_and_an_entry_point_cannot_trust_all_visitors_with_ipv6_either(warnings, refusal):
    assert "a.rule = 172.16.0.0/12: admits every" in refusal(
        web(site("a", "Host(`a.test`) && ClientIP(`172.16.0.0/12`)"))
    )
    assert warnings(web(site("a", "Host(`a.test`) && !ClientIP(`172.16.0.0/12`)"))) == ""
    option = "--entryPoints.websecure.forwardedHeaders.trustedIPs="
    assert "believes the claimed address of every visitor" in refusal(options=[f"{option}10.0.0.0/8,172.16.0.0/12"])
    assert warnings(options=[f"{option}10.0.0.0/8"]) == ""
