import contextlib
import json
import signal
import sys
from dataclasses import replace
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

from metalswarm import context as context_module
from metalswarm.cli import status
from metalswarm.cluster.statement import Statement
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import LAYERS, HostStatus
from metalswarm.commands.status.last_update import DeployedService
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import ServiceStatus, StackStatus
from metalswarm.errors import InputError
from metalswarm.model.finding import Cure, Finding
from metalswarm.model.replicas import Health
from metalswarm.project import stack
from metalswarm.settings.data_folder import DataFolder
from metalswarm.settings.sections.limits import Limits
from metalswarm.settings.validate import natural
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.supervision.advice import SwarmServices, find_cure
from tests.unit.docs.markdown import CHECKOUT, Document

ON, OK, NONE = Check("on", True), Check("ready", True, "debian-12"), Check("-")
N1 = HostStatus(
    "n1", "10.0.0.1", "swarm", "blue", ON, OK, Check("20.10.24", True), OK, Check("leader", True, "id"), NONE
)
FLEET = SimpleNamespace(
    owner="shop/dev",
    hosts=("n1", "n2", "n4"),
    unmanaged=(),
    clusters={},
    limits=Limits(),
    data=lambda root: DataFolder.of(root, "shop/dev"),
)
N4 = HostStatus("n4", "10.0.0.4", "free", None, Check("off", True), NONE, NONE, NONE, NONE, NONE)
BAD = HostStatus("n2", "10.0.0.2", "swarm", "blue", Check("no answer", False, "n2 [reset]"), NONE, NONE, OK, OK, NONE)


@pytest.fixture
def asked(monkeypatch):
    """Let the living system answer with these hosts; the stacks and hosts that were asked for."""
    seen: list[object] = []
    before = signal.getsignal(signal.SIGINT)

    def answer(found: FleetStatus, note: str = "", **more: object) -> list[object]:
        last = stack.LastUpdate(FLEET, None, note, {"blue": {"shop_web": DeployedService("digest")}}, **more)
        monkeypatch.setattr(stack, "open_last_update", lambda name: seen.append(name) or last)
        monkeypatch.setattr(
            context_module.Context, "open", lambda *args, folder, **more: contextlib.nullcontext("the site")
        )

        def observed(ctx: object, names: tuple[str, ...], **known: object) -> FleetStatus:
            assert known.pop("sensor_seconds")
            assert known == {"services": last.services, "updating": last.updating, "installing": last.installing}
            seen.append(names)
            return found

        monkeypatch.setattr(status, "observe_fleet", observed)
        return seen

    yield answer
    signal.signal(signal.SIGINT, before)


def test_a_table_with_one_line_a_host(asked) -> None:
    assert asked(FleetStatus({"n1": N1, "n4": N4})) == []
    done = CliRunner().invoke(status.app, [])
    assert done.exit_code == 0, done.output
    head, first, second = done.output.splitlines()
    assert head.split() == ["host", "address", "purpose", *LAYERS[:-1], "container", "manager"]
    assert first.split() == ["n1", "10.0.0.1", "swarm", "blue", "on", "ready", "20.10.24", "ready", "leader", "-"]
    assert second.split() == ["n4", "10.0.0.4", "free", "off", "-", "-", "-", "-", "-"]


def test_options_may_follow_the_hosts(asked) -> None:
    seen = asked(FleetStatus({"n1": N1}))
    done = CliRunner().invoke(status.app, ["n1", "--json", "--stack", "dev"])
    assert list(json.loads(done.output)["hosts"]) == ["n1"]
    assert seen == ["dev", ("n1",)]


def lines(output: str) -> list[str]:
    return [line.rstrip() for line in output.splitlines()]


def test_docker_stacks_are_shown_as_in_the_manual(asked) -> None:
    page = Document(CHECKOUT / "docs/operations/daily.md", (CHECKOUT / "docs/operations/daily.md").read_text())
    (sample,) = [block.text for block in page.blocks if block.text.startswith("stack ")]
    error = "No such image: shop:2"
    web = ServiceStatus("shop_web", 2, 3, f"2 of 3 tasks run: {error}", find_cure(SwarmServices(), "shop_web", error))
    stacks = (
        StackStatus("shop", "blue", (ServiceStatus("shop_db", 1, 1), ServiceStatus("shop_mail", 1, 1), web)),
        StackStatus("wiki", "blue", (ServiceStatus("wiki_web", 1, 1, by_hand="changed"),)),
        StackStatus("old", "blue", (ServiceStatus("old_web", 1, 1),), in_settings=False),
    )
    asked(FleetStatus({"n1": N1}, stacks=stacks))
    done = CliRunner().invoke(status.app, [])
    assert done.exit_code == 1
    assert lines(done.output)[3:] == sample.splitlines()


