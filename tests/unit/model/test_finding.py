"""Findings, and cures as data."""

import pytest

from metalswarm.model.finding import REFRESH, UPDATE, Cure, Edit, Look, Run

HOLD = Edit("hosts.n1.hold", "repair")
CANCEL = Run("pulumi cancel")


def test_a_cure_names_the_stack_in_each_command_that_has_one() -> None:
    cure = Cure(Look("check the cable"), ", run ", Run.on_host("n1", "ip a"), " and ", Run("make", "lab", False))
    assert cure.text("prod") == "check the cable, run `metalswarm ssh --stack prod n1 'ip a'` and `make lab`"
    assert str(cure) == "check the cable, run `metalswarm ssh n1 'ip a'` and `make lab`"


def test_cures_with_the_same_words_and_actions_are_equal() -> None:
    hosts = 2
    cures = {Cure(t"run {REFRESH}: it starts {hosts} hosts"), Cure("run ", REFRESH, ": it ", "", "starts 2 hosts")}
    assert len(cures) == 1
    assert Cure(HOLD) != Cure(str(HOLD))
    assert not Cure("")


def test_a_remark_has_no_action_unless_more_follows() -> None:
    first = Cure(HOLD, remark=t". Or run {REFRESH}")
    assert Cure("first ", first).actions == [HOLD]
    assert Cure.join(", then ", [first, Cure(), UPDATE]).actions == [HOLD, REFRESH, UPDATE]
    assert str(Cure.join(" and ", [UPDATE, "", REFRESH])) == "`pulumi up` and `pulumi up --refresh`"


def test_an_edit_is_followed_by_one_update() -> None:
    cure = Cure(HOLD, remark=". It is old").with_update()
    assert str(cure) == "set `hosts.n1.hold: repair` in the stack file, then run `pulumi up`. It is old"
    assert cure.with_update() == cure
    assert Cure("start it", remark=t"; or {HOLD}").with_update().actions == []


def test_a_command_comes_before_the_first_update() -> None:
    assert Cure(t"run {REFRESH}, then {UPDATE}").before_update(CANCEL).actions == [CANCEL, REFRESH, UPDATE]
    later = Cure("look", remark=t". Then run {UPDATE}").before_update(CANCEL)
    assert (later.actions, str(later)) == ([], "look. Then run `pulumi cancel` and `pulumi up`")
    assert Cure("look").before_update(CANCEL) == Cure("look")


@pytest.mark.parametrize(
    ("advice", "named"),
    [
        ("", ""),
        ("run `pulumi up --refresh`. See `a.b`", "run `pulumi up --stack p --refresh`. See `a.b`"),
        ("`eval $(metalswarm context)`", "`eval $(metalswarm context --stack p)`"),
        ("`A=1 pulumi up`; or `pulumi login`", "`A=1 pulumi up --stack p`; or `pulumi login`"),
        ("set `a: 1. 2` in the inventory. Then wait", "set `a: 1. 2` in the inventory. Then wait"),
    ],
)
def test_advice_that_is_text_keeps_its_words(advice: str, named: str) -> None:
    assert (str(Cure.from_text(advice)), Cure.from_text(advice).text("p")) == (advice, named)


def test_only_the_first_sentence_of_a_text_is_the_cure() -> None:
    assert Cure.from_text("run `pulumi up --refresh`. Or run `pulumi up`").actions == [REFRESH]
