"""The comment of a pull request: one branch per case, `tools/ci.sh` run as a CI would, the comment against a file."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from metalswarm.commands.review.markdown import LIMIT
from tests.engine.ci import Checkout
from tests.unit.review.github import Github, serve

pytestmark = [pytest.mark.engine, pytest.mark.usefixtures("compose_bin")]  # `ci` would download it

GOLDEN = Path(__file__).parents[1] / "golden" / "comment"
PULL = 12

SPARE_JOINS: dict[str, Any] = {"pools": {"web": {"hosts": ["n4", "n5", "n6"]}, "spare": {"hosts": []}}}
CASES: dict[str, dict[str, Any]] = {
    "reinstall": {"pools": {"web": {"generation": 2}}},
    "join-and-promotion": {
        "clusters": {"blue": {"managers": ["n1", "n2", "n4"], "manager": {"nodes": ["n1", "n2", "n4"]}}},
        **SPARE_JOINS,
    },
    "leave": {"pools": {"web": {"hosts": ["n4"]}}},
    "restart": {"docker": {"daemon": {"mtu": 1400}}, "pools": {"web": {"labels": {"tier": "web", "zone": "a|b"}}}},
    "refusal": {"pools": {"core": {"generation": 2}}},
    "deadline": {"deadlines": {"boot": "20m"}},
}

SERVICE = """
from pulumi.dynamic import Resource, ResourceProvider


class Service(Resource, module="shop", name="Service"):
    def __init__(self, name, image):
        super().__init__(ResourceProvider(), name, {"image": image})
