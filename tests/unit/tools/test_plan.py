import ast
import json
import re
import subprocess
import sys

import pytest

from tools.cache import ROOT
from tools.testing.plan import Group, groups_of, in_order, is_too_long

SWARM = Group("long", "job", "tests/lab/test_swarm_node.py", ("metalswarm/swarm", "providers/swarm_node.py"))
BMC = Group("long", "job", "tests/lab/test_bmc.py", ("metalswarm/bmc",))


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ("metalswarm/swarm/membership/leave.py", True),
        ("metalswarm/swarm", True),
        ("metalswarm", True),
        ("metalswarm/cluster/swarms.py", False),
        ("providers/swarm_node.py", True),
        ("tests/lab/test_swarm_node.py", True),
        ("README.md", False),
    ],
)
def test_a_test_is_about_a_change_within_its_rooms(changed: str, expected: bool) -> None:
    assert SWARM.is_about([changed]) is expected


def test_touched_rooms_come_first_and_the_others_in_an_order_of_the_commit() -> None:
    others = [Group("long", "job", f"tests/lab/test_{number}.py", ()) for number in range(20)]
    tests = [*others, BMC, SWARM]
    order = in_order(tests, ["metalswarm/bmc/rmcp/session.py"], "29947f6")
    assert order[0] == BMC
    assert sorted(order, key=tests.index) == tests
    assert order == in_order(tests, ["metalswarm/bmc/rmcp/session.py"], "29947f6")
    assert order != in_order(tests, ["metalswarm/bmc/rmcp/session.py"], "0000000")


def test_a_module_with_many_jobs_does_not_crowd_out_the_others() -> None:
    many = [Group("long", str(number), SWARM.path) for number in range(20)]
    orders = [in_order([*many, BMC], [SWARM.path], str(seed)) for seed in range(20)]
    assert {order[1] for order in orders} == {BMC}
    assert len({order[0] for order in orders}) > 5


def test_every_test_on_virtual_servers_says_what_it_is_about() -> None:
    for path in ROOT.glob("tests/lab/test_*.py"):
        body = ast.parse(path.read_text()).body
        assigned = {ast.unparse(node.targets[0]): node.value for node in body if isinstance(node, ast.Assign)}
        if "mark.smoke" not in path.read_text():
            covers = ast.literal_eval(assigned["COVERS"])
            assert covers, path
            assert [name for name in covers if not (ROOT / name).exists()] == []


@pytest.fixture(scope="module")
def marks(tmp_path_factory: pytest.TempPathFactory) -> dict[str, frozenset[str]]:
    """Give the marks by job, of the modules with stories or lengthy jobs. Collecting all modules would be slow."""
    listing = tmp_path_factory.mktemp("marks") / "listing.json"
    paths = [path for path in ROOT.glob("tests/lab/test_*.py") if re.search(r"mark\.(story|lengthy)", path.read_text())]
    collect = [sys.executable, "-m", "pytest", "--collect-only", "-qq", f"--listing={listing}", *paths]
    subprocess.run(collect, cwd=ROOT, check=True)
    return {group.name: group.marks for group in groups_of(json.loads(listing.read_text()))}


def test_no_job_is_known_to_take_over_ten_minutes(marks: dict[str, frozenset[str]]) -> None:
    durations = json.loads((ROOT / "tests/durations.json").read_text())
    lengthy = {name for name in marks if "lengthy" in marks[name]}
    assert {name for name, seconds in durations.items() if is_too_long(seconds, lengthy=name in lengthy)} == set()


def test_twelve_modules_have_stories(marks: dict[str, frozenset[str]]) -> None:
    assert len({name.split()[0] for name in marks if "story" in marks[name]}) == 12
