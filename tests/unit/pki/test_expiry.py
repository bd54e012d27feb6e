"""What `status`, its metrics, `doctor` and `context` say about certificates near and after their end."""

import subprocess
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from metalswarm.cli.context import _endpoint
from metalswarm.cli.status import _print
from metalswarm.commands.doctor.findings import judge
from metalswarm.commands.doctor.report import HostState, Machine, SshStatus
from metalswarm.commands.status.ask_host import Answer, HostAnswers
from metalswarm.commands.status.observe import _ClusterAnswers, _observe_host
from metalswarm.commands.status.prometheus import format_metrics
from metalswarm.commands.status.report import FleetStatus
from metalswarm.docker import config
from metalswarm.docker.spec import EngineStatus
from metalswarm.errors import ClusterError, MetalError
from metalswarm.model.finding import Cure, Finding
from metalswarm.pki.certificates import end_of_certificate
from metalswarm.pki.expiry import expiries_of
from metalswarm.settings.spec import EngineRule
from tests.unit.pki.aged import BLUE, certificate, serving
from tests.unit.small_fleet import small_fleet

RENEW = "run `pulumi up --refresh`, which renews the certificates"


@pytest.fixture
def fleet(tmp_path):
    return small_fleet(tmp_path, n1={"address": "127.0.0.1"})


def in_days(days: float) -> str:
    return (datetime.now(UTC) + timedelta(days=days)).isoformat()


def status_of(host, end: str) -> FleetStatus:
    answers = HostAnswers(Answer("on"), engine=Answer(EngineStatus(True, True, "26.1.5", not_after=end)))
    return FleetStatus({host.name: _observe_host(host, answers, _ClusterAnswers())})


@pytest.mark.parametrize(
    ("days", "line"),
    [
        (90.1, ""),
        (89.9, "n3: the certificate of Docker Engine expires on"),
        (-0.1, "n3: engine: the certificate of Docker Engine expired on"),
    ],
)
def test_status_fails_as_soon_as_an_update_renews(fleet, capsys, days, line) -> None:
    end = in_days(days)
    found = status_of(fleet.hosts["n3"], end)
    _print(found)
    assert capsys.readouterr().out.splitlines()[2:3] == ([f"{line} {end[:10]}"] if line else [])
    assert found.good is not bool(line)
    assert found.next_step.startswith(RENEW) is bool(line)
    assert EngineStatus(True, True, not_after=end).renewal_due(datetime.now(UTC)) is bool(line)


def test_the_date_is_exported(fleet) -> None:
    found = status_of(fleet.hosts["n3"], end := "2025-01-01T00:00:00+00:00")
    assert found.to_dict()["hosts"]["n3"]["certificates"] == {"engine": end}
    lines, host = format_metrics(found, "prod").splitlines(), 'stack="prod",host="n3",cluster=""'
    assert f'metalswarm_host_certificate_expiry_timestamp_seconds{{{host},certificate="engine"}} 1735689600' in lines
    assert f"metalswarm_host_good{{{host}}} 0" in lines


def test_a_kept_engine_must_be_managed_again_for_a_renewal(fleet) -> None:
    found = status_of(replace(fleet.hosts["n3"], engine=EngineRule.KEEP), in_days(5))
    assert found.next_step.startswith(f"remove `pools.engines.engine` from the stack file, then {RENEW}")


def test_expired_consul_certificates_are_not_taken_for_a_lost_quorum(fleet) -> None:
    silent = _ClusterAnswers(Answer(None, "no leader", ClusterError("no leader", next_step="recover the cluster")))
    hosts = {
        name: _observe_host(fleet.hosts[name], HostAnswers(Answer("on"), consul_end=in_days(days)), silent)
        for name, days in (("n1", 300), ("n2", -1))
    }
    assert (hosts["n2"].consul.state, FleetStatus(hosts).next_step) == ("certificate expired", RENEW)


@pytest.mark.parametrize(("days", "codes"), [(91, []), (89, ["certificate-expiring"]), (-1, ["certificate-expired"])])
def test_doctor_warns_and_then_fails(fleet, days, codes) -> None:
    expiries = expiries_of(fleet.hosts["n1"], datetime.now(UTC), engine=in_days(300), consul=in_days(days))
    found = judge(
        Machine("n1", "127.0.0.1"),
        HostState(ssh=SshStatus(findings=tuple(each.finding for each in expiries if each.finding))),
    )
    assert [finding.code for finding in found.findings] == codes
    assert found.good is found.checks["ssh"].good is (days > 0)


def endpoint(fleet, port: int) -> tuple[str, bool]:
    cluster = fleet.clusters["blue"]
    return _endpoint(fleet, replace(cluster, swarm=replace(cluster.swarm, port=port)), BLUE)


@pytest.mark.parametrize("days", [91, 89])
def test_context_warns_of_its_managers_certificate(fleet, tmp_path, capsys, days) -> None:
    with serving(certificate(days), tmp_path) as port:
        assert endpoint(fleet, port) == (f"tcp://127.0.0.1:{port}", True)
    assert ("warning: n1: the certificate of Docker Engine expires on" in capsys.readouterr().err) is (days < 90)


def test_context_names_an_expired_certificate(fleet, tmp_path) -> None:
    with serving(certificate(-5), tmp_path) as port, pytest.raises(MetalError, match="has expired on n1") as caught:
        endpoint(fleet, port)
    assert caught.value.next_step.startswith(RENEW)


@pytest.mark.integration
def test_a_new_file_does_not_hide_the_certificate_that_the_engine_still_uses(tmp_path, monkeypatch) -> None:
    def script(text: str, *args: str, check: bool) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["sh", "-euc", text, "sh", *args], capture_output=True, text=True, check=check)

    old, new = certificate(-5), certificate(365)
    ssh = SimpleNamespace(script=script, read_all=lambda *paths: [new, b"{}"])
    with serving(old, tmp_path) as port:
        monkeypatch.setattr(config, "TLS_PORT", port)
        assert config.certificate_end(ssh) == end_of_certificate(old)


def test_pending_fixes_fail_status_after_all_other_faults(fleet, capsys) -> None:
    seen = EngineStatus(True, True, "26.1.5", fixes={"runc": "1.1.15"})
    row = _observe_host(fleet.hosts["n3"], HostAnswers(Answer("on"), engine=Answer(seen)), _ClusterAnswers())
    found = FleetStatus({"n3": row, "n4": row})
    _print(found)
    assert "n3, n4: fixes of Docker's packages are pending: runc 1.1.15\n" in capsys.readouterr().out
    assert (found.good, row.good) == (False, True)
    assert found.next_step.startswith("run `pulumi up --refresh`, which installs them")
    assert (
        replace(found, strangers=(Finding.fault("unknown-node", "node x", "a stranger", Cure("remove it")),)).next_step
        == "remove it"
    )
