"""Findings about forwarding and firewalls."""

import pytest

from metalswarm.commands.doctor.findings import judge
from metalswarm.commands.doctor.report import Examination, HostState, Machine, SshStatus
from metalswarm.model.finding import Cure, Finding


def examined(*findings: Finding) -> Examination:
    return judge(Machine("n1", "10.77.1.11"), HostState(ssh=SshStatus(findings=findings)))


@pytest.mark.parametrize(
    ("code", "state"),
    [("no-forwarding", "no forwarding"), ("no-key-file", "no key file"), ("docker-rules", "firewall"),
     ("ports-blocked", "firewall"), ("overlay", "data path"), ("revoked-keys", "revoked keys")],
)  # fmt: skip
def test_a_fault_is_shown_in_its_cell_and_fails_the_examination(code: str, state: str) -> None:
    fault = Finding.fault(code, "host n1", "what is wrong", Cure("what to do"))
    found = examined(fault)
    assert (found.findings, found.good) == ((fault,), False)
    assert (found.checks["ssh"].state, found.checks["ssh"].good) == (state, False)


def test_a_warning_changes_no_cell() -> None:
    found = examined(Finding.warning("other-keys", "host n1", "leaver"))
    assert (found.good, found.checks["ssh"].state, found.checks["ssh"].good) == (True, "ok", True)
    assert found.to_dict()["findings"][0]["warning"] is True


def test_a_cell_shows_the_fault_that_is_printed_first() -> None:
    found = examined(*(Finding.fault(code, "host n1", "") for code in ("overlay", "other-machine")))
    assert (found.findings[0].code, found.checks["ssh"].state) == ("other-machine", "other machine")
