"""A drain must not wait for an application whose database is down until the drained node returns."""

from metalswarm.model.labels import NAMESPACE
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.swarm.tasks.dependents import dependents_of


def service(name, networks, *constraints, replicas=1):
    template = {"Networks": [{"Target": net} for net in networks.split()], "Placement": {"Constraints": constraints}}
    labels, mode = {NAMESPACE: name.partition("_")[0]}, {"Replicated": {"Replicas": replicas}}
    return Service(name, {"Name": name, "Labels": labels, "Mode": mode, "TaskTemplate": template})


def dependents(*services):
    nodes = [Node("a", "a", availability="drain"), Node("b", "b")]
    others = [service("shop_web", "shop proxy"), service("blog_web", "blog proxy"), service("https_proxy", "proxy")]
    return dependents_of("a", [*services, *others], nodes)


def test_the_services_on_a_waiting_databases_networks_depend_on_its_node():
    assert dependents(service("shop_db", "shop", "node.id == a")) == {"shop_web"}
    assert dependents(service("data_db", "shop blog", "node.id == a")) == {"shop_web", "blog_web"}


def test_a_database_that_is_elsewhere_can_move_or_is_stopped_has_no_dependents():
    assert not dependents(service("shop_db", "shop", "node.id == b"))
    assert not dependents(service("shop_db", "shop"))
    assert not dependents(service("shop_db", "shop", "node.id == a", replicas=0))


def test_sites_do_not_depend_on_each_other_through_the_proxy():
    assert not dependents(service("wiki_web", "wiki proxy", "node.id == a"))
