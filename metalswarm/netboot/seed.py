"""Documents for cloud-init and installers: who a machine is, who may log in, and its network. No I/O."""

from ipaddress import IPv4Network
from typing import Any

import yaml

from metalswarm.settings.access import Access
from metalswarm.settings.checking.answers import fill_answers
from metalswarm.settings.sections.installation import BootSpec, Installer

_MAC = "{mac}"
"""Placeholder for the MAC of the card that booted."""

# Images have groups of these names, so useradd would refuse such a user without its primary group.
_GROUPS = ("admin", "lxd", "netdev", "operator", "staff", "sudo", "users", "wheel")

# Some installers have only one of the two programs. Without quotes, it fits into every answer file.
_REPORT = "(curl -fsS {url}/installed/{id} || wget -q -O - {url}/installed/{id}) | sh"


def user_data(access: Access, public_key: str, own: str) -> str:
    """Return the cloud-config of a machine. The RAM system adds the host key at its end.

    :param public_key: lines of authorized_keys for the user of the inventory.
    :param own: the user's cloud-config as YAML; empty for none. Its keys take precedence, its `users` are added.
    """
    login: dict[str, Any] = {"name": access.user, "ssh_authorized_keys": public_key.splitlines()}
    if access.user != "root":
        login |= {"sudo": "ALL=(ALL) NOPASSWD:ALL", "shell": "/bin/bash", "lock_passwd": True}
    if access.user in _GROUPS:
        login["primary_group"] = access.user
    theirs = yaml.safe_load(own) or {}
    theirs.pop("network", None)
    document = {
        "hostname": access.host,
        "preserve_hostname": False,
        "manage_etc_hosts": True,
        "disable_root": access.user != "root",
        "ssh_deletekeys": True,
        **theirs,
        "users": [login, *(theirs.get("users") or ())],
    }
    return "#cloud-config\n" + yaml.safe_dump(document, sort_keys=False).rstrip("\n")


def network_config(access: Access, boot: BootSpec, own: str) -> str:
    """Return the network configuration, version 2.

    Without an own one, the card that booted gets the inventory's address if `boot.subnet` is set, else by DHCP.

    :param own: the user's cloud-config as YAML. Its key `network` replaces ours. In it, `{address}` and `{mac}` stand
        for those of the host.
    """
    network = (yaml.safe_load(own) or {}).get("network")
    if network is None:
        card: dict[str, Any] = {"match": {"macaddress": _MAC}}
        if boot.subnet:
            card["addresses"] = [f"{{address}}/{IPv4Network(boot.subnet).prefixlen}"]
            card |= {"routes": [{"to": "0.0.0.0/0", "via": boot.gateway}]} if boot.gateway else {}
            card |= {"nameservers": {"addresses": list(boot.dns)}} if boot.dns else {}
        else:
            # The server knows the machine by this MAC; systemd would send another identifier.
            card |= {"dhcp4": True, "dhcp-identifier": "mac"}
        network = {"version": 2, "ethernets": {"boot": card}}
    return yaml.safe_dump(network, sort_keys=False).replace("{address}", access.own_address).rstrip("\n")


def answers(
    access: Access, boot: BootSpec, public_key: str, template: str, id_: str, installer: Installer | None = None
) -> str:
    """Return the answer file of a machine. The boot service fills in what is known when it boots.

    :param id_: of the task, by which the installer reports its end.
    :param installer: that reads the file.
    """
    values = {
        "name": access.host,
        "address": access.own_address,
        "netmask": str(IPv4Network(boot.subnet).netmask) if boot.subnet else "",
        "gateway": boot.gateway,
        "dns": ",".join(boot.dns),
        "mac": _MAC,
        "disk": "{disk}",
        "user": access.user,
        "ssh_key": public_key,
        "report": _REPORT.replace("{id}", id_),
    }
    filled = fill_answers(template, values)
    return find_disk(filled) if installer is Installer.AUTOINSTALL else filled


_FIND_DISK = """disk=$(readlink -e '{lasting_disk}') && sed -i "s#{disk}#$disk#g" /autoinstall.yaml"""


def find_disk(text: str) -> str:
    """Let Ubuntu's installer correct the disk's name first, as its kernel may count the disks in another order.

    It reads the file again after its `early-commands`, and stops if one fails.
    """
    if "{disk}" not in text:
        return text
    document = yaml.safe_load(text)
    inner = document["autoinstall"]
    inner["early-commands"] = [_FIND_DISK, *(inner.get("early-commands") or ())]
    return "#cloud-config\n" + yaml.safe_dump(document, sort_keys=False, width=10_000)
