"""Addresses of a swarm node. Its engine keeps them from the join until it leaves, whatever happens to the host."""

import ipaddress
import json
from collections.abc import Mapping
from dataclasses import dataclass

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.docker.config import swarm_state
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.spec import NodeSpec
from metalswarm.wait import LOOK_SECONDS

# Prints the host's addresses with their interfaces, an empty line, and the state that the engine stored when it joined.
_LOOK = """
ip -o addr show scope global | while read -r _ name _ address _; do echo "$name ${address%%/*}"; done
echo
cat "$1" 2>/dev/null || :
"""


@dataclass(frozen=True)
class NodeAddresses:
    """Addresses that a node joined with, and those that its host has now.

    :ivar advertised: the other nodes use it.
    :ivar data_path: for overlay traffic; empty for the advertised one.
    :ivar present: address -> network interface.
    """

    advertised: str
    data_path: str
    present: Mapping[str, str]


def advertise_address(ctx: Context, spec: NodeSpec) -> str:
    """Return the address or interface for a join. Docker refuses an interface with a floating or an IPv6 address."""
    host = ctx.fleet.hosts.get(spec.host)
    has_several = host and ("floating" in host.features or (host.network and host.network.has_ipv6))
    if not (spec.swarm.interface and has_several):
        return spec.advertise
    ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))
    own = ssh.run(["ip", "-o", "-4", "address", "show", "dev", spec.swarm.interface, "scope", "global"]).stdout
    return own.split()[3].partition("/")[0] if len(own.splitlines()) == 1 else spec.advertise


def observe_move(ssh: Ssh, api: DockerApi, spec: NodeSpec) -> str:
    """Return how the node's addresses differ from the settings, or an empty string. See :func:`find_move`.

    :raises EngineSilent: the engine does not answer.
    """
    info = api.info()
    advertised = str((info.get("Swarm") or {}).get("NodeAddr") or "")
    if LocalState(swarm_state(info)) is not LocalState.ACTIVE or not advertised:
        return ""
    text = ssh.script(_LOOK, f"{info['DockerRootDir']}/swarm/docker-state.json").stdout
    shown, _, stored = text.partition("\n\n") if not text.startswith("\n") else ("", "", text)
    present = {address: name for name, address in (line.split() for line in shown.splitlines())}
    return find_move(NodeAddresses(advertised, _data_path(stored), present), spec)


def read_move(ctx: Context, spec: NodeSpec) -> str:
    """Connect to the host and call :func:`observe_move`.

    :raises HostError: no SSH connection to the host.
    """
    ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(LOOK_SECONDS))
    with DockerApi(ssh, timeout=LOOK_SECONDS) as api:
        return observe_move(ssh, api, spec)


def _data_path(stored: str) -> str:
    """Return the data path address. A file that a power cut has emptied names none."""
    try:
        return str(json.loads(stored).get("DataPathAddr") or "")
    except ValueError, AttributeError:
        return ""


def find_move(seen: NodeAddresses, spec: NodeSpec) -> str:
    """Return how the node's addresses differ from the settings, or an empty string.

    A kept engine may advertise any address of its host. So may a host whose address in the inventory is a name.
    A difference makes the node leave its swarm, so addresses that cannot be read are no difference.
    """
    if not (seen.present and _is_address(seen.advertised)):
        return ""
    wanted = spec.swarm.interface or spec.access.address
    if spec.swarm.interface and not spec.keep:
        allowed = {address for address, name in seen.present.items() if name == wanted}
    elif spec.keep or not _is_address(wanted):
        allowed = {*seen.present, wanted}
    else:
        allowed = {str(ipaddress.ip_address(wanted))}
    if seen.advertised not in allowed:
        return f"advertises {seen.advertised}, wanted {wanted}"
    if _is_address(seen.data_path) and seen.data_path not in {*seen.present, seen.advertised}:
        return f"expects overlay traffic at {seen.data_path}, which the host no longer has"
    return ""


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True
