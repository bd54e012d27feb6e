"""Answers of the boot service to machines: what iPXE or GRUB boots, and what the RAM system does. No I/O."""

from __future__ import annotations

import hashlib
import hmac
import json
import re
import shlex
from collections.abc import Mapping, Sequence
from importlib.resources import files

from metalswarm.host.hardware import Disk, fitting
from metalswarm.host.network_plan import choose_cards, network_document
from metalswarm.netboot.server.fit import (
    choose_layout,
    refuse_cpu,
    refuse_disk,
    refuse_drivers,
    refuse_firmware,
    refuse_image,
    refuse_mirror,
    refuse_sectors,
    refuse_small,
)
from metalswarm.netboot.server.image import DiskImage
from metalswarm.netboot.server.machine import Machine, parse_machine
from metalswarm.netboot.server.packages import microcode_file
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.sections.installation import Installer
from metalswarm.settings.sections.requirements import DiskSpec
from metalswarm.settings.values.identifiers import same_serial, same_uuid

__all__ = [
    "Machine",
    "answer_file",
    "boot_script",
    "choose_disks",
    "end_script",
    "grub_script",
    "machine_script",
    "parse_machine",
    "prove",
]

_FUNCTIONS = ("common.sh", "others.sh", "boot_order.sh", "packages.sh", "seed.sh")
_FROM_DISK = "#!ipxe\necho {why}: booting from disk\nexit 1\n"

_RAM_SYSTEM = """\
#!ipxe
kernel {url}/ram/kernel initrd=ram metalswarm.url={url} metalswarm.mac=${{net0/mac}} \
metalswarm.ip=${{net0/ip}} metalswarm.mask=${{net0/netmask}} metalswarm.gateway=${{net0/gateway}} scsi_mod.scan=sync \
console=tty0 console=ttyS0,115200 panic=30 quiet
initrd --name ram {url}/ram/ram
boot
"""


def boot_script(url: str, *, armed: bool, ended: bool) -> str:
    """Return the script for iPXE: the RAM system for an armed installation, else the disk.

    `exit 1` lets UEFI firmware go on with its next boot device; some stop in their setup after a plain `exit`.

    :param ended: the machine has begun its installation already.
    """
    if ended or not armed:
        return _FROM_DISK.format(why="installed already" if ended else "no installation is armed")
    return _RAM_SYSTEM.format(url=url)


_GRUB = """\
linux {files}/kernel metalswarm.url={url} metalswarm.mac=$net_default_mac metalswarm.ip=$net_default_ip \
metalswarm.mask={mask} scsi_mod.scan=sync console=tty0 console=ttyS0,115200 panic=30 quiet
initrd {files}/ram
boot
"""


def grub_script(url: str, *, armed: bool, ended: bool, mask: str) -> str:
    """Return the script for GRUB; see :func:`boot_script`.

    :param mask: of the machine's network, which GRUB does not tell. Without it, the RAM system asks DHCP again.
    """
    if ended or not armed:
        return boot_script(url, armed=armed, ended=ended).removeprefix("#!ipxe\n")
    return _GRUB.format(url=url, files=f"(http,{url.removeprefix('http://')})/ram", mask=mask)


def prove(secret: str, text: str) -> str:
    """Return the proof that somebody who knows the secret has written the text; empty without a secret."""
    return hmac.new(bytes.fromhex(secret), text.encode(), hashlib.sha256).hexdigest() if secret else ""


