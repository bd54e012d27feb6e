"""BMCs in a network that the workstation reaches only through a jump host."""

import json
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier

import psutil
import pytest
import yaml

from lab.redfish.http import make_certificate
from lab.redfish.responder import Responder
from metalswarm.bmc.interface import Power
from metalswarm.commands.status.ask_host import ask_host, presence_of
from metalswarm.commands.status.next_step import Presence
from metalswarm.context import Context, FencedHost
from metalswarm.errors import BmcError, BmcFault
from metalswarm.machine.fencing import connect_or_fence
from metalswarm.machine.observe import is_off
from tests.bmc.bmc_network import BmcNetwork
from tests.bmc.simulator import PASSWORD, USER, SimulatedBmc
from tests.bmc.workstation import Workstation, entry_of
from tests.engine.project import CHECKOUT, Project
from tests.unit.ssh.loopback_sshd import make_key
from tests.waiting import hurried, wait_for


@pytest.fixture
def ipmi(network: BmcNetwork, start_bmc, workstation: Workstation) -> SimulatedBmc:
    """The BMC of n1."""
    bmc = network.inside(start_bmc, boot_flags=True)
    workstation.inventory["hosts"]["n1"] = entry_of(bmc)
    return bmc


@pytest.fixture
def redfish(network: BmcNetwork, workstation: Workstation, tmp_path: Path) -> Iterator[Responder]:
    """The BMC of n2."""
    certificate = make_certificate(tmp_path / "bmc.pem", "127.0.8.2")
    bmc = network.inside(Responder, USER, PASSWORD, certificate=certificate, address="127.0.8.2")
    entry = {"address": bmc.address, "port": bmc.port, "protocol": "redfish", "fingerprint": certificate.fingerprint}
    workstation.inventory["hosts"]["n2"] = {"address": bmc.address, "ssh": {"port": 1}, "bmc": entry}
    workstation.applied["n2"] = ""
    yield bmc
    bmc.close()


def power_of(ctx: Context, host: str, seconds: float = 30) -> Power:
    with ctx.bmcs.open(ctx.fleet.facts(host).bmc, deadline=ctx.run.deadline(seconds)) as bmc:
        return bmc.power()


def failure_of(ctx: Context, host: str, seconds: float = 30) -> BmcError:
    with pytest.raises(BmcError) as raised:
        power_of(ctx, host, seconds)
    return raised.value


def programs_on(network: BmcNetwork) -> list[psutil.Process]:
    return psutil.Process(network.sshd.process.pid).children(recursive=True)


def test_ipmi_works_only_through_the_jump_host_and_leaves_nothing_there(workstation, network, ipmi, driver) -> None:
    workstation.inventory["hosts"]["n1"]["bmc"]["driver"] = driver.value
    files = set(network.sshd.folder.rglob("*"))
    workstation.run("power", "n1", "on", "--yes")
    assert ipmi.executed == ["power 1"]
    wait_for("nothing runs on the jump host", lambda: not programs_on(network))
    assert set(network.sshd.folder.rglob("*")) == files

    del workstation.inventory["defaults"]["bmc"]["jump"], workstation.inventory["hosts"]["n1"]["bmc"]["driver"]
    assert "does not answer" in workstation.run("power", "n1", "status", code=1)


def test_redfish_needs_no_command_on_the_jump_host(workstation, network, ipmi, redfish) -> None:
    network.restart("ForceCommand /bin/false")
    assert workstation.run("power", "n2", "on", "--yes").endswith("n2: power is on\n")
    assert "let 'root' run commands there" in workstation.run("power", "n1", "status", code=1)


def test_a_jump_host_without_python_is_named(workstation, network, ipmi, tmp_path) -> None:
    (tmp_path / "few").mkdir()
    for name in ("sh", "env"):
        (tmp_path / "few" / name).symlink_to(f"/usr/bin/{name}")
    network.restart(f'ForceCommand PATH={tmp_path}/few; eval "$SSH_ORIGINAL_COMMAND"')
    said = workstation.run("power", "n1", "status", code=1)
    assert "No such file or directory" in said
    assert "next: install python3 on the jump host 127.0.0.1" in said


def test_auto_finds_each_protocol_and_does_not_hide_forbidden_forwarding(workstation, network, ipmi, redfish) -> None:
    hosts = workstation.inventory["hosts"]
    hosts["n1"]["bmc"]["protocol"] = "auto"
    hosts["n2"]["bmc"] |= {"protocol": "auto", "port": 623, "redfish_port": redfish.port}
    assert "using ipmi" in workstation.run("power", "n1", "status")
    assert "using redfish" in workstation.run("power", "n2", "status")
    network.restart("AllowTcpForwarding no")
    assert "next: set `AllowTcpForwarding yes`" in workstation.run("power", "n2", "status", code=1)


def test_doctor_and_a_password_change_go_through_it(workstation, network, ipmi, redfish) -> None:
    workstation.secrets["bmc-new"] = f"{USER}:another-s3cret"
    said = workstation.run("bmc", "password", "n1", "n2", "--to", "new")
    assert said.count("now has the password of new, checked by a login") == 2
    assert redfish.password == "another-s3cret"
    seen = workstation.run("doctor", "n1", "n2", "--json", "--ignore", "cipher-0", code=None)
    checks = {name: each["checks"] for name, each in json.loads(seen[seen.index("{") :])["hosts"].items()}
    assert [checks[name]["power"]["state"] for name in ("n1", "n2")] == ["off", "off"]


