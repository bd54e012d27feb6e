"""Host of a lab: power, cables, boot device, faults, and scripts over SSH."""

import socket
import subprocess
from collections.abc import Iterable
from dataclasses import asdict, dataclass

from lab.bmc.chassis import boot_clock, read_flags
from lab.bmc.client import BmcLogin, PowerAct, ipmitool, power, power_is_on, read_login
from lab.bmc.service import answers, bmc_daemon, ensure_bmc, redfish_daemon
from lab.faults.kinds import ArmedFault, Player, arm, armed, disarm, kind_named
from lab.faults.rules import Fault
from lab.faults.system import fault_units, unit_script
from lab.machine.bios import Bios
from lab.machine.disk import MachineDisk
from lab.machine.parts import Part, insert_part, pull_part
from lab.machine.power import is_on, pull_power
from lab.network import set_cable, set_flapping
from lab.spec import HostSpec, LabError, LabSpec
from metalswarm.wait import Pending, Run, wait_until

# Faults change host keys, so the lab does not check them.
SSH_OPTIONS = (
    "StrictHostKeyChecking=no",
    "UserKnownHostsFile=/dev/null",
    "BatchMode=yes",
    "LogLevel=ERROR",
    "ConnectTimeout=5",
    "KexAlgorithms=curve25519-sha256",  # OpenSSH's default doubles the time of a login
)
_SCRIPT_SECONDS = 60
_CONNECT_SECONDS = 20.0
_SSH_FAILED = 255


@dataclass(frozen=True)
class HostStatus:
    """State of a host.

    :ivar boot: device of the next boot; "default" when the BMC has no valid boot flags.
    :ivar firmware: decision of the firmware at the last start.
    :ivar unclaimed: number of network installs in a row that got no ownership marker.
    :ivar faults: armed faults, one text each.
    """

    name: str
    address: str
    bmc: str
    power: bool
    bmc_answers: bool
    ssh_answers: bool
    boot: str
    firmware: str
    installs: int
    unclaimed: int
    faults: tuple[str, ...] = ()

    def to_dict(self) -> dict[str, object]:
        return asdict(self)


