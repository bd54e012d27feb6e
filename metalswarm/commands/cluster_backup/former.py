"""The managers and Consul servers that a backup knows, and the rules that keep their old systems from running again.

An old Consul server that boots joins the restored one as a voter. The cluster loses its quorum when it is erased.
"""

import json
from collections.abc import Collection
from dataclasses import dataclass

from metalswarm.advice import by_bmc
from metalswarm.commands.cluster_backup.backup import BackupKind, read_member, split_swarm
from metalswarm.errors import PlanRefused


def voter_addresses(kind: BackupKind, content: bytes) -> frozenset[str]:
    """Return the IP addresses of the Consul servers, or of the managers, at the time of a decrypted backup.

    Source: hashicorp/raft, SnapshotMeta; swarmkit, node/node.go (persistentRemotes).
    """
    if kind is BackupKind.CONSUL:
        listed = [one["Address"] for one in json.loads(read_member(content, "meta.json"))["Configuration"]["Servers"]]
    else:
        peers = read_member(split_swarm(content)[1], "swarm/state.json")
        listed = [one["addr"] for one in json.loads(peers or "null") or ()]
    return frozenset(address.rpartition(":")[0].strip("[]") for address in listed)


@dataclass(frozen=True)
class FormerVoter:
    """A manager or Consul server of the backup that the settings have in no cluster.

    :ivar answers: the host answers over SSH.
    :ivar has_raft: it answers, and has the data of a manager or of a Consul server.
    :ivar off: its BMC reports that the power is off.
    :ivar blank, lost: as in the inventory.
    """

    host: str
    answers: bool = False
    has_raft: bool = False
    off: bool = False
    blank: bool = False
    lost: bool = False


def decide_former(voters: Collection[FormerVoter]) -> tuple[str, ...]:
    """Return the hosts whose records must go, so that an update installs them without starting their old systems.

    :raises PlanRefused: an old system may run, or an update would start it to look at its disks.
    """
    if running := sorted(one.host for one in voters if one.has_raft or not (one.answers or one.off or one.lost)):
        names = ", ".join(running)
        raise PlanRefused(
            f"the old system of {names} may still run as a manager or Consul server, and would join the restored one",
            next_step=f"switch off {names}. If no BMC can confirm that, give up the data there: "
            f"{_set('lost', running)}. {by_bmc(running[0], console=False, power='off')}. "
            "With `boot.method: ssh`, start the rescue system there instead",
        )
    if kept := sorted(one.host for one in voters if one.off and not (one.blank or one.lost)):
        names = ", ".join(kept)
        raise PlanRefused(
            f"an update would start the old system of {names}, whose Consul server would join the restored one",
            next_step=f"{_set('blank', kept)}, which lets the next update erase the disks of {names}. If a host has "
            "become a worker since the backup, switch it on instead",
        )
    return tuple(sorted(one.host for one in voters if one.blank and not one.answers))


def _set(key: str, hosts: Collection[str]) -> str:
    return " and ".join(f"set `hosts.{host}.{key}: true` in the inventory" for host in hosts)
