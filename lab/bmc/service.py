"""Programs that are a host's BMC: ipmi_sim or the lab's own IPMI program, and one for Redfish.

Each is a process of its own, so that a fault of one BMC leaves the others alone.
`python -m lab.bmc.service DIRECTORY HOST ipmi|redfish` serves one protocol for a host of the lab in DIRECTORY.
"""

import hashlib
import shutil
import signal
import socket
import sys
import uuid
from enum import StrEnum
from pathlib import Path

from lab.bmc.chassis import CHASSIS, LabMachine
from lab.bmc.client import BmcLogin, read_login
from lab.bmc.responder import Responder
from lab.faults.kinds import Player, armed_at
from lab.faults.rules import StoredFaults
from lab.machine.bios import Bios
from lab.machine.emulator import identity_of
from lab.process import Daemon, ProcessId, made_once, output, replace_file
from lab.redfish.http import Certificate, make_certificate
from lab.redfish.resources import RedfishLabMachine, SystemSpec, documents
from lab.redfish.responder import Responder as RedfishResponder
from lab.spec import Firmware, HostSpec, LabError, LabSpec, read_lab
from metalswarm.wait import Pending, Run, wait_until

MODULES = ("chassis",)
"""Modules of ipmi_sim, each compiled from NAME.c."""
_HEADERS = Path("/usr/include/OpenIPMI")
_COMPILE = ("gcc", "-std=gnu11", "-shared", "-fPIC", "-O2", "-Wall")

_LAN = CHASSIS.with_name("lan.sh")
_SELF = "lab.bmc.service"

_EMULATION = """\
mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02 persist_sdr
sel_enable 0x20 1000 0x0a
mc_enable 0x20
"""

_PING = bytes.fromhex("0600ff06000011be80000000")
"""RMCP presence ping (ASF 2.0, section 3.2.4.2), which needs no login."""


class BmcProgram(StrEnum):
    """Program that serves IPMI for a host."""

    SIMULATOR = "ipmi_sim"
    SMALL = "small BMC"


def ensure_modules(cache: Path) -> Path:
    """Return the folder with the compiled modules of ipmi_sim."""
    sources = {name: CHASSIS.with_name(f"{name}.c") for name in MODULES}

    def make(partial: Path) -> None:
        for name, source in sources.items():
            output([*_COMPILE, "-o", str(partial / f"{name}.so"), str(source)])

    # An upgrade of the simulator changes its structures.
    used = (*sources.values(), *sorted(_HEADERS.glob("*.h")))
    key = hashlib.sha256(b"".join(file.read_bytes() for file in used)).hexdigest()[:12]
    return made_once(cache / f"bmc-modules-{key}", make)


def bmc_daemon(host: HostSpec) -> Daemon:
    return Daemon(f"BMC of {host.name}", host.bmc_directory / "bmc.pid", host.bmc_directory / "bmc.log")


def redfish_daemon(host: HostSpec) -> Daemon:
    return Daemon(f"Redfish of {host.name}", host.bmc_directory / "redfish.pid", host.bmc_directory / "redfish.log")


def ensure_bmc(lab: LabSpec, host: HostSpec, run: Run) -> bool:
    """Start a host's BMC with all its protocols; True when a program was started.

    :raises LabError: a program does not answer, most often because its address is in use.
    """
    started = _ensure_ipmi(lab, host, run)
    if host.redfish_port:
        started |= _ensure_redfish(lab, host, run)
    return started


