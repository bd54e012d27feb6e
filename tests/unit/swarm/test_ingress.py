"""A new MTU for the ingress network."""

from contextlib import nullcontext
from unittest.mock import MagicMock

import pytest

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.swarm.network import ingress
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet


def test_the_next_run_restores_subnet_and_options_of_a_network_that_was_removed(tmp_path, monkeypatch):
    ipam = {"Config": [{"Subnet": "172.29.0.0/24"}]}
    networks = [{"Id": "1", "Name": "front", "Ingress": True, "Options": {"encrypted": ""}, "IPAM": ipam}]
    swarm, api = {"Version": {"Index": 1}, "Spec": {}}, MagicMock()
    api.networks.return_value, api.swarm.return_value, api.services.return_value = networks, swarm, []
    api.swarm_update.side_effect = lambda _, spec: swarm.update(Spec=spec)
    api.swarm_labels.side_effect = lambda: DockerApi.swarm_labels(api)
    api.remove.side_effect = lambda *_: networks.clear()
    api.network_create.side_effect = [KeyboardInterrupt, None]
    monkeypatch.setattr(ingress, "open_manager", lambda *_: nullcontext((api, None)))
    with Context.open(small_fleet(tmp_path), Credentials.from_config({}, {}), Run()) as ctx:
        with pytest.raises(KeyboardInterrupt):
            ingress.ensure_ingress(ctx, "blue", 9000)
        ingress.ensure_ingress(ctx, "blue", 9000)
    (made,) = api.network_create.call_args.args
    assert (made["Name"], made["IPAM"]) == ("front", ipam)
    assert made["Options"] == {"encrypted": "", "com.docker.network.driver.mtu": "9000"}