def machine_script(
    task: InstallTask,
    machine: Machine,
    url: str,
    digests: Mapping[str, str],
    image: DiskImage | None = None,
    *,
    only_checks: bool = False,
) -> str:
    """Return the script that installs or inspects the machine, or one that reports why not.

    :param url: of the boot service.
    :param digests: SHA-512 of the files of the system, by name.
    :param image: None for an installer.
    :param only_checks: leave out all steps that write a disk.
    """
    system = task.system
    try:
        _refuse_other_machine(task, machine)
        if system is None:
            return _step("inspect.sh")
        if not digests:
            raise ValueError(f"the boot host does not have {system.url}; nothing was changed")
        if task.storage:
            disks, data = choose_layout(task.storage, machine.disks)
            disk, doomed = disks[0], _doomed(task, machine)
        else:
            disk, doomed = choose_disks(task, machine)
            disks, data = [disk], []
        try:
            cards = _started_cards(task, machine)
        except ValueError as why:
            return f"ask_again {shlex.quote(f'{why}. Nothing was changed')}\n"
        if image:
            _refuse_misfit(task, machine, image, disks, [*(each.name for each in data), *cards.values()])
    except ValueError as why:
        return f"fail {shlex.quote(str(why))}\n"
    values = {
        "source": system.url.rpartition("/")[2] or system.url,
        "folder": system.folder,
        "disk": f"/dev/{disk.name}",
        "wipe": " ".join(doomed),
    }
    if system.installer:
        arguments = _ARGUMENTS[system.installer].format(
            answers=f"{url}/answers/{task.id}",
            tree=system.url,
            iso=system.iso,
            mac=machine.booted.replace(":", "-"),
            network=_network_answers(task),
        )
        values |= {"kernel": digests["kernel"], "initrd": digests["initrd"], "arguments": arguments}
        return _assignments(values) + _step("common.sh") + _step("installer.sh")
    values |= {
        "name": task.host,
        "digest": digests["disk.zst"],
        "user_data": task.user_data,
        "meta_data": f"instance-id: {task.id}",
        "network_config": task.network_config,
        "image_url": task.image_url,
    }
    if task.network:
        values["network_config"] = json.dumps(network_document(task.network, [*cards]), indent=2)
    if image:
        kept = (f"/dev/{each.name}" for each in machine.disks if each not in (*disks, *data))
        values |= {
            "packages": digests.get("packages.tar", ""),
            "microcode_file": microcode_file(machine),
            "microcode": digests.get(microcode_file(machine), ""),
            "distribution": image.release.id,
            "root": str(image.root),
            "names": "\n".join(image.names),
            "others": " ".join(each for each in kept if each not in doomed),
        }
    if task.storage and image:
        values |= {
            "disks": " ".join(f"/dev/{each.name}" for each in disks),
            "data": " ".join(f"/dev/{each.name}" for each in data),
            "data_root": task.data_root,
            "root_start": str(image.root_start),
            "root_size": str(image.root_size),
            "layout": digests["layout.tar"],
            "tool": _step("metalswarm-disks.sh").replace(". entries.sh\n", _entries(task)),
        }
    return _assignments(values) + _steps(task, only_checks=only_checks)


def _steps(task: InstallTask, *, only_checks: bool) -> str:
    last = "checks.sh" if only_checks else "layout.sh" if task.storage else "install.sh"
    return _entries(task) + "".join(map(_step, (*_FUNCTIONS, last)))


def _entries(task: InstallTask) -> str:
    return ("network_first=yes\n" if task.ram_key else "") + _step("entries.sh")


def _started_cards(task: InstallTask, machine: Machine) -> dict[str, str]:
    """Return the names of the cards of `network` by MAC, in the order of :func:`choose_cards`.

    :raises ValueError: they do not match, or one is off, so that its firmware is not known.
    """
    names = {card.mac: card.name for card in machine.nics}
    macs = choose_cards(task.network, machine.nics, machine.booted) if task.network else []
    cards = {mac: names.get(mac, machine.card) for mac in macs}
    if off := ", ".join(name for name in cards.values() if name in machine.off):
        raise ValueError(f"{off} cannot be switched on; the apt sources of the boot host may lack non-free-firmware")
    return cards


def _refuse_misfit(
    task: InstallTask, machine: Machine, image: DiskImage, disks: Sequence[Disk], others: Sequence[str]
) -> None:
    """Refuse an image that would not boot on the machine, or not reach the network.

    :param disks: for the system.
    :param others: names of the other disks and cards that the system uses.
    :raises ValueError: with the reason and the next step.
    """
    refuse_image(image, task)
    refuse_cpu(image, machine)
    refuse_sectors(image, machine, disks, layout=task.storage is not None)
    if task.storage:
        refuse_small(image, disks)
        refuse_mirror(image, machine, task.storage)
    else:
        refuse_disk(image, disks[0], uefi=machine.uefi)
    devices = (*(each.name for each in disks), machine.card, *others)
    refuse_drivers(image.drivers, machine.drivers, devices)
    refuse_firmware(image.drivers, machine, devices)


