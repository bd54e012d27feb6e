"""What goes before the Docker stacks of the settings are deployed, and what is refused."""

from typing import Any

from metalswarm.compose.deployment import Deployment
from metalswarm.deployment.plan import Contents, StackPlan, find_leftovers, newest_managers, plan_stacks
from metalswarm.model.finding import Cure, Finding
from metalswarm.model.node import Node
from metalswarm.model.service import Service

OWNER = "metalswarm/prod"
STACK, LABEL = "com.docker.stack.namespace", "metalswarm.stack"


def stack(name: str, services: dict[str, Any], **more: Any) -> Deployment:
    return Deployment(name, {"services": services, **more}, {})


def service(name: str, *, labels: dict[str, str] | None = None, **spec: Any) -> Service:
    if labels is None:
        labels = {STACK: name.partition("_")[0], LABEL: OWNER}
    spec = {"Mode": {"Replicated": {}}, "TaskTemplate": {}, **spec}
    return Service(f"id-{name}", {"Name": name, "Labels": labels, **spec})


def network(name: str, **more: Any) -> dict[str, Any]:
    labels = more.pop("Labels", {STACK: name.partition("_")[0], LABEL: OWNER})
    return {"Id": f"id-{name}", "Name": name, "Scope": "swarm", "Driver": "overlay", "Labels": labels, **more}


def plan(*wanted: Deployment, **seen: Any) -> StackPlan:
    return plan_stacks(wanted, Contents(**seen), OWNER, manager="n1")


def published(port: int) -> dict[str, Any]:
    return {"EndpointSpec": {"Ports": [{"PublishedPort": port, "Protocol": "tcp", "PublishMode": "ingress"}]}}


def test_a_removed_service_and_a_removed_stack_go_first() -> None:
    seen = [service("shop_web"), service("shop_old"), service("gone_web"), service("x", labels={})]
    assert plan(stack("shop", {"web": {}}), services=seen).services == {
        "id-shop_old": "shop_old",
        "id-gone_web": "gone_web",
    }


def test_an_existing_stack_is_adopted_and_gets_the_label() -> None:
    found = plan(stack("shop", {"web": {}}), services=[service("shop_web", labels={STACK: "shop"})])
    assert not found.refused
    assert not found.services
    (made,) = found.stacks
    assert made.document["services"]["web"]["deploy"]["labels"] == {LABEL: OWNER}
    assert made.document["networks"]["default"]["labels"][LABEL] == OWNER


def test_a_stack_with_services_of_somebody_else_is_refused_until_the_file_has_them() -> None:
    """The service of the removed stack `gone` is in nobody's way."""
    theirs = [service(name, labels={STACK: name.partition("_")[0]}) for name in ("shop_db", "shop_api", "gone_db")]
    seen = [service("shop_old"), service("gone_web"), *theirs]
    refused = plan(stack("shop", {"web": {}}), services=seen)
    assert refused.refused == (
        Finding.fault(
            "foreign-service",
            "stack shop",
            "stack shop has the services shop_api, shop_db, which this configuration has not created",
            Cure(
                "add them to the Compose file, or choose another name for the stack; "
                "or end them with `metalswarm ssh n1 'docker service rm shop_api shop_db'`"
            ),
        ),
    )
    assert (refused.services, refused.stacks) == ({}, ())
    added = plan(stack("shop", {"web": {}, "db": {}, "api": {}}), services=seen)
    assert added.refused == ()
    assert added.services == {"id-shop_old": "shop_old", "id-gone_web": "gone_web"}
    assert added.kept == ("gone_db",)


def test_foreign_objects_are_never_changed() -> None:
    wanted = stack("shop", {"web": {"ports": [{"published": 80, "target": 80}], "networks": {"app": None}}})
    theirs = {LABEL: "metalswarm/staging", STACK: "shop"}
    refused = plan(
        wanted,
        services=[service("shop_web", labels=theirs), service("proxy", labels={}, **published(80))],
        networks=[network("shop_app", Labels={})],
    ).refused
    assert [(one.text.partition(",")[0], one.next_step()) for one in refused] == [
        ("service shop_web exists", "run `metalswarm ssh n1 'docker service rm shop_web'`, which ends that service"),
        (
            "port 80 of service shop_web is in use by service proxy",
            "change the published port 80 in the Compose file; "
            "or end proxy with `metalswarm ssh n1 'docker service rm proxy'`",
        ),
        (
            "network shop_app exists",
            "run `metalswarm ssh n1 'docker network rm shop_app'`; "
            "or use it, with `external: true` in the Compose file",
        ),
    ]


