"""Limits of one run, and its deadlines."""

import re
from dataclasses import dataclass, fields
from enum import StrEnum
from typing import Annotated

from metalswarm.settings.values.fields import Duration, Name, Positive, is_name
from metalswarm.settings.values.rules import Rules, Setting, matching, problem
from metalswarm.wait import Limit


class DestroyRule(StrEnum):
    ALLOW = "allow"
    REFUSE = "refuse"


def _dissolved(value: str) -> str:
    cluster, _, name = value.partition("/")
    if not is_name(cluster) or ("/" in value and not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]*", name)):
        raise problem("is no cluster", "a cluster like blue, or a service, secret or config of it like blue/web")
    return value


_ABANDONED = matching(
    r"[A-Za-z0-9][A-Za-z0-9_.-]*/[A-Za-z0-9][A-Za-z0-9_.-]*",
    "is no volume of a host",
    "a host and a volume, like n4/shop_data",
)
_RESTORED = matching(
    r"[\w.-]+/[\w.-]+@\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ!?",
    "is no backup of a volume",
    "host, volume and time, like n4/shop_data@2026-12-27T20:00:04Z",
)
_NEW_PASSWORD = matching(
    r"[\w.-]+/[\w.-]+@[0-9a-f]{8}",
    "is no change of a password",
    "the entry that the refusal prints, like blue/shop_db@5e76d315",
)
_DOWNGRADE = matching(
    r"\d\S* to \d\S*", "names no two versions", "the value that the refusal prints, like 0.8.0 to 0.7.0"
)
_RENEWED = matching(
    r"(abandon|blank|dissolve|drop_backups|fall_back|fence|override|restore)/\S+@[1-9]\d*",
    "is no consent with a number",
    "the entry that a refusal prints, like abandon/n4/shop_data@2",
)


@dataclass(frozen=True)
class Limits(Setting):
    """Limits of an update, and consents to the loss of data. The first update that succeeds uses a consent up.

    :ivar destroy: `refuse` makes `pulumi destroy` fail before it deletes anything.
    :ivar dissolve: clusters that may be deleted with their data, after a backup; `CLUSTER/NAME` for each service,
        secret or config that was made there since the last update.
    :ivar bmc_sessions: BMC sessions open at the same time.
    :ivar bmc_per_subnet: BMC sessions open at the same time in one /24 (IPv6: /64).
    :ivar max_unavailable: hosts of a pool that may be unavailable at the same time, unless the pool sets its own limit.
    :ivar abandon: `HOST/VOLUME` for each volume whose data on that host is given up if it cannot move, is missing, or
        differs from another copy.
    :ivar fall_back: `HOST/VOLUME` for each older copy that replaces data which is given up.
    :ivar restore: `HOST/VOLUME@TIME` for each backup that replaces a volume which must leave a host that does not
        answer. It must be the newest one, unless `!` follows the time.
    :ivar new_passwords: `CLUSTER/SERVICE@ID` for each new password that you have already set in the running database.
        The refusal prints the ID, which stands for the old and the new password.
    :ivar downgrade: `NEWER to OLDER`, the two versions of Metalswarm, if the older may update the state of the newer.
    :ivar drop_backups: hosts whose volume backups are given up if they cannot be copied to another repository.
    :ivar renew: `CONSENT@NUMBER` for each used consent that is given once more, as the refusal prints it.
    """

    destroy: DestroyRule = DestroyRule.ALLOW
    dissolve: tuple[Annotated[str, Rules(_dissolved)], ...] = ()
    bmc_sessions: Positive = 64
    bmc_per_subnet: Positive = 16
    max_unavailable: Positive = 1
    abandon: tuple[Annotated[str, _ABANDONED], ...] = ()
    fall_back: tuple[Annotated[str, _ABANDONED], ...] = ()
    restore: tuple[Annotated[str, _RESTORED], ...] = ()
    drop_backups: tuple[Name, ...] = ()
    new_passwords: tuple[Annotated[str, _NEW_PASSWORD], ...] = ()
    downgrade: Annotated[str, _DOWNGRADE] = ""
    renew: tuple[Annotated[str, _RENEWED], ...] = ()

    @property
    def renewed(self) -> dict[str, int]:
        """The numbers in `renew`, by the name of the consent."""
        return {name: int(number) for name, _, number in (entry.rpartition("@") for entry in self.renew)}

    def restore_time(self, host: str, volume: str) -> str:
        """Return the time of the backup that may replace a volume of a host; empty without consent."""
        entries = (entry for entry in self.restore if entry.startswith(f"{host}/{volume}@"))
        return max((entry.partition("@")[2].removesuffix("!") for entry in entries), default="")


@dataclass(frozen=True)
class Deadlines(Setting):
    """Timeouts in seconds, or text like 5m.

    :ivar bmc: one BMC session, including the login; also a BMC's first reply during a power change.
    :ivar power: confirmation of a power change.
    :ivar shutdown: a clean shutdown, after which the power is cut.
    :ivar probe: the boot from disk that tells who owns an unknown host.
    :ivar boot: an installation or a boot.
    :ivar ssh: an SSH login.
    :ivar ready: the start of systemd, and a correct clock.
    :ivar packages: the package manager and cloud-init; also each pull or copy of an image.
    :ivar engine: the start of Docker Engine.
    :ivar consul: a change in Consul.
    :ivar swarm: a change in Swarm, including the start of services.
    :ivar drain: the move of tasks away from a drained node.
    :ivar manager: the container manager.
    :ivar evict: the answer of a leaving host; then, for at least 60 s, its cluster's report that it is down.
    :ivar job: the jobs of a release; also each build of an image.
    :ivar move: a volume move, or the wait for a replica of a service with `metalswarm.min-replicas`.
    :ivar stall: the wait for starting tasks that make no progress, however long `move` or their `start_period` is.
    :ivar network: confirmation of a network or firewall change, after which the host rolls back.
    """

    bmc: Duration = 15
    power: Duration = 120
    shutdown: Duration = 300
    probe: Duration = 600
    boot: Duration = 900
    ssh: Duration = 300
    ready: Duration = 300
    packages: Duration = 900
    engine: Duration = 300
    consul: Duration = 180
    swarm: Duration = 300
    drain: Duration = 300
    manager: Duration = 180
    evict: Duration = 60
    job: Duration = 3600
    move: Duration = 21600
    network: Duration = 120
    stall: Duration = 300

    def __post_init__(self) -> None:
        # An error says which setting to increase.
        for each in fields(self):
            object.__setattr__(self, each.name, Limit(getattr(self, each.name), f"deadlines.{each.name}"))

    @property
    def down(self) -> float:
        """Return the time for a cluster to report a dead host as down: `evict`, but at least 60 s.

        If the host was the leader of its swarm, an election comes first. Swarm then waits six heartbeats, up to 33 s.
        """
        return max(self.evict, 60)
