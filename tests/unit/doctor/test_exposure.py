"""The warning about cluster ports on public addresses."""

import pytest

from metalswarm.commands.doctor.exposure import judge_exposure
from metalswarm.commands.doctor.findings import CODES, judge
from metalswarm.commands.doctor.report import HostState, Machine, SshStatus
from metalswarm.host.firewall import Filter


@pytest.mark.parametrize(
    ("address", "bound", "warns"),
    [("11.0.0.1", "0.0.0.0", True), ("11.0.0.1", "11.0.0.1", True), ("2a00::1", "*", True), ("2a00::1", "::", True),
     ("11.0.0.1", "10.0.0.1", False), ("2a00::1", "0.0.0.0", False), ("100.64.0.1", "*", False)],
)  # fmt: skip
def test_only_a_cluster_port_on_a_public_address_is_a_warning(address, bound, warns):
    seen = Filter(sockets=[("4789/udp", bound), ("22/tcp", "*")], addresses=["10.0.0.1", address])
    exposed = judge_exposure(seen, ["2377/tcp", "4789/udp"])
    found = judge(
        Machine("n1", "10.0.0.1"), HostState(ssh=SshStatus(warnings={"ports-public": exposed} if exposed else {}))
    )
    warning = f"cluster ports listen on a public address: 4789/udp on {address}"
    assert [one.what for one in found.findings if one.code in CODES] == [warning] * warns
    assert found.good
