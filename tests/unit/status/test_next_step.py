"""The one next step of `metalswarm status`, by the worst cause."""

from dataclasses import replace
from typing import Any

import pytest

from metalswarm.advice import UP, naming_stack
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import NOT_ASKED, Code, HostStatus, faulty
from metalswarm.commands.status.next_step import Presence, lost_majority
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import ServiceStatus, StackStatus
from metalswarm.model.finding import Cure, Edit, Finding

GOOD = Check("ready", True)
SILENT = Check("unreachable", False, "no route to host", "check the network")
NO_BMC = Check("no answer", False, "time-out", "check the BMC")
IMAGE = ServiceStatus("shop_web", 0, 1, "0 of 1 tasks run: No such image: shop:2", Cure("push the image"))
DRIFT = ServiceStatus("wiki_web", 1, 1, by_hand="changed")
STRANGER = Finding.fault(
    "unknown-node", "node x", "swarm blue: n9 (node x, down) is not in the configuration", Cure("remove node x")
)


def host(name: str, **layers: Check) -> HostStatus:
    whole: dict[str, Any] = dict.fromkeys(("ready", "engine", "consul", "swarm"), GOOD)
    return HostStatus(
        name, "10.0.0.1", "swarm", "blue", **{"power": Check("on", True), **whole, "manager": NOT_ASKED, **layers}
    )


def fleet(*hosts: HostStatus, **more: Any) -> FleetStatus:
    return FleetStatus({one.host: one for one in hosts or (host("n1"),)}, **more)


def stacks(*services: ServiceStatus) -> tuple[StackStatus, ...]:
    return (StackStatus("shop", "blue", services),)


OFF = host("n2", power=Check("off", False), ready=NOT_ASKED, consul=Check("no answer", False, "", "repair Consul"))
DARK = host("n3", power=NO_BMC, ready=SILENT)


@pytest.mark.parametrize(
    ("found", "step"),
    [
        (fleet(), ""),
        (fleet(OFF, unreadable="restore the state"), "restore the state"),
        (fleet(OFF, host("n10", power=Check("off", False))), f"{UP}: it switches n2, n10 on"),
        (fleet(host("n4", power=Check("on", False), ready=NOT_ASKED)), f"{UP}: it switches n4 off"),
        (
            fleet(DARK, replace(DARK, host="n4")),
            "look at the network between this workstation and the hosts: no host and no BMC answers",
        ),
        (fleet(host("n1"), DARK), "look at the power cables and the network of n3: neither SSH nor the BMC answers"),
        (fleet(host("n3", ready=SILENT)), "look at the console of n3: the power is on, but SSH does not answer"),
        (
            fleet(host("n3", power=Check("no BMC"), ready=SILENT)),
            "check the network and the power of n3: SSH does not answer, and there is no BMC to ask",
        ),
        (fleet(host("n3", ready=Check("unclaimed", False, "has no marker"))), UP),
        (fleet(host("n4", engine=Check("stopped", False))), f"{UP}: it starts Docker Engine on n4"),
        (
            fleet(*(host(name, engine=Check(state, False)) for name, state in (("n4", "stopped"), ("n5", "none")))),
            f"{UP}: it starts Docker Engine on n4 and installs Docker Engine on n5",
        ),
        (fleet(host("n4", engine=Check("silent", False))), UP),
        (fleet(host("n5", consul=Check("stopped", False))), f"{UP}: it starts Consul on n5"),
        (fleet(host("n5", consul=Check("absent", False))), f"{UP}: it lets n5 join the Consul cluster again"),
        (fleet(host("n5", swarm=Check("absent", False))), f"{UP}: it lets n5 join the swarm again"),
        (
            fleet(host("n5", swarm=Check("absent", False), consul=faulty("client", Code.NODE_FAILS, ""))),
            f"{UP}: it lets n5 join the swarm again",
        ),
        (
            fleet(host("n5", swarm=Check("worker, ready, drain", False, cause=Code.RUNS_NO_TASKS))),
            f"{UP}: it lets n5 run tasks again",
        ),
        (
            fleet(host("n5", manager=Check("absent", False))),
            f"{UP}: it registers n5 with the container manager again",
        ),
        (fleet(host("n3", consul=Check("absent", False, "", "start Consul"))), "start Consul"),
        (
            fleet(OFF, killed=("n2", "n6"), strangers=(STRANGER,)),
            f"{UP}, which brings n2, n6 to the present configuration: the last update was killed while "
            "it changed these hosts",
        ),
        (fleet(killed=("n2",)), ""),
        (
            fleet(OFF, killed=("n6",), erased={"n2": 2}),
            "set `hosts.n2.generation: 2` in the stack file, then run `pulumi up`",
        ),
        (fleet(OFF, locked=True), "run `pulumi cancel` and `pulumi up --refresh`: it switches n2 on"),
        (fleet(stacks=stacks(IMAGE)), "push the image"),
        (fleet(stacks=stacks(DRIFT)), f"{UP}: it restores the service wiki_web"),
        (fleet(stacks=stacks()), f"{UP}: it deploys the stack shop"),
        (fleet(strangers=(STRANGER,)), "remove node x"),
        (fleet(host("n3", power=NO_BMC)), "check the BMC"),
    ],
)
def test_each_cause_has_its_own_next_step(found: FleetStatus, step: str) -> None:
    chosen = found.next_step
    assert chosen.partition(". ")[0] == step


