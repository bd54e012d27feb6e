"""The reasons for which one Docker stack waits for another."""

from contextvars import ContextVar
from threading import Barrier

import pytest

from metalswarm.compose.previews.handovers import describe_handovers
from metalswarm.compose.services.stages import Stage
from metalswarm.deployment.dependencies import awaited_stack, neighbours_of, plan_clearings
from metalswarm.deployment.plan import Contents
from metalswarm.deployment.prefetch import heirs_of_ports
from metalswarm.deployment.release import Release
from metalswarm.deployment.threads import side_by_side
from tests.unit.deployment.test_plan import network, plan, published, service, stack

PROXY = {"ports": [{"published": 80, "target": 80, "mode": "host"}]}
ON_HOST = {"EndpointSpec": {"Ports": [{"PublishedPort": 80, "Protocol": "tcp", "PublishMode": "host"}]}}


def releases_of(planned):
    return [Release(wanted, [Stage(frozenset())]) for wanted in planned.stacks]


def test_the_quick_start_hands_port_80_to_the_proxy_and_no_other_stack_waits():
    seen = [service("site_web", **published(80)), service("wiki_old"), service("gone_web")]
    planned = plan(stack("https", {"proxy": PROXY}), stack("site", {"web": {}}), stack("wiki", {}), services=seen)
    assert planned.ports == {"id-site_web": {(80, "tcp")}}
    parts = {
        tuple(release.name for release in clearing.releases): [*clearing.plan.ports, *clearing.plan.services]
        for clearing in plan_clearings(planned, releases_of(planned), seen)
    }
    assert parts == {("https", "site"): ["id-site_web"], ("wiki",): ["id-wiki_old"], (): ["id-gone_web"]}


@pytest.mark.parametrize(
    ("heir", "mode", "keeps", "is_freed"),
    [("b", "ingress", False, True), ("a", "ingress", False, True), ("b", "host", False, True),
     ("a", "host", False, False), ("b", "host", True, False)],
)  # fmt: skip
def test_a_port_in_host_mode_is_freed_if_its_heir_could_not_wait_for_it(heir, mode, keeps, is_freed):
    services = {"a": {"old": PROXY if keeps else {}}, "b": {}}
    services[heir]["new"] = {"ports": [{"published": 80, "target": 80, "mode": mode}]}
    planned = plan(*(stack(*item) for item in services.items()), services=[service("a_old", **ON_HOST)])
    assert bool(planned.ports) is is_freed


def test_the_proxy_is_refused_before_any_change_if_a_foreign_service_has_its_port():
    (refusal,) = plan(stack("https", {"proxy": PROXY}), services=[service("x", labels={}, **published(80))]).refused
    assert "port 80 of service https_proxy is in use by service x" in refusal.text


def test_a_renamed_stack_waits_until_the_old_writer_of_its_volume_has_gone():
    mount = {"Type": "volume", "Source": "data", "Target": "/data"}
    seen = [service("old_db", TaskTemplate={"ContainerSpec": {"Mounts": [mount]}})]
    database = {"volumes": [{"type": "volume", "source": "data", "target": "/data"}]}
    planned = plan(stack("new", {"db": database}, volumes={"data": {"name": "data"}}), services=seen)
    (clearing,) = plan_clearings(planned, releases_of(planned), seen)
    assert [release.name for release in clearing.releases] == ["new"]


def test_a_stack_waits_for_the_creation_of_its_network_and_for_a_chosen_subnet():
    ipam = {"config": [{"subnet": "10.9.0.0/24"}]}
    planned = plan(
        stack("web", {"app": {"networks": {"back": None}}}, networks={"back": {"external": True, "name": "db_back"}}),
        stack("db", {"db": {"networks": {"back": None}}}, networks={"back": {"ipam": ipam}}),
        stack("wiki", {"app": {}}),
    )
    by_name = {release.name: release for release in releases_of(planned)}
    db, web, wiki = by_name["db"], by_name["web"], by_name["wiki"]
    assert awaited_stack(web, [db], Contents()) == "stack db (it creates network db_back)"
    assert awaited_stack(wiki, [db], Contents()) == "stack db (it reserves the subnet of network db_back)"
    assert not any(awaited_stack(release, [db], Contents(networks=[network("db_back")])) for release in (web, wiki))
    assert neighbours_of(web, [db, web, wiki]) == [db]
    db.refusal = "refused"
    assert not awaited_stack(web, [db], Contents())


def test_stacks_run_at_the_same_time_and_report_on_the_resource_of_their_caller():
    resource, barrier, seen = ContextVar("resource", default=""), Barrier(2, timeout=10), []
    resource.set("DockerStacks")
    side_by_side([lambda: seen.append((barrier.wait(), resource.get())) for _ in range(2)])
    assert sorted(seen) == [(0, "DockerStacks"), (1, "DockerStacks")]


def test_the_proxy_gets_its_image_before_the_port_is_closed_and_the_preview_names_that_port():
    proxy = {**PROXY, "image": "traefik:3", "deploy": {"mode": "global"}}
    ((heir, _),) = heirs_of_ports(stack("https", {"proxy": proxy}), [service("site_web", **published(80))])
    assert (heir.name, heir.image, heir.is_global) == ("https_proxy", "traefik:3", True)
    last = {"site": {"services": {"site_web": {"ports": ["80:80/tcp"]}}}}
    now = {"https": {"services": {"https_proxy": {"ports": ["80:80/tcp in host mode"]}}}}
    assert [*describe_handovers(last, now)] == [
        "port 80 is closed while it passes from service site_web to https_proxy"
    ]
    assert not [*describe_handovers(last, last)]
