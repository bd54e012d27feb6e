"""The MTU that a swarm takes from its hosts' cards."""

import json
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from metalswarm.compose.normal_form import MTU_OPTION, with_mtu
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import PlanRefused
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.swarm.network import ingress
from metalswarm.swarm.network.mtu import admit_card, detected_mtu, first_labels, read_card
from metalswarm.wait import Run
from tests.docker_entries import plain_service
from tests.unit.small_fleet import small_fleet


def host(mtu):
    links = [
        {"ifname": "eth0", "mtu": 1500, "addr_info": [{"local": "192.0.2.7"}]},
        {"ifname": "eth1", "altnames": ["enp7s0"], "mtu": mtu, "addr_info": [{"local": "10.0.0.2"}]},
    ]
    return SimpleNamespace(access=SimpleNamespace(host="n2"), run=lambda _: SimpleNamespace(stdout=json.dumps(links)))


def swarm(founder=None, *, services=()):
    """Return a manager of a swarm whose first manager has that MTU; None for a swarm of an earlier release."""
    entry = {"Version": {"Index": 1}, "Spec": {"Labels": first_labels(("eth1", founder)) if founder else {}}}
    api, networks = MagicMock(), [{"Id": "1", "Name": "ingress", "Ingress": True, "IPAM": {}}]
    api.swarm.return_value, api.services.return_value, api.networks.return_value = entry, services, networks
    api.swarm_labels.side_effect = lambda: DockerApi.swarm_labels(api)
    api.swarm_update.side_effect = lambda _, spec: entry.update(Spec=spec)
    api.remove.side_effect = lambda *_: networks.clear()
    api.network_create.side_effect = lambda body: networks.append({"Id": "2", "IPAM": {}, **body})
    return api


@pytest.fixture
def ctx(tmp_path):
    with Context.open(small_fleet(tmp_path), Credentials.from_config({}, {}), Run()) as ctx:
        yield ctx


def join(ctx, api, mtu):
    admit_card(host(mtu), api, "10.0.0.2", cluster="blue", deadline=ctx.run.deadline(5))
    ingress.fit_ingress(ctx, api, "blue", host="n2", deadline=ctx.run.deadline(5))


def made(api):
    return [call.args[0]["Options"][MTU_OPTION] for call in api.network_create.call_args_list]


@pytest.mark.parametrize("advertised", ["10.0.0.2", "eth1", "enp7s0"])
def test_the_card_of_the_swarm_counts_and_not_the_public_one(advertised):
    assert read_card(host(1450), advertised) == ("eth1", 1450)


def test_an_unknown_card_is_refused():
    with pytest.raises(PlanRefused, match="no network interface for eth7"):
        read_card(host(1450), "eth7")


@pytest.mark.parametrize(
    ("founder", "cards", "detected", "networks"),
    [
        (1450, [1450, 1450], 1450, ["1450"]),
        (1500, [1500, 1400, 1450], 1400, ["1400"]),
        (9000, [9000], None, []),
        (None, [1450], None, []),
    ],
)
def test_only_a_new_swarm_takes_the_smallest_mtu(ctx, founder, cards, detected, networks):
    api = swarm(founder)
    for mtu in cards:
        join(ctx, api, mtu)
    assert (detected_mtu(api), made(api)) == (detected, networks)


def test_a_swarm_with_services_refuses_a_smaller_card(ctx):
    api = swarm(1450, services=[plain_service("s", "web", 1)])
    join(ctx, api, 1450)
    with pytest.raises(PlanRefused, match="eth1 has MTU 1400, but the networks of blue need 1450") as caught:
        join(ctx, api, 1400)
    assert "`clusters.blue.swarm.mtu: 1400`" in caught.value.next_step
    assert (detected_mtu(api), made(api)) == (1450, [])


def test_the_setting_wins_and_the_detected_mtu_returns_without_it(ctx, monkeypatch):
    api = swarm(1450)
    monkeypatch.setattr(ingress, "open_manager", lambda *_: nullcontext((api, None)))
    ingress.ensure_ingress(ctx, "blue", 1500)
    ingress.ensure_ingress(ctx, "blue", 1400)
    ingress.ensure_ingress(ctx, "blue", None)
    assert made(api) == ["1400", "1450"]
    configured = with_mtu({"services": {"web": {}}}, 1400)
    assert with_mtu(configured, 1450)["networks"] == {"default": {"driver_opts": {MTU_OPTION: "1400"}}}
