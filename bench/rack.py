"""Simulated BMCs for benchmarks: healthy ones in `ipmi_sim`, and dead ones."""

import resource
import secrets
import socket
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

PORT, USER = 6230, "admin"
_PING = bytes.fromhex("0600ff06000011be80000000")


@dataclass(frozen=True)
class Target:
    """Address of a simulated BMC.

    :ivar kind: `good`; or dead: `silent`, `closed`, or `frozen`, which takes a login and then answers nothing.
    """

    name: str
    address: str
    kind: str = "good"


def targets(count: int, *, first: int = 150) -> list[Target]:
    """Choose addresses for BMCs, fifty in a subnet.

    :param first: third number of the first subnet's address.
    """
    return [Target(f"b{number:03d}", f"127.0.{first + number // 50}.{number % 50 + 1}") for number in range(count)]


# Module of ipmi_sim: chassis power in memory (IPMI 2.0, sections 28.2 and 28.3). By default ipmi_sim starts a program
# for each request, and the benchmark would measure that. Each control appends a byte to ARG/<number of the MC>.
_POWER = """\
#include <stdio.h>
#include <string.h>
#include <OpenIPMI/mcserv.h>
#include <OpenIPMI/serv.h>

static char folder[4000];
static unsigned char power[256];
static sys_data_t *simulator;

static void status(lmc_data_t *mc, msg_t *msg, unsigned char *reply, unsigned int *length, void *user)
{
    memset(reply, 0, 4);
    reply[1] = power[simulator->mc_get_ipmb(mc)];
    *length = 4;
}

static void control(lmc_data_t *mc, msg_t *msg, unsigned char *reply, unsigned int *length, void *user)
{
    char path[sizeof folder + 8];
    unsigned char number = simulator->mc_get_ipmb(mc);
    FILE *file;

    *length = 1;
    snprintf(path, sizeof path, "%s/%02x", folder, number);
    file = fopen(path, "ab");
    reply[0] = msg->len >= 1 && file && fputc(msg->data[0], file) != EOF && !fclose(file) ? 0x00 : 0xff;
    power[number] = msg->data[0] >= 1 && msg->data[0] <= 3;
}

int ipmi_sim_module_print_version(sys_data_t *sys, char *options) { return 0; }

int ipmi_sim_module_init(sys_data_t *sys, const char *options)
{
    simulator = sys;
    snprintf(folder, sizeof folder, "%s", options);
    return ipmi_emu_register_cmd_handler(0x00, 0x01, status, NULL)
        || ipmi_emu_register_cmd_handler(0x00, 0x02, control, NULL);
}
"""
_IN_A_PROCESS = 100


@dataclass
class Rack:
    """Running BMCs, all off at first: `ipmi_sim` with a hundred in each process, and dead ones in this process.

    :ivar password: password of the only user, made for this run.
    """

    folder: Path
    targets: Sequence[Target]
    password: str = field(default_factory=lambda: secrets.token_hex(8))
    _running: ExitStack = field(default_factory=ExitStack)

    def __enter__(self) -> Rack:
        self.folder.mkdir(parents=True)
        module = self.folder / "power.so"
        subprocess.run(
            ["gcc", "-shared", "-fPIC", "-O2", "-o", module, "-x", "c", "-"], input=_POWER, text=True, check=True
        )
        good = self._good()
        try:
            for start in range(0, len(good), _IN_A_PROCESS):
                folder = self.folder / f"sim{start // _IN_A_PROCESS}"
                self._start_simulator(folder, good[start : start + _IN_A_PROCESS], module)
            self._start_dead()
            for target in good:
                _wait_for_ping(target)
        except BaseException:
            self._running.close()
            raise
        return self

    def __exit__(self, *exc: object) -> None:
        self._running.close()

    def _good(self) -> list[Target]:
        return [target for target in self.targets if target.kind == "good"]

    def controls(self) -> dict[str, bytes]:
        """Read the chassis controls that each healthy BMC has carried out."""
        found = {}
        for number, target in enumerate(self._good()):
            log = self.folder / f"sim{number // _IN_A_PROCESS}" / f"{_mc(number % _IN_A_PROCESS):02x}"
            found[target.name] = log.read_bytes() if log.exists() else b""
        return found

    def _start_simulator(self, folder: Path, members: Sequence[Target], module: Path) -> None:
        (folder / "state").mkdir(parents=True)
        emulation = ["mc_setbmc 0x20"]
        lan = [f'name "{folder.name}"', f'loadlib "{module}" "{folder}"']
        for number, target in enumerate(members):
            mc = f"{_mc(number):#04x}"
            guid = socket.inet_aton(target.address).hex()
            emulation += [f"mc_add {mc} {number} no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02", f"mc_enable {mc}"]
            lan += [
                f"set_working_mc {mc}",
                "  startlan 1",
                f"    addr {target.address} {PORT}",
                f"    priv_limit admin\n    guid a1234567a1234567a1234567{guid}",
                "  endlan",
                f'  user 2 true "{USER}" "{self.password}" admin 10',
            ]
        (folder / "sim.emu").write_text("\n".join(emulation) + "\n")
        configuration = folder / "lan.conf"
        configuration.touch(mode=0o600)
        configuration.write_text("\n".join(lan) + "\n")
        command = ["ipmi_sim", "-n", "-p", "-c", configuration, "-f", folder / "sim.emu", "-s", folder / "state"]
        with (folder / "log").open("ab") as log:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=_allow_many_files
            )
        self._running.callback(process.wait)
        self._running.callback(process.terminate)

    def _start_dead(self) -> None:
        # Imported here: the client's process, whose start is measured, has no use for a BMC.
        from lab.bmc.responder import Responder, UdpServer
        from lab.bmc.session import Behaviour

        server = UdpServer()
        self._running.callback(server.close)
        for target in self.targets:
            if target.kind == "silent":
                hole = self._running.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
                hole.bind((target.address, PORT))
            elif target.kind == "frozen":
                mute = Behaviour(silent={0xC0})
                Responder(USER, self.password, mute, address=target.address, port=PORT, server=server)


def _mc(number: int) -> int:
    return 0x20 + 2 * number


def _allow_many_files() -> None:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def _wait_for_ping(target: Target) -> None:
    end = time.monotonic() + 60
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.settimeout(0.05)
        probe.connect((target.address, PORT))
        while time.monotonic() < end:
            try:
                probe.send(_PING)
                probe.recv(64)
                return
            except OSError:
                continue
    raise RuntimeError(f"the simulated BMC at {target.address} did not start")
