"""A delay between this machine and the hosts of a lab. The hosts stay close to each other and to their mirror."""

import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from lab.install import install_packages
from lab.network import BRIDGE
from lab.process import output, run
from lab.spec import LabError, LabSpec
from tests.waiting import wait_for

_PACKAGES = ("vde-wirefilter", "vde-switch")
_TABLE = "4343"


@contextmanager
def distance(spec: LabSpec, milliseconds: int) -> Iterator[None]:
    """Route this machine's connections to the hosts through vde's wirefilter, which needs no netem in the kernel.

    :param milliseconds: added to each round trip.
    """
    _install()
    near, far, own = f"{spec.interface}-n", f"{spec.interface}-f", str(spec.mirror_address + 1)
    with ExitStack() as undo:

        def start(*argv: str) -> None:
            # Both programs end when their input closes, and the interfaces and their route end with them.
            process = undo.enter_context(subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL))
            undo.callback(process.kill)

        # A pipe between the programs would not keep the boundaries of packets.
        hub = Path(undo.enter_context(tempfile.TemporaryDirectory()), "hub")
        start("vde_switch", "--hub", "--tap", near, "--sock", str(hub))
        wait_for("the hub runs", (hub / "ctl").exists)
        start("wirefilter", "-v", f"{hub}:tap://{far}", "-d", str(milliseconds / 2))
        wait_for("the wire has both ends", lambda: {near, far} <= {name for _, name in socket.if_nameindex()})
        for name in (near, spec.interface):
            # Otherwise both interfaces would answer for both addresses.
            output(["sysctl", "-qw", f"net.ipv4.conf.{name}.arp_ignore=1", f"net.ipv4.conf.{name}.arp_announce=2"])
        for command in (
            f"link set {far} netns {spec.switch}",
            f"-netns {spec.switch} link set {far} master {BRIDGE} up",
            # Hosts keep this address in their ARP tables from one wire to the next.
            f"link set {near} address 02:00:00:00:43:43 up",
            f"address add {own}/32 dev {near}",
            f"route add {spec.subnet} dev {near} src {own} table {_TABLE}",
        ):
            output(["ip", *command.split()])
        for rule in (f"priority 4342 from {spec.mirror_address} table main", f"priority 4343 table {_TABLE}"):
            run(["ip", "rule", "delete", *rule.split()], stderr=subprocess.DEVNULL)  # of a run that was killed
            output(["ip", "rule", "add", *rule.split()])
            undo.callback(output, ["ip", "rule", "delete", *rule.split()])
        if not milliseconds <= (seen := round_trip(spec)) < milliseconds + 10:
            raise LabError(f"the round trip to the hosts is not {milliseconds} ms", seen=f"{seen:.1f} ms")
        yield


def round_trip(spec: LabSpec) -> float:
    """Measure the milliseconds of the fastest of some TCP handshakes with the first host."""
    took = []
    for _ in range(5):
        began = time.monotonic()
        with socket.socket() as probe:
            probe.settimeout(5)
            # A closed port, because sshd holds connections without a login against their address.
            probe.connect_ex((str(spec.machines[0].address), 9))
        took.append(1000 * (time.monotonic() - began))
    return min(took)


def _install() -> None:
    if not all(map(shutil.which, ("vde_switch", "wirefilter"))):
        install_packages(_PACKAGES)