def test_another_mode_needs_a_new_service() -> None:
    wanted = stack("shop", {"web": {"deploy": {"mode": "global"}}, "job": {"deploy": {"mode": "replicated-job"}}})
    seen = [service("shop_web"), service("shop_job", Mode={"ReplicatedJob": {}})]
    assert plan(wanted, services=seen).services == {"id-shop_web": "shop_web"}


def test_a_port_can_move_between_services_of_two_stacks() -> None:
    port = {"ports": [{"published": 80, "target": 80, "mode": "ingress"}]}
    found = plan(
        stack("a", {"web": port}),
        stack("b", {"web": {}}),
        services=[service("a_web"), service("b_web", **published(80))],
    )
    assert found.ports == {"id-b_web": {(80, "tcp")}}
    assert not found.services


def test_a_network_with_another_subnet_is_made_anew_with_its_services_stopped() -> None:
    def wanted(subnet: str) -> Deployment:
        networks = {"app": {"ipam": {"config": [{"subnet": subnet}]}}}
        return stack("shop", {"web": {"networks": {"app": None}}, "other": {}}, networks=networks)

    joined = service("shop_web", TaskTemplate={"Networks": [{"Target": "id-shop_app"}]})
    made = plan(wanted("10.1.0.0/24")).stacks[0].document["networks"]["app"]["labels"]
    labels = {**made, STACK: "shop"}
    there = network("shop_app", Labels=labels, IPAM={"Config": [{"Subnet": "10.1.0.0/24", "Gateway": "10.1.0.1"}]})
    seen = {"services": [joined, service("shop_other")], "networks": [there]}
    same, other = plan(wanted("10.1.0.0/24"), **seen), plan(wanted("10.2.0.0/24"), **seen)
    assert (same.services, same.networks) == ({}, {})
    assert (other.services, other.networks) == ({"id-shop_web": "shop_web"}, {"id-shop_app": "shop_app"})


def with_subnet(name: str, network: str, subnet: str) -> Deployment:
    networks = {network: {"ipam": {"config": [{"subnet": subnet}]}}}
    return stack(name, {"web": {"networks": {network: None}}}, networks=networks)


def test_a_subnet_that_docker_gave_to_another_network_is_refused_until_that_one_moves() -> None:
    plain, other = stack("a", {"web": {}}), with_subnet("b", "app", "172.30.6.0/24")
    seen = [network("a_default", IPAM={"Config": [{"Subnet": "172.30.6.0/24"}]})]
    assert plan(plain, other, networks=seen).refused == (
        Finding.fault(
            "subnet-in-use",
            "network b_app",
            "subnet 172.30.6.0/24 of network b_app in stack b overlaps with network a_default, which has 172.30.6.0/24",
            Cure("choose another subnet for b_app in its Compose file, or give a_default one in its Compose file"),
        ),
    )
    moved = plan(with_subnet("a", "default", "172.30.7.0/24"), other, networks=seen)
    assert (moved.refused, moved.networks) == ((), {"id-a_default": "a_default"})
    assert not plan(plain, with_subnet("b", "app", "172.30.7.0/24"), networks=seen).refused
    theirs = [network("vpn", Labels={}, IPAM={"Config": [{"Subnet": "172.30.0.0/16"}]})]
    (refused,) = plan(other, networks=theirs).refused
    assert refused.text.endswith("overlaps with network vpn, which has 172.30.0.0/16")
    assert refused.next_step() == "choose another subnet for b_app in its Compose file"
    here = [{**theirs[0], "Scope": "local", "Driver": "bridge"}]
    assert not plan(other, networks=here).refused, "a network of one host is not the swarm's"


