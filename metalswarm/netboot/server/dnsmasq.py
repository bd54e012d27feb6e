"""Configuration of dnsmasq: DHCP for known machines, and the boot loader. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ipaddress import IPv4Interface, IPv4Network
from pathlib import Path
from typing import Any

from metalswarm.netboot.task import PORT
from metalswarm.settings.sections.installation import BootMethod, BootSpec, Dhcp

__all__ = ["SHIM", "configuration", "find_address", "known_hosts"]

SHIM = "shimx64.efi"
_BIOS, _UEFI = "undionly.kpxe", "snponly.efi"
_KNOWN = "metalswarm"

_COMMON = """\
port=0
interface={interface}
bind-interfaces
log-dhcp
log-facility={folder}/dnsmasq.log
pid-file={folder}/dnsmasq.pid
dhcp-leasefile={folder}/leases
enable-tftp
tftp-root={loaders}
"""

# DHCP option 175 marks iPXE, ours and that of some cards. It gets the script, other firmware a loader for its mode.
_DHCP = """\
dhcp-hostsfile={folder}/known
dhcp-ignore=tag:!{known}
dhcp-no-override
dhcp-match=set:ipxe,175
"""

# Option 176 saves 3 s, in which iPXE waits for a second boot server.
_FULL = """\
dhcp-range={first},{last},{mask},1h
dhcp-option=encap:175,176,1b
dhcp-match=set:bios,option:client-arch,0
dhcp-match=set:uefi,option:client-arch,7
dhcp-match=set:uefi,option:client-arch,9
dhcp-boot=tag:ipxe,{script}
dhcp-boot=tag:!ipxe,tag:bios,{bios}
dhcp-boot=tag:!ipxe,tag:uefi,{uefi}
dhcp-option=option:router{gateway}
dhcp-option=option:dns-server{dns}
"""

# iPXE ignores a proxy's answer without an address after the script.
_PROXY = """\
dhcp-range={network},proxy
pxe-service=tag:!ipxe,X86PC,metalswarm,{bios}
pxe-service=tag:!ipxe,X86-64_EFI,metalswarm,{uefi}
pxe-service=tag:!ipxe,BC_EFI,metalswarm,{uefi}
dhcp-boot=tag:ipxe,{script},,{address}
"""


def configuration(spec: BootSpec, address: IPv4Interface, folder: Path, loaders: Path, *, signed: bool = False) -> str:
    """Return the text of dnsmasq.conf.

    :param address: of the interface, with its network.
    :param folder: of this service.
    :param loaders: with iPXE for each firmware.
    :param signed: it also has shim and GRUB, which machines with UEFI then get.
    """
    parts = {"none": "", "proxy": _DHCP + _PROXY, "full": _DHCP + _FULL}
    network = IPv4Network(spec.subnet) if spec.subnet else address.network
    return (_COMMON + parts[spec.dhcp]).format(
        interface=spec.interface,
        folder=folder,
        loaders=loaders,
        known=_KNOWN,
        network=network.network_address,
        first=network[1],
        last=network[-2],
        mask=network.netmask,
        address=address.ip,
        script=f"http://{address.ip}:{PORT}/boot.ipxe?mac=${{net0/mac:hexhyp}}",
        bios=_BIOS,
        uefi=SHIM if signed else _UEFI,
        gateway=f",{spec.gateway}" if spec.gateway else "",
        dns="".join(f",{each}" for each in spec.dns),
    )


def find_address(links: Iterable[Mapping[str, Any]], spec: BootSpec) -> IPv4Interface | None:
    """Choose the address at which the service answers: inside its subnet, if that is given. None without one.

    :param links: what `ip -json -4 address` shows.
    """
    own = [
        IPv4Interface(f"{entry['local']}/{entry['prefixlen']}")
        for link in links
        if link.get("ifname") == spec.interface
        for entry in link.get("addr_info", ())
        if entry.get("label") != "floating"
    ]
    inside = [address for address in own if spec.serves(str(address.ip))]
    # Unless it answers DHCP, requests may come through routers.
    is_routed = spec.dhcp is Dhcp.NONE or spec.method is not BootMethod.PXE
    return next(iter(inside or (own if is_routed else ())), None)


def known_hosts(macs: tuple[str, ...], address: str) -> str:
    """Return the line that makes a machine known.

    :param macs: empty for a machine whose MACs are unknown. Then every machine gets the boot loader for a while.
    :param address: for `full`; empty if another DHCP server gives addresses.
    """
    if not macs:
        return f"*:*:*:*:*:*,set:{_KNOWN}\n"
    # One line for all cards: dnsmasq gives an address to one line only.
    return f"{','.join(macs)},set:{_KNOWN}{f',{address}' if address else ''}\n"