def _ensure_ipmi(lab: LabSpec, host: HostSpec, run: Run) -> bool:
    """Start the program that the armed faults need; a change of program ends open sessions, like a BMC's restart."""
    daemon = bmc_daemon(host)
    program = BmcProgram.SMALL if armed_at(host, Player.BMC) else BmcProgram.SIMULATOR
    # A fault may tell the small BMC to answer nothing, so only its port is checked.
    works = _port_is_open if program is BmcProgram.SMALL else answers
    process = daemon.process()
    if process and program_of(process) is program and works(host, timeout=0.5):
        return False
    daemon.stop(run)
    if answers(host, timeout=0.1):
        raise LabError(
            f"something else answers at {host.bmc} port {host.bmc_port}",
            host=host.name,
            next_step="another lab with the same BMC addresses? take it down, or choose another base or port",
        )
    if program is BmcProgram.SMALL:
        daemon.start(_command(lab, host, "ipmi"), run)
    else:
        daemon.start(_simulator(lab, host), run)
    wait_until(
        "the BMC answers",
        lambda: True if works(host, timeout=0.5) else Pending(daemon.log_end() or "no answer"),
        deadline=run.deadline(daemon.timeout),
        fail=lambda what, seen: LabError(f"BMC at {host.bmc} port {host.bmc_port} does not answer", seen=seen),
        interval=0.01,
        host=host.name,
    )
    return True


def _ensure_redfish(lab: LabSpec, host: HostSpec, run: Run) -> bool:
    daemon = redfish_daemon(host)
    if daemon.process() and _redfish_listens(host):
        return False
    daemon.stop(run)
    daemon.start(_command(lab, host, "redfish"), run)
    wait_until(
        "Redfish listens",
        lambda: True if _redfish_listens(host) else Pending(daemon.log_end() or "no answer"),
        deadline=run.deadline(daemon.timeout),
        fail=lambda what, seen: LabError(f"Redfish at {host.bmc} port {host.redfish_port} does not listen", seen=seen),
        interval=0.05,
        host=host.name,
    )
    return True


def program_of(process: ProcessId) -> BmcProgram | None:
    """Name the program of a BMC's process; None when the process has ended."""
    try:
        arguments = Path(f"/proc/{process.pid}/cmdline").read_bytes().split(b"\0")
    except FileNotFoundError, ProcessLookupError:
        return None
    return BmcProgram.SMALL if _SELF.encode() in arguments else BmcProgram.SIMULATOR


def answers(host: HostSpec, *, timeout: float) -> bool:
    """Ping the BMC over IPMI and wait up to `timeout` seconds for the answer."""
    try:
        return bool(_exchange(host, _PING, timeout))
    except TimeoutError, ConnectionRefusedError:
        return False


def _port_is_open(host: HostSpec, *, timeout: float) -> bool:
    try:
        _exchange(host, b"?", min(timeout, 0.02))
    except TimeoutError:
        return True
    except ConnectionRefusedError:
        return False
    return True


def _exchange(host: HostSpec, datagram: bytes, seconds: float) -> bytes:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.settimeout(seconds)
        probe.connect((str(host.bmc), host.bmc_port))
        probe.send(datagram)
        return probe.recv(512)


def _redfish_listens(host: HostSpec) -> bool:
    try:
        socket.create_connection((str(host.bmc), host.redfish_port), timeout=0.5).close()
    except OSError:
        return False
    return True


def _simulator(lab: LabSpec, host: HostSpec) -> list[str]:
    """Write the configuration of ipmi_sim (ipmi_lan(5), ipmi_sim_cmd(5)) and return its command line."""
    folder = host.bmc_directory
    # The state of an earlier run would override the configuration.
    shutil.rmtree(folder / "state", ignore_errors=True)
    (folder / "state").mkdir(parents=True)
    (folder / "sim.emu").write_text(_EMULATION)
    login, modules = read_login(lab.bmc_login), ensure_modules(lab.cache)
    # The host's own interface has another hardware address.
    mac = "06:" + hashlib.sha256(f"bmc {host.mac}".encode()).digest()[:5].hex(":")
    loaded = "\n".join(f'loadlib "{modules}/{name}.so" "{folder}/{name}"' for name in MODULES)
    # What an emulated machine reaches its BMC through.
    inside = f"serial 15 {host.bmc} {host.bmc_port} codec VM" if host.firmware else ""
    console = f'sol "tcp:{host.bmc}:{host.serial_port}" 115200' if host.firmware else ""
    replace_file(
        folder / "lan.conf",
        f"""\
name "{host.name}"
{loaded}
set_working_mc 0x20
  startlan 1
    addr {host.bmc} {host.bmc_port}
    priv_limit admin
    guid {_guid(host)}
    lan_config_program "{_LAN} {host.bmc} {mac}"
  endlan
  {inside}
  chassis_control "{CHASSIS} {host.machine_directory}"
  user 2 true "{login.user}" "{login.password}" admin 10
  {console}
""",
        0o600,
    )
    files = ["-c", str(folder / "lan.conf"), "-f", str(folder / "sim.emu"), "-s", str(folder / "state")]
    return ["ipmi_sim", "-n", "-p", *files]


