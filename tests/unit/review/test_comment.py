"""Engine events and the comment made of them, for what no branch of `tests/engine/test_plan_comment.py` has."""

import re
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from metalswarm.commands.review.approval import Loss, Verdict
from metalswarm.commands.review.events import OtherChange, Preview, read_preview, without
from metalswarm.commands.review.markdown import LIMIT, render, shorten
from metalswarm.commands.review.report import Report

NOTHING = Verdict(Loss("prod", ""))


def said(severity: str, message: str) -> dict[str, Any]:
    return {"diagnosticEvent": {"severity": severity, "message": f"{message}\n"}}


def step(operation: str, type_: str, name: str, old: Any, new: Any, **more: Any) -> dict[str, Any]:
    states = {side: value and {"custom": True, "inputs": value} for side, value in (("old", old), ("new", new))}
    urn = f"urn:pulumi:dev::metalswarm::{type_}::{name}"
    return {"resourcePreEvent": {"metadata": {"op": operation, "urn": urn, "type": type_, **states, **more}}}


def web(image: str) -> dict[str, Any]:
    return {"name": "web", "taskSpec": {"image": image, "env": {}}}


def test_other_resources_have_the_names_of_their_changed_properties() -> None:
    service, command = "docker:index/service:Service", "command:remote:Command"
    host = "pulumi-python:dynamic/metalswarm:Power"
    found = read_preview(
        [
            said("debug", Report().message()),
            step("update", service, "web", *(web(image) for image in "ab"), detailedDiff={"taskSpec.env": {}}),
            step("update", service, "vault", {"data": "[secret]"}, {"data": "[secret]"}, detailedDiff={"data": {}}),
            step("replace", command, "mount", {"create": "x", "stdin": 1}, {"create": "y", "stdin": 1}),
            step("create-replacement", command, "mount", {"create": "x"}, {"create": "y"}),
            step("delete", command, "old", {"create": "x"}, None),
            step("same", command, "kept", {"create": "x"}, {"create": "x"}),
            step("update", host, "n1", {"power": "on"}, {"power": "off"}),
        ]
    )
    assert found is not None
    assert found.others == (
        OtherChange("web", service, "update", ("taskSpec.image",)),
        OtherChange("vault", service, "update", ("data",)),
        OtherChange("mount", command, "replace", ("create",)),
        OtherChange("old", command, "delete"),
    )


def test_a_preview_without_a_report_is_no_plan_without_changes() -> None:
    assert read_preview([]) is None
    assert read_preview([said("info", "n1 is updated in place"), {"summaryEvent": {}}]) is None
    refused = read_preview(
        [said("error", "pulumi-python:dynamic/metalswarm:FleetPlan resource 'dev' has a problem: no")]
    )
    assert refused is not None
    assert refused.refusals == ("no",)


def test_drift_is_told_apart_from_the_change() -> None:
    lines = ("n1, n4 are updated in place (labels, running)",)
    settings = {"n1": {"labels.tier": ("", "core")}}
    both = Preview(
        Report(lines, drifted={"n10": ("begun",), "n4": ("running",)}, edited=True, settings=settings),
        warnings=("a *b* `c_*`",),
    )
    shown = render(both, NOTHING)
    assert "**Drift, corrected by the same update:** n4 (running), n10 (begun)." in shown
    assert "- **Warning:** a \\*b\\* `c_*`\n- n1, n4 are updated" in shown
    assert both.edited
    assert not Preview(Report(lines, drifted={"n4": ("running",)})).edited, "the pull request has no part in it"


@pytest.mark.parametrize("length", [LIMIT - 1, LIMIT, LIMIT + 1, 3 * LIMIT])
def test_a_comment_keeps_its_beginning_and_whole_lines(length: int) -> None:
    loss = Loss("prod", "1a2b3c4", frozenset({"n10", "n2"}))
    text = render(Preview(Report()), Verdict(loss, "add the label"))
    text += "| a row |\n" * (length // 10)
    text = text[: length - 1] + "\n"
    short = shorten(text, "More is elsewhere.")
    assert len(short) <= LIMIT
    assert (short == text) == (length <= LIMIT)
    assert Loss.read(short) == loss
    assert short == text or "| a row |\n\n**Cut at 60,000 characters.**" in short


def test_hosts_with_the_same_change_are_one_row() -> None:
    same = {f"n{number}": {"labels.tier": ("", "web")} for number in range(1, 41)}
    shown = render(Preview(Report(edited=True, settings={**same, "n7": {"labels.tier": ("", "core")}})), NOTHING)
    rows = [line for line in shown.splitlines() if "labels.tier" in line]
    assert len(rows) == 2
    assert rows[0].startswith("| n1, n2, n3, n4, n5, n6, n8, ")
    assert rows[1] == "| n7 | `labels.tier`: none → `core` |"


def test_what_is_merged_and_not_deployed_is_no_part_of_a_pull_request() -> None:
    settings = {"n5": {"generation": ("1", "2")}}
    merged = Preview(Report(("n5: WILL BE REINSTALLED",), ("n5",), edited=True, settings=settings), warnings=("rack",))
    assert not without(merged, merged).edited, "a change of the README"

    more = {"n5": {"generation": ("1", "2"), "labels.tier": ("", "web")}, "n6": {"generation": ("1", "2")}}
    lines = ("n5: WILL BE REINSTALLED", "n6: WILL BE REINSTALLED")
    own = without(Preview(Report(lines, ("n5", "n6"), edited=True, settings=more), warnings=("rack",)), merged)
    assert own == Preview(
        Report(
            lines[1:],
            ("n6",),
            edited=True,
            settings={"n5": {"labels.tier": ("", "web")}, "n6": {"generation": ("1", "2")}},
        )
    )
    shown = render(own, Verdict(Loss("prod", "1a2b", frozenset({"n6"})), "add the label"), merged.report.lines)
    assert "The disks of 1 host will be erased: n6" in shown
    assert "**Merged, not yet deployed**, and no part of this pull request:\n\n- n5: WILL BE REINSTALLED\n" in shown


def test_a_host_that_is_reinstalled_again_needs_an_approval_of_its_own() -> None:
    """The deploy of the first reinstallation may succeed for this host and fail for another one."""

    def generation(number: int) -> Preview:
        settings = {"n5": {"generation": ("1", str(number))}}
        return Preview(Report(("n5: WILL BE REINSTALLED",), ("n5",), edited=True, settings=settings))

    assert without(generation(3), generation(2)).report.erased == ("n5",)
    assert without(generation(2), generation(2)).report.erased == ()


@given(
    st.lists(st.sampled_from(["`", "``", "```", "\\", "\n\n", "\r", " ", "# ", "<b>", "|", "*x*", "a"])).map("".join)
)
@example("see `` <b>bold</b>")
@example("hall\n\n# Heading")
def test_the_text_of_users_stays_text(text: str) -> None:
    def tags(text: str) -> set[str]:
        report = Report(lines=(f"n1 is on hold ({text})",), settings={"n1": {"hold": ("old", f"x{text}")}})
        comment = render(Preview(report, refusals=(text,), warnings=(f"n1: {text}",)), NOTHING)
        return set(re.findall(r"<(\w+)", MarkdownIt("commonmark").enable("table").render(comment)))

    assert tags(text) == tags("plain")
