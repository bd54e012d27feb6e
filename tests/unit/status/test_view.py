from dataclasses import replace

from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import NOT_ASKED, Code, HostStatus, faulty
from metalswarm.commands.status.report import FleetStatus
from metalswarm.model.finding import Cure, Finding

GOOD, NONE = Check("ready", True), Check("-")
HOST = HostStatus("n1", "10.0.0.1", "swarm", "blue", Check("on", True), GOOD, GOOD, GOOD, GOOD, NONE)


def test_a_fleet_is_good_when_no_layer_says_otherwise_and_nobody_is_strange() -> None:
    assert FleetStatus({"n1": HOST}).good
    assert not FleetStatus({"n1": replace(HOST, swarm=Check("absent", False))}).good
    assert not FleetStatus(
        {"n1": HOST},
        (Finding.fault("unknown-node", "node x", "swarm blue: n9 is not in the configuration", Cure("remove it")),),
    ).good


def test_each_fault_is_named_and_its_consequences_on_the_same_host_are_not() -> None:
    down = Check("worker, down, active", False, "its node is down, wanted ready")
    failing = faulty("client", Code.NODE_FAILS, "the check of its swarm node fails")
    inactive = Check("member, inactive", False, "its node is inactive")
    above = replace(HOST, consul=failing, swarm=down, manager=inactive)
    assert above.faults == {"swarm": down.detail, "manager": inactive.detail}
    assert replace(above, engine=Check("stopped", False)).faults == {"engine": "stopped"}
    agent = Check("stopped", False)
    both = replace(above, engine=Check("stopped", False), consul=agent)
    assert both.faults == {"engine": "stopped", "consul": "stopped"}, "Consul runs without Docker"
    silent = replace(above, ready=Check("unreachable", False, "no route"), engine=NOT_ASKED)
    assert silent.faults == {"ready": "no route"}
    assert replace(silent, power=Check("no answer", False, "time-out")).faults == {
        "power": "time-out",
        "ready": "no route",
    }
    off = replace(above, power=Check("off", False, "off, wanted on"), ready=NOT_ASKED, engine=NOT_ASKED)
    assert off.faults == {"power": "off, wanted on"}
    full = Check("low disk space", False, "free space on /: 0 bytes")
    assert replace(HOST, ready=full, consul=agent).faults == {"ready": full.detail, "consul": "stopped"}
    assert HOST.faults == {}


def test_what_a_machine_reads() -> None:
    found = FleetStatus({"n1": replace(HOST, power=Check("off", False, "why"))}).to_dict()
    assert list(found) == [
        "good",
        "hosts",
        "strangers",
        "stacks",
        "volumes",
        "services",
        "upkeep",
        "findings",
        "note",
        "updating",
        "next_step",
    ]
    assert (found["good"], found["strangers"]) == (False, [])
    assert found["next_step"] == "run `pulumi up --refresh`: it switches n1 on"
    n1 = found["hosts"]["n1"]
    assert (n1["address"], n1["purpose"], n1["cluster"], n1["good"]) == ("10.0.0.1", "swarm", "blue", False)
    assert n1["power"] == {"state": "off", "good": False, "detail": "why"}
    assert n1["manager"] == {"state": "-", "good": None, "detail": ""}
