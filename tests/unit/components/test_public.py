"""The four components in programs that run with Pulumi's mocks, as the unit tests of a user do."""

import asyncio
import contextvars
import json
from collections.abc import Callable
from ipaddress import ip_address
from pathlib import Path
from typing import Any
from unittest import mock

import pulumi
import pytest
from pulumi.runtime import resource
from pulumi.runtime.mocks import MockMonitor
from pulumi.runtime.proto import source_pb2
from pulumi.runtime.settings import SETTINGS

import metalswarm
from metalswarm.components.internal import collection
from metalswarm.settings.codec import unpack
from metalswarm.settings.reading.in_code import COMPONENT_TYPE
from metalswarm.settings.spec import Fleet
from metalswarm.stored.state import State
from tests.unit.components.registration import Registered, _Monitor, event_loop, register
from tests.unit.small_fleet import document, small_fleet

COMMON = {name: document()[name] for name in ("docker", "consul")}
BINARY = {key: value for key, value in document()["clusters"]["blue"]["manager"].items() if key != "driver"}
KEY = "licence-4711"


class Monitor(_Monitor):
    def RegisterResource(self, request: Any) -> Any:
        """Leave out the components of the program, which have the names of those that hold the resources."""
        return (MockMonitor if request.type.startswith(COMPONENT_TYPE) else _Monitor).RegisterResource(self, request)


class Program:
    """Runs programs, each in a context of its own.

    :ivar told: resources of the last one, by `Type name`.
    """

    def __init__(self) -> None:
        self.config = {"metalswarm:fleet": json.dumps(COMMON)}
        self.told: dict[str, Registered] = {}

    def __call__(self, program: Callable[[], Any]) -> Any:
        """Return the value of the outputs that the program returns."""
        return contextvars.copy_context().run(self._run, program)

    def _run(self, program: Callable[[], Any]) -> Any:
        monitor, values = Monitor(), []
        with event_loop() as loop, mock.patch.object(resource, "_get_stack_trace", source_pb2.StackTrace):
            pulumi.runtime.set_mocks(monitor.mocks, project="shop", stack="prod", preview=False, monitor=monitor)
            pulumi.runtime.set_all_config(self.config)
            try:
                outputs = pulumi.Output.from_input(program())
                pulumi.runtime.test(lambda: outputs.apply(values.append))()
            finally:
                # A program that fails leaves tasks behind.
                if pending := asyncio.all_tasks(loop):
                    loop.run_until_complete(asyncio.wait(pending, timeout=10))
        self.told = monitor.seen
        return values[0]

    @property
    def fleet(self) -> Fleet:
        return unpack(Fleet, self.told["FleetPlan prod"].inputs["settings"])

    def refuses(self, program: Callable[[], Any]) -> str:
        with pytest.raises(pulumi.RunError) as caught:
            self(program)
        return str(caught.value)


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Program:
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("METALSWARM_MANAGER_DEFAULT", raising=False)
    return Program()


def host(number: int, **more: Any) -> metalswarm.DockerHost:
    return metalswarm.DockerHost(f"n{number}", address=f"10.0.0.{number}", bmc=f"10.9.0.{number}", **more)


def blue(*hosts: metalswarm.DockerHost, name: str = "blue", **more: Any) -> metalswarm.SwarmCluster:
    consul = metalswarm.ConsulCluster(name, servers=hosts[:1], clients=hosts[1:])
    return metalswarm.SwarmCluster(name, consul=consul, managers=hosts[:1], workers=hosts[1:], **more)


def with_key(key: Callable[[], Any]) -> Callable[[], Any]:
    def program() -> Any:
        n1 = host(1)
        return metalswarm.StackEngine("blue", swarm=blue(n1), managers=[n1], key=key(), **BINARY).consoles

    return program


def test_the_components_have_the_limits_and_safe_updates_without_a_setting(run) -> None:
    run.config = {"metalswarm:fleet": "{}"}
    run(lambda: blue(host(1), host(2)).endpoints)
    engine = next(one.inputs for name, one in run.told.items() if name.startswith("DockerEngine n2"))
    assert (engine["daemon"]["log-driver"], engine["keep_images"]) == ("local", 3)
    assert engine["daemon"]["default-ulimits"]["nofile"]["Soft"] == 1048576
    assert run.fleet.clusters["blue"].safe_updates


