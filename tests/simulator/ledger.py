"""The rows that clients have had acknowledged, and the invariants that hold at every moment."""

import copy
import json
import re
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from metalswarm.actions import Action, Verb
from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE
from metalswarm.compose.services.image_volumes import named_in
from metalswarm.model.labels import VOLUME_LABEL
from metalswarm.model.service import Service
from metalswarm.volumes.decisions.snapshots import restored_from
from metalswarm.volumes.stock.census_spec import series_of
from tests.simulator.hosts import DATA, Container, Directory, Host
from tests.simulator.replicated import check_minimum
from tests.simulator.swarm import Node, replicas_of

if TYPE_CHECKING:
    from tests.simulator.world import World

# Words of a preview line about a volume whose data stays on a host that goes, and about one that starts without data.
_LEFT = re.compile(r"does not move|DOES NOT MOVE")
_EMPTY = re.compile(r"\bstarts? empty|STARTS? EMPTY")
_DECLARED = re.compile("if an image declares a volume")
_RENAMED = re.compile("To keep the data of")


@dataclass(frozen=True)
class Violation:
    """A broken invariant. `kind` is the same for all histories that break it in the same way."""

    kind: str
    detail: str

    def __str__(self) -> str:
        return f"{self.kind}: {self.detail}"


@dataclass(frozen=True)
class Eviction:
    """A container that has to stop, with the IDs of the other nodes that were in service at that moment."""

    container: Container
    others: Collection[str]


@dataclass
class Command:
    """A command of the product while it runs, and until the world has come to rest after it.

    :ivar abandon: the setting `limits.abandon`.
    :ivar lines, actions: of its preview.
    :ivar disturbed: a host or the registry has failed meanwhile, which may interrupt and move services.
    :ivar serving: services that have run since it began.
    :ivar idle: the settings of the other services when it began.
    :ivar restores: the volumes of `metalswarm volume restore`.
    :ivar forced: hosts with `on_stuck: force`.
    :ivar held: hosts on hold.
    :ivar adopted: hosts that the state lacks. Their layers are created one by one, and share no drain.
    :ivar drained: hosts that were in service until its rollout drained them.
    :ivar changed: hosts that it has upgraded or restarted.
    :ivar evicted: by service, the last container that a drain or a move has stopped, until another one starts.
    :ivar healthy: hosts with a healthy replica of the replicated database.
    :ivar minimum: of that database in the Compose files of an update.
    """

    abandon: Collection[str] = ()
    lines: Sequence[str] = ()
    actions: Collection[Action] = ()
    disturbed: bool = False
    serving: set[str] = field(default_factory=set)
    idle: dict[str, dict] = field(default_factory=dict)
    has_quorum: bool = False
    forced: Collection[str] = ()
    held: Collection[str] = ()
    adopted: Collection[str] = ()
    restores: Collection[str] = ()
    drained: set[str] = field(default_factory=set)
    changed: set[str] = field(default_factory=set)
    evicted: dict[str, Eviction] = field(default_factory=dict)
    healthy: set[str] = field(default_factory=set)
    minimum: int = 0

    def says(self, words: re.Pattern[str], *names: str) -> bool:
        return any(
            words.search(line) and {*names} <= {*re.findall(r"[\w-]+(?:\.pinned)?", line)} for line in self.lines
        )

    def leaves(self, host: str, volume: str) -> bool:
        """Return True if the user has agreed that this data goes with its host."""
        return f"{host}/{volume}" in self.abandon or self.says(_LEFT, volume, host)


def spell(rows: int) -> str:
    return f"{rows.bit_count()} rows"


