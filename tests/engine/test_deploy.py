"""`tools/ci.sh deploy` after a merge: only approved disks are erased, and the run ends in order before its limit."""

import json
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.engine.ci import Checkout
from tests.unit.review.github import Github, serve
from tests.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.usefixtures("compose_bin")]  # `ci` would download it


@pytest.fixture(scope="module")
def built(pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Checkout:
    return Checkout.create(tmp_path_factory.mktemp("built") / "checkout", pulumi_bin)


@pytest.fixture
def checkout(built: Checkout, tmp_path: Path) -> Checkout:
    return Checkout(built.project.copy(tmp_path / "checkout"))


@pytest.fixture
def github() -> Iterator[Github]:
    with serve(Github()) as github:
        yield github


def installs(checkout: Checkout) -> dict[str, int]:
    world = json.loads((checkout.project.folder / "world.json").read_text())
    return {name: host["installs"] for name, host in world["hosts"].items() if host["installs"] > 1}


def test_a_merge_erases_only_what_its_pull_request_has_approved(checkout: Checkout, github: Github) -> None:
    reinstall = {"pools": {"web": {"generation": 2}}}
    github.merged[1] = github.heads[1] = checkout.commit(reinstall)
    github.add(1, f"<!-- metalswarm plan dev of {github.heads[1]} erases n4 approved by bob -->")
    github.add(1, f"<!-- metalswarm plan dev of {github.heads[1]} erases n4 n5 approved by bob -->", by="eve")
    github.label(1)
    refused = checkout.run("deploy", github)
    assert refused.code == 1
    assert "the disks of n5 would be erased without approval" in refused.output
    assert "run this workflow by hand with `n5` as `erase`" in refused.output
    assert installs(checkout) == {}

    # The next merge deploys the one before it too, whose host n5 somebody names by hand.
    github.merged[2] = checkout.commit({**reinstall, "docker": {"daemon": {"mtu": 1400}}})
    deployed = checkout.run("deploy", github, METALSWARM_ERASE="n5")
    assert deployed.code == 0, deployed.output
    assert "n4, n5: WILL BE REINSTALLED, all data is lost" in deployed.summary
    assert "To approve it" not in deployed.summary
    assert installs(checkout) == {"n4": 2, "n5": 2}

    # An approval ends with the update that it was for.
    checkout.commit({"pools": {"web": {"generation": 3}}})
    assert checkout.run("deploy", github, METALSWARM_ERASE="n5").code == 1
    assert installs(checkout) == {"n4": 2, "n5": 2}


def test_a_run_that_is_ended_keeps_the_state_and_no_lock(checkout: Checkout) -> None:
    checkout.commit({"docker": {"daemon": {"mtu": 1400}}})
    reached = checkout.project.folder / "reached"
    for ended_by in ("its limit", "an interrupt", "the death of its job"):
        reached.unlink(missing_ok=True)
        with checkout.start("deploy", KILL_AT="n4 DockerEngine begins", KILL="nobody") as process:
            wait_for("the engine of n4 is changed", reached.exists)
            if ended_by == "its limit":
                process.send_signal(signal.SIGALRM)  # with which its timer ends
            else:
                process.send_signal(signal.SIGINT if ended_by == "an interrupt" else signal.SIGKILL)
            output, _ = process.communicate(timeout=60)
        assert process.returncode != 0, ended_by
        assert "n4: cancelled" in output, ended_by
        assert not checkout.project.export().get("pending_operations"), ended_by
        assert not list((checkout.project.state / ".pulumi" / "locks").rglob("*.json")), ended_by
    assert checkout.run("deploy").code == 0