def test_the_components_close_their_ports_and_encrypt_a_public_cluster_without_a_setting(run) -> None:
    def program() -> Any:
        n1 = host(1, ssh={"address": "203.0.113.1"})
        return metalswarm.StackEngine("blue", swarm=blue(n1), managers=[n1], **BINARY).consoles

    run(program)
    features = run.told["HostReady n1"].inputs["features"]
    assert {"2376/tcp", "8501/tcp", "8000/tcp", "8443/tcp"} <= {*features["closed_ports"]["apis"]}
    assert features["private_network"]["own"]["outer"] == "10.0.0.1"


def test_the_components_register_the_resources_of_the_stack_file_and_have_outputs(run, tmp_path) -> None:
    def program() -> Any:
        hosts = [host(number, pool="core", generation=1, on_destroy="off") for number in (1, 2)]
        alone, spare = host(3, pool="engines"), host(4, generation=1, power="off")
        consul = metalswarm.ConsulCluster("blue", servers=hosts[:1], clients=hosts[1:], datacenter="dc1")
        swarm = metalswarm.SwarmCluster(
            "blue", consul=consul, managers=hosts[:1], workers=hosts[1:], address_pool="172.30.0.0/16", interface="eth0"
        )
        engine = metalswarm.StackEngine("blue", swarm=swarm, managers=hosts[:1], **BINARY)
        return {
            "alone": [alone.address, alone.endpoint, alone.host_key],
            "spare": [spare.address, spare.endpoint, spare.host_key, spare.engine_version],
            "consul": [consul.datacenter, consul.endpoints, consul.nodes.apply(sorted)],
            "swarm": [swarm.endpoints, swarm.nodes.apply(sorted)],
            "engine": engine.consoles,
        }

    assert run(program) == {
        "alone": ["10.0.0.3", "tcp://10.0.0.3:2376", "key of n3"],
        "spare": ["10.0.0.4", None, None, None],
        "consul": ["dc1", ["https://10.0.0.1:8501"], ["n1", "n2"]],
        "swarm": [["tcp://10.0.0.1:2475"], ["n1", "n2"]],
        "engine": ["http://10.0.0.1:8000/public/signup.html"],
    }
    fleet = small_fleet(tmp_path, n5=None)
    assert run.fleet == fleet
    of_file = {name: one for name, one in register(fleet).items() if one.custom}
    assert {name: one for name, one in run.told.items() if one.custom and "SwarmReady" not in name} == of_file


def test_https_is_an_argument_of_the_swarm(run, monkeypatch) -> None:
    monkeypatch.setenv("METALSWARM_SEED", "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=")
    run(lambda: blue(host(1), host(2), https={"email": "ops@example.net"}).endpoints)
    assert list(run.told["DockerStacks blue"].inputs["stacks"]) == ["https"]
    assert run.told["HostReady n1"].inputs["features"]["https"]["email"] == "ops@example.net"


def test_a_docker_host_works_alone_and_without_any_configuration(run) -> None:
    run.config = {}
    assert run(lambda: host(1).endpoint) == "tcp://10.0.0.1:2376"
    chain = {name.split()[0] for name, one in run.told.items() if one.custom and name.endswith(" n1")}
    assert chain == {"BootDevice", "Power", "HostReady", "DockerEngine", "SwarmReady"}


def test_commands_find_the_hosts_of_such_a_program_in_the_state(run) -> None:
    run(lambda: host(1).endpoint)
    plan = {"type": "pulumi-python:dynamic/metalswarm:FleetPlan", **vars(run.told["FleetPlan prod"])}
    plan["outputs"] = plan["inputs"]
    states = [
        {"deployment": {"resources": [plan, {"type": f"metalswarm:{module}:DockerHost"}]}}
        for module in ("program", "index")
    ]
    assert [State(state).program_fleet for state in states] == [run.fleet, None]


def test_swarm_runs_with_mocks_and_shares_the_fleet(run) -> None:
    def program() -> Any:
        hosts = {"n2": {"address": "10.0.0.2", "bmc": "10.9.0.2"}}
        return [host(1).endpoint, metalswarm.Swarm("green", hosts=hosts, managers=["n2"]).endpoints]

    assert run(program) == ["tcp://10.0.0.1:2376", ["tcp://10.0.0.2:2475"]]
    assert run.fleet.hosts.keys() == {"n1", "n2"}