def test_a_network_that_exists_keeps_its_subnet() -> None:
    there = network("b_app", IPAM={"Config": [{"Subnet": "172.30.6.0/24"}]})
    found = plan(with_subnet("b", "app", "172.30.6.0/24"), networks=[there])
    assert (found.refused, found.networks) == ((), {})


def test_stacks_with_subnets_are_deployed_before_docker_chooses_others() -> None:
    found = plan(stack("a", {"web": {}}), with_subnet("b", "app", "10.0.1.0/24"))
    assert [one.name for one in found.stacks] == ["b", "a"]


def test_a_network_from_before_the_stacks_stays_and_is_used() -> None:
    wanted = stack("workloads", {"web": {"networks": {"app": None}}}, networks={"app": {"name": "app"}})
    found = plan(
        wanted, networks=[network("app", Labels={LABEL: OWNER})], services=[service("web", labels={LABEL: OWNER})]
    )
    assert found.networks == {}
    assert found.services == {"id-web": "web"}, "its successor has another name"
    assert found.stacks[0].document["networks"] == {"app": {"external": True, "name": "app"}}
    assert find_leftovers([wanted], Contents(networks=[network("app", Labels={LABEL: OWNER})]), OWNER)["networks"] == {}


def test_stacks_follow_those_whose_networks_they_use() -> None:
    proxy = stack("traefik", {"web": {"networks": {"public": None}}}, networks={"public": {"name": "public"}})
    external = {"public": {"name": "public", "external": True}}
    shop = stack("shop", {"web": {"networks": {"public": None}}}, networks=external)
    assert [one.name for one in plan(shop, proxy).stacks] == ["traefik", "shop"]
    (missing,) = plan(shop).refused
    assert missing.text == "network public of stack shop is external and does not exist"
    assert missing.next_step() == "run `metalswarm ssh n1 'docker network create --driver overlay public'`"
    assert not plan(shop, networks=[network("public", Labels={})]).refused


def test_stacks_that_need_each_other_are_refused() -> None:
    def half(name: str, other: str) -> Deployment:
        networks = {"own": {"name": name}, "other": {"name": other, "external": True}}
        return stack(name, {"web": {"networks": {"own": None, "other": None}}}, networks=networks)

    (refused,) = plan(half("a", "b"), half("b", "a")).refused
    assert refused.text.endswith("need networks, secrets or configs of each other")


def test_an_old_secret_goes_when_no_service_uses_it() -> None:
    def secret(name: str, **labels: str) -> dict[str, Any]:
        return {"ID": f"id-{name}", "Spec": {"Name": name, "Labels": {STACK: "shop", **labels}}}

    wanted = stack("shop", {"web": {"secrets": [{"source": "key"}]}}, secrets={"key": {"name": "key-2", "file": "./a"}})
    template = {"ContainerSpec": {"Secrets": [{"SecretID": "id-key-1"}]}}
    ours = [secret(name, **{LABEL: OWNER}) for name in ("key-0", "key-1", "key-2")]
    objects = [*ours, secret("from-before-the-take-over"), {"ID": "x", "Spec": {"Name": "foreign"}}]
    contents = Contents(services=[service("shop_web", TaskTemplate=template)], secrets=objects)
    assert find_leftovers([wanted], contents, OWNER)["secrets"] == {"id-key-0": "key-0"}


def test_the_manager_with_the_newest_engine_is_asked_first() -> None:
    def node(name: str, version: str, reachability: str = "reachable") -> dict[str, Any]:
        described = {"Hostname": f"{name}.example.net", "Engine": {"EngineVersion": version}}
        return {"Spec": {}, "Description": described, "ManagerStatus": {"Reachability": reachability}}

    nodes = [
        node("n1", "20.10.24+dfsg1"),
        node("n2", "28.2.2"),
        node("n3", "26.1.5"),
        node("n4", "29.0.0", "unreachable"),
    ]
    assert [host for host, _ in newest_managers([*map(Node.of, [*nodes, {"Spec": {}}])])] == ["n2", "n3", "n1"]
