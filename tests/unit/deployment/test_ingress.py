"""Which services an update restarts to open their ports. `tests/lab/test_ingress.py` proves that a restart does it."""

from contextlib import nullcontext
from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest

from metalswarm.commands.status.stacks import compare_stacks
from metalswarm.deployment import ingress
from metalswarm.deployment.drift import CLOSED_PORT, describe_drift
from metalswarm.errors import MetalError
from metalswarm.model.finding import Cure, Finding
from metalswarm.model.service import Service
from metalswarm.swarm.network.forwarding import Answer, Forwarding, Listener
from metalswarm.swarm.supervision.advice import SwarmServices, advise
from tests.docker_entries import ManagerOf
from tests.waiting import hurried

OPEN, CLOSED = Forwarding({"80/tcp": frozenset(["10.0.0.4"])}, frozenset(["80/tcp"])), Forwarding({})
UNKNOWN = Forwarding()
HOSTS = ("n1", "n2")


def service(*ports, update=None):
    endpoint = {"Ports": [{"Protocol": "tcp", "PublishedPort": port, "TargetPort": 8080} for port in ports]}
    spec = {"Name": "site_web", "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {}, "EndpointSpec": endpoint}
    status = {"UpdateStatus": {"State": update, "StartedAt": "now"}} if update else {}
    return {"ID": "web", "Spec": spec, "Endpoint": endpoint, **status}


@pytest.fixture
def update(monkeypatch):
    """Return a function that runs the step for one service, whose task is on n1."""

    def run(before, now, tables, *, cure="", named=(), placement=None, afterwards=None, answer=None, ids=None):
        """Run the step.

        :param cure: the kind of restart after which all nodes forward the port.
        :param afterwards: the tables when the old tasks have ended.
        :param answer: to a connection before the cure. Without one, the task does not listen.
        :param ids: of the task, at each look.
        """
        result = SimpleNamespace(restarts=[], warnings=[])
        attachment = {"Network": {"Spec": {"Ingress": True}}, "Addresses": ["10.0.0.4/24"]}
        task = {"ServiceID": "web", "NodeID": "n1", "DesiredState": "running"}
        task |= {"Status": {"State": "running", "ContainerStatus": {"ContainerID": "c"}}}
        task |= {"Spec": {"Placement": placement}, "NetworksAttachments": [attachment]}
        nodes = [{"ID": host, "Status": {"State": "ready"}} for host in HOSTS]
        api = SimpleNamespace(services=lambda: [now], nodes=lambda: nodes)
        api.service_tasks = lambda _: [{**task, "ID": next(ids) if ids else "task"}]

        def read(host, containers):
            if isinstance(tables[host], MetalError):
                raise tables[host]
            listeners = tuple(Listener(each, "*", "8080/tcp") for each in containers if answer)
            return replace(OPEN if cure in result.restarts else tables[host], listeners=listeners)

        def connect_to_ports(host, ports):
            return dict.fromkeys(ports, Answer.ACCEPTED if cure in result.restarts else answer)

        def restart(kind):
            result.restarts.append(kind)
            return {}

        ways = SimpleNamespace(in_turn=lambda: restart("in turn"), all_at_once=lambda: restart("at once"))
        ways.await_old_tasks = lambda: tables.update(afterwards or {})
        for name, value in {
            "connect": lambda ctx, host: host,
            "read_forwarding": read,
            "connect_to_ports": connect_to_ports,
            "reachable_hosts": lambda ctx, hosts: hosts,
            "Restart": lambda *given: ways,
        }.items():
            monkeypatch.setattr(ingress, name, value)
        fleet = SimpleNamespace(clusters={"blue": SimpleNamespace(name="blue", hosts=HOSTS)})
        ctx = SimpleNamespace(fleet=fleet, run=hurried(1000))
        result.failures = ingress.open_ports(
            ctx,
            "blue",
            lambda: nullcontext(ManagerOf(api)),
            ["site_web"],
            [Service.of(before)],
            named,
            result.warnings.append,
        )
        return result

    return run


def everywhere(tables):
    return dict.fromkeys(HOSTS, tables)


def test_open_ports_restart_nothing(update):
    result = update(service(81), service(80, update="completed"), everywhere(OPEN))
    assert (result.restarts, result.warnings, result.failures) == ([], [], {})


@pytest.mark.parametrize(
    ("before", "now", "named"),
    [
        (service(81), service(80), ()),
        (service(80), service(80, update="completed"), ()),
        (service(80), service(80, update="rollback_completed"), ()),
        (service(80), service(80), ["site_web"]),
    ],
)
def test_closed_ports_are_opened_if_the_preview_has_named_a_restart(update, before, now, named):
    result = update(before, now, everywhere(CLOSED), cure="in turn", named=named)
    assert (result.restarts, result.warnings, result.failures) == (["in turn"], [], {})


def test_an_unchanged_service_gets_advice_instead_of_a_restart(update):
    unchanged = service(80, update="completed")
    result = update(unchanged, unchanged, everywhere(CLOSED))
    assert not result.restarts
    (warning,) = result.warnings
    assert warning.startswith("blue: service site_web: port 80/tcp is closed on n1, n2; run `pulumi up --refresh`")
    (line,) = describe_drift({"site_web": "digest"}, {"site_web": "digest" + CLOSED_PORT})
    assert str(line) == "service site_web restarts, because a node does not forward its published ports"


def test_the_nodes_are_asked_when_the_tasks_with_other_ports_have_ended(update):
    now = {**service(80, update="completed"), "PreviousSpec": service(80, 81)["Spec"]}
    result = update(service(80, 81), now, everywhere(OPEN), afterwards=everywhere(CLOSED), cure="at once")
    assert result.restarts == ["in turn", "at once"]


def test_a_paused_update_gets_no_more_tasks_of_its_version(update):
    assert not update(service(81), service(80, update="paused"), everywhere(CLOSED)).restarts


def test_a_task_that_has_outlived_a_change_of_ports_is_replaced(update):
    platforms = {"Platforms": [{"OS": "linux"}]}
    assert update(service(80), service(), everywhere(OPEN), placement=platforms).restarts == ["in turn"]
    assert not update(service(80), service(80), everywhere(OPEN), placement=platforms).restarts


def test_all_tasks_stop_only_if_their_own_node_stays_wrong(update):
    result = update(service(81), service(80), everywhere(CLOSED), cure="at once")
    assert (result.restarts, result.failures) == (["in turn", "at once"], {})

    result = update(service(81), service(80), {"n1": OPEN, "n2": CLOSED})
    assert (result.restarts, result.failures) == (["in turn"], {})
    assert "port 80/tcp is closed on n2" in result.warnings[0]

    failure = update(service(81), service(80), everywhere(CLOSED)).failures["site_web"]
    assert str(failure) == "port 80/tcp is closed on n1, n2: new tasks have not corrected that"
    assert "`metalswarm doctor`" in advise(SwarmServices(), "site_web", failure.cause)


@pytest.mark.parametrize(
    ("tables", "warning"),
    [
        (Forwarding(has_ipvs=False), "its ingress ports are closed on n2, whose kernel has no IPVS; install a kernel"),
        (MetalError("nsenter is missing"), "its ingress ports were not checked on n2 (nsenter is missing)"),
    ],
)
def test_a_host_that_no_restart_can_help_is_named(update, tables, warning):
    result = update(service(81), service(80), {"n1": OPEN, "n2": tables})
    assert not result.restarts
    assert warning in result.warnings[0]


@pytest.mark.parametrize("is_warning", [False, True])
def test_status_fails_for_a_closed_port_and_shows_a_warning(is_warning):
    entry = {**service(80), "CreatedAt": "2026-01-01T00:00:00Z"}
    entry["Spec"] |= {"Labels": {"com.docker.stack.namespace": "site"}, "Mode": {"Replicated": {"Replicas": 0}}}
    seen = SwarmServices(
        [Service.of(entry)],
        closed_ports={
            "site_web": (Finding.warning if is_warning else Finding.fault)(
                "ports", "service site_web", "closed", Cure("cure")
            )
        },
    )
    (stack,) = compare_stacks("blue", ["site"], seen, {})
    problems = [(problem.text, problem.next_step()) for problem in stack.faults()]
    assert problems == ([] if is_warning else [("service site_web in blue: closed", "cure")])
    assert stack.warnings() == (["service site_web in blue: closed; cure"] if is_warning else [])


def test_a_node_that_does_not_hear_of_other_nodes_restarts_nothing(update):
    result = update(service(80), service(80), {"n1": OPEN, "n2": CLOSED}, named=["site_web"])
    assert (result.restarts, result.failures) == ([], {})
    assert "port 80/tcp is closed on n2; run `metalswarm doctor`" in result.warnings[0]


def test_a_port_that_accepts_connections_is_open_whatever_the_rules_look_like(update):
    for tables in (UNKNOWN, CLOSED):
        result = update(service(81), service(80), everywhere(tables), answer=Answer.ACCEPTED)
        assert (result.restarts, result.warnings, result.failures) == ([], [], {})


def test_a_port_that_refuses_although_its_task_listens_is_opened_whatever_the_rules_look_like(update):
    result = update(service(81), service(80), everywhere(UNKNOWN), answer=Answer.REFUSED, cure="in turn")
    assert (result.restarts, result.warnings, result.failures) == (["in turn"], [], {})


@pytest.mark.parametrize(
    ("tables", "answer"),
    [(UNKNOWN, None), (UNKNOWN, Answer.SILENT), (CLOSED, Answer.TAKEN), (OPEN, Answer.REFUSED), (OPEN, Answer.SILENT)],
)
def test_an_unexplained_observation_restarts_nothing(update, tables, answer):
    result = update(service(81), service(80), everywhere(tables), answer=answer, named=["site_web"])
    assert (result.restarts, result.failures) == ([], {})
    assert result.warnings[0].endswith("The cause is unknown, so Metalswarm restarts nothing")


def test_a_task_that_is_replaced_during_the_check_explains_no_closed_port(update):
    result = update(service(81), service(80), everywhere(CLOSED), answer=Answer.REFUSED, ids=count())
    assert (result.restarts, result.failures) == ([], {})
