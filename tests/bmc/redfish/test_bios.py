"""BIOS settings over Redfish: read, refused, and written as pending values."""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from lab.bmc.responder import Responder as IpmiResponder
from lab.machine.bios import Bios
from lab.redfish.behaviour import Etag
from lab.redfish.http import Reply, refusal
from lab.redfish.resources import SystemSpec, documents
from metalswarm.cluster.verdict import Difference
from metalswarm.context import Context
from metalswarm.errors import BmcError, BmcFault, HostError, HostFault, PlanRefused
from metalswarm.machine.bios import differing, read_bios, stage_bios
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.bmc.ipmi.conftest import PASSWORD, USER
from tests.unit.small_fleet import small_fleet

OFF = {"LogicalProc": "Disabled"}
SYSTEM = "/redfish/v1/Systems/1"
RECORDED = Path(__file__).parents[2] / "recorded" / "redfish"


@pytest.fixture
def ctx(tmp_path: Path) -> Iterator[Context]:
    credentials = Credentials.from_config({"metalswarm:bmc-rack": f"{USER}:{PASSWORD}"}, {})
    with Context.open(small_fleet(tmp_path), credentials, Run(), folder=tmp_path) as opened:
        yield opened


@pytest.fixture
def bios(tmp_path: Path) -> Bios:
    return Bios(tmp_path)


@pytest.mark.parametrize(
    "behaviour",
    [
        {"etag": Etag.REQUIRED, "one_bios_change": "Base.1.8.ResourceInUse"},
        {"etag": Etag.WEAK, "apply_times": False, "lists_all_pending": True},
        {"etag": Etag.BROKEN, "lists_all_pending": True},
        {"etag": Etag.NONE, "apply_times": False},
    ],
    ids=lambda behaviour: behaviour["etag"],
)
def test_a_value_is_written_once_and_is_current_after_a_boot(ctx, redfish, at, bios, behaviour):
    responder = redfish(bios=bios, **behaviour)
    bmc, wanted = at(responder), {**OFF, "ProcVirtualization": "Enabled"}
    assert stage_bios(ctx, bmc, wanted) == ("LogicalProc",)
    written = responder.asked("PATCH")
    assert bios.pending() == OFF
    assert differing(wanted, read_bios(ctx, bmc, wanted)) == (Difference("LogicalProc", "Enabled", "Disabled"),)
    assert stage_bios(ctx, bmc, wanted) == ("LogicalProc",)
    bios.boot()
    assert (read_bios(ctx, bmc, wanted), stage_bios(ctx, bmc, wanted)) == (wanted, ())
    assert (responder.asked("PATCH"), responder.machine.executed, responder.open_sessions) == (written, [], 0)


def test_only_differing_values_are_sent_in_the_types_of_the_bios(ctx, redfish, at, bios, monkeypatch):
    sent = []
    monkeypatch.setattr(bios, "stage", lambda values: sent.append(values) or Bios.stage(bios, values))
    wanted = {"NumaNodesPerSocket": 2.0, "AcPwrRcvryUserDelay": 120.0, "QuietBoot": "false", "LogicalProc": "Enabled"}
    bmc = at(redfish(bios=bios))
    assert stage_bios(ctx, bmc, wanted) == ("NumaNodesPerSocket", "AcPwrRcvryUserDelay", "QuietBoot")
    assert json.dumps(sent) == '[{"NumaNodesPerSocket": "2", "AcPwrRcvryUserDelay": 120, "QuietBoot": false}]'
    bios.boot()
    assert differing(wanted, read_bios(ctx, bmc, wanted)) == ()


@pytest.mark.parametrize(
    ("wanted", "current", "lines"),
    [
        ({"A": 1, "B": 1.0, "C": "1", "D": True}, {"A": "1", "B": 1, "C": 1.0, "D": True, "E": 5}, ()),
        ({"A": 2.0, "B": True}, {"A": 1, "B": 1}, ("A: 1; wanted: 2", "B: 1; wanted: true")),
        ({"A": "on", "B": ""}, {"A": "On"}, ("A: On; wanted: on", "B: not set; wanted: ")),
    ],
)
def test_numbers_equal_their_text(wanted, current, lines):
    assert tuple(map(str, differing(wanted, current))) == lines


