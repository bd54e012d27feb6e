"""Which resources the flags of the Pulumi CLI select."""

import pytest

from metalswarm.runtime.command.selection import Selection
from metalswarm.stored.state import State

STATE = [
    {"urn": "u::a"},
    {"urn": "u::b", "parent": "u::a", "protect": True},
    {"urn": "u::c", "dependencies": ["u::b"]},
    {"urn": "u::d"},
]
RESOURCES = State({"deployment": {"resources": [{"type": "t", **entry} for entry in STATE]}}).resources


@pytest.mark.parametrize(
    ("typed", "selected"),
    [
        ("up --yes -stest", "abcd"),
        ("up -yt u::a -tu::b --target=**d", "abd"),
        ("up -t *a", ""),
        ("up --target-replace u::a --target-dependents", "abc"),
        ("up -t=u::a --target-dependents=false", "a"),
        ("up --exclude u::b", "acd"),
        ("up --exclude u::b --exclude-dependents", "ad"),
        ("destroy --target u::b", "bc"),
        ("destroy -x u::c", "d"),
        ("destroy --exclude-protected", "cd"),
    ],
)
def test_flags_select_as_in_pulumi(typed: str, selected: str) -> None:
    found = Selection.of(typed.split(), {}).among(RESOURCES, destroys=typed.startswith("destroy"))
    assert found == {f"u::{name}" for name in selected}


def test_variables_count_as_flags() -> None:
    variables = {"PULUMI_OPTION_TARGET": "u::a,u::d", "PULUMI_OPTION_TARGET_DEPENDENTS": "1"}
    assert Selection.of(["up"], variables) == Selection(("u::a", "u::d"), dependents=True)
