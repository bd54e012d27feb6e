"""Start of the RAM system from the BMC's virtual CD, for `boot.method: media`.

One operation inserts the CD, switches the power and ejects the CD, so an update that stops between two resources
leaves nothing in the BMC.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from ipaddress import ip_address, ip_interface, ip_network

from metalswarm.bmc.errors import OTHER_METHOD, advice, failure
from metalswarm.bmc.interface import Bmc, BootTarget, HasVirtualMedia, Power
from metalswarm.context import Context
from metalswarm.errors import BmcError, BmcFault, HostError, HostFault, MetalError
from metalswarm.host.connection import connect
from metalswarm.machine.boot_device import booted_by_uefi, request_boot
from metalswarm.machine.console_log import showing_console
from metalswarm.machine.identity import refuse_other_machine
from metalswarm.machine.reports import await_report
from metalswarm.machine.spec import MachineSpec
from metalswarm.netboot.armed import Report, has_task_of, make_medium, read_task, revoke_medium
from metalswarm.netboot.boot_host import keep_serving, service_address
from metalswarm.netboot.server.task_archive import RamLink, task_archive
from metalswarm.netboot.task import MEDIUM_PREFIX, PORT, TEST_MEDIUM, Event
from metalswarm.settings.sections.installation import BootMethod, BootSpec
from metalswarm.settings.sections.layout import Bond, NetworkSpec
from metalswarm.settings.spec import LastingBoot
from metalswarm.stored.host_records import HostRecords
from metalswarm.wait import LOOK_SECONDS

_CONNECT = ("timeout", "10", "bash", "-c", ': <"/dev/tcp/$0/$1"')
_NOT_CONNECTED = (1, 124)


def medium_service(ctx: Context, spec: MachineSpec) -> BootSpec | None:
    """Return the host's boot service if that installs it from a virtual CD."""
    boot = ctx.fleet.boot_service(spec.access) if spec.install and spec.bmc else None
    return boot if boot and boot.method is BootMethod.MEDIA else None


def check_medium(ctx: Context, spec: MachineSpec) -> str:
    """Refuse a host that cannot boot a virtual CD, as far as reading shows it. Return the GUID of its BMC's machine.

    :raises BmcError: the BMC lacks Redfish, a drive, its license or the boot target.
    :raises HostError: the server boots by legacy BIOS, or has no known MAC.
    """
    if not spec.macs:
        raise HostError(
            "its network card is unknown, which the virtual CD needs",
            fault=HostFault.NOT_READY,
            host=spec.host,
            next_step=f"add its MAC to `hosts.{spec.host}.macs` in the inventory, and run `pulumi up` while "
            "the host is in a pool",
        )
    with _session(ctx, spec, ctx.fleet.deadlines.power) as bmc:
        redfish = _with_media(ctx, spec, bmc)
        redfish.virtual_media().check()
        cd_boot = redfish.cd_boot()
        cd_boot.check()
        uefi = spec.efi
        # Some BMCs show the mode Legacy whenever no override is set.
        if uefi is None and bmc.power() is Power.ON:
            uefi = booted_by_uefi(ctx, spec)
        if uefi is False or (uefi is None and cd_boot.is_legacy()):
            raise HostError(
                "its boot mode is legacy BIOS, and the virtual CD needs UEFI",
                fault=HostFault.NOT_READY,
                host=spec.host,
                next_step=f"enable UEFI in its firmware, and set `hosts.{spec.host}.boot_mode: uefi` in the stack "
                f"file. {OTHER_METHOD}",
            )
        return bmc.guid()


def try_medium(ctx: Context, boot: BootSpec, spec: MachineSpec) -> None:
    """Insert and eject a CD that cannot boot. Only that shows some missing licenses, and the way to the boot host.

    :raises BmcError, HostError: the host could not be installed.
    """
    check_medium(ctx, spec)
    check_route(ctx, boot, spec)
    url = _url_of(boot, service_address(ctx, boot), TEST_MEDIUM)
    ctx.run.progress(f"{spec.host}: testing its BMC with an empty virtual CD")
    try:
        with _own_session(ctx, spec, ctx.fleet.deadlines.power) as bmc:
            _with_media(ctx, spec, bmc).virtual_media().insert(url)
    except BaseException:
        _clean_up(ctx, spec, _eject)
        raise
    _eject(_uncancelled(ctx), spec)