def test_a_pending_change_away_from_the_wanted_value_is_taken_back_without_a_boot(ctx, redfish, at, bios):
    bios.stage({**OFF, "QuietBoot": False})
    assert stage_bios(ctx, at(redfish(bios=bios)), {"LogicalProc": "Enabled"}) == ()
    assert bios.pending() == {"QuietBoot": False}


@pytest.mark.parametrize(
    ("more", "words"),
    [
        (
            {"LogicalProcs": 1, "virtualization": 1, "Xyz": 1},
            r"no setting LogicalProcs \(nearest: LogicalProc\); virtualization \(nearest: ProcVirtualization\); Xyz\n",
        ),
        ({"SetupPassword": "secret"}, "shows no value of the BIOS setting SetupPassword"),
    ],
)
@pytest.mark.parametrize("function", [read_bios, stage_bios])
def test_unknown_names_are_refused_before_anything_is_written(ctx, redfish, at, bios, function, more, words):
    responder = redfish(bios=bios)
    with pytest.raises(PlanRefused, match=f"n1: .*{words}"):
        function(ctx, at(responder), OFF | more)
    assert responder.asked("PATCH") == 0


@pytest.mark.parametrize(
    ("more", "words"),
    [
        ({"ProcVirtualization": False}, "in quotes"),
        ({"QuietBoot": 1}, "true or false"),
        ({"AcPwrRcvryUserDelay": 1.5}, "a whole number"),
    ],
)
def test_a_value_of_another_type_is_refused_before_anything_is_written(ctx, redfish, at, bios, more, words):
    responder = redfish(bios=bios)
    with pytest.raises(PlanRefused, match=words):
        stage_bios(ctx, at(responder), OFF | more)
    assert responder.asked("PATCH") == 0


def test_the_bmc_of_another_machine_is_refused(ctx, redfish, at, bios):
    responder = redfish(bios=bios)
    moved = replace(ctx, known_guid=lambda host: "uuid:4c4c4544-0042-4b10-8056-b7c04f4a9999")
    with pytest.raises(HostError, match="belongs to another machine") as caught:
        stage_bios(moved, at(responder), OFF)
    assert (caught.value.fault, responder.asked("PATCH")) == (HostFault.NOT_OURS, 0)


@pytest.mark.parametrize("function", [read_bios, stage_bios])
def test_ipmi_is_refused_and_auto_uses_redfish(ctx, redfish, at, bios, function):
    ipmi, responder = IpmiResponder(USER, PASSWORD), redfish(bios=bios)
    try:
        only = BmcAddress("n1", ipmi.address, ipmi.port, BmcProtocol.IPMI, "rack")
        with pytest.raises(PlanRefused, match="its BMC is set to IPMI"):
            function(ctx, only, OFF)
        assert ipmi.log == []
        with pytest.raises(PlanRefused, match="its BMC answers only IPMI"):
            function(ctx, replace(only, protocol=BmcProtocol.AUTO, redfish_port=1), OFF)
        both = replace(at(responder), protocol=BmcProtocol.AUTO, port=ipmi.port, redfish_port=responder.port)
        assert list(function(ctx, both, OFF)) == ["LogicalProc"]
    finally:
        ipmi.close()


def test_a_bmc_without_bios_settings_or_without_pending_ones_is_refused(ctx, redfish, at):
    with pytest.raises(PlanRefused, match="shows no BIOS settings"):
        read_bios(ctx, at(redfish()), OFF)
    tree = documents([SystemSpec()]) | {f"{SYSTEM}/Bios": {"Attributes": {"LogicalProc": "Enabled"}}}
    tree[SYSTEM]["Bios"] = {"@odata.id": f"{SYSTEM}/Bios"}
    bmc = at(redfish(tree=tree))
    assert stage_bios(ctx, bmc, {"LogicalProc": "Enabled"}) == ()
    with pytest.raises(PlanRefused, match="takes no changes of BIOS settings: LogicalProc: Enabled; wanted: Disabled"):
        stage_bios(ctx, bmc, OFF)


