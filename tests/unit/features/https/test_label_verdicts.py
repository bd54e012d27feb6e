"""The real Traefik agrees with the verdicts of `validate`."""

import os
import secrets
from contextlib import ExitStack

import httpx
import pytest

from tests.unit.features.https.label_cases import REFUSED, UNDEFINED, WORKING, site
from tests.unit.features.https.proxies import ADDRESSES, Swarm, own_network, serving
from tests.waiting import wait_for
from tools.acme import traefik

pytestmark = [pytest.mark.root, pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]
COVERS = ("metalswarm/features/https", "metalswarm/compose/services/traefik_labels.py")


@pytest.fixture(scope="module")
def accepted_routers(tmp_path_factory):
    """A function that deploys services, and returns the names of the HTTP routers that Traefik accepts."""
    traefik()  # downloads it while the network is in reach
    folder = tmp_path_factory.mktemp("verdicts")
    with own_network(), ExitStack() as running:
        swarm = running.enter_context(serving(Swarm(folder)))
        running.enter_context(swarm.proxy(ADDRESSES[0], folder))
        client = running.enter_context(httpx.Client(verify=False, trust_env=False, headers={"Host": "api.test"}))

        def enabled():
            answer = client.get(f"https://{ADDRESSES[0]}/api/http/routers")
            routers = answer.json() if answer.is_success else ()
            return {router["name"].removesuffix("@swarm") for router in routers if router["status"] == "enabled"}

        def deploy(services):
            marker = f"marker-{secrets.token_hex(4)}"
            api = site(marker, "Host(`api.test`)", ".service=api@internal")
            swarm.deploy(api=api, **{f"web{number}": labels for number, labels in enumerate(services)})
            wait_for("Traefik has read the labels", lambda: marker in enabled())
            return enabled()

        yield deploy


@pytest.mark.parametrize("case", [*REFUSED, *UNDEFINED])
def test_traefik_rejects_the_router_that_validate_objects_to(accepted_routers, case):
    assert "a" not in accepted_routers((REFUSED | UNDEFINED)[case][0])


@pytest.mark.parametrize("case", WORKING)
def test_traefik_accepts_the_routers_that_validate_accepts(accepted_routers, case):
    labels = [label for service in WORKING[case] for label in service]
    routers = {label.split(".")[3] for label in labels if label.startswith("traefik.http.routers.")}
    assert routers <= accepted_routers(WORKING[case])