class LabHost:
    """Host of a lab; power commands go through its BMC over IPMI."""

    def __init__(self, lab: LabSpec, spec: HostSpec, run: Run) -> None:
        self._lab = lab
        self.spec = spec
        self.name = spec.name
        self._run = run
        self._disk = MachineDisk(spec.machine_directory)
        self.bios = Bios(spec.machine_directory)

    @property
    def _login(self) -> BmcLogin:
        return read_login(self._lab.bmc_login)

    def power(self, act: PowerAct) -> None:
        """Send one chassis control command, without waiting for its effect."""
        power(self.spec, self._login, act)

    def power_is_on(self) -> bool:
        """Ask the BMC for the power state."""
        return power_is_on(self.spec, self._login)

    def set_boot(self, device: str, *, lasting: bool = False) -> None:
        """Set the boot device of the next boot over IPMI.

        :param device: pxe, disk, cdrom, bios, safe, floppy or none.
        :param lasting: set it for all boots.
        """
        options = ["options=persistent"] if lasting else []
        # By default a BMC clears the flags when no boot follows within a minute (IPMI 2.0, table 28-14).
        ipmitool(self.spec, self._login, "raw", "0x00", "0x08", "0x03", "0x08")
        ipmitool(self.spec, self._login, "chassis", "bootdev", device, *options)

    def plug(self) -> bool:
        """Start the BMC with all its protocols; True when a program was started."""
        return ensure_bmc(self._lab, self.spec, self._run)

    def unplug(self) -> bool:
        """Stop the BMC's processes; the host keeps its power."""
        ended = redfish_daemon(self.spec).stop(self._run)
        return bmc_daemon(self.spec).stop(self._run) or ended

    def kill(self) -> bool:
        """Cut the host's power without its BMC; True when the host was on."""
        set_flapping(self._lab, self.spec, self._run, seconds=None)
        return pull_power(self._lab, self.spec, self._run)

    def unplug_network(self) -> None:
        """Disconnect the host from the switch; the host keeps running, and its BMC answers."""
        if self.spec.redundant:
            self.pull(Part.CABLE_1)
            self.pull(Part.CABLE_2)
        else:
            set_cable(self._lab, self.name, plugged=False)

    def plug_network(self) -> None:
        """Connect the host to the switch again."""
        if self.spec.redundant:
            self.insert(Part.CABLE_1)
            self.insert(Part.CABLE_2)
        else:
            set_cable(self._lab, self.name, plugged=True)

    def pull(self, part: str) -> None:
        """Take a disk or a cable out of a redundant machine; see :class:`lab.machine.parts.Part`."""
        pull_part(self._lab, self.spec, Part(part), running=is_on(self.spec))

    def insert(self, part: str, *, new: bool = False) -> None:
        """Put a pulled part back, or an empty disk in its place."""
        insert_part(self._lab, self.spec, Part(part), running=is_on(self.spec), new=new)

    def ignore_network_boot(self, ignore: bool = True) -> None:
        """Boot from disk whatever the boot device is, like firmware with a wrong boot order."""
        kind = "network-boot-ignored"
        if ignore:
            self.fault(kind)
        elif kind in {fault.kind for fault in self.faults()}:
            self.clear_faults(kind)

    def fault(
        self,
        kind: str,
        *,
        count: int | None = None,
        seconds: float | None = None,
        chance: float | None = None,
        seed: int = 1,
        process: str | None = None,
    ) -> None:
        """Arm a fault of :mod:`lab.faults.kinds`; a fault of the same kind is replaced.

        The first fault of a BMC replaces ipmi_sim by the lab's own BMC program, which ends open sessions.

        :param count, seconds: numbers whose meaning depends on the kind.
        :param chance: probability of each event; the same `seed` gives the same events.
        :param process: regular expression for the command line of the process to freeze.
        :raises LabError: an unknown kind, a wrong value, or a running host that does not answer.
        """
        fault = arm(self.spec, kind, count=count, seconds=seconds, chance=chance, seed=seed, process=process)
        player = kind_named(kind).player
        if player is Player.BMC:
            self._restart_bmc()
        elif player is Player.SWITCH:
            set_flapping(self._lab, self.spec, self._run, seconds=fault.rules[0].latency)
        else:
            self._change_system([fault], wanted=True)

    def clear_faults(self, kind: str | None = None) -> tuple[str, ...]:
        """Clear one kind of fault, or all; returns the kinds that were armed.

        :raises LabError: the kind is not armed, or a running host does not answer.
        """
        gone = disarm(self.spec, kind)
        players = {kind_named(fault.kind).player for fault in gone}
        if Player.BMC in players:
            self._restart_bmc()
        if Player.SWITCH in players:
            set_flapping(self._lab, self.spec, self._run, seconds=None)
        self._change_system(gone, wanted=False)
        return tuple(fault.kind for fault in gone)

    def faults(self) -> tuple[ArmedFault, ...]:
        """List the armed faults, with those that have ended."""
        return armed(self.spec)

    def _restart_bmc(self) -> None:
        """Start the BMC program that the armed faults need, unless the BMC is unplugged."""
        if bmc_daemon(self.spec).process():
            self.plug()

    def _change_system(self, faults: Iterable[Fault], *, wanted: bool) -> None:
        """Install or remove the systemd units of faults; a host that is off gets them at its next start."""
        if not is_on(self.spec):
            return
        for unit in fault_units(faults):
            if wanted and not unit.now:
                continue
            self.wait_for_ssh()
            run_script(self._lab, self.spec, unit_script(unit, wanted=wanted))

    def reset_counter(self) -> None:
        """Set the number of unclaimed network installs to 0."""
        self._disk.reset_counter()

    def ssh_answers(self, *, timeout: float = 0.5, greeting: float = 0) -> bool:
        """Wait up to `timeout` seconds for the SSH server, and at least `greeting` seconds for its greeting."""
        # Without the lab's interface, an unbound socket would ask another machine over the default route.
        source = (str(self._lab.mirror_address), 0)
        try:
            with socket.create_connection((str(self.spec.address), 22), timeout, source) as connection:
                connection.settimeout(max(timeout, greeting))
                return connection.recv(4) == b"SSH-"
        except OSError:
            return False

    def wait_for_ssh(self, *, seconds: float = 60.0) -> None:
        """Wait for the SSH server.

        :param seconds: a host with its own kernel gets five times as long.
        :raises LabError: no greeting within `seconds`; with the state of the host.
        """
        seconds *= 5 if self._lab.own_kernel else 1
        wait_until(
            "SSH answers",
            # An emulated server greets late, and each connection that is given up makes it slower.
            lambda: True if self.ssh_answers(greeting=min(seconds, _CONNECT_SECONDS)) else Pending(self._state()),
            deadline=self._run.deadline(seconds),
            fail=lambda what, seen: LabError("SSH does not answer", seen=seen),
            interval=0.1,
            host=self.name,
        )

    def _state(self) -> str:
        status = self.status()
        return f"power is {'on' if status.power else 'off'}, last start: {status.firmware or 'none'}"

    def status(self) -> HostStatus:
        """Read the state of the host without logging in to its BMC."""
        flags = read_flags(self.spec.bmc_directory / "bootflags")
        disk = self._disk.observe()
        firmware = self.spec.machine_directory / "firmware"
        on = is_on(self.spec)
        return HostStatus(
            name=self.name,
            address=str(self.spec.address),
            bmc=f"{self.spec.bmc}:{self.spec.bmc_port}",
            power=on,
            bmc_answers=answers(self.spec, timeout=0.3),
            ssh_answers=on and self.ssh_answers(),
            boot=flags.device + (" (lasting)" if flags.persistent else "") if flags.valid(boot_clock()) else "default",
            firmware=firmware.read_text().strip() if firmware.exists() else "",
            installs=self._disk.installs(),
            unclaimed=disk.unclaimed,
            faults=tuple(str(fault) for fault in self.faults()),
        )


