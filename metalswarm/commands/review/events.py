"""Events of the Pulumi engine, read as the result of a preview."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.commands.review.report import Report

_OPERATIONS = ("create", "update", "replace", "delete", "import")
# Resources of this project, which the report describes, and those that exist only in the state.
_DESCRIBED = re.compile(r"pulumi-python:dynamic/metalswarm:|pulumi:")
# The engine's last word after errors and violated policies, which it has named before.
_FAILED = "preview failed"
_CHECK_FAILED = re.compile(r"^\S+ resource '\S+' has a problem: ")


@dataclass(frozen=True)
class OtherChange:
    """A changed resource that the report does not describe, such as a Docker service.

    :ivar properties: names of changed properties. Their values may be secrets that nobody has marked.
    """

    name: str
    type: str
    operation: str
    properties: tuple[str, ...] = ()


@dataclass(frozen=True)
class Preview:
    """Result of a preview.

    :ivar report: empty if the preview was refused.
    :ivar refusals: errors, one text each.
    """

    report: Report = field(default=Report())
    refusals: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    others: tuple[OtherChange, ...] = ()

    @property
    def edited(self) -> bool:
        """Check for a change of the settings or of the program that an update would apply."""
        report = self.report
        return bool(self.refusals or self.others or (report.edited and (report.lines or report.settings)))


def without(found: Preview, merged: Preview) -> Preview:
    """Return what a pull request adds to the changes that are merged and not deployed.

    :param merged: preview of the branch into which it will be merged.
    """
    report, known = found.report, merged.report
    settings = {
        host: left
        for host, changed in report.settings.items()
        if (left := {key: pair for key, pair in changed.items() if known.settings.get(host, {}).get(key) != pair})
    }
    return replace(
        found,
        report=replace(
            report,
            lines=tuple(line for line in report.lines if line not in known.lines),
            # An update in between may have reinstalled a host. With another generation, it is erased once more.
            erased=tuple(
                host for host in report.erased if host not in known.erased or "generation" in settings.get(host, {})
            ),
            settings=settings,
        ),
        refusals=tuple(text for text in found.refusals if text not in merged.refusals),
        warnings=tuple(text for text in found.warnings if text not in merged.warnings),
        others=tuple(one for one in found.others if one not in merged.others),
    )


def read_preview(events: Iterable[Mapping[str, Any]]) -> Preview | None:
    """Read the events of `pulumi preview`; return None if they have neither a report nor an error.

    :param events: in the form of `--event-log`, in which the engine has masked the secrets of the stack.
    """
    report: Report | None = None
    said: dict[str, dict[str, None]] = {"error": {}, "warning": {}}
    others = {}
    for event in events:
        if message := event.get("diagnosticEvent"):
            report = Report.read(message["message"]) or report
            if message["severity"] in said and message["message"].strip() != _FAILED:
                said[message["severity"]][_CHECK_FAILED.sub("", message["message"]).strip()] = None
        if broken := event.get("policyEvent"):
            # The first line describes the policy, the others the violation.
            what = broken["message"].strip().partition("\n")
            severity = "error" if broken["enforcementLevel"] == "mandatory" else "warning"
            said[severity][f"policy {broken['policyName']}: {what[2] or what[0]}"] = None
        step = event.get("resourcePreEvent", {}).get("metadata", {})
        if step.get("op") in _OPERATIONS and _is_other(step):
            others[step["urn"]] = _other(step)
    if report is None and not said["error"]:
        return None
    return Preview(report or Report(), tuple(said["error"]), tuple(said["warning"]), tuple(others.values()))


def _is_other(step: Mapping[str, Any]) -> bool:
    state = step.get("new") or step["old"]
    # A component has no `custom`: it is only a group of resources.
    return bool(state.get("custom")) and not _DESCRIBED.match(step["type"])


def _other(step: Mapping[str, Any]) -> OtherChange:
    old, new = ((step.get(side) or {}).get("inputs") or {} for side in ("old", "new"))
    changed: Iterable[str] = ()
    if step["op"] in ("update", "replace"):
        # Some plugins also list properties that stay the same. Only they know that a secret changes.
        changed = set(_changed(old, new)) or step.get("detailedDiff") or ()
    return OtherChange(step["urn"].split("::")[-1], step["type"], step["op"], tuple(sorted(changed)))


def _changed(old: Mapping[str, Any], new: Mapping[str, Any], path: str = "") -> Iterator[str]:
    """Yield the path of each input that differs."""
    for key in {*old, *new}:
        was, will = old.get(key), new.get(key)
        if isinstance(was, dict) and isinstance(will, dict):
            yield from _changed(was, will, f"{path}{key}.")
        elif was != will:
            yield f"{path}{key}"
