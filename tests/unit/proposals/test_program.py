"""The edits that `scale` and `heal` print for a program."""

from pathlib import Path

from metalswarm.commands.proposals.heal import heal
from metalswarm.commands.proposals.program import Program, program_draft
from tests.unit.proposals.drafts import draft_of
from tests.unit.proposals.test_heal import status


def program_of(root: Path, *swarms: str) -> Program:
    of_files = draft_of(root)
    return Program(program_draft(of_files.fleet, of_files.servers, {}), swarms)


def test_a_spare_replaces_a_dead_manager_in_every_component(tmp_path: Path) -> None:
    program = program_of(tmp_path)
    heal(program.draft, status(program.draft, "n1"))
    assert program.advice().split("\n  ")[1:] == [
        'DockerHost n6: remove `power`, and set `pool="core", generation=2`, with the same pool settings as n1',
        "add n6 to `workers` of SwarmCluster blue and `clients` of its ConsulCluster",
        "SwarmCluster blue: set `managers` to n6, n2, n3; its other hosts are `workers`",
        "ConsulCluster of blue: set `servers` to n6, n2, n3; its other hosts are `clients`",
        'DockerHost n1: set `hold="does not answer"`',
        "DockerHost n1: set `evict=True`",
    ]


def test_a_swarm_gets_edits_of_its_own_arguments(tmp_path: Path) -> None:
    program = program_of(tmp_path, "blue")
    program.draft.shrink("web", 1)
    assert program.advice().endswith("`\n  remove n5 from `hosts` of Swarm blue (and the pool web, if it has `pools`)")
