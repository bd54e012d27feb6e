"""Speed of a host in what tuning profiles change: processor, network, and logs of containers."""

from collections.abc import Mapping, Sequence

from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.host.connection import connect
from metalswarm.ssh.session import Ssh

MEASURES: Mapping[str, str] = {"CPU": "MB/s", "network": "Mb/s", "container log": "lines/s"}
"""Measures with their units."""

_SECONDS = 120.0
_PORT = "5201"
_SERVER = "metalswarm-measure"

# Hashes 20 x 8 MB with pauses: a slow governor raises the clock only after a while.
_CPU = """
total=0
for burst in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
  sleep 0.05
  begin=$(date +%s%N)
  head -c 8000000 /dev/zero | sha256sum >/dev/null
  total=$((total + $(date +%s%N) - begin))
done
echo $((160000000 * 1000 / total))
"""

# Receives what one client sends. systemd ends it in any case.
_RECEIVE = f"""
systemctl stop {_SERVER} 2>/dev/null || true
exec systemd-run --quiet --collect --unit={_SERVER} --property=RuntimeMaxSec={_SECONDS:.0f} \
  systemd-socket-activate --accept --inetd --listen="$1" sh -c 'exec cat >/dev/null'
"""

# Sends 1 GB over one connection.
_SEND = """
exec bash -euc '
for attempt in 1 2 3 4 5 6 7 8 9 10; do
  if exec 3>/dev/tcp/$0/$1; then break; fi
  sleep 0.2
done 2>/dev/null
begin=$(date +%s%N)
head -c 1000000000 /dev/zero >&3
echo $((8000 * 1000000000 / ($(date +%s%N) - begin)))
' "$1" "$2"
"""

# Writes 50000 lines from a container that holds nothing but the host's own shell.
_LOG = r"""
image=metalswarm-measure
trap 'docker rm --force "$image" >/dev/null 2>&1 || true; docker image rm "$image" >/dev/null 2>&1 || true' EXIT
tar --create --dereference /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*') 2>/dev/null | docker import - "$image" >/dev/null
begin=$(date +%s%N)
docker run --name "$image" --network none --detach "$image" /bin/sh -c '
i=0
while [ $i -lt 50000 ]; do echo "line $i of a log, about as long as the lines of most services"; i=$((i + 1)); done
' >/dev/null
docker wait "$image" >/dev/null
echo $((50000 * 1000000000 / ($(date +%s%N) - begin)))
"""


def measure_hosts(ctx: Context, hosts: Sequence[str]) -> dict[str, dict[str, int]]:
    """Measure hosts one after the other. Each sends to the next one; a single host has no network speed.

    :returns: speeds by host and measure. A host without Docker has no log speed.
    :raises HostError: a host does not answer, or lacks a program.
    """
    found: dict[str, dict[str, int]] = {}
    for at, host in enumerate(hosts):
        ctx.run.progress(f"{host}: measuring")
        ssh = connect(ctx, host, ctx.fleet.deadlines.ssh)
        speeds = {"CPU": _number(ssh, _CPU)}
        peer = hosts[(at + 1) % len(hosts)]
        if peer != host:
            speeds["network"] = _send(ssh, connect(ctx, peer, ctx.fleet.deadlines.ssh), _address(ctx, peer, host))
        if ctx.fleet.hosts[host].purpose.has_docker:
            speeds["container log"] = _number(ssh, _LOG)
        found[host] = speeds
    return found


def _address(ctx: Context, receiver: str, sender: str) -> str:
    hosts = ctx.fleet.hosts
    access = hosts[receiver].access
    return access.address if hosts[receiver].cluster == hosts[sender].cluster else access.own_address


def _send(sender: Ssh, receiver: Ssh, address: str) -> int:
    receiver.script(_RECEIVE, f"[{address}]:{_PORT}" if ":" in address else f"{address}:{_PORT}")
    try:
        return _number(sender, _SEND, address, _PORT)
    finally:
        receiver.run(["systemctl", "stop", _SERVER], check=False)


def _number(ssh: Ssh, script: str, *args: str) -> int:
    output = ssh.script(script, *args, timeout=_SECONDS).stdout.strip()
    if not output.isdigit():
        raise HostError("a measurement printed no number", fault=HostFault.COMMAND, host=ssh.access.host, seen=output)
    return int(output)