"""


@pytest.fixture(scope="module")
def checkout(pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Checkout:
    return Checkout.create(tmp_path_factory.mktemp("ci") / "checkout", pulumi_bin)


@pytest.fixture
def github() -> Iterator[Github]:
    with serve(Github()) as github:
        yield github


@pytest.mark.parametrize("name", CASES)
def test_a_branch_and_its_comment(checkout: Checkout, github: Github, name: str) -> None:
    checkout.branch(name)
    commit = checkout.commit(CASES[name])
    ended = checkout.run("preview", github, PULL)
    (comment,) = github.texts(PULL)
    shown = comment.replace(commit, "1a2b3c4d5e6f").replace(commit[:10], "1a2b3c4d5e")
    if os.environ.get("UPDATE_GOLDEN"):
        (GOLDEN / f"{name}.md").write_text(shown, encoding="utf-8")
    assert shown == (GOLDEN / f"{name}.md").read_text(encoding="utf-8")
    assert ended.summary == comment
    assert ended.code == (0 if name in ("leave", "restart", "deadline") else 1), ended.output
    assert "Traceback" not in ended.output


def test_without_a_change_there_is_no_comment(checkout: Checkout, github: Github) -> None:
    """An old one is deleted, so that it does not lie."""
    checkout.branch("documents")
    checkout.commit({})
    github.add(PULL, "<!-- metalswarm plan dev of 1a2b3c4d5e6f erases n4 -->")
    ended = checkout.run("preview", github, PULL)
    assert (ended.code, ended.summary, github.comments) == (0, "", {}), ended.output


def test_a_label_after_the_merge_keeps_the_approval(checkout: Checkout, github: Github) -> None:
    """The deploy may still wait for another one."""
    checkout.branch("merged")
    github.merged[PULL] = checkout.commit({})
    approved = "<!-- metalswarm plan dev of 1a2b3c4d5e6f erases n4 approved by bob -->"
    github.add(PULL, approved)
    github.label(PULL, "released")
    ended = checkout.run("preview", github, PULL)
    assert (ended.code, github.texts(PULL)) == (0, [approved]), ended.output


def test_a_merge_that_is_not_deployed_stands_apart(checkout: Checkout, github: Github) -> None:
    checkout.branch("README")
    (checkout.project.folder / "inventory.yaml").open("a").write("# a comment\n")
    checkout.commit({})
    deployed = checkout.git("rev-parse", "main")
    checkout.git("checkout", "--quiet", "main")
    checkout.commit({"pools": {"web": {"generation": 2}}})
    try:
        checkout.git("checkout", "--quiet", "README")
        ended = checkout.run("preview", github, PULL)
        assert (ended.code, github.comments) == (0, {}), ended.output

        checkout.branch("spare")
        checkout.commit({"pools": {"web": {"generation": 2, "labels": {"tier": "edge"}}}})
        ended = checkout.run("preview", github, PULL)
        assert ended.code == 0, ended.output
        (comment,) = github.texts(PULL)
        own, _, merged = comment.partition("**Merged, not yet deployed**")
        assert "erased" not in own
        assert "| n4, n5 | `labels.tier`: `web` → `edge` |" in own
        assert "n4, n5: WILL BE REINSTALLED, all data is lost" in merged
    finally:
        checkout.git("branch", "--force", "main", deployed)


def test_a_long_plan_is_cut_in_the_comment_and_whole_in_the_output(checkout: Checkout, github: Github) -> None:
    checkout.branch("long")
    long = {pool: {f"{'label' * 9}-{number}": pool * 9 for number in range(500)} for pool in ("core", "web")}
    checkout.commit({"pools": {pool: {"labels": labels} for pool, labels in long.items()}})
    ended = checkout.run("preview", github, PULL)
    (comment,) = github.texts(PULL)
    assert ended.code == 0, ended.output
    assert LIMIT - 10_000 < len(comment) <= LIMIT
    assert ended.output.count("-499`: none") == ended.summary.count("-499`: none") == 2
    assert comment.count("-499`: none") == 1, "the row of the second pool does not fit"
    assert comment.endswith("The output of the CI run has the whole plan.\n")
    assert ended.summary.startswith(comment.rpartition("\n\n**Cut")[0] + "\n")


def test_resources_of_another_kind_are_listed_and_secrets_are_not(checkout: Checkout, github: Github) -> None:
    checkout.branch("service")
    (checkout.project.folder / "parts.py").write_text(SERVICE)
    secret = 'p"a&ss\\w<rd'
    checkout.project.run("config", "set", "--secret", "--path", "metalswarm:mirror", secret, "--stack", "dev").expect()
    proxies = {"http-proxy": f"http://ci:{secret}@proxy"}
    checkout.commit(
        {"docker": {"daemon": {"proxies": proxies}}}, program="import parts; parts.Service('web', 'shop:1')"
    )
    ended = checkout.run("preview", github, PULL)
    (comment,) = github.texts(PULL)
    assert "| `web` (`pulumi-python:dynamic/shop:Service`) | create |  |" in comment
    assert "| n1, n2, n3, n4, n5 | `docker.daemon.proxies.http-proxy`: none → `http://ci:[secret]@proxy` |" in comment
    assert secret not in comment + ended.output + ended.summary


def test_another_ci_prints_the_comment(checkout: Checkout) -> None:
    checkout.branch("reinstall")
    commit = checkout.commit(CASES["reinstall"])
    ended = checkout.run("preview")
    assert (ended.code, ended.output.splitlines()[:2]) == (
        0,
        [f"<!-- metalswarm plan dev of {commit[:7]} erases n4 n5 -->", "### Plan of `dev`"],
    )
    assert "To approve it, set `METALSWARM_ERASE='n4 n5'` for the deploy" in ended.output


def test_drift_is_a_run_of_its_own(checkout: Checkout, github: Github) -> None:
    """Hosts on hold are not contacted, and these have no address that answers."""
    checkout.branch("hold")
    checkout.commit({"hosts": {f"n{number}": {"hold": "audit"} for number in range(1, 7)}})
    ended = checkout.run("drift", github)
    assert ended.code == 0, ended.output
    assert "### Hosts of `dev`, compared with the last update" in ended.summary
    assert "n6    10.77.0.16  free        on hold" in ended.summary
    assert github.requests == []