def test_the_worst_of_many_causes_comes_first() -> None:
    """Each cause is repaired, then the next one is advised."""
    secret = host("n1", power=Check("not asked", False, "metalswarm:bmc-x: is missing", "set the secret"))
    dead_bmc = host("n5", power=NO_BMC)
    engine = host("n4", engine=Check("silent", False, "", "restart Docker"))
    found = fleet(
        secret, OFF, DARK, engine, dead_bmc, lost={"blue": ("n3",)}, stacks=stacks(IMAGE), strangers=(STRANGER,)
    )
    steps = []
    for repaired in ({"n1": host("n1")}, {}, {"n2": host("n2")}, {"n3": host("n3")}, {"n4": host("n4")}):
        steps.append(found.next_step)
        # The second step is the recovery of the majority.
        found = replace(found, hosts={**found.hosts, **repaired}, lost=found.lost if "n1" in repaired else {})
    steps.append(found.next_step)
    found = replace(found, stacks=())
    steps.append(found.next_step)
    found = replace(found, strangers=())
    steps.append(found.next_step)
    assert [step.partition(". ")[0].partition(":")[0] for step in steps] == [
        "set the secret",
        "run `metalswarm recover blue`",
        UP,
        "look at the power cables and the network of n3",
        "restart Docker",
        "push the image",
        "remove node x",
        "check the BMC",
    ]


def test_a_running_update_is_no_fault_and_says_what_is_left() -> None:
    installing = host(
        "n2", ready=Check("installing", False, "its new system has not answered yet"), swarm=Check("absent", False)
    )
    joining = host("n3", consul=Check("absent", False, "", "start Consul"))
    waits = (StackStatus("shop", "blue", (), updating=True), StackStatus("wiki", "blue", (IMAGE,), updating=True))
    found = fleet(host("n1"), installing, joining, stacks=waits, strangers=(STRANGER,), updating=True)
    assert found.next_step == (
        "wait until the running update ends; nothing else is to be done. Not finished yet: the system of n2; "
        "Consul of n3; the Docker stacks shop, wiki; members that leave a cluster"
    )
    assert fleet(stacks=stacks(IMAGE), updating=True).next_step.endswith("Not finished yet: the Docker stack shop")
    assert fleet(updating=True).next_step == ""


@pytest.mark.parametrize(
    ("step", "shown"),
    [
        (
            "set `a.b: 1. 2` in the stack file. It is old",
            "set `a.b: 1. 2` in the stack file, then run `pulumi up`. It is old",
        ),
        ("remove `a` from the inventory; or wait", "remove `a` from the inventory, then run `pulumi up`; or wait"),
        ("set `a: 1` in the stack file, then run `pulumi up`", "set `a: 1` in the stack file, then run `pulumi up`"),
        ("start it; or set `a: 1` in the stack file", "start it; or set `a: 1` in the stack file"),
    ],
)
def test_an_edit_is_followed_by_an_update(step: str, shown: str) -> None:
    assert fleet(host("n3", consul=Check("absent", False, "", step))).next_step == shown


A, P, G = Presence.ANSWERS, Presence.POSSIBLE, Presence.GONE


@pytest.mark.parametrize(
    ("servers", "gone"),
    [
        ((A, A, G), ""),
        ((A, G, G), "n2 n3"),
        ((A, P, G), ""),
        ((P, G, G), ""),
        ((G, G, G), ""),
        ((A, A, G, G), "n3 n4"),
        ((A, A, A, G, G), ""),
    ],
)
def test_a_majority_is_lost_only_if_servers_are_gone_for_good(servers: tuple[Presence, ...], gone: str) -> None:
    named = {f"n{number}": presence for number, presence in enumerate(servers, 1)}
    assert lost_majority(named) == tuple(gone.split())


def test_commands_name_the_stack_that_was_asked_for() -> None:
    text = "run `metalswarm ssh n1 'systemctl start docker'`, then `pulumi up`; see `hosts.n1`"
    assert naming_stack(text, "prod") == (
        "run `metalswarm ssh --stack prod n1 'systemctl start docker'`, then `pulumi up --stack prod`; see `hosts.n1`"
    )
    assert fleet(OFF, stack="prod").next_step.startswith("run `pulumi up --stack prod --refresh`: ")


def test_a_hung_host_gets_the_commands_for_its_console_and_its_power() -> None:
    step = fleet(host("n3", ready=SILENT)).next_step
    assert "`metalswarm console n3` opens it" in step
    assert step.endswith(
        f"If the host is hung, run `metalswarm power n3 cycle`, then {UP}. To replace it, run `metalswarm heal n3`"
    )


def test_failing_hardware_comes_after_faults_that_an_update_repairs() -> None:
    failing = host("n5", hardware=Check("critical", False))
    assert fleet(failing, OFF).next_step.startswith(UP)
    assert fleet(failing, stack="prod").next_step.startswith("run `metalswarm doctor --stack prod n5`")


def test_the_document_lists_each_finding_with_its_code() -> None:
    edit = Finding.fault("fixed-setting", "cluster blue", "", Cure(Edit("a", "1")))
    failing = host("n4", swarm=faulty("worker", Code.NO_OVERLAY, "cut off"), hardware=Check("critical", False))
    listed = fleet(OFF, failing, strangers=(edit,), stack="prod").to_dict()["findings"]
    assert [(each["code"], each["subject"], each["severity"]) for each in listed] == [
        ("power-off", "host n2", "fault"),
        ("swarm-no-overlay", "host n4", "fault"),
        ("hardware-critical", "host n4", "warning"),
        ("fixed-setting", "cluster blue", "fault"),
    ]
    assert listed[-1]["next_step"] == "set `a: 1` in the stack file, then run `pulumi up --stack prod`"