# The card that booted is the one that reaches the answer file.
_CARD = "ip=dhcp BOOTIF=01-{mac} console=tty0 console=ttyS0,115200"
_ARGUMENTS = {
    Installer.KICKSTART: f"inst.repo={{tree}} inst.ks={{answers}} inst.text {_CARD}",
    Installer.AUTOINSTALL: f"url={{iso}} iso-url={{iso}} autoinstall ds=nocloud-net;s={{answers}}/ {_CARD}",
    Installer.PRESEED: f"auto=true priority=critical url={{answers}} interface=auto {{network}} {_CARD}",
}
_NETWORK_ANSWER = re.compile(r"^d-i\s+(netcfg/\S+)\s+(?!seen\s)\S+[ \t]*(.*?)\s*$", re.MULTILINE)


def _network_answers(task: InstallTask) -> str:
    """Return the answers of a preseed file that Debian's installer needs before it can fetch that file.

    A DHCP server need not know a name server, and may know the host by another name.
    """
    answers = {"netcfg/get_nameservers": "", "netcfg/get_hostname": task.host}
    answers |= dict(_NETWORK_ANSWER.findall(task.answers)) | {"netcfg/hostname": task.host}
    return " ".join(f'{name}="{value}"' if " " in value else f"{name}={value}" for name, value in answers.items())


def answer_file(task: InstallTask, machine: Machine, url: str) -> str:
    """Fill in what is known of a machine when it boots.

    :param url: of the boot service.
    """
    disk = choose_disks(task, machine)[0]
    # The installer has another kernel, which may count the disks in another order.
    lasting = f"/dev/disk/by-id/{disk.ids[0]}" if disk.ids else f"/dev/{disk.name}"
    # That of Ubuntu knows a disk by its name in the kernel only; see `find_disk` in metalswarm/netboot/seed.py.
    named = f"/dev/{disk.name}" if task.system and task.system.installer is Installer.AUTOINSTALL else lasting
    values = {"{url}": url, "{mac}": machine.booted, "{disk}": named, "{lasting_disk}": lasting}
    return re.sub("|".join(map(re.escape, values)), lambda found: values[found[0]], task.answers)


def end_script(url: str) -> str:
    """Return the script that reports the host key of a new system.

    :param url: takes the report.
    """
    return f'url="{url}"\n' + _step("end.sh")


def choose_disks(task: InstallTask, machine: Machine) -> tuple[Disk, list[str]]:
    """Return the disk for the system, and the device files of the disks to erase.

    :raises ValueError: the settings do not describe exactly one disk, or describe a missing one.
    """
    found = fitting(task.disk, machine.disks)
    if len(found) != 1:
        present = ", ".join(disk.describe() for disk in machine.disks) or "no disk"
        why = f"{len(found)} disks fit `disk: {task.disk}`, and exactly one must"
        if task.disk == DiskSpec():
            why = f"this machine has {len(found)} disks; choose one by `disk` of its pool, like {{kind: nvme}}"
        named = next((disk.id for disk in found or machine.disks if disk.id), "")
        if named:
            present += f". To name one, add `hosts: {{{task.host}: {{disk: {{id: {named}}}}}}}` to the stack file"
        raise ValueError(f"{why}. Nothing was changed. Present: {present}")
    return found[0], _doomed(task, machine)


def _doomed(task: InstallTask, machine: Machine) -> list[str]:
    doomed: dict[str, None] = {}
    for spec in task.wipe:
        if task.storage and spec == task.storage.system:
            fit = choose_layout(task.storage, machine.disks)[0]
        else:
            fit = fitting(spec, machine.disks)
        if not spec.count.fits(len(fit)):
            raise ValueError(f"{len(fit)} disks fit `wipe: {spec}`; nothing was changed")
        doomed |= {f"/dev/{disk.name}": None for disk in fit}
    return list(doomed)


def _refuse_other_machine(task: InstallTask, machine: Machine) -> None:
    """Compare a machine with the inventory.

    :raises ValueError: with the difference.
    """
    for what, wanted, seen, same in (
        ("serial number", task.serial, machine.serial, same_serial),
        ("UUID", task.uuid, machine.uuid, same_uuid),
    ):
        if same(wanted, seen) is False:
            raise ValueError(f"this machine has the {what} {seen}, and the inventory {wanted}; nothing was changed")


def _step(name: str) -> str:
    return files(__package__).joinpath(name).read_text()


def _assignments(values: Mapping[str, str]) -> str:
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())
