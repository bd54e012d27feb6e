"""The host that keeps the volume backups after the death of a keeper."""

from dataclasses import replace

from metalswarm.cluster.verdict import Check
from metalswarm.commands.proposals.heal import heal
from tests.unit.proposals.drafts import draft_of, settings
from tests.unit.proposals.test_heal import status

KEEPERS = ("clusters", "blue", "backup", "volumes", "to")


def without_spares(folder, *keepers):
    wanted = settings()
    wanted["pools"]["spare"] |= {"purpose": "docker", "power": "on", "generation": 2}
    wanted["clusters"]["blue"]["backup"] = {"volumes": {"to": [*keepers]}}
    return draft_of(folder, wanted)


def with_unknown_nodes(found, *names):
    hosts = {name: replace(found.hosts[name], swarm=Check("unknown", False)) for name in names}
    return replace(found, hosts={**found.hosts, **hosts})


def test_a_member_without_a_fault_is_preferred(tmp_path):
    draft = without_spares(tmp_path, "n3", "n4")
    heal(draft, with_unknown_nodes(status(draft, "n4"), "n1"))
    assert draft.changes[KEEPERS] == ["n3", "n2"]


def test_a_member_takes_over_while_a_new_leader_has_not_heard_from_any_node(tmp_path):
    draft = without_spares(tmp_path, "n3", "n4")
    heal(draft, with_unknown_nodes(status(draft, "n4"), "n1", "n2", "n3", "n5"))
    assert draft.changes[KEEPERS] == ["n3", "n1"]


def test_no_host_takes_over_that_is_dead_or_is_replaced_too(tmp_path):
    draft = without_spares(tmp_path, "n3", "n4")
    heal(draft, with_unknown_nodes(status(draft, "n1", "n4"), "n2", "n3", "n5"), ["n2", "n4"])
    assert draft.changes[KEEPERS] == ["n3", "n5"]


def test_a_keeper_without_a_successor_is_reported(tmp_path):
    draft = without_spares(tmp_path, "n6")
    (finding,) = heal(draft, status(draft, "n6"))
    assert KEEPERS not in draft.changes
    assert "blue: no host can keep the volume backups instead of n6" in "\n".join(finding.edits)