class Ledger:
    """The clients' view.

    :ivar owed: by volume, the rows that a service with one replica has acknowledged, and that nobody has given up.
    :ivar had_data: volumes whose service had data that is deleted or has another name. They may not start empty
        unannounced.
    :ivar deleted: bound volumes whose only copy somebody has deleted, until the user restores them or gives them up.
    :ivar erased: by host and volume, the rows of the last copy that was deleted there.
    :ivar may_leave: by host and volume, the rows of a copy that `limits.restore` has given up for a backup, or that
        the host took out of the swarm with consent. A later update may finish the removal of that host.
    :ivar roamed: unbound services that Swarm has started after a host failed during the last command.
    :ivar unknown: services that run although neither the state nor the files say so: a restored swarm has started
        them, or the state is lost. A preview contacts no host, so only a refresh lets it name their outage.
    :ivar command: None while only the world and its users act.
    """

    def __init__(self, world: World) -> None:
        self.owed: dict[str, int] = defaultdict(int)
        self.had_data: set[str] = set()
        self.deleted: set[str] = set()
        self.erased: dict[tuple[str, str], int] = {}
        self.may_leave: dict[tuple[str, str], int] = {}
        self.roamed: set[str] = set()
        self.unknown: set[str] = set()
        self.command: Command | None = None
        self.violations: list[Violation] = []
        self._restored: list[tuple[str, Directory]] = []
        self._world, self._row = world, 1

    def report(self, kind: str, detail: str) -> None:
        self._world.log(f"VIOLATION {kind}: {detail}")
        self.violations.append(Violation(kind, detail))

    def write(self, host: Host, container: Container) -> None:
        if not container.mounts or host.cut:  # no client reaches it
            return
        entry = host.swarm and host.swarm.service(container.service)
        if entry and replicas_of(entry["Spec"]) not in (0, 1):
            container.single = False
        elif not container.single and container.stops_at is None:
            container.single = len(self._world.containers(container.service)) == 1
        for volume, directory in container.mounts.items():
            self._row <<= 1
            directory.rows, directory.written = directory.rows | self._row, self._world.clock.now
            if container.single and volume not in container.anonymous:
                self.owed[volume] |= self._row

    def stored(self, volume: str) -> int:
        """Return the rows on all disks."""
        rows = 0
        for host in self._world.hosts.values():
            rows |= host.rows(volume)
        return rows

    def note_naming(self, host: Host, anonymous: str, volume: str) -> None:
        """An anonymous volume has got a name. Its container writes on in the same directory, and its rows are owed."""
        self.owed[volume] = host.volumes[volume][DATA].rows
        for container in host.containers.values():
            if anonymous in container.mounts:
                container.mounts[volume] = container.mounts.pop(anonymous)
                self.owed[volume] *= container.single

    def give_up(self, volume: str, rows: int) -> None:
        self.owed[volume] &= ~rows

    def lacking(self, volume: str, rows: int) -> int:
        """Return the owed rows that a copy lacks, except those that the running command may give up."""
        missing = self.owed[volume] & ~rows
        for host in self._world.hosts.values() if missing and self.command else ():
            if f"{host.name}/{volume}" in self.command.abandon:
                self.give_up(volume, missing & (host.rows(volume) | self.erased.get((host.name, volume), 0)))
        return self.owed[volume] & ~rows

    def note_restore(self, volume: str, time: str, directory: Directory) -> None:
        """Judge the download of a backup. The rows that it lacks are given up when the swarm switches to it."""
        if volume not in self.command.restores:
            if not self.command.says(re.compile(f"{time}.*LATER WRITES ARE LOST"), volume):
                self.report("a backup is restored unannounced", f"{volume} of {time}")
            binding = self._binding(volume)
            copies = self._world.hosts[binding["host"]].volumes.get(volume, {})
            # The host may have died between the switch to a restored copy and its renaming.
            data = ("source" in binding and copies.get("incoming-restore")) or copies.get(DATA)
            # A volume without a marker was deleted, and the backup has its data from before.
            if data and data.marker and directory.rows & ~data.rows:
                self.report("the backup of other data is restored", f"{volume} of {time}")
            self.may_leave[binding["host"], volume] = directory.rows
        self._restored.append((volume, directory))

    def _binding(self, volume: str) -> dict:
        return json.loads(self._world.swarm.spec["Labels"].get(f"{VOLUME_LABEL}{volume}", "{}"))

    def note_deletion(self, host: Host, volume: str, rows: int) -> None:
        """Note that somebody has deleted a volume. No service can have its rows, but the loss still needs consent."""
        lost, binding = rows & self.owed[volume] & ~self.stored(volume), self._binding(volume)
        if rows & self.owed[volume]:
            self.had_data.add(volume)
        if lost and binding.get("copy") and binding["host"] == host.name:
            self.deleted.add(volume)
        self.give_up(volume, lost)
        self.erased[host.name, volume] = rows

    def series(self, volume: str) -> str:
        """Return the name of the data that the swarm expects in a volume; empty if it has none."""
        return series_of(self._binding(volume).get("copy", ""))

    def _check_deleted(self, command: Command) -> None:
        """Only a restore or a consent replaces the data of a deleted volume."""
        for volume, before in self._deleted_series.items():
            now = self.series(volume)
            if now and now == before:
                continue
            self.deleted.discard(volume)
            is_given_up = any(entry.endswith(f"/{volume}") for entry in command.abandon)
            if before and now and not (is_given_up or restored_from(now) or volume in command.restores):
                self.report("a deleted volume gets other data without consent", volume)

    def _note_replaced(self, command: Command) -> None:
        """Give up the rows of each deleted copy that the present data of its host has replaced with consent."""
        for name, _, volume in (one.partition("/") for one in command.abandon):
            series, rows = self._erased_before.get((name, volume), ("", 0))
            if series and self._binding(volume).get("host") == name and self.series(volume) not in ("", series):
                self.give_up(volume, rows & ~self._world.hosts[name].rows(volume))

    def check_destroyed(self, host: Host, volume: str, rows: int, cause: str) -> None:
        """Judge the deletion of a copy by the product."""
        command = self.command or Command()
        self._note_replaced(command)
        lost = rows & self.owed[volume] & ~self.stored(volume)
        self.erased[host.name, volume] = rows
        # With the current copy, the user gives up its rows in older copies too.
        self.give_up(volume, rows if lost else 0)
        if lost and not command.leaves(host.name, volume):
            self.report(f"rows are destroyed by {cause}", f"{spell(lost)} of {volume} on {host.name}")

    def check_start(self, host: Host, container: Container) -> None:
        """Judge a container that starts. What Swarm does by itself to an unbound service is no fault of a command."""
        if self.command:
            self.command.evicted.pop(container.service, None)
        for volume, directory in container.mounts.items():
            had_data, command = volume in self.had_data, self.command
            self.had_data.discard(volume)
            if not container.single or command is None:
                continue
            where = f"{container.service} with {volume} on {host.name}"
            writers = (other for other in host.containers.values() if directory in other.mounts.values())
            mounts = Service("", {"TaskTemplate": container.template}).mounts
            is_shared = any(mount.source == volume and mount.is_shared for mount in mounts)
            if not is_shared and any(writer.single for writer in writers):
                self.report("two containers write one volume", where)
            is_bound = any(f".volume.{volume} " in one for one in container.template["Placement"]["Constraints"])
            entry = self._world.swarm.service(container.service)
            was_pending = entry and command.idle.get(container.service) == entry["Spec"]
            if command.disturbed and not is_bound:
                self.roamed.add(container.service)
            if (command.disturbed or was_pending) and not is_bound:
                continue
            if host.name in command.held and not directory.rows and (host.name, volume) in self.erased:
                self.give_up(volume, self.erased[host.name, volume])  # deleted on a host that nobody may ask
                had_data = False
            missing = self.lacking(volume, directory.rows)
            if not directory.rows and command.says(_EMPTY, volume) and not missing & self.stored(volume):
                continue
            if missing.bit_length() > directory.rows.bit_length():
                self.report("a service starts without its latest rows", f"{where} lacks {spell(missing)}")
            elif had_data and not directory.rows and not any(one.endswith(f"/{volume}") for one in command.abandon):
                self.report("a service that had data starts empty unannounced", where)

    def check_node(self, node: Node, spec: dict) -> None:
        """Judge the new settings of a node, and note the containers that they stop."""
        command, host = self.command, self._world.hosts[node.host]
        if command is None or command.disturbed:
            return
        drains = (node.spec["Availability"], spec["Availability"]) == ("active", "drain")
        if drains and DRAINED_NOTE in host.files:
            if host.name in command.drained and host.name not in command.adopted:
                self.report("a host is drained twice in one update", host.name)
            command.drained.add(host.name)
        if host.cut:  # the partition has taken its containers out of service, and no setting reaches them
            return
        lost = node.spec["Labels"].keys() - spec.get("Labels", {}).keys()
        nodes = self._world.swarm.nodes.values()
        others = {one.id for one in nodes if (one.state, one.spec["Availability"]) == ("ready", "active")} - {node.id}
        for container in host.containers.values():
            # The task of a service that no longer asks for the label stays.
            entry = self._world.swarm.service(container.service)
            asked = " ".join(entry["Spec"]["TaskTemplate"]["Placement"].get("Constraints") or ()) if entry else ""
            moves = any(f"{label} " in asked for label in lost & {VOLUME_LABEL + one for one in container.mounts})
            if moves or (drains and host.name not in command.forced):
                command.evicted[container.service] = Eviction(container, others)

    def note_change(self, host: Host) -> None:
        if self.command:
            self.command.changed.add(host.name)

    def check_rejected(self, host: Host, service: str, image: str) -> None:
        """Judge a task that lacks its image. Tasks of a new image, and further replicas, replace no container."""
        old = self.command and self.command.evicted.get(service)
        is_same = old and host.node in old.others and old.container.template["ContainerSpec"]["Image"] == image
        if is_same and all(one is old.container for _, one in self._world.containers(service)):
            self._report_late(f"{host.name} lacks the image of {service}")

    def check_download(self, host: Host) -> None:
        """Judge the moment at which a download of packages fails."""
        if self.command and host.name in self.command.drained:
            self._report_late(f"{host.name} cannot download packages")

    def check_login(self, source: Host, volumes: Collection[str]) -> None:
        """Judge the moment at which the source of a move refuses the connection."""
        if self.command and any(one.container.mounts.keys() & volumes for one in self.command.evicted.values()):
            self._report_late(f"{source.name} refuses the connection")

    def _report_late(self, detail: str) -> None:
        if not self.command.disturbed:
            self.report("services stop before a step that could have failed earlier", detail)

    def check_returned(self) -> None:
        """At the end of an update, a host that it has drained and not changed is in service again."""
        command, world = self.command, self._world
        for name in sorted(command.drained - command.changed) if not command.disturbed else ():
            host = world.hosts[name]
            node = world.swarm.nodes.get(host.node)
            has_new_note = DRAINED_NOTE in host.files and name not in self._noted
            if node and (node.spec["Availability"] != "active" or has_new_note):
                self.report("an unchanged host stays out of service", name)

    def begin(self, command: Command) -> None:
        self.command, self.roamed = command, set()
        self._deleted_series = {volume: self.series(volume) for volume in sorted(self.deleted)}
        self._erased_before = {place: (self.series(place[1]), rows) for place, rows in self.erased.items()}
        self._members = [host for host in self._world.hosts.values() if host.swarm]
        self._noted = {name for name, host in self._world.hosts.items() if DRAINED_NOTE in host.files}
        self.watch()
        specs = [entry["Spec"] for entry in self._world.swarm.services.values()] if self._world.swarms else []
        command.idle = {one["Name"]: copy.deepcopy(one) for one in specs if one["Name"] not in command.serving}

    def watch(self) -> None:
        """Look for outages that the preview has not named."""
        command, world = self.command, self._world
        for volume, directory in [*self._restored]:
            if f'"{self._binding(volume).get("copy")}"]' in directory.marker:
                self.owed[volume] = directory.rows
                self._restored.remove((volume, directory))
        if command is None or command.disturbed or not world.swarms:
            return
        check_minimum(world)
        running = {one.service for host in world.hosts.values() if not host.cut for one in host.containers.values()}
        for service in sorted(command.serving - running - self.unknown):
            entry = world.swarm.service(service)
            ends = [Action(verb, "blue", service) for verb in (Verb.OUTAGE, Verb.REMOVE_SERVICE)]
            is_named = any(one.covers(end) for one in command.actions for end in ends)
            is_named |= bool(entry and named_in(Service.of(entry).mounts) and command.says(_DECLARED, service))
            if not is_named and _is_promised(entry):
                self.report("an outage that the preview did not name", service)
        command.serving = running
        if command.has_quorum and not world.swarm.leader:
            self.report("the managers lose their quorum", "during an update")
        command.has_quorum = bool(world.swarm.leader) and sum(one.is_manager for one in world.swarm.nodes.values()) > 2

    def end(self, bound: dict[str, str]) -> None:
        """End a command. What `limits.abandon` has given up stays so, also if the setting is removed.

        :param bound: the host of each bound volume.
        """
        command, self.command = self.command, None
        self._check_deleted(command)
        self._note_replaced(command)
        for host in (host for host in self._members if not host.swarm):
            agreed = (volume for volume in host.volumes if command.leaves(host.name, volume))
            self.may_leave.update({(host.name, volume): host.rows(volume) for volume in agreed})
        # A renamed volume is announced when it is created, also if its service starts later.
        self.had_data -= {one for one in bound if command.says(_EMPTY, one) and command.says(_RENAMED, one)}
        for name, _, volume in (one.partition("/") for one in command.abandon):
            if bound.get(volume) != name:
                rows = self._world.hosts[name].rows(volume) | self.erased.get((name, volume), 0)
                current = self._world.hosts[bound[volume]].volumes.get(volume, {}) if volume in bound else {}
                self.give_up(volume, rows & ~current[DATA].rows if DATA in current else rows)


def _is_promised(entry: dict | None) -> bool:
    """Return False for services whose outages no preview names: those that Swarm moves, with no replica to spare."""
    if entry is None:
        return True
    replicas, template = replicas_of(entry["Spec"]), entry["Spec"]["TaskTemplate"]
    if replicas in (0, 1):
        return any(mount["Type"] == "volume" for mount in template["ContainerSpec"]["Mounts"])
    return not template["Placement"]["Constraints"]
