"""What a test types when it follows the advice on the screen."""

import pytest

from tests.lab.advice import advice_of, parts_of


@pytest.mark.parametrize(
    ("advice", "parts"),
    [
        ("run `pulumi refresh`, then `pulumi up`", [("pulumi refresh",), ("pulumi up",)]),
        ("run `metalswarm ssh n4 'rm /a.b; rm /c'`; or `pulumi destroy`", [("metalswarm ssh n4 'rm /a.b; rm /c'",)]),
        ("set `hosts.n4.hold: RMA` in the inventory. It is skipped", [("set", "hosts.n4.hold: RMA", "the inventory")]),
        ("remove `hosts.n4.hold` from the stack file", [("remove", "hosts.n4.hold", "the stack file")]),
        ("check the cable of n4, `eth0`", []),
    ],
)
def test_commands_and_edits_of_the_first_sentence(advice: str, parts: list[tuple[str, ...]]) -> None:
    assert parts_of(advice) == parts


def test_the_last_advice_of_an_output_counts() -> None:
    said = "error: n4: off\n  next: look\n\nerror: n5: off\n  next: run `pulumi up`,\n      then wait\nResources: 3\n"
    assert advice_of(said) == "run `pulumi up`, then wait"


def test_advice_of_pulumi_itself() -> None:
    assert advice_of("the stack is currently locked by 1 lock(s). ... delete the lock file with `pulumi cancel`.") == (
        "`pulumi cancel`"
    )
