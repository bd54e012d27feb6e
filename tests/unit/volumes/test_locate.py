"""Where the current copy of a volume is, and the choices if that is not known."""

import pytest

from metalswarm.model.volume import Binding
from metalswarm.settings.sections.limits import Limits
from metalswarm.volumes.decisions.doubts import Doubt, refusal
from metalswarm.volumes.decisions.locate import Evidence, locate
from metalswarm.volumes.stock.census_spec import Usage
from tests.unit.volumes.census_text import census_of

HOSTS = ("n1", "n2", "n3")
MARKED, OF_0_3 = Binding("n1", copy="a"), Binding("n1")


def located(binding, copies, running="", abandon="", fall_back="", **more):
    known = {"nodes": HOSTS, "running": running.split(), "history": running.split(), "possible": HOSTS, **more}
    limits = Limits(
        **{
            key: tuple(f"{host}/data" for host in hosts.split())
            for key, hosts in (("abandon", abandon), ("fall_back", fall_back))
        }
    )
    return locate(Evidence("data", binding, **known), census_of(copies), limits)


def said(answer):
    if answer is None or isinstance(answer, Doubt):
        return answer and answer.why
    older = f" from {answer.copy.directory}" if answer.lost and answer.copy else " empty" if answer.lost else ""
    return f"{answer.host}{older}{''.join(f' not {host}' for host in answer.given_up)}"


@pytest.mark.parametrize(
    ("binding", "copies", "running", "abandon", "found"),
    [
        (None, "absent empty absent", "", "", None),
        (None, "absent empty stale", "", "", "is no longer on n3"),
        (None, "absent empty stale", "", "n3", None),
        (None, "absent absent abandoned-1", "", "", None),
        (None, "absent data silent", "n2", "", "n2"),
        (None, "data data silent", "n2", "", "has different copies on n1, n2"),
        (None, "stale data absent", "", "", "n2"),
        (None, "data data absent", "", "", "has different copies on n1, n2"),
        (None, "data:a absent data", "n1 n3", "", "has different copies on n1, n3"),
        (None, "data data absent", "", "n1", "n2 not n1"),
        (None, "data data absent", "", "n1 n2", "has different copies on n1, n2"),
        (None, "absent silent absent", "", "", "may be on n2, which does not answer"),
        (None, "absent silent data", "n2 n3", "", "has different copies on n2, n3"),
        (OF_0_3, "absent absent absent", "", "", "n1"),
        (OF_0_3, "absent absent absent", "n1", "", "is no longer on n1"),
        (OF_0_3, "data stale absent", "n1", "", "n1"),
        (Binding("n1", stale=("n2",)), "stale stale data", "", "", "n3"),
        (Binding("n1", stale=("n2",)), "stale data silent", "", "", "is no longer on n1"),
        (Binding("n1", stale=("n2",)), "data data absent", "n1", "", "has different copies on n1, n2"),
        (MARKED, "data:a stale empty", "", "n1", "n1"),
        (MARKED, "remote absent absent", "", "", "n1"),
        (MARKED, "silent stale absent", "", "n1", "n1"),
        (MARKED, "absent absent absent", "", "", "is no longer on n1"),
        (MARKED, "empty absent absent", "", "", "is no longer on n1"),
        (MARKED, "absent stale absent", "", "n1", "n1 empty"),
        (MARKED, "absent data absent", "", "", "is no longer on n1"),
        (MARKED, "absent data absent", "", "n1", "n2"),
        (MARKED, "data:a data absent", "n2", "", "has different copies on n1, n2"),
        (MARKED, "silent data absent", "n2", "", "has different copies on n1, n2"),
        (MARKED, "silent data absent", "n2", "n1", "n2 not n1"),
        (MARKED, "stale:ab data:abc absent", "", "", "n2"),
        (MARKED, "silent data:abc absent", "", "", "n2"),
        (MARKED, "data:a data:abc absent", "", "", "has different copies on n1, n2"),
        (Binding("n1", copy="b", abandoned=("n2",)), "data:b data:a absent", "n1", "", "n1 not n2"),
        (
            Binding("n1", copy="b", abandoned=("n2",)),
            "data:b data:a absent",
            "n2",
            "",
            "has different copies on n1, n2",
        ),
    ],
)
def test_the_current_copy_is_never_guessed(binding, copies, running, abandon, found):
    assert said(located(binding, copies, running, abandon)) == found


def test_an_older_copy_is_used_only_if_the_settings_name_it_and_the_current_one_is_gone():
    assert said(located(MARKED, "absent stale absent", abandon="n1", fall_back="n2")) == "n2 from stale"
    assert said(located(MARKED, "absent stale absent", fall_back="n2")) == "is no longer on n1"
    assert said(located(MARKED, "data:a stale absent", abandon="n1", fall_back="n2")) == "n1"


def test_the_volumes_of_a_global_service_are_no_rivals():
    assert said(located(MARKED, "data:a data data", "n1", shared=True)) == "n1"


def test_a_member_outside_the_swarm_that_has_a_volume_is_a_doubt_until_it_is_given_up():
    assert said(located(None, "absent data", nodes=["n1"], possible=())) == "may be on n2, which is not in the swarm"
    assert located(None, "absent data", abandon="n2", nodes=["n1"], possible=()) is None


def test_diverged_copies_are_shown_with_size_last_write_and_an_edit_for_each():
    doubt = located(None, "data data:a absent").about("volume data")
    usage = {doubt.copies[0]: Usage(2**20, 1_800_000_000), doubt.copies[1]: Usage(3 * 2**30, 1_800_000_060)}
    error = refusal([doubt], usage, Limits(abandon=("n9/other", "n2/data")))
    assert error.what.splitlines() == [
        "volume data has different copies on n1, n2",
        "    n1: 1 MiB, last write 2027-01-15 08:00:00 UTC; was never bound",
        "    n2: 3 GiB, last write 2027-01-15 08:01:00 UTC; was bound",
    ]
    assert error.next_step.split(". ")[2:] == [
        "To continue with the copy on n1, set `limits.abandon: [n9/other, n2/data]` in the stack file",
        "To continue with the copy on n2, set `limits.abandon: [n9/other, n1/data]` in the stack file",
    ]


@pytest.mark.parametrize(
    ("copies", "outdated"),
    [
        ("stale:a data:ab", True),
        ("stale-1:a data:abcd", True),
        ("stale:a data:b", False),
        ("stale:ax data:ab", False),
        ("stale data:ab", False),
        ("stale:a empty:ab", False),
        ("stale:a incoming:ab", False),
        ("stale:a silent", False),
        ("data:a data:ab", False),
        ("kept-1:a data:ab", False),
        ("abandoned-1:a data:ab", False),
    ],
)
def test_only_a_usable_successor_proves_that_a_copy_is_outdated(copies, outdated):
    census = census_of(copies)
    assert bool(census.superseding(census.stocks["n1"].copies[0])) is outdated
