"""The network through which a RAM system on a virtual CD reaches the boot service."""

from ipaddress import ip_address, ip_interface, ip_network

from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.host.connection import connect
from metalswarm.machine.spec import MachineSpec
from metalswarm.netboot.boot_host import service_address
from metalswarm.netboot.server.task_archive import RamLink
from metalswarm.netboot.task import PORT
from metalswarm.settings.sections.installation import BootSpec
from metalswarm.settings.sections.layout import Bond, NetworkSpec
from metalswarm.wait import LOOK_SECONDS

_CONNECT = ("timeout", "10", "bash", "-c", ': <"/dev/tcp/$0/$1"')
_NOT_CONNECTED = (1, 124)


def plan_link(boot: BootSpec, spec: MachineSpec, network: NetworkSpec | None, service: str) -> RamLink:
    """Return the link that has the inventory's address in the installed system. No I/O.

    :param service: IP address of the boot service.
    :raises HostError: the link has no route to it.
    """
    network = network or NetworkSpec(0, f"{spec.access.own_address}/{ip_network(boot.subnet).prefixlen}", boot.gateway)
    routes = [route for route in network.static_routes if ip_address(service) in ip_network(route.to)]
    gateway = max(routes, key=lambda route: ip_network(route.to).prefixlen).via if routes else network.gateway
    if not gateway and ip_address(service) not in ip_interface(network.address).network:
        raise HostError(
            f"its installer at {network.address} would have no route to the boot service at {service}",
            fault=HostFault.NOT_READY,
            host=spec.host,
            next_step=f"set `boot.gateway` in the stack file to the router of {boot.subnet}",
        )
    lacp = network.bond is Bond.LACP
    # A switch may require all links of its group.
    members = spec.macs if lacp and network.nics and network.nics.count.exactly == len(spec.macs) else ()
    return RamLink(spec.macs, network.address, gateway, network.vlan, lacp, members)


def check_route(ctx: Context, boot: BootSpec, spec: MachineSpec) -> None:
    """Refuse a host that would not reach the boot service. Its running system tries it, to find a firewall.

    :raises HostError: it has no route, or gets no connection.
    """
    service, wanted = service_address(ctx, boot), ctx.fleet.hosts.get(spec.host)
    plan_link(boot, spec, wanted.network if wanted else None, service)
    try:
        ssh = connect(ctx, spec.host)
        tried = ssh.run([*_CONNECT, service, str(PORT)], timeout=2 * LOOK_SECONDS, check=False)
    except HostError:
        return  # A broken system is a reason for a reinstallation.
    if tried.rc in _NOT_CONNECTED:
        raise HostError(
            f"it does not reach the boot service at {service} port {PORT}/tcp",
            fault=HostFault.NOT_READY,
            host=spec.host,
            seen=tried.stderr.strip().partition("\n")[0] or "no answer",
            next_step=f"allow this connection in the firewalls of the network and of {boot.place}, then run again. If "
            "only its present system lacks the route, switch the host off before",
        )
