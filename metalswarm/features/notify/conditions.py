"""The conditions that the containers of a host state in their health checks. Runs on hosts."""

from __future__ import annotations

import re

from metalswarm.cluster.statement import Statement, checks_of, has_check, one_line
from metalswarm.features.notify.alerts import Fault, Faults
from metalswarm.features.timers.engine import Engine
from metalswarm.masking import Mask
from metalswarm.model.entries import Entry
from metalswarm.model.labels import SERVICE_LABEL

SUBJECT = "condition of "

_CONDITION_SECONDS, _DECISION_SECONDS = 120, 30
_HIDDEN = "..."
# A host knows only a container's variables, not its secret files. So a message has only ordinary words and numbers.
_ORDINARY = re.compile(r"\(?([A-Z]?[a-z]{1,14}(-[a-z]{1,14})?([A-Z]{1,3}|'s)?|[A-Z]{1,5}|\d{1,5}%?|\w{1,3})[).,:;]*")


def stated_faults(engine: Engine, host: str) -> Faults:
    faults: dict[str, Fault | None] = {}
    for listed in engine.get("/containers/json"):
        if (service := (listed.get("Labels") or {}).get(SERVICE_LABEL)) and has_check(listed):
            faults.update(_fault_of(engine.get(f"/containers/{listed['Id']}/json"), service, host))
    return faults


def _fault_of(container: Entry, service: str, host: str) -> Faults:
    checks = checks_of(container)
    stated = Statement.of(checks[-1]) if checks else Statement()
    if not stated.condition:
        return {}
    values = (variable.partition("=")[2] for variable in container["Config"].get("Env") or ())
    words = Mask(dict.fromkeys(values, _HIDDEN))(one_line(stated.condition)).split()
    text = " ".join(word if _ORDINARY.fullmatch(word) else _HIDDEN for word in words)
    subject, advice = f"{SUBJECT}{service} on {host}", "`metalswarm status` shows what to do"
    if not stated.is_decision:
        return {subject: Fault(f"service {service} on {host}: {text}", _CONDITION_SECONDS, advice)}
    # It is posted also if a condition was announced before, which is not resolved by it.
    decision = Fault(f"service {service} on {host} needs a decision: {text}", _DECISION_SECONDS, advice)
    return {subject: None, f"{subject}, decision": decision}