def test_discover_writes_entries_that_work(workstation, network, ipmi, redfish) -> None:
    inventory = workstation.folder / "found.yaml"
    inventory.write_text(yaml.safe_dump({"jumps": workstation.inventory["jumps"]}))
    ports = ["--port", str(ipmi.address.port), "--redfish-port", str(redfish.port)]
    scan = ["discover", ipmi.ip, "127.0.8.0/24", *ports, "--credentials", "default", "--trust-shown"]
    assert "--jump = door: no such" in workstation.run(*scan, "--write", "found.yaml", "--jump", "door", code=2)
    assert "2 BMCs at 255 addresses" in workstation.run(*scan, "--write", "found.yaml", "--jump", "gate")
    found = yaml.safe_load(inventory.read_text())
    workstation.inventory = found | {"hosts": dict(zip(("n1", "n2"), found["hosts"].values(), strict=True))}
    with workstation.context() as ctx:
        assert [power_of(ctx, name) for name in ("n1", "n2")] == [Power.OFF, Power.OFF]


def test_many_bmcs_share_one_login(workstation, network, start_bmc) -> None:
    """sshd allows ten sessions in a connection."""
    names = [f"n{number}" for number in range(1, 15)]
    workstation.inventory["hosts"] = {name: entry_of(network.inside(start_bmc)) for name in names}
    together = Barrier(len(names), timeout=60)

    def visit(name: str) -> Power:
        with ctx.bmcs.open(ctx.fleet.facts(name).bmc, deadline=ctx.run.deadline(60)) as bmc:
            together.wait()
            return bmc.power()

    with workstation.context() as ctx, ThreadPoolExecutor(len(names)) as threads:
        assert set(threads.map(visit, names)) == {Power.OFF}
    assert network.sshd.connections() == 1


def test_sessions_end_on_the_bmc(workstation, ipmi) -> None:
    """ipmi_sim has 63 sessions, and keeps one that was not closed for half a minute."""
    with workstation.context() as ctx:
        for _ in range(70):
            assert power_of(ctx, "n1", seconds=10) is Power.OFF


@pytest.mark.parametrize("host", ["n1", "n2"])
def test_a_visit_survives_a_restart_of_the_jump_host(workstation, network, ipmi, redfish, host) -> None:
    with workstation.context() as ctx, ctx.bmcs.open(ctx.fleet.facts(host).bmc, deadline=ctx.run.deadline(60)) as bmc:
        network.restart()
        bmc.power_on()
        assert bmc.power() is Power.ON


@pytest.mark.parametrize("host", ["n1", "n2"])
def test_a_closed_port_is_the_fault_of_the_bmc(workstation, ipmi, redfish, host) -> None:
    workstation.inventory["hosts"][host]["bmc"]["port"] = 2
    with workstation.context() as ctx:
        error = failure_of(ctx, host)
    assert (error.fault, error.seen) == (BmcFault.UNREACHABLE, "Connection refused")


def test_a_silent_bmc_is_not_blamed_on_the_jump_host(workstation, ipmi) -> None:
    with workstation.context() as ctx:
        power_of(ctx, "n1")
        ipmi.signal(signal.SIGSTOP)
        assert failure_of(ctx, "n1", seconds=2).fault is BmcFault.TIMEOUT


@pytest.mark.parametrize("host", ["n1", "n2"])
def test_a_jump_host_that_hangs_is_not_blamed_on_the_bmc(workstation, network, ipmi, redfish, host) -> None:
    with workstation.context() as ctx:
        power_of(ctx, host)
        network.sshd.freeze()
        assert failure_of(ctx, host, seconds=2).fault is BmcFault.JUMP


@pytest.mark.parametrize("wrong", ["host key", "login"])
def test_a_wrong_key_is_named_at_once(workstation, ipmi, tmp_path, wrong: str) -> None:
    other = make_key(tmp_path / "other")
    if wrong == "login":
        workstation.secrets["ssh-jump"] = (tmp_path / "other").read_text()
    else:
        workstation.inventory["jumps"]["gate"]["host_key"] = other
    with workstation.context() as ctx:
        error = failure_of(ctx, "n1")
    assert error.fault is BmcFault.JUMP
    assert ("authorized_keys" if wrong == "login" else "set `host_key: ssh-ed25519") in error.next_step


def test_a_failed_jump_host_proves_nothing_about_a_server(workstation, network, ipmi) -> None:
    network.sshd.stop()
    with workstation.context(hurried(30)) as ctx:
        host = ctx.fleet.hosts["n1"]
        error = failure_of(ctx, "n1")
        assert error.what == f"BMC {ipmi.ip}: its jump host 127.0.0.1 cannot be used"
        assert error.next_step.startswith("start the jump host")
        assert not is_off(ctx, host.bmc)
        assert presence_of(ask_host(ctx, host)) is Presence.POSSIBLE
        fenced = connect_or_fence(ctx, host.access)
    assert isinstance(fenced, FencedHost)
    assert not fenced.proven


def test_an_update_goes_through_it(workstation, network, ipmi, pulumi_bin, tmp_path) -> None:
    """The server has no system, so the update ends after it has switched it on."""
    project = Project(tmp_path / "stack", pulumi_bin, "metalswarm").create((CHECKOUT / "__main__.py").read_text())
    project.environment |= {
        "METALSWARM_BMC_DEFAULT": workstation.secrets["bmc-default"],
        "METALSWARM_SSH_DEFAULT": workstation.secrets["ssh-default"],
        "METALSWARM_SSH_JUMP": network.key,
    }
    (project.folder / "inventory.yaml").write_text(yaml.safe_dump(workstation.inventory))
    project.config({"fleet": workstation.fleet | {"deadlines": {"boot": 1, "ssh": 1}}})
    assert "chassis power is on" in project.up().expect(ok=False).output
    assert ipmi.executed == ["power 1"]
    project.refresh().expect()
    project.destroy().expect()
    wait_for("nothing runs on the jump host", lambda: not programs_on(network))
