"""Switch with LACP and VLANs for redundant machines: Open vSwitch's userspace datapath, which needs no kernel module.

Untagged frames reach the lab's bridge. Each machine has one LACP group, which falls back to single links while the
machine does not speak LACP, and carries all VLANs with an MTU of 9000.
"""

from pathlib import Path

from lab.machine.traits import Trait, has_trait
from lab.network import BRIDGE
from lab.process import Daemon, output
from lab.spec import HostSpec, LabSpec
from metalswarm.wait import Run

_SCHEMA = "/usr/share/openvswitch/vswitch.ovsschema"
_UNTAGGED = "untagged"

# QEMU calls it with the name of a tap interface. The group is made anew when the last card is there.
_PLUG = """\
#!/bin/sh
set -eu
port={host}-${{1##*-}}
ip -netns {switch} link delete "$port" 2>/dev/null || true
ip link set "$1" netns {switch} name "$port"
ip netns exec {switch} sysctl -qw "net.ipv6.conf.$port.disable_ipv6=1"
ip -netns {switch} link set "$port" mtu 9000 arp off
[ -e "{folder}/cable-${{1##*-}}.pulled" ] || ip -netns {switch} link set "$port" up
[ "$port" = {host}-2 ] || exit 0
{control} --if-exists del-port {host}
{control} add-bond lacp {host} {host}-1 {host}-2 lacp=active bond_mode=balance-tcp vlan_mode=native-untagged tag=1 \\
    other_config:lacp-fallback-ab={fallback} other_config:lacp-time=fast other_config:bond-primary={host}-1
"""


def _folder(spec: LabSpec) -> Path:
    # The path of a socket has at most 108 bytes.
    return Path("/run", spec.switch)


def _control(spec: LabSpec) -> list[str]:
    return ["ovs-vsctl", "--retry", "--timeout=60", f"--db=unix:{_folder(spec)}/db.sock"]


def _daemons(spec: LabSpec) -> list[Daemon]:
    folder = spec.directory / "switch"
    return [Daemon(name, folder / f"{name}.pid", folder / f"{name}.log") for name in ("ovsdb-server", "ovs-vswitchd")]


def ensure_switch(spec: LabSpec, run: Run) -> bool:
    """Start the switch unless it runs; True when it was started. Needs the lab's network."""
    database, switch = _daemons(spec)
    if not spec.redundant or (database.process() and switch.process()):
        return False
    remove_switch(spec, run)
    folder = _folder(spec)
    folder.mkdir()
    inside = ["ip", "netns", "exec", spec.switch, "env", f"OVS_RUNDIR={folder}"]
    output(["ovsdb-tool", "create", f"{folder}/conf.db", _SCHEMA])
    database.start([*inside, "ovsdb-server", f"{folder}/conf.db", f"--remote=punix:{folder}/db.sock"], run)
    output([*_control(spec), "--no-wait", "init"])
    switch.start([*inside, "ovs-vswitchd", f"unix:{folder}/db.sock"], run)
    bridge = "add-br lacp -- set bridge lacp datapath_type=netdev"
    port = f"add-port lacp {_UNTAGGED} tag=1 -- set interface {_UNTAGGED} type=internal mtu_request=9000"
    output([*_control(spec), *f"{bridge} -- {port}".split()])
    output(["ip", "-netns", spec.switch, "link", "set", _UNTAGGED, "master", BRIDGE, "up"])
    return True


def remove_switch(spec: LabSpec, run: Run) -> None:
    for daemon in reversed(_daemons(spec)):
        daemon.stop(run)
    if _folder(spec).exists():
        output(["rm", "-r", str(_folder(spec))])


def port_of(host: HostSpec, card: int) -> str:
    """Return the name of the switch port of a network card, counted from 1."""
    return f"{host.name}-{card}"


def plug_script(spec: LabSpec, host: HostSpec) -> str:
    """Return the script that connects a machine's cards to the switch."""
    control = " ".join(_control(spec))
    fallback = "false" if has_trait(host, Trait.NO_LACP_FALLBACK) else "true"
    return _PLUG.format(
        host=host.name, switch=spec.switch, control=control, folder=host.machine_directory, fallback=fallback
    )
