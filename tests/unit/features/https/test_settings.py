"""The key `https` and the labels of services, as `validate` and the preview read them."""

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.syntax.names import UNREAD_SECRET
from metalswarm.consul.register import render_swarm_policy
from metalswarm.consul.spec import MemberSpec
from metalswarm.errors import SettingsError
from metalswarm.settings.codec import encode
from metalswarm.settings.models.feature_ports import feature_ports
from metalswarm.settings.secrets.credentials import secret_names
from tests.acme import self_signed
from tests.unit.compose.projects import SEED
from tests.unit.compose.test_checks import WEB, deploy, refusals
from tests.unit.compose.test_prepare import with_docker
from tests.unit.small_fleet import document, small_fleet

HTTPS = {"email": "ops@example.net"}
OWN = {**HTTPS, "certificates": [{"file": "own.pem", "key": "own"}]}
TRAEFIK = "traefik.enable: 'true', traefik.http.services.web.loadbalancer.server.port: '80'"


def domain(value: str = "shop.test:80", more: str = "") -> str:
    return deploy(f"labels: {{metalswarm.domain: '{value}'}}", more)


def fleet_with(root, **keys):
    wanted = document()
    wanted["clusters"]["blue"] |= keys
    return small_fleet(root, wanted)


def prepare(root, text, key="", **keys):
    (root / "shop.yml").write_text(text)
    fleet = fleet_with(root, stacks={"shop": "shop.yml"}, **keys)
    return prepare_stacks(fleet, "blue", root, {"own": key}, normalise=normalise_here)


def preview(old, new) -> list[str]:
    update = StacksUpdate(old.plan(SEED), new.plan(SEED), new.findings)
    return [*update.losses(), *update.additions()]


@pytest.mark.parametrize(
    ("key", "value"),
    [("email", "ops"), ("server", "http://ca.test/"), ("ca", "ca.pem"), ("image", "a b"), ("options", ["accesslog"])],
)
def test_a_bad_value_is_refused_with_its_path(tmp_path, key, value):
    with pytest.raises(SettingsError, match=rf"clusters\.blue\.https\.{key}"):
        fleet_with(tmp_path, https=HTTPS | {key: value})


def test_the_proxy_needs_its_name_and_an_active_manager(tmp_path):
    wanted = document()
    wanted["clusters"]["blue"] |= {"https": HTTPS, "stacks": {"https": "own.yml"}}
    wanted["pools"]["web"] = {"cluster": "blue", "hosts": ["n5"]}
    wanted["pools"]["core"]["availability"] = "drain"
    with pytest.raises(SettingsError, match=r"(?s)stacks\.https.*none of them takes tasks"):
        small_fleet(tmp_path, wanted)


def test_only_managers_get_the_keys_and_the_floating_address_follows_the_proxy(tmp_path):
    fleet = fleet_with(tmp_path, https=OWN, floating={"address": "10.0.0.100"})
    assert [name for name, host in fleet.hosts.items() if "https" in host.features] == ["n1"]
    assert ["https" in render_swarm_policy(MemberSpec.of(fleet, name)) for name in ("n1", "n2")] == [True, False]
    assert fleet.hosts["n1"].features["floating"]["ports"] == [443]
    assert "8402/tcp" in [need.port for need in feature_ports(fleet, "n1")]
    assert "secret-own" in secret_names(fleet)
    assert "https" not in encode(MemberSpec.of(fleet_with(tmp_path), "n1"))


HOST_NETWORK = "networks: {a: {external: true, name: host}}\n"
INTERNAL = """
networks: {default: {internal: true}}
services: {web: {image: nginx}, front: {image: nginx, deploy: {labels: {metalswarm.domain: 'front.test:80'}}}}
"""


@with_docker
@pytest.mark.parametrize(
    ("stacks", "words"),
    [
        *(
            ([domain(bad)], "is not a domain with a port")
            for bad in ("a.test", "a.*.test:80", "*.test:80", "a.test:70000", "")
        ),
        ([domain(), domain("SHOP.test:81")], "is already a domain of service a_web"),
        ([WEB % "labels: {metalswarm.domain: 'a.test:80'}"], "the same label in `deploy.labels`"),
        ([WEB % "ports: ['443:443']"], "is in use by service https_proxy"),
        ([WEB % "ports: ['8402:80']"], "is in use by `https`"),
        ([deploy("labels: {traefik.enable: 'true'}")], "lacks the container's port"),
        ([deploy(f"labels: {{{TRAEFIK}, traefik.http.routers.web.entryPoints: https}}")], "websecure (port 443)"),
        ([deploy(f"mode: replicated-job, labels: {{{TRAEFIK}}}")], "sends requests to a job"),
        ([HOST_NETWORK + domain(more="networks: [a], ")], "cannot join the proxy's network"),
        ([domain(), INTERNAL], "would reach service a_web under the name web"),
    ],
)
def test_a_service_that_the_proxy_cannot_serve_is_refused(tmp_path, stacks, words):
    assert words in "\n".join(refusals(tmp_path, *stacks, https=HTTPS))


@with_docker
def test_the_key_changes_only_stacks_with_labels(tmp_path):
    def enabling(text):
        return preview(prepare(tmp_path, text), prepare(tmp_path, text, https=HTTPS))

    assert enabling(WEB % "init: true") == ["service https_proxy starts"]
    lines = enabling(deploy(f"labels: {{{TRAEFIK}}}"))
    assert "shop_web are replaced, 1 at a time (deploy.labels, networks)" in lines[0]


@with_docker
def test_a_domain_needs_the_proxy_unless_its_route_is_switched_off(tmp_path):
    (harm,) = prepare(tmp_path, domain()).harms
    assert "is served by no proxy; allowed: `clusters.blue.https.email` in the stack file" in harm
    assert not prepare(tmp_path, deploy("labels: {metalswarm.domain: 'a.test:80', traefik.enable: 'false'}")).harms


@with_docker
def test_another_domain_restarts_nothing(tmp_path):
    old, new = (prepare(tmp_path, domain(value), https=HTTPS) for value in ("a.test:80", "a.test:80, b.test:81"))
    assert preview(old, new) == [
        "service shop_web is updated without a restart (deploy.labels)",
        "shop: web asks for HTTPS on a.test, b.test",
    ]


@with_docker
def test_an_own_certificate_needs_its_key_and_its_renewal_restarts_nothing(tmp_path):
    old_key = self_signed(tmp_path, "own", "DNS:shop.test")[1].read_text()
    old = prepare(tmp_path, domain(), old_key, https=OWN)
    new_key = self_signed(tmp_path, "own", "DNS:shop.test")[1].read_text()
    with pytest.raises(SettingsError, match=r"is not the private key of own\.pem"):
        prepare(tmp_path, domain(), old_key, https=OWN)
    prepare(tmp_path, domain(), UNREAD_SECRET, https=OWN)
    again, served = preview(old, prepare(tmp_path, domain(), new_key, https=OWN))
    assert again.startswith("stack https is deployed again")
    assert served.startswith("https: your certificate for shop.test is served")


@with_docker
def test_a_firewall_that_keeps_lets_encrypt_out_is_refused(tmp_path):
    firewall = {"admins": ["10.0.9.0/24"], "ports": {80: "admins"}}
    https = {"email": "ops@shop.org"}
    (harm,) = prepare(tmp_path, domain("shop.org:80"), https=https, firewall=firewall).harms
    assert "the firewall of n1 restricts port 80; allowed: `80: all` in `firewall.ports`" in harm
    assert not prepare(tmp_path, domain("shop.test:80"), https=https, firewall=firewall).harms, "nothing is ordered"