def plan_link(boot: BootSpec, spec: MachineSpec, network: NetworkSpec | None, service: str) -> RamLink:
    """Return the RAM system's link, which has the inventory's address in the installed system. No I/O.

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


@contextmanager
def booting_from_medium(ctx: Context, boot: BootSpec, spec: MachineSpec) -> Iterator[None]:
    """Insert the CD of the armed task for the block, which switches the power. Then wait until the RAM system runs.

    The CD and its boot override are removed in any case.
    """
    try:
        url = _build(ctx, boot, spec)
        ctx.run.progress(f"{spec.host}: inserting the virtual CD")
        with _own_session(ctx, spec, ctx.fleet.deadlines.power) as bmc:
            redfish = _with_media(ctx, spec, bmc)
            redfish.virtual_media().insert(url)
            redfish.cd_boot().request()
        yield
        with showing_console(ctx, spec.bmc):
            what = "has booted from the virtual CD"
            await_report(ctx, boot, spec.host, what, _has_booted, bmc=spec.bmc, macs=spec.macs, access=spec.access)
    except BaseException as error:
        if not remove_medium(ctx, boot, spec) and isinstance(error, MetalError):
            error.next_step += f". {removal_advice(spec)}"
        raise
    remove_medium(ctx, boot, spec)


def remove_medium(ctx: Context, boot: BootSpec | None, spec: MachineSpec) -> bool:
    """Revoke and eject the CD, and remove its override, also after Ctrl-C. Warn and return False if that fails.

    :param boot: None if the configuration no longer has the service.
    """
    if boot:
        try:
            revoke_medium(_uncancelled(ctx), boot, spec.host)
        except HostError as error:
            ctx.run.progress(f"{spec.host}: its virtual CD stays on {boot.place}: {error.brief}")
    is_ejected = _clean_up(ctx, spec, _eject)
    return _clean_up(ctx, spec, _restore_boot) and is_ejected


def remove_left_medium(ctx: Context, spec: MachineSpec, records: HostRecords) -> None:
    """Remove the CD of an unfinished installation, also if `boot.method` has changed since its run was killed."""
    if spec.bmc and _may_have_medium(ctx, spec, records):
        remove_medium(ctx, ctx.fleet.boot_service(spec.access), replace(spec, boot_device=LastingBoot.DEFAULT))


def _may_have_medium(ctx: Context, spec: MachineSpec, records: HostRecords) -> bool:
    record, boot = records.read(spec.host), medium_service(ctx, spec)
    if record and record.medium:
        return True
    try:
        # Another workstation may have begun it.
        return boot is not None and has_task_of(ctx, boot, spec.host, spec.incarnation)
    except HostError:
        return True


def removal_advice(spec: MachineSpec) -> str:
    """Return the next step after :func:`remove_medium` has failed."""
    assert spec.bmc is not None
    return advice("A virtual CD or its boot override may be left: remove both on the BMC's web page {page}", spec.bmc)


def _has_booted(reports: tuple[Report, ...]) -> bool | None:
    return any(report.event in (Event.STARTED, Event.FAILED) for report in reports) or None


def _build(ctx: Context, boot: BootSpec, spec: MachineSpec) -> str:
    """Let the boot host build the CD, and return its secret URL."""
    keep_serving(ctx, boot)
    task = read_task(ctx, boot, spec.host)
    if task is None:
        raise HostError(
            f"{boot.place} no longer has its installation",
            fault=HostFault.NOT_READY,
            host=spec.host,
            next_step="run the same command again, which prepares it anew",
        )
    address = service_address(ctx, boot)
    archive = task_archive(_service_url(address), task.secret, plan_link(boot, spec, task.network, address))
    return _url_of(boot, address, make_medium(ctx, boot, spec.host, archive))


def _service_url(address: str) -> str:
    return f"http://{address}:{PORT}"


def _url_of(boot: BootSpec, address: str, name: str) -> str:
    return f"{boot.media_url or _service_url(address)}/media/{name}"


def _eject(ctx: Context, spec: MachineSpec) -> None:
    with _own_session(ctx, spec, ctx.fleet.deadlines.power) as bmc:
        _with_media(ctx, spec, bmc).virtual_media().eject(MEDIUM_PREFIX)


def _restore_boot(ctx: Context, spec: MachineSpec) -> None:
    with _own_session(ctx, spec, ctx.fleet.deadlines.bmc) as bmc:
        _with_media(ctx, spec, bmc).cd_boot().withdraw()
        if spec.boot_device is not LastingBoot.DEFAULT:
            request_boot(ctx, bmc, spec, BootTarget(spec.boot_device.value), once=False)


def _clean_up(ctx: Context, spec: MachineSpec, step: Callable[[Context, MachineSpec], None]) -> bool:
    """Run a step also after Ctrl-C. Its failure is only a warning, so that it hides no other error."""
    try:
        step(_uncancelled(ctx), spec)
    except (BmcError, HostError) as error:
        cure = f". {removal_advice(spec)}" if isinstance(error, BmcError) else ""
        ctx.run.progress(f"{spec.host}: {error.brief}{cure}")
        return False
    return True


def _uncancelled(ctx: Context) -> Context:
    return ctx.with_run(replace(ctx.run, cancel=threading.Event()))


def _session(ctx: Context, spec: MachineSpec, seconds: float) -> AbstractContextManager[Bmc]:
    assert spec.bmc is not None
    return ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(seconds))


@contextmanager
def _own_session(ctx: Context, spec: MachineSpec, seconds: float) -> Iterator[Bmc]:
    """Open the BMC for changes, unless it belongs to another machine."""
    assert spec.bmc is not None
    with _session(ctx, spec, seconds) as bmc:
        refuse_other_machine(ctx, spec.bmc, bmc)
        yield bmc


def _with_media(ctx: Context, spec: MachineSpec, bmc: Bmc) -> HasVirtualMedia:
    """Return the BMC, unless this run reaches it over IPMI."""
    assert spec.bmc is not None
    if isinstance(bmc, HasVirtualMedia):
        return bmc
    unlicensed = ctx.bmcs.missing_license(spec.bmc)
    cure = (
        f"{'install the license' if unlicensed else 'enable Redfish'} on the BMC's web page {{page}}, and set "
        f"`hosts.{{host}}.bmc.protocol: redfish` in the inventory. {OTHER_METHOD}"
    )
    what = "is reached over IPMI, and a virtual CD needs Redfish"
    raise failure(spec.bmc, BmcFault.PROTOCOL, what, seen=unlicensed, next_step=advice(cure, spec.bmc))