def test_hosts_of_a_swarm_share_a_pool_so_that_they_restart_in_batches(run) -> None:
    run(lambda: blue(host(1), host(2, labels={"tier": "web"})).nodes)
    assert [(one.pool, one.labels) for one in run.fleet.hosts.values()] == [("blue", {}), ("blue", {"tier": "web"})]


def test_depends_on_delays_that_host_or_layer_and_other_resources_wait_for_a_component(run) -> None:
    def after(*first: pulumi.Resource) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(depends_on=first)

    def program() -> Any:
        own = {name: pulumi.CustomResource("own:index:Own", name) for name in ("host", "consul", "swarm", "engine")}
        hosts = [host(1), host(2, opts=after(own["host"]))]
        consul = metalswarm.ConsulCluster("c", servers=hosts[:1], clients=hosts[1:], opts=after(own["consul"]))
        swarm = metalswarm.SwarmCluster(
            "blue", consul=consul, managers=hosts[:1], workers=hosts[1:], opts=after(own["swarm"], consul)
        )
        engine = metalswarm.StackEngine("e", swarm=swarm, managers=hosts[:1], opts=after(own["engine"]), **BINARY)
        return pulumi.CustomResource("own:index:Own", "last", None, after(engine, hosts[1])).id

    run(program)
    waiting = {name: [one for one in told.after if "Own" in one] for name, told in run.told.items()}
    assert {name: first for name, first in waiting.items() if first} == {
        "ReadyHost n2": ["Own host"],
        "ConsulCluster blue": ["Own consul"],
        "StackEngine blue": ["Own engine"],
        "SwarmCluster blue": ["Own swarm"],
    }
    assert "SwarmReady c" not in run.told["SwarmCluster blue"].after, "each host waits for its own agent only"
    assert run.told["Own last"].after == ["SwarmReady e", "SwarmReady n2"]
    assert run.told["SwarmReady n2"].after == ["DockerEngine n2"]
    assert {"ManagerNode n1", "ManagerNode n2"} <= {*run.told["SwarmReady e"].after}


def test_depends_on_is_refused_if_hosts_must_begin_in_a_fixed_order(run) -> None:
    def program() -> Any:
        SETTINGS.parallel = 2
        return blue(host(1, opts=pulumi.ResourceOptions(depends_on=[host(3)]))).endpoints

    assert "export PULUMI_PARALLEL=4" in run.refuses(program)


def test_protect_applies_to_the_hosts_of_the_component(run) -> None:
    protect = pulumi.ResourceOptions(protect=True)
    run(lambda: [blue(host(1), opts=protect).nodes, host(2, opts=protect).endpoint, host(3).endpoint])
    assert [run.told[f"DockerEngine n{number}"].protect for number in (1, 2, 3)] == [True, True, False]


@pytest.mark.parametrize(
    ("profiles", "source"), [((), "shop:key"), (("other",), "other"), (("a", "default"), "default")]
)
def test_resources_get_the_name_of_the_key_and_never_its_value(run, profiles, source) -> None:
    run.config |= dict.fromkeys(["shop:key", *(f"metalswarm:manager-{name}" for name in profiles)], KEY)
    run(with_key(lambda: pulumi.Config().require_secret("key")))
    assert run.told["ManagerNode n1"].inputs["key"] == source
    assert KEY not in f"{run.told} {run.fleet}"


def test_a_key_that_commands_could_not_read_is_refused_without_showing_it(run) -> None:
    said = run.refuses(with_key(lambda: pulumi.Output.secret(KEY)))
    assert "StackEngine blue: key: is not a secret of this project" in said
    assert KEY not in said


def consul_of_one() -> Any:
    hosts = [host(1), host(2)]
    consul = metalswarm.ConsulCluster("blue", servers=hosts[:1])
    return metalswarm.SwarmCluster("blue", consul=consul, managers=hosts[:1], workers=hosts[1:]).nodes


def two_container_managers() -> Any:
    swarm = blue(n1 := host(1), manager={"driver": "portainer"})
    return metalswarm.StackEngine("e", swarm=swarm, managers=[n1], **BINARY).consoles


