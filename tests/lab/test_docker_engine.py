"""Docker Engine on a real host: installed, reached over mutual TLS, changed, rotated, removed."""

import json
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import httpx
import pytest

from lab.api import Lab
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.docker.config import (
    AUTHORITIES,
    TLS_DIRECTORY,
    ensure_swarm_port,
    observe_engine,
    remove_swarm_port,
    tls_context,
)
from metalswarm.docker.data import data_folder, refuse_lost_membership
from metalswarm.docker.engine import ensure_engine, remove_engine
from metalswarm.docker.limits import with_limits
from metalswarm.docker.spec import STARTED, TLS_PORT, EngineResult, EngineSpec
from metalswarm.errors import HostError, PlanRefused
from metalswarm.host.service import observe_unit
from metalswarm.pki.authority import Authority, trusted
from tests.lab.fleets import SEED, Rack, advised, reinstall
from tests.lab.stack import busybox_image

pytestmark = pytest.mark.lab
COVERS = ("metalswarm/docker", "metalswarm/pki", "providers/docker_engine.py")

UNIT = "docker.service"


@pytest.fixture(scope="module")
def rack(lab: Lab) -> Iterator[Rack]:
    reinstall(lab, "n1")
    rack = Rack(lab, ["n1"])
    yield rack
    rack.ctx.close()
    lab.host("n1").kill()


@pytest.fixture(scope="module")
def first(rack: Rack) -> EngineResult:
    ssh = rack.ssh("n1")
    # A setting that somebody made before us is not dropped in silence, and nothing is installed meanwhile.
    ssh.write("/etc/docker/daemon.json", '{"log-level": "warn"}', mode=0o644)
    with pytest.raises(PlanRefused, match="log-level"):
        rack.engine("n1")
    assert observe_unit(ssh, UNIT).load == "not-found"
    ssh.remove("/etc/docker/daemon.json")
    # Neither is an engine whose own network would take the way back to us.
    with pytest.raises(PlanRefused, match="would hide the client of this SSH connection") as refused:
        rack.engine("n1", daemon={"bip": f"{rack.lab.spec.mirror_address}/25"})
    assert "remove `docker.daemon.bip` from the stack file, set `docker.daemon.default-address-pools: " in (
        refused.value.next_step
    )
    assert observe_unit(ssh, UNIT).load == "not-found"
    return rack.engine("n1")


def ping(rack: Rack, port: int, authority: Authority, *, certificate: bool) -> int:
    context = tls_context(authority, with_certificate=certificate)
    with httpx.Client(verify=context, timeout=10, trust_env=False) as http:
        return http.get(f"https://{rack.access('n1').address}:{port}/_ping").status_code


def test_engine_runs_and_a_second_look_changes_nothing(rack: Rack, first: EngineResult) -> None:
    ssh = rack.ssh("n1")
    before = observe_unit(ssh, UNIT)
    assert before.up
    assert before.enabled
    again = rack.engine("n1")
    assert again.restarted == ()
    assert replace(again, restarted=()) == replace(first, restarted=())
    assert observe_unit(ssh, UNIT).main_pid == before.main_pid
    assert ssh.run(["stat", "-c", "%a %U", f"{TLS_DIRECTORY}/key.pem"]).stdout.split() == ["600", "root"]


def test_only_a_client_with_a_certificate_gets_in(rack: Rack, first: EngineResult) -> None:
    blue, green = Authority.of(SEED, "blue"), Authority.of(SEED, "green")
    assert ping(rack, TLS_PORT, blue, certificate=True) == 200
    with pytest.raises(httpx.TransportError):
        ping(rack, TLS_PORT, blue, certificate=False)
    with pytest.raises(httpx.TransportError):
        ping(rack, TLS_PORT, green, certificate=True)


def test_swarm_port_leads_to_the_engine_moves_and_goes(rack: Rack, first: EngineResult) -> None:
    ssh, blue = rack.ssh("n1"), Authority.of(SEED, "blue")
    assert ensure_swarm_port(ssh, 2475, deadline=rack.run.deadline(30))
    assert not ensure_swarm_port(ssh, 2475, deadline=rack.run.deadline(30))
    assert ping(rack, 2475, blue, certificate=True) == 200
    with pytest.raises(httpx.TransportError):
        ping(rack, 2475, blue, certificate=False)
    assert ensure_swarm_port(ssh, 2476, deadline=rack.run.deadline(30))
    assert ping(rack, 2476, blue, certificate=True) == 200
    with pytest.raises(httpx.ConnectError):
        ping(rack, 2475, blue, certificate=True)
    assert remove_swarm_port(ssh, deadline=rack.run.deadline(30))
    assert not remove_swarm_port(ssh, deadline=rack.run.deadline(30))
    with pytest.raises(httpx.ConnectError):
        ping(rack, 2476, blue, certificate=True)


