"""The warning about cluster ports on public addresses."""

from types import SimpleNamespace

import pytest

from metalswarm.commands.doctor import exposure
from metalswarm.commands.doctor.exposure import judge_exposure
from metalswarm.commands.doctor.findings import judge
from metalswarm.commands.doctor.report import HostState, Machine, SshStatus
from metalswarm.host.firewall import Filter
from tests.unit.small_fleet import document, small_fleet


@pytest.mark.parametrize(
    ("address", "bound", "warns"),
    [("11.0.0.1", "0.0.0.0", True), ("11.0.0.1", "11.0.0.1", True), ("2a00::1", "*", True), ("2a00::1", "::", True),
     ("11.0.0.1", "10.0.0.1", False), ("2a00::1", "0.0.0.0", False), ("100.64.0.1", "*", False)],
)  # fmt: skip
def test_only_a_cluster_port_on_a_public_address_is_a_warning(address, bound, warns):
    seen = Filter(sockets=[("4789/udp", bound), ("22/tcp", "*")], addresses=["10.0.0.1", address])
    exposed = judge_exposure("n1", seen, ["2377/tcp", "4789/udp"])
    found = judge(Machine("n1", "10.0.0.1"), HostState(ssh=SshStatus(findings=(exposed,) if exposed else ())))
    warning = f"cluster ports listen on a public address: 4789/udp on {address}"
    assert [(one.code, one.text) for one in found.findings] == [("ports-public", warning)] * warns
    assert found.good


@pytest.mark.parametrize(("bound", "warns"), [("11.0.0.1", True), ("127.0.0.1", False)])
def test_the_api_of_consul_counts_as_a_cluster_port(tmp_path, monkeypatch, bound, warns):
    seen = Filter(sockets=[("8501/tcp", bound)], addresses=["11.0.0.1"])
    monkeypatch.setattr(exposure, "observe_filter", lambda _: seen)
    ssh = SimpleNamespace(access=SimpleNamespace(host="n1"))
    assert exposure.find_exposed(small_fleet(tmp_path), ssh) is None, "they are closed by default"
    found = exposure.find_exposed(small_fleet(tmp_path, document() | {"closed_ports": {"enabled": False}}), ssh)
    assert ("8501/tcp on 11.0.0.1" in str(found)) is warns
