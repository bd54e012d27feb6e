"""Faults that only a container's host sees: a stated condition, and a gap in Swarm's DNS. Runs on hosts."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache

from metalswarm.cluster.statement import Statement, checks_of, has_check, one_line
from metalswarm.features.notify.alerts import SEE_STATUS, Fault, Faults
from metalswarm.features.timers.engine import Engine, EngineError
from metalswarm.masking import Mask
from metalswarm.model.endpoints import checked_endpoints, lacks_endpoint
from metalswarm.model.entries import Entry
from metalswarm.model.labels import SERVICE_LABEL
from metalswarm.model.replicas import Health

SUBJECT = "condition of "

_CONDITION_SECONDS, _DECISION_SECONDS = 120, 30
# A container also leaves the DNS when it begins to stop, which may take minutes.
_UNLISTED_SECONDS = 600
_HIDDEN = "..."
# A host knows only a container's variables, not its secret files. So a message has only ordinary words and numbers.
_ORDINARY = re.compile(r"\(?([A-Z]?[a-z]{1,14}(-[a-z]{1,14})?([A-Z]{1,3}|'s)?|[A-Z]{1,5}|\d{1,5}%?|\w{1,3})[).,:;]*")


def container_faults(engine: Engine, host: str) -> Faults:
    faults: dict[str, Fault | None] = {}
    get_once = cache(engine.get)
    for listed in engine.get("/containers/json"):
        if (service := (listed.get("Labels") or {}).get(SERVICE_LABEL)) and has_check(listed):
            faults.update(_fault_of(engine.get(f"/containers/{listed['Id']}/json"), service, host))
            faults.update(_dns_fault(get_once, listed, service, host))
    return faults


def _dns_fault(get: Callable[[str], Entry], listed: Entry, service: str, host: str) -> Faults:
    subject, endpoints = f"{SUBJECT}{service} on {host}, unlisted-task", checked_endpoints(listed).items()
    try:
        is_unlisted = any(lacks_endpoint(get(f"/networks/{id_}?verbose=true"), endpoint) for id_, endpoint in endpoints)
    except EngineError:  # which must not hide the stated conditions
        return {subject: None}
    fault = Fault(f"service {service}: its task on {host} {Health.UNLISTED}", _UNLISTED_SECONDS, SEE_STATUS)
    return {subject: fault} if is_unlisted else {}


def _fault_of(container: Entry, service: str, host: str) -> Faults:
    checks = checks_of(container)
    stated = Statement.of(checks[-1]) if checks else Statement()
    if not stated.condition:
        return {}
    values = (variable.partition("=")[2] for variable in container["Config"].get("Env") or ())
    words = Mask(dict.fromkeys(values, _HIDDEN))(one_line(stated.condition)).split()
    text = " ".join(word if _ORDINARY.fullmatch(word) else _HIDDEN for word in words)
    subject = f"{SUBJECT}{service} on {host}"
    if not stated.is_decision:
        return {subject: Fault(f"service {service} on {host}: {text}", _CONDITION_SECONDS, SEE_STATUS)}
    # It is posted also if a condition was announced before, which is not resolved by it.
    decision = Fault(f"service {service} on {host} needs a decision: {text}", _DECISION_SECONDS, SEE_STATUS)
    return {subject: None, f"{subject}, decision": decision}
