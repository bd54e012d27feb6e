"""The calls of `closed_ports.sh` on one host."""

from collections.abc import Collection

from metalswarm.context import Context
from metalswarm.docker.package import ensure_modules
from metalswarm.features.closed_ports.files import PROGRAM, SCRIPT, Installed, program_of
from metalswarm.features.closed_ports.spec import ClosedPorts
from metalswarm.host.installation import install_missing, install_program, remove_program
from metalswarm.host.package_managers import packages_of
from metalswarm.ssh.server_end import client_address
from metalswarm.ssh.session import Ssh

# Docker may not answer several requests, and a name server another.
_SECONDS = 180


def observe(ssh: Ssh) -> Installed:
    return SCRIPT.ask(ssh, Installed, "observe")


def source_addresses(ssh: Ssh, interface: str, members: Collection[str]) -> list[str]:
    """Return the addresses from which a host connects to the members, except on `swarm.interface`."""
    return SCRIPT.run(ssh, "sources", ssh.access.address, interface, stdin=_lines(members)).split()


def install_programs(ctx: Context, ssh: Ssh, found: Installed) -> None:
    if found.is_rhel:
        ensure_modules(ssh, packages_of(ssh), ctx.run.deadline(ctx.fleet.deadlines.packages))
    if found.missing:
        install_missing(ctx, ssh, [found.missing])


def install(ctx: Context, ssh: Ssh, spec: ClosedPorts, entries: Collection[str]) -> None:
    """Close the ports. The workstation that does so still reaches the APIs."""
    install_program(ctx, ssh, program_of(spec))
    SCRIPT.run(
        ssh,
        *("install", ctx.fleet.owner, _workstation(ssh), spec.interface),
        what="the cluster's ports could not be closed with iptables",
        next_step="check that the host's kernel has the table `mangle` and the match `conntrack`; after an upgrade of "
        "the kernel, reboot the host. To leave the ports open, set `closed_ports: {enabled: false}` in the stack file",
        stdin=_lines(entries),
        timeout=_SECONDS,
    )


def send_list(ssh: Ssh, owner: str, entries: Collection[str]) -> None:
    """Replace the list of a host that has this stack's closed ports."""
    SCRIPT.run(ssh, "list", owner, stdin=_lines(entries), timeout=_SECONDS)


def admit_workstation(ssh: Ssh, owner: str) -> None:
    """Open the APIs of a host to the address from which this connection comes."""
    SCRIPT.run(ssh, "admit", owner, _workstation(ssh))


def remove(ctx: Context, ssh: Ssh) -> None:
    remove_program(ctx, ssh, PROGRAM)


def _workstation(ssh: Ssh) -> str:
    return client_address(ssh).partition("%")[0]


def _lines(entries: Collection[str]) -> str:
    return "".join(f"{entry}\n" for entry in sorted(entries))
