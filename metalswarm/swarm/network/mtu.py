"""The MTU of a swarm whose settings name none: the smallest MTU of its hosts' cards, up to Docker's default.

A label of the swarm records it from the swarm's creation. A swarm without the label, as earlier releases and people
create it, keeps Docker's default.
"""

import json
from ipaddress import ip_address

from metalswarm.advice import on_host
from metalswarm.docker.api import DockerApi
from metalswarm.errors import PlanRefused
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.labels import Changes, Labels, change_labels
from metalswarm.wait import Deadline

DEFAULT_MTU = 1500
_LABEL = "metalswarm.mtu"


def read_card(ssh: Ssh, advertised: str) -> tuple[str, int]:
    """Return the name and the MTU of the card that carries a node's overlay traffic.

    :param advertised: an interface or an address.
    :raises PlanRefused: the host does not have it.
    """
    for link in json.loads(ssh.run(["ip", "-json", "address", "show"]).stdout):
        addresses = (str(ip_address(each["local"])) for each in link.get("addr_info", ()) if "local" in each)
        if advertised in (link["ifname"], *link.get("altnames", ()), *addresses):
            return str(link["ifname"]), int(link["mtu"])
    host = ssh.access.host
    raise PlanRefused(
        f"has no network interface for {advertised}, which Swarm would use",
        host=host,
        next_step=f"compare {on_host(host, 'ip -brief address')} with `hosts.{host}.address` in the inventory, and "
        "with `swarm.interface` in the stack file",
    )


def first_labels(card: tuple[str, int]) -> dict[str, str]:
    """Return the labels of a new swarm, from the card of its first manager."""
    return {_LABEL: str(min(card[1], DEFAULT_MTU))}


def detected_mtu(manager: DockerApi) -> int | None:
    """Return the MTU that the swarm's cards demand; None for Docker's default."""
    mtu = int(manager.swarm_labels().get(_LABEL, DEFAULT_MTU))
    return mtu if mtu < DEFAULT_MTU else None


def admit_card(ssh: Ssh, manager: DockerApi, advertised: str, *, cluster: str, deadline: Deadline) -> None:
    """Lower the swarm's MTU for a host that is about to join.

    :param cluster: its name in the settings.
    :raises PlanRefused: services run already, and their networks cannot change.
    """
    if _LABEL not in manager.swarm_labels():
        return
    host, (card, mtu) = ssh.access.host, read_card(ssh, advertised)

    def lowered(labels: Labels) -> Changes:
        needed = int(labels[_LABEL])
        if mtu >= needed:
            return {}
        if manager.services():
            raise PlanRefused(
                f"{card} has MTU {mtu}, but the networks of {cluster} need {needed}, so large packets would be lost",
                host=host,
                next_step=f"if its network allows that, run {on_host(host, f'ip link set {card} mtu {needed}')}, and "
                f"keep this MTU in the host's network configuration; or set `clusters.{cluster}.swarm.mtu: {mtu}` in "
                "the stack file, which restarts all services",
            )
        return {_LABEL: str(mtu)}

    change_labels(manager, lowered, deadline)


def may_lower_mtu(manager: DockerApi) -> bool:
    """Return True while a host that joins can still lower the swarm's MTU."""
    return _LABEL in manager.swarm_labels() and not manager.services()