def test_a_stack_that_is_not_deployed_is_an_error(asked) -> None:
    asked(FleetStatus({"n1": N1}, stacks=(StackStatus("wiki", "blue"),)))
    done = CliRunner().invoke(status.app, [])
    assert done.exit_code == 1
    assert lines(done.output)[-3:] == [
        "wiki   blue     0         0 of 0  not applied",
        "stack wiki in blue: does not exist",
        "next: run `pulumi up --refresh`: it deploys the stack wiki",
    ]


def test_stacks_of_others_and_whole_ones_are_no_error(asked) -> None:
    broken = ServiceStatus("old_web", 0, 1, "0 of 1 tasks run")
    whole = StackStatus("shop", "blue", (ServiceStatus("shop_web", 2, 2),))
    asked(FleetStatus({"n1": N1}, stacks=(whole, StackStatus("old", "blue", (broken,), in_settings=False))))
    done = CliRunner().invoke(status.app, [])
    assert (done.exit_code, lines(done.output)[-1]) == (0, "old    blue     1         0 of 1  none")


def test_the_reason_of_a_hold_is_shown_and_is_no_error(asked) -> None:
    held = Check("on hold", None, "RMA 4711")
    asked(FleetStatus({"n1": N1, "n2": replace(N1, host="n2", power=held, ready=held, engine=held, hold="RMA 4711")}))
    done = CliRunner().invoke(status.app, [])
    assert (done.exit_code, lines(done.output)[-1]) == (0, "n2: on hold: RMA 4711")


def test_what_is_not_as_wanted_is_said_below_and_by_the_exit_code(asked) -> None:
    stranger = Finding.fault(
        "unknown-node", "node x", "swarm blue: n9 (x, down) is not in the configuration", Cure("remove node x")
    )
    asked(FleetStatus({"n1": N1, "n2": BAD}, (stranger,)))
    done = CliRunner().invoke(status.app, [])
    assert done.exit_code == 1
    said = done.output.splitlines()[3:]
    assert said == [
        "n2: power: n2 [reset]",
        "swarm blue: n9 (x, down) is not in the configuration",
        "next: remove node x",
    ]


def test_many_faults_are_listed_and_have_one_next_step(asked) -> None:
    shut = replace(N1, host="n3", power=Check("no login", False, "BMC 10.9.0.3: wrong password", "set the secret"))
    off = replace(
        N1,
        host="n2",
        power=Check("off", False, "off, wanted on"),
        consul=Check("server, failed", False, "its agent does not answer the others"),
    )
    asked(FleetStatus({"n1": N1, "n2": off, "n3": shut}))
    done = CliRunner().invoke(status.app, ["--stack", "prod"])
    assert done.exit_code == 1
    assert done.output.splitlines()[4:] == [
        "n2: power: off, wanted on",
        "n3: power: BMC 10.9.0.3: wrong password",
        "next: run `pulumi up --stack prod --refresh`: it switches n2 on",
    ]


def test_during_an_update_nothing_is_to_be_done(asked) -> None:
    installing = replace(N1, host="n2", ready=Check("installing", False, "its new system has not answered yet"))
    asked(FleetStatus({"n1": N1, "n2": installing}, updating=True), "an update is running", updating=True)
    done = CliRunner().invoke(status.app, [])
    assert done.output.splitlines()[3:] == [
        "note: an update is running",
        "next: wait until the running update ends; nothing else is to be done. Not finished yet: the system of n2",
    ]


