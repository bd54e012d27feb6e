"""Faults that an operator meets in commands for a running cluster: the advice on the screen cures each of them."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from tests.lab.advice import Person
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/cli", "metalswarm/settings")


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=2) as lab:
        yield lab


@pytest.fixture(scope="module")
def stack(lab: Lab, pulumi_bin: Path) -> LabStack:
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    stack.fleet["hosts"] = {}
    stack.fleet["clusters"]["blue"] |= {"manager": {"driver": "none"}, "managers": ["n1"]}
    stack.fleet["pools"] = {"core": {"cluster": "blue", "hosts": ["n1", "n2"], "generation": 1}}
    stack.up().expect()
    return stack


def test_misspelled_settings_are_corrected_by_the_printed_edits(stack: LabStack) -> None:
    person = Person(stack)
    before = person.systems("n1", "n2")
    stack.fleet["pools"]["core"]["cluster"] = "bleu"
    stack.inventory["defaults"]["bmc"]["protocol"] = "ipmy"
    stack._write()
    person.cure("pulumi up")
    person.assert_cured()
    assert person.systems("n1", "n2") == before


def test_a_command_for_a_host_that_is_off_says_how_to_start_the_host(stack: LabStack) -> None:
    person = Person(stack)
    stack.lab.host("n2").power(PowerAct.OFF)
    person.cure("metalswarm ssh n2 hostname", steps=1)
    person.assert_cured()


def test_access_to_consul_that_was_stopped(stack: LabStack) -> None:
    person = Person(stack)
    stack.ssh("n1", "systemctl stop consul")
    person.cure("metalswarm consul blue", steps=1)
    person.assert_cured()