def test_a_container_has_the_built_in_limits(rack: Rack, first: EngineResult, tmp_path: Path) -> None:
    ssh = rack.ssh("n1")
    ssh.write("/root/probe.tar", busybox_image(tmp_path).read_bytes(), mode=0o600)
    rack.docker("n1", "import", "/root/probe.tar", "probe")

    def limits() -> tuple[dict, int]:
        run = ("run", "--name=limited", "--network=none", "probe", "/bin/busybox", "sh", "-c", "ulimit -n")
        open_files = int(rack.docker("n1", *run))
        log = json.loads(rack.docker("n1", "inspect", "--format={{json .HostConfig.LogConfig}}", "limited"))
        assert rack.docker("n1", "logs", "limited") == str(open_files)
        rack.docker("n1", "rm", "limited")
        return log, open_files

    assert ensure_engine(rack.ctx, EngineSpec.of(rack.ctx.fleet, "n1")).restarted
    configured = json.loads(ssh.read("/etc/docker/daemon.json") or b"")["default-ulimits"]["nofile"]["Soft"]
    assert 1024 < configured <= 1048576, "a host may allow less"
    assert limits() == ({"Type": "local", "Config": {}}, configured)

    own = {"log-opts": {"tag": "a"}, "default-ulimits": {"nofile": {"Name": "nofile", "Soft": 999, "Hard": 999}}}
    rack.engine("n1", daemon=with_limits(own))
    assert limits() == ({"Type": "json-file", "Config": {"max-file": "5", "max-size": "20m", "tag": "a"}}, 999)

    rack.engine("n1", daemon=with_limits({"log-opts": {}, "default-ulimits": {}}))
    assert limits()[0] == {"Type": "json-file", "Config": {}}


def test_an_engine_that_accepts_hosts_restarts_once(rack: Rack, first: EngineResult) -> None:
    ssh = rack.ssh("n1")
    rack.engine("n1")
    started = json.loads(ssh.read(STARTED) or b"")
    del started["refuses_hosts"]
    ssh.write(STARTED, json.dumps(started), mode=0o600)
    ssh.write(AUTHORITIES, trusted(SEED, "blue", 1), mode=0o644)
    ssh.run(["systemctl", "restart", UNIT])
    assert observe_engine(rack.ctx, rack.access("n1")).accepts_hosts
    assert rack.engine("n1").restarted == ("to refuse the certificates of hosts",)
    assert not observe_engine(rack.ctx, rack.access("n1")).accepts_hosts
    assert rack.engine("n1").restarted == ()


def test_a_change_restarts_once_also_when_the_run_died_in_between(rack: Rack, first: EngineResult) -> None:
    ssh = rack.ssh("n1")
    changed = rack.engine("n1", daemon={"labels": ["rack=r1"]})
    # The drifting or changed file makes the note of the last start void.
    assert changed.restarted
    assert json.loads(rack.docker("n1", "info", "--format", "{{json .Labels}}")) == ["rack=r1"]
    assert rack.engine("n1", daemon={"labels": ["rack=r1"]}).restarted == ()
    # What a run leaves that is killed after the write and before the restart:
    ssh.remove("/var/lib/metalswarm/docker/started.json")
    assert rack.engine("n1", daemon={"labels": ["rack=r1"]}).restarted


def test_an_engine_that_could_not_start_starts_as_soon_as_its_settings_are_mended(
    rack: Rack, first: EngineResult
) -> None:
    ssh = rack.ssh("n1")
    # Whoever asks an engine that may not start any more takes its socket down with it.
    asks = "while :; do docker version; done"
    ssh.run(["systemd-run", "--quiet", "--unit=asks", "--property=RuntimeMaxSec=120", "sh", "-c", asks])
    try:
        with pytest.raises(HostError, match="has failed") as told:
            rack.engine("n1", daemon={"no-such-key": True})
        assert "no-such-key" in str(told.value)
        assert rack.engine("n1", daemon={"labels": ["rack=r1"]}).restarted
    finally:
        ssh.run(["systemctl", "stop", "asks"], check=False)
    assert observe_engine(rack.ctx, rack.access("n1")).active


