"""When a network's inspection proves that a task is missing from Swarm's DNS."""

import pytest

from metalswarm.model.endpoints import lacks_endpoint

OWN, OTHER = "a" * 64, "b" * 64
NETWORK = {"Driver": "overlay", "Containers": {"container": {"EndpointID": OWN}}}


@pytest.mark.parametrize(
    ("network", "is_missing"),
    [
        ({**NETWORK, "Services": {"web": {"Tasks": [{"EndpointID": OWN}]}}}, False),
        ({**NETWORK, "Services": {"web": {"Tasks": [{"EndpointID": OTHER}]}}}, True),
        (NETWORK, True),
        ({**NETWORK, "Status": {"Backends": [{"Endpoint": OWN}]}}, False),
        ({"Driver": "overlay"}, False),
        ({**NETWORK, "Driver": "bridge"}, False),
    ],
    ids=["listed", "only others", "the only task", "another layout", "no endpoints at all", "no overlay"],
)
def test_only_an_attached_endpoint_that_is_named_nowhere_else_is_missing(network, is_missing):
    assert lacks_endpoint(network, OWN) is is_missing