def same_name_as_a_swarm() -> Any:
    metalswarm.Swarm("blue", hosts={"n2": {"address": "10.0.0.2", "bmc": "none"}}, managers=["n2"])
    return blue(host(1, pool="own")).nodes


@pytest.mark.parametrize(
    ("program", "error"),
    [
        (lambda: host(1, adress="x").address, "DockerHost n1: adress: unknown argument; allowed: address, "),
        (lambda: host(1, lables={}).address, " labels, "),
        (lambda: blue(host(1), swarm="x").nodes, "SwarmCluster blue: swarm: unknown argument"),
        (lambda: host(1, opts=pulumi.ResourceOptions(retain_on_delete=True)), "would not keep its hosts"),
        (lambda: host(1, generation=-1).address, "hosts.n1.generation = -1"),
        (lambda: blue(host(1), port="x").nodes, 'clusters.blue.swarm.port = "x"'),
        (lambda: [host(1).address, host(1).address], "DockerHost n1: is defined twice"),
        (lambda: blue("n1"), "ConsulCluster blue: servers[0] = 'n1': has the wrong type; allowed: a DockerHost"),
        (lambda: metalswarm.ConsulCluster("c", servers=host(1)), "servers = DockerHost n1: has the wrong type"),
        (lambda: metalswarm.ConsulCluster("c", servers=[host(1)]).nodes, "ConsulCluster c: belongs to no swarm"),
        (lambda: blue(n1 := host(1), n1).nodes, "SwarmCluster blue: n1 is given twice"),
        (lambda: [blue(n1 := host(1)).nodes, blue(n1, name="red").nodes], "SwarmCluster red: n1 is already in blue"),
        (
            lambda: blue(host(1), host(2, on_destroy="off")).nodes,
            "DockerHost n2: on_destroy = off, but n1 in the same pool blue has none",
        ),
        (consul_of_one, "SwarmCluster blue: n2 is not in ConsulCluster blue"),
        (two_container_managers, "StackEngine e: SwarmCluster blue already has a container manager"),
        (same_name_as_a_swarm, "clusters.blue: is defined twice"),
    ],
)
def test_a_mistake_fails_the_test_with_its_place(run, program, error) -> None:
    assert error in run.refuses(program)


def test_the_output_of_one_component_as_an_argument_of_another_does_not_wait_forever(run, monkeypatch) -> None:
    monkeypatch.setattr(collection, "_QUIET", 0.01)
    monkeypatch.setattr(collection, "_TIMEOUT", 0.01)
    said = run.refuses(lambda: host(2, rack=host(1).endpoint).address)
    assert "cannot be an argument of another one" in said


def test_a_literal_address_can_be_an_argument_of_another_component(run) -> None:
    run(lambda: host(2, rack=host(1).address).endpoint)
    assert run.fleet.hosts["n2"].rack == "10.0.0.1"


def test_each_test_of_a_module_can_create_components_of_its_own(run) -> None:
    def program() -> Any:
        earlier = host(1)
        pulumi.runtime.test(lambda: earlier.endpoint)()
        with pytest.raises(pulumi.RunError, match="DockerHost n1 was registered before this component was created"):
            blue(earlier)
        return host(2).endpoint

    assert run(program) == "tcp://10.0.0.2:2376"
    assert run.fleet.hosts.keys() == {"n2"}


@pytest.mark.integration
def test_a_swarm_has_a_provider_for_docker_objects(run) -> None:
    run.config["metalswarm:seed"] = "QUJD" * 10 + "QUI="
    assert run(lambda: blue(host(1)).docker.host) == "tcp://10.0.0.1:2475"
    assert "SwarmNode n1" in run.told["docker blue"].after


def test_a_host_inherits_the_protection_of_its_parent_and_takes_an_address_object(run) -> None:
    def program() -> Any:
        rack = pulumi.ComponentResource("shop:index:Rack", "r1", None, pulumi.ResourceOptions(protect=True))
        opts = pulumi.ResourceOptions(parent=rack)
        return metalswarm.DockerHost("n1", address=ip_address("10.0.0.1"), bmc="none", opts=opts).endpoint

    assert run(program) == "tcp://10.0.0.1:2376"
    assert run.told["BootDevice n1"].protect