def test_a_stopped_engine_is_started(rack: Rack, first: EngineResult) -> None:
    ssh = rack.ssh("n1")
    ssh.run(["systemctl", "stop", "docker.socket", UNIT])
    assert not observe_engine(rack.ctx, rack.access("n1")).active
    rack.engine("n1", daemon={"labels": ["rack=r1"]})
    assert observe_engine(rack.ctx, rack.access("n1")).active


def test_lost_tls_files_are_noticed_and_replaced_before_the_next_start(rack: Rack, first: EngineResult) -> None:
    ssh = rack.ssh("n1")
    ssh.run(["rm", "-r", TLS_DIRECTORY])
    assert observe_engine(rack.ctx, rack.access("n1")).renewal_due(datetime.now(UTC))
    rack.engine("n1", daemon={"labels": ["rack=r1"]})
    assert not observe_engine(rack.ctx, rack.access("n1")).renewal_due(datetime.now(UTC))
    ssh.run(["systemctl", "restart", UNIT])
    assert ping(rack, TLS_PORT, Authority.of(SEED, "blue"), certificate=True) == 200


def test_api_tells_a_refusal_from_silence(rack: Rack, first: EngineResult) -> None:
    with DockerApi(rack.ssh("n1")) as api, pytest.raises(EngineRefused) as refused:
        api.swarm()
    assert refused.value.status == 503
    assert refused.value.host == "n1"
    assert "not a swarm manager" in str(refused.value)


def test_an_engine_that_lost_its_data_disk_is_not_rebuilt(rack: Rack, first: EngineResult) -> None:
    ssh = rack.ssh("n1")
    rack.engine("n1")
    rack.docker("n1", "volume", "create", "orders")
    # After a boot without the disk, the engine starts with an empty folder.
    ssh.script("""
systemctl stop docker.socket docker
mkdir /srv/disk
mount --bind /var/lib/docker /srv/disk
umount /var/lib/docker
echo "/srv/disk /var/lib/docker none bind,nofail 0 0" >>/etc/fstab
systemctl start docker.socket docker
""")
    assert rack.docker("n1", "volume", "ls", "--quiet") == ""
    with pytest.raises(HostError, match="because /var/lib/docker is not mounted") as refused:
        rack.engine("n1", known=True)
    with pytest.raises(HostError, match="because /var/lib/docker is not mounted"):
        refuse_lost_membership(ssh, data_folder(ssh, "/var/lib/docker"))
    ssh.script(advised(refused.value))
    assert rack.docker("n1", "volume", "ls", "--quiet") == "orders"
    assert rack.engine("n1", known=True).restarted == ()
    refuse_lost_membership(ssh, data_folder(ssh, "/var/lib/docker"))


def test_an_emptied_swarm_state_is_repaired_as_the_error_says(rack: Rack, first: EngineResult) -> None:
    ssh = rack.ssh("n1")
    rack.docker("n1", "swarm", "init", "--advertise-addr", rack.access("n1").address)
    rack.docker("n1", "volume", "create", "invoices")
    ssh.script(": >/var/lib/docker/swarm/docker-state.json; systemctl restart docker", check=False)
    with pytest.raises(HostError, match="because a file is damaged") as refused:
        rack.engine("n1", known=True)
    assert "unexpected end of JSON input" in str(refused.value.seen)
    ssh.script(advised(refused.value))
    assert rack.engine("n1", known=True).restarted == ()
    assert "invoices" in rack.docker("n1", "volume", "ls", "--quiet")
    assert rack.docker("n1", "info", "--format", "{{.Swarm.LocalNodeState}}") == "inactive"


def test_rotation_of_the_authority_shuts_out_the_old_one(rack: Rack, first: EngineResult) -> None:
    rotated = rack.engine("n1", ca=2)
    assert rotated.certificate != first.certificate
    assert rotated.restarted
    assert ping(rack, TLS_PORT, Authority.of(SEED, "blue", 2), certificate=True) == 200
    with pytest.raises(httpx.TransportError):
        ping(rack, TLS_PORT, Authority.of(SEED, "blue", 1), certificate=True)


def test_removal_keeps_data_takes_keys_and_can_be_repeated(rack: Rack, first: EngineResult) -> None:
    ssh = rack.ssh("n1")
    for _ in range(2):
        remove_engine(rack.ctx, rack.engine_wish("n1"))
        seen = observe_engine(rack.ctx, rack.access("n1"))
        assert (seen.installed, seen.active, seen.certificate) == (True, False, None)
    assert not observe_unit(ssh, UNIT).enabled
    assert ssh.run(["test", "-e", TLS_DIRECTORY], check=False).rc == 1
    assert ssh.run(["test", "-d", "/var/lib/docker"], check=False).rc == 0
    assert rack.engine("n1").restarted
