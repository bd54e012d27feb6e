"""The engine's packet filter rules and IP forwarding, which other programs may undo."""

from metalswarm.advice import on_host, refresh_docker, restart_docker
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.host.plan import Shortfall
from metalswarm.ssh.session import Ssh

# Earlier major versions of Docker Engine have only iptables.
_FIRST_WITH_CHOICE = 29

# Prints each chain without rules for Docker. An engine that uses iptables adds them at its start, unless its
# configuration says otherwise. Without a bridge it needs none.
_SCRIPT = """
pid=$(systemctl show --property=MainPID --value docker.service 2>/dev/null || echo 0)
[ "${pid:-0}" != 0 ] || exit 0
[ -e /sys/class/net/docker0 ] || [ -e /sys/class/net/docker_gwbridge ] || exit 0
command -v iptables >/dev/null || exit 0
! grep -Eqs '"iptables" *: *false' /etc/docker/daemon.json || exit 0
! tr '\\0' ' ' <"/proc/$pid/cmdline" | grep -q -- --iptables=false || exit 0
for chain in 'filter FORWARD' 'nat PREROUTING'; do
  rules=$(iptables --wait 10 --table "${chain% *}" --list-rules "${chain#* }") || exit 0
  case "$rules" in *'-j DOCKER'*) ;; *) echo "$chain" ;; esac
done
"""


def find_lost_rules(ssh: Ssh, *, kept: bool = False) -> Shortfall | None:
    """Check that the packet filter of a host still has the rules of its running engine.

    A reload of nftables and `iptables -F` remove them. The engine does not notice, and its published ports and
    networks stop working.

    :param kept: Metalswarm never restarts this engine.
    """
    chains = ssh.script(_SCRIPT).stdout.splitlines()
    if not (chains and _uses_iptables(ssh)):
        return None
    host = ssh.access.host
    return Shortfall(
        f"Docker's firewall rules are gone ({', '.join(chains)}), so containers may lose their network",
        restart_docker(host) if kept else refresh_docker(host),
        tolerated=True,
    )


def _uses_iptables(ssh: Ssh) -> bool:
    """Ask the engine, because no setting shows its default. Without an answer, missing rules prove nothing."""
    try:
        with DockerApi(ssh) as api:
            info = api.info()
    except PASSING_ERRORS:
        return False
    if driver := (info.get("FirewallBackend") or {}).get("Driver"):
        return driver in ("iptables", "iptables+firewalld")
    major = str(info["ServerVersion"]).partition(".")[0]
    return major.isdigit() and int(major) < _FIRST_WITH_CHOICE


# Prints a line if an engine with a bridge runs without the forwarding that it switches on at its start.
_NO_FORWARDING = """
[ "$(cat /proc/sys/net/ipv4/ip_forward)" = 0 ] || exit 0
[ -e /sys/class/net/docker0 ] || [ -e /sys/class/net/docker_gwbridge ] || exit 0
pid=$(systemctl show --property=MainPID --value docker.service 2>/dev/null || echo 0)
[ "${pid:-0}" != 0 ] || exit 0
! grep -Eqs '"ip-forward" *: *false' /etc/docker/daemon.json || exit 0
! tr '\\0' ' ' <"/proc/$pid/cmdline" | grep -q -- --ip-forward=false || exit 0
echo off
"""


def find_no_forwarding(ssh: Ssh) -> Shortfall | None:
    """Check that the host of a running engine still forwards packets. `sysctl --system` may switch that off."""
    return no_forwarding(ssh.access.host) if ssh.script(_NO_FORWARDING).stdout else None


def no_forwarding(host: str) -> Shortfall:
    """Describe a host that does not forward packets."""
    return Shortfall(
        "IP forwarding is off (net.ipv4.ip_forward = 0), so published ports do not answer",
        "run `pulumi up --refresh`, which switches it on without a restart. If a file sets it, "
        f"{on_host(host, 'grep -rs ip_forward /etc/sysctl.conf /etc/sysctl.d')} shows that file",
        tolerated=True,
    )


def restore_forwarding(ssh: Ssh) -> bool:
    """Switch forwarding on if the running engine lacks it. Return True if it was off."""
    return bool(ssh.script(f"{_NO_FORWARDING}echo 1 >/proc/sys/net/ipv4/ip_forward").stdout)