def test_pending_values_may_be_missing_until_the_first_change(ctx, redfish, at, bios):
    responder = redfish(bios=bios)
    responder.fault({"match": {"method": "GET", "path": "Pending"}, "action": "answer", "status": 404, "count": 2})
    assert (stage_bios(ctx, at(responder), OFF), bios.pending()) == (("LogicalProc",), OFF)


def test_a_refused_value_is_named_with_the_answer_of_the_bmc(ctx, redfish, at, bios):
    responder = redfish(bios=bios)
    with pytest.raises(BmcError, match="refuses the BIOS settings LogicalProc: Off") as caught:
        stage_bios(ctx, at(responder), {"LogicalProc": "Off"})
    assert "'Off' is not allowed for LogicalProc" in caught.value.seen
    assert caught.value.next_step.startswith("correct `bios` for n1 in the stack file")
    assert responder.asked("PATCH") == 1


def test_a_value_that_is_accepted_and_not_stored_is_an_error_after_three_attempts(ctx, redfish, at, bios, monkeypatch):
    monkeypatch.setattr("metalswarm.bmc.redfish.changes._SHOWS_WITHIN", 0.1)
    responder = redfish(bios=bios)
    responder.fault({"match": {"method": "PATCH"}, "action": "ignore"})
    with pytest.raises(BmcError, match="does not show them as pending") as caught:
        stage_bios(ctx, at(responder), OFF)
    assert (caught.value.fault, responder.asked("PATCH")) == (BmcFault.NOT_APPLIED, 3)


def test_a_bmc_that_is_busy_for_longer_than_the_deadline_is_no_wrong_value(ctx, redfish, at, bios):
    responder = redfish(bios=bios)
    responder.fault({"match": {"method": "PATCH"}, "action": "answer", "status": 503, "retry_after": 9000, "count": 1})
    with pytest.raises(BmcError, match="next: wait until n1 has booted"):
        stage_bios(ctx, at(responder), OFF)
    assert stage_bios(ctx, at(responder), OFF) == ("LogicalProc",)


def test_an_idrac_with_a_pending_job_takes_the_change_after_the_job_is_gone(ctx, redfish, at, bios):
    reply = json.loads((RECORDED / "dell-idrac9.json").read_text())
    (message,) = reply["bios_pending"]["body"]["error"]["@Message.ExtendedInfo"]
    bmc = at(redfish(tree=reply["resources"], bios=bios, one_bios_change=message["MessageId"]))
    bios.stage({"QuietBoot": False})
    with pytest.raises(BmcError, match="other BIOS changes are pending") as caught:
        stage_bios(ctx, bmc, OFF)
    assert caught.value.next_step.startswith("delete the pending BIOS job on the BMC's web page https://127.0.0.1")
    assert bios.pending() == {"QuietBoot": False}
    bios.boot(ignored=True)
    assert (stage_bios(ctx, bmc, OFF), bios.pending()) == (("LogicalProc",), OFF)


@pytest.fixture
def gigabyte(redfish):
    return redfish(tree=json.loads((RECORDED / "gigabyte.json").read_text())["resources"])


def test_a_gigabyte_bios_takes_changes_at_a_resource_that_it_does_not_link_to(ctx, gigabyte, at, monkeypatch):
    pending, serve = "/redfish/v1/Systems/Self/Bios/SD", gigabyte._serve

    def create_with_the_first_change(request, admitted):
        if (request.method, request.path) != ("PATCH", pending):
            return serve(request, admitted)
        if request.headers.get("if-match") != "*":
            return refusal(428, "Base.1.8.PreconditionRequired")
        gigabyte.tree[pending] = dict(request.body)
        return Reply(204)

    monkeypatch.setattr(gigabyte, "_serve", create_with_the_first_change)
    assert stage_bios(ctx, at(gigabyte), OFF) == ("LogicalProc",)
    assert gigabyte.tree[pending] == {"Attributes": OFF}


def test_a_gigabyte_bios_without_that_resource_fails_only_if_a_value_differs(ctx, gigabyte, at):
    assert stage_bios(ctx, at(gigabyte), {"LogicalProc": "Enabled"}) == ()
    with pytest.raises(BmcError, match=r"(?s)takes no changes of BIOS settings.*next: change them in the server's"):
        stage_bios(ctx, at(gigabyte), OFF)
