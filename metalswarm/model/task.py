"""A task of a service, and the history of a replica. Source of the states: swarmkit, design/task_model.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from metalswarm.model.entries import Entry, part, sortable, unix_time
from metalswarm.model.labels import JOB_LABEL

UNPLACED = ("new", "pending")
"""States of a task without a node."""
ALIVE = ("starting", "running")
"""States of a task whose container runs."""
ENDED = ("complete", "failed", "shutdown", "rejected", "orphaned", "remove")
"""States of a task that no longer uses its node."""

# Source: moby, daemon/cluster/executor/container/errors.go: the container ran and ended.
_EXITED = "task: non-zero exit"


@dataclass(frozen=True)
class Task:
    """A task in the managers' list.

    :ivar service: ID.
    :ivar slot: number of the replica; 0 for a service without replicas.
    :ivar node: ID; empty if the task has no node.
    :ivar wanted: desired state.
    :ivar created, changed, updated: sortable times of its creation, of its state, and of the managers' last write.
    :ivar message: last error of the scheduler or the engine.
    :ivar run: see :func:`run_of`.
    :ivar container_id: in its host's engine; empty if the container has not been created.
    :ivar template: its service's template at its creation.
    """

    id: str
    service: str
    slot: int
    node: str
    state: str
    wanted: str
    created: str
    message: str = ""
    changed: str = field(default="", compare=False)
    run: str = ""
    updated: str = field(default="", compare=False)
    container_id: str = field(default="", compare=False)
    template: Entry = field(default_factory=dict, repr=False, compare=False)
    attachments: Sequence[Entry] = field(default=(), repr=False, compare=False)

    @classmethod
    def of(cls, entry: Entry) -> Task:
        status = entry["Status"]
        return cls(
            id=entry.get("ID", ""),
            service=entry.get("ServiceID", ""),
            slot=entry.get("Slot") or 0,
            node=entry.get("NodeID", ""),
            state=status["State"],
            wanted=entry.get("DesiredState", ""),
            created=sortable(entry.get("CreatedAt")),
            message=status.get("Err") or "",
            changed=sortable(status.get("Timestamp") or entry.get("CreatedAt")),
            run=run_of(part(entry, "Spec")),
            updated=sortable(entry.get("UpdatedAt")),
            container_id=part(status, "ContainerStatus").get("ContainerID", ""),
            template=part(entry, "Spec"),
            attachments=entry.get("NetworksAttachments") or (),
        )

    @property
    def place(self) -> tuple[int, str]:
        """Key that it shares with its successors: the number of a replica, or the node of a global service."""
        return self.slot, "" if self.slot else self.node

    @property
    def created_at(self) -> float:
        return unix_time(self.created) + float(f"0{self.created[19:]}")

    @property
    def is_wanted(self) -> bool:
        """True if it is meant to run, now or after its restart delay."""
        return self.wanted in ("ready", "running")

    @property
    def is_serving(self) -> bool:
        return self.state == self.wanted == "running"

    @property
    def is_ending(self) -> bool:
        return self.state in ALIVE and self.wanted in ("shutdown", "remove")

    @property
    def has_ended(self) -> bool:
        return self.state in ENDED

    @property
    def has_failed(self) -> bool:
        return self.state in ("failed", "rejected")

    @property
    def has_exited(self) -> bool:
        """True if its container ran and ended with an error.

        Another service may be missing then. A container that never ran lacks an image, a program or a directory.
        """
        return self.state == "failed" and self.message.startswith(_EXITED)

    @property
    def is_homeless(self) -> bool:
        """True if the scheduler has found no node for it. Source: swarmkit, manager/scheduler."""
        return self.state == "pending" and "no suitable node" in self.message

    @property
    def container(self) -> Entry:
        return part(self.template, "ContainerSpec")

    @property
    def image(self) -> str:
        return str(self.container.get("Image", ""))

    @property
    def has_terminal(self) -> bool:
        return bool(self.container.get("TTY"))

    def address(self, network: str | None = None) -> str:
        """Return its address in the network with this name, by default in the ingress network; empty without one."""
        for attachment in self.attachments:
            spec = attachment["Network"]["Spec"]
            if (spec.get("Name") == network if network else spec.get("Ingress")) and attachment.get("Addresses"):
                return str(attachment["Addresses"][0]).partition("/")[0]
        return ""


def forced_updates(template: Entry) -> int:
    """Return the counter whose increase replaces all tasks of a service."""
    return int(template.get("ForceUpdate") or 0)


def run_of(template: Entry) -> str:
    """Return the mark that the tasks of one run share; empty unless this is the template of a job of ours."""
    return str(forced_updates(template)) if JOB_LABEL in part(template, "ContainerSpec", "Labels") else ""


def tasks_by_service(tasks: Iterable[Task]) -> dict[str, list[Task]]:
    """Group tasks by the ID of their service, the oldest first."""
    groups: dict[str, list[Task]] = {}
    for task in sorted(tasks, key=lambda task: task.created):
        groups.setdefault(task.service, []).append(task)
    return groups


def replica_histories(tasks: Iterable[Task]) -> Iterable[list[Task]]:
    """Return the tasks of each replica, the oldest first."""
    histories: dict[tuple[str, tuple[int, str]], list[Task]] = {}
    for task in sorted(tasks, key=lambda task: task.created):
        histories.setdefault((task.service, task.place), []).append(task)
    return histories.values()


def most_attempts(tasks: Iterable[Task]) -> int:
    """Return how often one replica has failed. All replicas may fail once while a network is being made."""
    return max(Counter(task.place for task in tasks).values(), default=0)


def cause_of(tasks: Iterable[Task], *, overcome: bool = False) -> str:
    """Return the error that keeps a service's tasks from running, in Swarm's words; empty if there is none.

    :param overcome: also count errors of replicas that have started since, for example after a rollback.
    """
    recent: list[Task] = []
    started: set[tuple[int, str]] = set()
    for task in sorted(tasks, key=lambda task: task.created, reverse=True):
        if task.state in ("running", "complete", "shutdown") and not overcome:
            started.add(task.place)
        elif task.place not in started and task.message:
            recent.append(task)
    failed = [task for task in recent if task.has_failed]
    # Source: swarmkit, constraint_enforcer.go. The successor of such a task says why no other node takes it.
    unable = [task for task in failed if not (task.has_exited or "no longer meets constraints" in task.message)]
    unplaced = [task for task in recent if task.state in UNPLACED]
    # A rejected task holds its port for a moment. So its successor reports a conflict, which is not the cause.
    return next((task.message for task in (*unable, *unplaced, *failed)), "")
