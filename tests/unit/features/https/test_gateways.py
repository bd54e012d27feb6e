"""Allow lists, compared with the gateways that Docker has really chosen on the managers."""

import json
from types import SimpleNamespace

import pytest

from metalswarm.errors import HostError, HostFault, PlanRefused
from metalswarm.features.https import managers, release, status
from metalswarm.settings.sections.https import HttpsSpec

LABEL = "traefik.http.middlewares.office.ipallowlist.sourcerange"
CONFIGS = {
    "n1": [{"Subnet": "172.18.0.0/16", "Gateway": "172.18.0.1"}, {"Subnet": "fd00::/64", "Gateway": "fd00::1"}],
    "n2": [{"Subnet": "192.168.128.0/17", "Gateway": "192.168.200.254"}],
}


@pytest.fixture
def ctx(monkeypatch):
    """A cluster whose manager n2 has an unusual subnet, and whose manager n3 is dead."""

    def connect(ctx, host):
        ctx.asked.append(host)
        if host not in CONFIGS:
            raise HostError("no answer", fault=HostFault.COMMAND)
        return SimpleNamespace(script=lambda text: SimpleNamespace(stdout=json.dumps(CONFIGS[host])))

    monkeypatch.setattr(managers, "connect", connect)
    monkeypatch.setattr(managers, "usable_managers", lambda *given: ["n1", "n2", "n3"])
    cluster = SimpleNamespace(name="blue", managers=["n1"], https=HttpsSpec(""))
    return SimpleNamespace(fleet=SimpleNamespace(clusters={"blue": cluster}, seed_number=1), asked=[])


def deploy(ctx, monkeypatch, **labels):
    normal = {"shop": {"services": {"web": {"deploy": {"labels": {"traefik.enable": "true", **labels}}}}}}
    monkeypatch.setattr(release, "read_stacks", lambda *given: SimpleNamespace(normal=normal))
    release.refuse_relayed_ranges(ctx, "blue", None)


def test_an_update_refuses_a_range_with_a_real_gateway_and_accepts_the_printed_one(ctx, monkeypatch):
    with pytest.raises(PlanRefused, match=r"Docker relays them from 192\.168\.200\.254") as refused:
        deploy(ctx, monkeypatch, **{LABEL: "10.0.0.0/8, 192.168.0.0/16"})
    assert refused.value.next_step.endswith(f"{LABEL} of shop_web, and write 192.168.0.0/17 in its place")
    deploy(ctx, monkeypatch, **{LABEL: "10.0.0.0/8, 192.168.0.0/17"})

    ctx.fleet.clusters["blue"].https = HttpsSpec(
        "", options=("--entryPoints.web.proxyProtocol.trustedIPs=192.0.0.0/8",)
    )
    with pytest.raises(PlanRefused, match=r"trustedIPs in `https\.options`"):
        deploy(ctx, monkeypatch)


def test_without_a_range_no_manager_is_asked(ctx, monkeypatch):
    deploy(ctx, monkeypatch, **{"traefik.http.routers.web.rule": "Host(`shop.test`)"})
    assert not ctx.asked


def test_status_fails_for_a_running_service_that_trusts_the_gateway_of_a_later_manager(ctx, monkeypatch):
    monkeypatch.setattr(status, "_running_labels", lambda *given: {"shop_web": {LABEL: "192.168.0.0/16"}})
    monkeypatch.setattr(status, "ask_proxies", lambda *given: {})
    monkeypatch.setattr(status, "ask_managers", lambda *given: {"n1": []})
    (problem,) = status.observe(ctx, SimpleNamespace(cluster=ctx.fleet.clusters["blue"])).problems()
    assert problem.text.startswith(f"blue: 192.168.0.0/16 in the label {LABEL} of shop_web trusts every visitor")
