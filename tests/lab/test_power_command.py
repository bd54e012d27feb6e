"""`metalswarm power` keeps the quorums of a running cluster, and still switches a manager that is cut off."""

from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/commands/power", "metalswarm/cli/power.py")


def test_only_a_host_that_the_quorums_do_not_need_is_switched(pulumi_bin: Path) -> None:
    with small_lab(hosts=3) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        stack.fleet["hosts"] = {}
        stack.fleet["clusters"]["blue"]["manager"] = {"driver": "none"}
        stack.fleet["pools"] = {"core": {"cluster": "blue", "hosts": ["n1", "n2", "n3"], "generation": 1}}
        stack.up().expect()

        def power(host: str, *more: str) -> str:
            """Without --yes the command ends at its question, after all checks."""
            done = stack.metalswarm("power", "--stack", "dev", host, "off", "--hard", *more, timeout=300)
            return done.stdout + done.stderr

        assert "Cut the power of n2" in power("n2")
        lab.host("n3").unplug_network()
        refusal = "would lose their quorum: 1 of 3 would remain, 2 needed"
        wait_for("the leaders miss n3", lambda: refusal in power("n2"), seconds=180, interval=1)
        assert refusal in power("n2", "--yes")
        assert "n3: power is off" in power("n3", "--yes")
        assert [lab.host(name).power_is_on() for name in ("n1", "n2", "n3")] == [True, True, False]