def run_script(lab: LabSpec, host: HostSpec, script: str) -> str:
    """Run a shell script on a host as root, and return its standard output.

    :raises LabError: the host does not answer, or the script failed.
    """

    def probe() -> subprocess.CompletedProcess[str] | Pending:
        done = _ssh(lab, host, script)
        # An SSH server that restarts refuses connections for a moment. The script has not run then.
        refused = done.returncode == _SSH_FAILED and "connect to host" in done.stderr
        return Pending(_output_end(done)) if refused else done

    done = wait_until(
        "its system takes a connection",
        probe,
        deadline=Run().deadline(_CONNECT_SECONDS),
        fail=lambda late, seen: LabError(late, host=host.name, tried=[f"ssh root@{host.address}"], seen=seen),
        interval=0.2,
        host=host.name,
    )
    if done.returncode:
        raise LabError(
            f"a script in its system failed with status {done.returncode}",
            host=host.name,
            tried=[f"ssh root@{host.address}"],
            seen=_output_end(done),
        )
    return done.stdout


def _ssh(lab: LabSpec, host: HostSpec, script: str) -> subprocess.CompletedProcess[str]:
    options = [f"-o{option}" for option in SSH_OPTIONS]
    try:
        return subprocess.run(
            ["ssh", "-F", "none", "-i", str(lab.key), *options, f"root@{host.address}", "sh", "-s"],
            input=script,
            capture_output=True,
            text=True,
            timeout=_SCRIPT_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise LabError(f"its system did not answer within {_SCRIPT_SECONDS} s", host=host.name) from None


def _output_end(done: subprocess.CompletedProcess[str]) -> str:
    return " / ".join((done.stderr or done.stdout).splitlines()[-3:])