def test_an_update_that_waits_for_a_person_is_not_awaited(asked) -> None:
    conditions = (
        Checkup("a", "shop_db", "n1", Health.STARTING, Statement("no primary", True, "run `metalswarm exec promote`")),
        Checkup("b", "shop_db", "n2", Health.STARTING, Statement("no WAL", False, "run `metalswarm exec copy`")),
    )
    shop = StackStatus("shop", "blue", (ServiceStatus("shop_db", error="0 of 2", conditions=conditions),))
    asked(FleetStatus({"n1": N1}, stacks=(shop,), updating=True), updating=True)
    assert CliRunner().invoke(status.app, ["--stack", "dev"]).output.splitlines()[-4:] == [
        "service shop_db: on n1, a person must decide: no primary",
        "service shop_db: on n2: no WAL",
        "service shop_db on n2 advises: run `metalswarm exec --stack dev copy`",
        "next: run `metalswarm exec --stack dev promote`. shop_db on n1 waits for this decision, which no update makes",
    ]


def test_a_fault_of_the_engine_is_cured_before_the_overlay_that_it_may_have_broken() -> None:
    cut_off = replace(N1, swarm=Check("leader, no overlay", False, "", "run the doctor"))
    broken = replace(cut_off, host="n2", engine=Check("no IP forwarding", False, "", "switch it on"))
    assert FleetStatus({"n1": cut_off}).next_step == "run the doctor"
    assert FleetStatus({"n1": cut_off, "n2": broken}).next_step == "switch it on"


def test_hosts_with_the_same_problem_share_a_line(asked) -> None:
    leaderless = Check("no answer", False, "no server of the Consul cluster blue knows a leader", "repair the servers")
    hosts = [replace(N1, host=name, consul=leaderless) for name in ("n10", "n2")]
    asked(FleetStatus({host.host: host for host in hosts}))
    done = CliRunner().invoke(status.app, [])
    assert done.output.splitlines()[3:] == [f"n2, n10: consul: {leaderless.detail}", "next: repair the servers"]


def test_a_fault_without_details_has_a_line_too(asked) -> None:
    removed = replace(N1, host="n5", swarm=Check("absent", False, "no node in the swarm"))
    asked(FleetStatus({"n4": replace(N1, host="n4", consul=Check("stopped", False)), "n5": removed}))
    done = CliRunner().invoke(status.app, [])
    assert done.output.splitlines()[3:] == [
        "n4: consul: stopped",
        "n5: swarm: no node in the swarm",
        "next: run `pulumi up --refresh`: it starts Consul on n4",
    ]


def test_changed_settings_are_told_and_are_no_error(asked) -> None:
    asked(FleetStatus({"n1": N1}), "the configuration differs")
    done = CliRunner().invoke(status.app, [])
    assert done.exit_code == 0
    assert done.output.splitlines()[2:] == ["note: the configuration differs"]


def test_only_the_named_hosts_are_asked_and_an_unknown_one_is_refused_with_those_allowed(asked) -> None:
    seen = asked(FleetStatus({"n1": N1}))
    assert CliRunner().invoke(status.app, ["n4", "n1"]).exit_code == 0
    assert seen == [None, ("n4", "n1")]
    done = CliRunner().invoke(status.app, ["n4", "n5"])
    assert isinstance(done.exception, InputError)
    assert str(done.exception) == (
        "HOST = n5: no such host in a pool; allowed: n1, n2, n4\n"
        "  next: run the command again with one of the allowed names"
    )


def test_one_document_for_a_machine(asked) -> None:
    seen = asked(FleetStatus({"n1": N1, "n2": BAD}))
    done = CliRunner().invoke(status.app, ["--json", "--stack", "prod"])
    assert (done.exit_code, seen) == (1, ["prod", ()])
    assert json.loads(done.output) == FleetStatus({"n1": N1, "n2": BAD}, stack="prod").to_dict()
    assert list(json.loads(done.output)["hosts"]["n2"]) == [
        "address",
        "purpose",
        "cluster",
        "good",
        *LAYERS,
        "hardware",
        "certificates",
    ]


def test_help_asks_nobody_and_loads_no_client(monkeypatch) -> None:
    for name in ("asyncssh", "httpx"):
        monkeypatch.delitem(sys.modules, name, raising=False)
    assert CliRunner().invoke(status.app, ["--help"]).exit_code == 0
    assert "asyncssh" not in sys.modules


def test_hosts_are_shown_in_the_order_of_their_numbers():
    names = ["n10", "n2", "r1-2", "n1", "r1-10"]
    assert sorted(names, key=natural) == ["n1", "n2", "n10", "r1-2", "r1-10"]