def _guid(host: HostSpec) -> str:
    """Return the GUID of the host for IPMI; 32 hexadecimal digits.

    BMCs have the UUID of their machine's firmware in the byte order of RFC 4122 or of SMBIOS. The lab has both.
    """
    if host.firmware is None:
        return hashlib.sha256(host.mac.encode()).hexdigest()[:32]
    known = uuid.UUID(identity_of(host)["uuid"])
    return (known.bytes_le if host.firmware is Firmware.UEFI else known.bytes).hex()


def certificate_of(host: HostSpec) -> Certificate:
    """Return the self-signed certificate of a host's Redfish service; a missing one is made."""
    pem = host.bmc_directory / "redfish.pem"
    return Certificate(pem) if pem.exists() else make_certificate(pem, str(host.bmc))


def ipmi_bmc(host: HostSpec, login: BmcLogin) -> Responder:
    """Start the small BMC of a host in this process, in a thread of its own."""
    return Responder(
        login.user,
        login.password,
        address=str(host.bmc),
        port=host.bmc_port,
        machine=LabMachine(*_machine_paths(host)),
        guid=bytes.fromhex(_guid(host)),
        faults=StoredFaults(host.faults, host.fault_counts[0]),
    )


def _redfish_bmc(host: HostSpec, login: BmcLogin) -> RedfishResponder:
    known = {"uuid": str(uuid.UUID(_guid(host))), "serial": f"LAB-{host.name}"}
    system = SystemSpec(host.name, **(identity_of(host) if host.firmware else known), macs=[host.mac])
    return RedfishResponder(
        login.user,
        login.password,
        tree=documents([system]),
        machines={f"/redfish/v1/Systems/{system.id}": RedfishLabMachine(*_machine_paths(host))},
        certificate=certificate_of(host),
        address=str(host.bmc),
        port=host.redfish_port,
        bios=Bios(host.machine_directory),
        faults=StoredFaults(host.faults, host.fault_counts[0]),
    )


def _machine_paths(host: HostSpec) -> tuple[Path, Path, Path]:
    """Return the machine's folder, and the files of its boot flags and power restore policy."""
    return host.machine_directory, host.bmc_directory / "bootflags", host.bmc_directory / "restore"


def _command(lab: LabSpec, host: HostSpec, protocol: str) -> list[str]:
    return [sys.executable, "-m", _SELF, str(lab.directory), host.name, protocol]


def _main(directory: str, name: str, protocol: str) -> None:
    ends = {signal.SIGTERM, signal.SIGINT}
    # Blocked before the first thread starts, so that all threads block them and `sigwait` gets them.
    signal.pthread_sigmask(signal.SIG_BLOCK, ends)
    lab = read_lab(Path(directory))
    if lab is None:
        raise LabError(f"no lab in {directory}")
    start = _redfish_bmc if protocol == "redfish" else ipmi_bmc
    bmc = start(lab.machine(name), read_login(lab.bmc_login))
    signal.sigwait(ends)
    bmc.close()


if __name__ == "__main__":
    _main(*sys.argv[1:])
