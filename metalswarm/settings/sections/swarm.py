"""Settings of a swarm, its secrets and its backups."""

from dataclasses import dataclass, field
from typing import Annotated

from metalswarm.settings.codec import LOCAL
from metalswarm.settings.sections.volume_backups import VolumeBackups
from metalswarm.settings.values.fields import Cidr, Flag, Interface, Mtu, Port, Positive
from metalswarm.settings.values.rules import Rules, Setting


@dataclass(frozen=True)
class SwarmSpec(Setting):
    """Settings of one swarm.

    :ivar address_pool: address range for overlay networks, without any host's address. Fixed at creation.
    :ivar subnet_size: prefix length of one overlay network. Fixed at creation.
    :ivar data_path_port: UDP port of the overlay networks. Fixed at creation.
    :ivar interface: interface whose address is advertised. Fixed at creation; default: the host's inventory address.
    :ivar port: port of the Docker API with mutual TLS on managers.
    :ivar rebalance: redistribute replicated services after workers join, which restarts their tasks. The service label
        `metalswarm.rebalance=false` excludes a service.
    :ivar mtu: MTU of the network between the hosts, which overlay networks follow; default: the smallest MTU of the
        hosts' cards in a new swarm, at most 1500.
    """

    address_pool: Cidr = "10.0.0.0/8"
    subnet_size: Annotated[int, Rules(strict=True, ge=8, le=29)] = 24
    data_path_port: Annotated[int, Rules(strict=True, ge=1024, le=49151)] = 4789
    interface: Interface | None = None
    port: Port = 2475
    rebalance: Flag = field(default=False, metadata=LOCAL)
    mtu: Mtu | None = field(default=None, metadata=LOCAL)


@dataclass(frozen=True)
class Identity(Setting):
    """Rotation numbers; an increase rotates the secret.

    :ivar ca: for the cluster's CA.
    :ivar gossip: for Consul's gossip key.
    :ivar acl: for Consul's tokens.
    :ivar join: for the swarm's join tokens.
    :ivar swarm: for the swarm's own CA.
    """

    ca: Positive = 1
    gossip: Positive = 1
    acl: Positive = 1
    join: Positive = field(default=1, metadata=LOCAL)
    swarm: Positive = field(default=1, metadata=LOCAL)


@dataclass(frozen=True)
class BackupSpec:
    """The resolved key `backup`; see :class:`metalswarm.settings.models.backup_model.BackupModel`.

    :ivar volumes: None without scheduled backups.
    """

    automatic: bool = True
    folder: str | None = None
    keep: int = 10
    volumes: VolumeBackups | None = None
