"""Findings about forwarding and firewalls."""

import pytest

from metalswarm.commands.doctor.findings import CODES, judge
from metalswarm.commands.doctor.report import HostState, Machine, SshStatus, Trouble

CURE = Trouble("what is wrong", "what to do")


@pytest.mark.parametrize(
    ("seen", "state", "code"),
    [(SshStatus(forwarding=CURE), "no forwarding", "no-forwarding"),
     (SshStatus(key_file=CURE), "no key file", "no-key-file"),
     (SshStatus(lost_rules=CURE), "firewall", "docker-rules"),
     (SshStatus(blocked=CURE), "firewall", "ports-blocked")],
)  # fmt: skip
def test_a_problem_of_the_network_has_a_finding_with_its_cure(seen: SshStatus, state: str, code: str) -> None:
    found = judge(Machine("n1", "10.77.1.11"), HostState(ssh=seen))
    (finding,) = found.findings
    assert (finding.code, finding.what, finding.next_step) == (code, "what is wrong", "what to do")
    assert (found.checks["ssh"].state, found.checks["ssh"].good) == (state, False)
    assert code in CODES
