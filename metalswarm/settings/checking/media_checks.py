"""Checks of `boot.method: media`."""

from collections.abc import Mapping
from typing import TYPE_CHECKING

from metalswarm.settings.access import BmcProtocol
from metalswarm.settings.models.boot_model import BootModel
from metalswarm.settings.problems import Problems, spell
from metalswarm.settings.sections.installation import BootMethod
from metalswarm.settings.sections.layout import Bond
from metalswarm.settings.spec import FirmwareMode, HostFacts, OnLeave
from metalswarm.settings.values.keys import Path

if TYPE_CHECKING:
    from metalswarm.settings.models.stack_model import PoolModel
    from metalswarm.settings.reading.parse import Intent


def check_media_service(path: Path, boot: BootModel, earlier: Mapping[Path, BootModel], problems: Problems) -> None:
    """Add the problems of a boot service, also with those before it in the list."""
    if boot.method is BootMethod.MEDIA and boot.subnet is None:
        problems.add((*path, "subnet"), "is missing, and method: media needs it", "the network of the servers")
    url, at = boot.media_url, (*path, "media_url")
    if url is None:
        return
    if boot.method is not BootMethod.MEDIA:
        problems.add(at, f"has no effect with method: {boot.method}", "only with method: media")
    elif set(url) & set("?=#@"):
        problems.add(at, "has a query or a login, which some BMCs refuse", "a URL like http://10.9.1.2:8067")
    elif same := [other for other, theirs in earlier.items() if theirs.media_url == url]:
        problems.add(at, f"is the URL of {spell(same[0])}", "another port or address", value=url)


def check_media_host(where: Path, facts: HostFacts, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    """Add the problems of a host that is installed from a virtual CD."""

    def add(what: str, allowed: str) -> None:
        problems.add(where, f"is installed from a virtual CD, which {what}", allowed, value=facts.name)

    own, system = intent.hosts.get(facts.name), intent.systems.get(pool.system or "")
    if facts.bmc and facts.bmc.protocol is BmcProtocol.IPMI:
        add("needs Redfish", "`bmc.protocol: redfish` or `auto` in the inventory")
    if not facts.macs:
        add("needs `macs` in the inventory", "its cards' MACs, from `metalswarm discover` or by hand")
    if ((own and own.boot_mode) or pool.boot_mode) is FirmwareMode.LEGACY:
        add("needs UEFI", "boot_mode: uefi")
    if (key := _needed_by_switch(pool)) and OnLeave.REINSTALL in (pool.on_leave, pool.on_destroy):
        add(f"lacks `network.{key}` when the host leaves", "`keep` or `off` for `on_leave` and `on_destroy`")
    if system and system.installer:
        add(f"cannot run the installer of {pool.system}", "a `system` with a disk image")


def _needed_by_switch(pool: PoolModel) -> str:
    """Return the key of `network` without which the switch may drop a host's packets; empty for none."""
    if pool.network is None:
        return ""
    return "vlan" if pool.network.vlan else "bond" if pool.network.bond is Bond.LACP else ""
