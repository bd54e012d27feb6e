"""The service that tries a new version, and the advice for a container that the proxy cannot reach."""

import pytest

from metalswarm.compose.generated.proxy import proxy_service
from metalswarm.compose.services.routes import NETWORK
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.features.https.containers import LONG_PATIENCE, SHORT_PATIENCE, Container
from metalswarm.features.https.program.routes import API_PORT, PROXY_NETWORK, PROXY_SERVICE
from metalswarm.features.https.trial_service import trial_name, trial_settings
from metalswarm.settings.sections.https import HttpsSpec

DOCKERS_DNS = "0B00007F:A0F1"


def test_the_program_on_the_managers_knows_the_proxy():
    assert (f"{HTTPS}_proxy", NETWORK) == (PROXY_SERVICE, PROXY_NETWORK)
    assert f"--entrypoints.metalswarm.address=127.0.0.1:{API_PORT}" in proxy_service(HttpsSpec(""))["command"]


@pytest.mark.parametrize(
    ("sockets", "cause", "cure"),
    [
        ("0100007F:1F40", "127.0.0.1:8000", "make web listen on 0.0.0.0:8000, because"),
        ("00000000000000000000000001000000:1F40", "[::1]:8000", "make web listen on 0.0.0.0:8000, because"),
        ("0000000000000000FFFF00000100007F:1F40", "127.0.0.1:8000", "make web listen on 0.0.0.0:8000, because"),
        ("00000000:0050 0100007F:2328", "0.0.0.0:80, 127.0.0.1:9000", "from 8000 to 80"),
        ("00000000:1F40", "0.0.0.0:8000", "metalswarm doctor"),
        ("", "no port", "add a health check"),
    ],
)
def test_the_advice_follows_from_the_sockets_of_the_container(sockets, cause, cure):
    container = Container.parse(f"unchecked\n{DOCKERS_DNS} {sockets}")
    assert container.cause() == f"it listens on {cause}"
    assert cure in container.cure("web", 8000)


def test_a_program_without_a_health_check_gets_time_to_start():
    outputs = ("unchecked 00000000:2328", "unchecked 0100007F:1F40", "checked")
    patience = [Container.parse(output).patience({8000}) for output in outputs]
    assert patience == [LONG_PATIENCE, SHORT_PATIENCE, SHORT_PATIENCE]


def test_no_alias_port_or_route_leads_to_a_trial_and_it_stays_with_its_volume():
    placement = {"constraints": ["node.labels.metalswarm.volume.uploads == here"]}
    labels = {"traefik.enable": "true", "metalswarm.domain": "shop.test:80", "metalswarm.stack": "owner"}
    service = {
        "image": "shop:2",
        "ports": [{"published": 80, "target": 80}],
        "networks": {"default": {"aliases": ["www"]}, NETWORK: None},
        "deploy": {"mode": "global", "labels": labels, "placement": placement},
    }
    trial = trial_settings("shop_web", service)
    assert "ports" not in trial
    assert trial["networks"] == {"default": None, NETWORK: None}
    assert trial["deploy"]["labels"] == {"metalswarm.trial": "shop_web", "metalswarm.stack": "owner"}
    assert (trial["deploy"]["placement"], trial["deploy"].get("mode")) == (placement, None)


def test_the_trials_of_services_with_the_longest_names_have_valid_and_distinct_names():
    names = {f"shop_{trial_name('shop', 'w' * 57 + last)}" for last in "ab"}
    assert [*map(len, names)] == [63, 63]
