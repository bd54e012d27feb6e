"""The rules about services, jobs and nodes. The preview, `status`, the report and `notify` print their findings."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from metalswarm.model.facts import NodeFacts, ServiceFacts, Symptom
from metalswarm.model.finding import REFRESH, STATUS, Cure, Finding, Look, Run, Severity
from metalswarm.model.labels import PINNED
from metalswarm.model.node import Role
from metalswarm.model.restarts import find_crash_loop
from metalswarm.model.service_state import Phase, latest_run
from metalswarm.model.task import cause_of

_Facts = TypeVar("_Facts")


@dataclass(frozen=True)
class Rule(Generic[_Facts]):
    """A check with the code and the severity of its finding."""

    code: str
    severity: Severity
    check: Callable[[_Facts], Symptom | None]


@dataclass(frozen=True)
class SwarmFinding(Finding):
    """A finding whose parts a reader can print in its own order."""

    symptom: Symptom = field(default_factory=Symptom)


def check_service(facts: ServiceFacts) -> list[SwarmFinding]:
    """Return the findings in the order of their rules."""
    return _apply(SERVICE_RULES, facts, f"service {facts.service.name}")


def check_node(facts: NodeFacts) -> list[SwarmFinding]:
    return _apply(NODE_RULES, facts, f"node {facts.node.full_host}")


def _apply(rules: Iterable[Rule[_Facts]], facts: _Facts, subject: str) -> list[SwarmFinding]:
    findings = []
    for rule in rules:
        if symptom := rule.check(facts):
            text = f"{subject}: {symptom}"
            findings.append(SwarmFinding(rule.code, subject, rule.severity, text, symptom.cure, symptom))
    return findings


def await_swarm(what: str) -> Cure:
    """Return the cure for a state that ends by itself."""
    return Cure("run ", STATUS, f" again in a minute: Swarm is {what}")


def restore_service(name: str) -> Cure:
    return Cure("run ", REFRESH, f": it restores the service {name}")


def _lack_of_tasks(code: str) -> Callable[[ServiceFacts], Symptom | None]:
    """Return the check for one of the reasons why not all tasks run."""

    def check(facts: ServiceFacts) -> Symptom | None:
        if _classify_lack(facts) != code:
            return None
        state, cure = facts.state, _cure_lack(facts)
        return Symptom(str(state), cure=cure) if state.awaited else Symptom(state.problem, state.cause, cure)

    return check


def _classify_lack(facts: ServiceFacts) -> str:
    service, state = facts.service, facts.state
    if not state.problem:
        return ""
    tasks = latest_run(service, facts.tasks) if service.is_job else facts.tasks
    if facts.is_starting and facts.present_tasks == [*facts.tasks]:
        return "starting" if tasks else ""
    if service.is_job:
        has_failed = state.phase is Phase.FAILS or (state.cause and all(task.has_ended for task in tasks))
        return "job-failed" if has_failed else "job-unfinished"
    if not facts.has_running_task:
        return "service-down"
    return "update-failed" if service.has_failed_update else "tasks-missing"


def _cure_lack(facts: ServiceFacts) -> Cure | None:
    name, state = facts.service.name, facts.state
    if facts.missing_hosts and not state.cause:
        return Cure("run ", REFRESH, f": it starts the service {name} on {facts.join_hosts(facts.missing_hosts)}")
    if _has_recovered(facts):
        otherwise = (". If that fails, ", facts.advise(state.cause))
        return Cure("run ", REFRESH, f": it finishes the paused update of {name}", remark=otherwise)
    if facts.is_starting:
        is_troubled = facts.decision or facts.condition or facts.stuck_start
        return None if is_troubled else await_swarm(f"starting a task of {name} again")
    # A change by hand may be the cause, and then the file needs no correction.
    return restore_service(name) if facts.is_changed_by_hand else facts.advise(state.cause)


def _has_recovered(facts: ServiceFacts) -> bool:
    """Return True if the tasks whose failure paused an update have started since. Swarm does not resume by itself."""
    state = facts.state
    is_paused = state.phase is Phase.FAILS and facts.service.update_state == "paused"
    return is_paused and state.running == state.wanted and not cause_of(facts.present_tasks)


def _crash_loop(facts: ServiceFacts) -> Symptom | None:
    if not (loop := find_crash_loop(facts.service, facts.swarm, facts.now)):
        return None
    logs = Run.on_host(facts.manager, f"docker service logs --tail 50 {facts.service.name}")
    cure = Cure(Look("correct the cause of the crashes"), remark=(". ", logs, " shows the output"))
    return Symptom(
        f"keeps restarting ({loop.crashes} crashes in a row, about every {loop.seconds} s)", loop.cause, cure
    )


def _restarts_used_up(facts: ServiceFacts) -> Symptom | None:
    """With exit code 0, its work counts as done, although its restart policy is that of a server."""
    service, tasks = facts.service, facts.tasks
    if service.may_rest or not service.is_server or facts.state.problem or not facts.state.running:
        return None
    if any(task.is_wanted for task in tasks):
        return None
    cure = Cure("if it should keep running, ", Look("remove `max_attempts` from its `restart_policy`"))
    return Symptom("has ended with exit code 0, and has no restarts left", cure=cure)


def _missing_image(facts: ServiceFacts) -> Symptom | None:
    if not facts.hosts_without_image:
        return None
    service, hosts = facts.service, facts.join_hosts(facts.hosts_without_image)
    cure = Cure("run ", REFRESH, f": it delivers the image of {service.name}")
    return Symptom(f"cannot start on {hosts}, where its image {service.image_name} is missing", cure=cure)


def _no_spare(facts: ServiceFacts) -> Symptom | None:
    if facts.replicas is None or facts.replicas.healthy > facts.service.minimum:
        return None
    return Symptom(f"no replica to spare: {facts.replicas.description}", cure=facts.replicas.cure)


def _below_minimum(facts: ServiceFacts) -> Symptom | None:
    if facts.replicas is None or facts.replicas.healthy >= facts.service.minimum:
        return None
    return Symptom(f"too few replicas: {facts.replicas.description}", cure=facts.replicas.cure)


def _changed_by_hand(facts: ServiceFacts) -> Symptom | None:
    return Symptom("changed by hand", cure=restore_service(facts.service.name)) if facts.is_changed_by_hand else None


def _forced_stop_first(facts: ServiceFacts) -> Symptom | None:
    if not (facts.must_stop_first and (facts.service.starts_first or facts.service.rollback_starts_first)):
        return None
    return Symptom("is updated stop-first, not start-first, so that two containers never write its data at once")


def _loose_data(facts: ServiceFacts) -> Symptom | None:
    if not facts.loose_data or facts.service.all_labels.get(PINNED) in ("true", "false"):
        return None
    cure = Cure("to keep it on its host, ", Look(f'add `{PINNED}: "true"` to its `deploy.labels`'))
    return Symptom(f"can start on another host, without the data of its {' and '.join(facts.loose_data)}", cure=cure)


SERVICE_RULES: list[Rule[ServiceFacts]] = [
    # First, because any other error would be that of the task's predecessor.
    Rule("unlisted-task", Severity.FAULT, lambda facts: facts.unlisted),
    Rule("service-down", Severity.FAULT, _lack_of_tasks("service-down")),
    Rule("tasks-missing", Severity.FAULT, _lack_of_tasks("tasks-missing")),
    Rule("update-failed", Severity.FAULT, _lack_of_tasks("update-failed")),
    Rule("job-failed", Severity.FAULT, _lack_of_tasks("job-failed")),
    Rule("job-unfinished", Severity.FAULT, _lack_of_tasks("job-unfinished")),
    Rule("starting", Severity.NOTE, _lack_of_tasks("starting")),
    Rule("scheduled-run", Severity.FAULT, lambda facts: facts.failed_run),
    Rule("crash-loop", Severity.FAULT, _crash_loop),
    Rule("restarts-used-up", Severity.WARNING, _restarts_used_up),
    Rule("missing-image", Severity.FAULT, _missing_image),
    Rule("closed-ports", Severity.FAULT, lambda facts: facts.closed_ports),
    Rule("doubtful-ports", Severity.WARNING, lambda facts: facts.doubtful_ports),
    Rule("decision", Severity.FAULT, lambda facts: facts.decision),
    Rule("condition", Severity.FAULT, lambda facts: facts.condition),
    Rule("stuck-start", Severity.FAULT, lambda facts: facts.stuck_start),
    Rule("no-spare", Severity.FAULT, _no_spare),
    Rule("below-minimum", Severity.FAULT, _below_minimum),
    Rule("changed-by-hand", Severity.FAULT, _changed_by_hand),
    Rule("forced-stop-first", Severity.NOTE, _forced_stop_first),
    Rule("loose-data", Severity.NOTE, _loose_data),
]


def _wrong_state(facts: NodeFacts) -> Symptom | None:
    node = facts.node
    pairs = ((node.state, "ready"), (node.availability, facts.availability or node.availability))
    if not (wrong := [pair for pair in pairs if pair[0] != pair[1]]):
        return None
    actual, wanted = (" and ".join(pair[side] for pair in wrong) for side in (0, 1))
    usual = " (normal for a minute after a leader election)" if node.unheard else ""
    return Symptom(f"its node is {actual}, wanted {wanted}{usual}")


def _wrong_role(facts: NodeFacts) -> Symptom | None:
    if facts.role in (None, facts.node.role):
        return None
    return Symptom(f"its node is {facts.node.role}, wanted {facts.role}")


def _unreachable_manager(facts: NodeFacts) -> Symptom | None:
    is_unreachable = facts.node.ready and facts.node.role is Role.MANAGER and not facts.node.reachable
    return Symptom("the leader does not reach its node") if is_unreachable else None


NODE_RULES: list[Rule[NodeFacts]] = [
    Rule("node-not-ready", Severity.FAULT, lambda facts: None if facts.node.ready else _wrong_state(facts)),
    Rule("node-availability", Severity.FAULT, lambda facts: _wrong_state(facts) if facts.node.ready else None),
    Rule("node-role", Severity.FAULT, _wrong_role),
    Rule("manager-unreachable", Severity.FAULT, _unreachable_manager),
]
