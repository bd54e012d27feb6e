"""What follows the only voter of a cluster into another incarnation: nothing, unless `last` is waived."""

from tests.unit.components.registration import register
from tests.unit.small_fleet import document, small_fleet


def one_manager(tmp_path, *overrides: str, generation: int = 1):
    wanted = document()
    wanted["clusters"]["blue"]["override"] = list(overrides)
    wanted["hosts"] = {"n1": {"generation": generation}}
    return register(small_fleet(tmp_path, wanted))


FOLLOWERS = ("ConsulMember n2", "SwarmNode n2", "ManagerNode n2")


def test_without_the_override_nobody_follows(tmp_path) -> None:
    for each in one_manager(tmp_path, "tolerance", generation=2).values():
        assert "rejoin" not in each.inputs


def test_with_it_every_other_member_joins_anew_after_the_only_voter(tmp_path) -> None:
    told = one_manager(tmp_path, "last")
    for name in FOLLOWERS:
        voter = name.replace("n2", "n1")
        assert (told[name].inputs["rejoin"], told[name].edges["rejoin"]) == (voter, [voter])
    for name in ("ConsulMember n1", "SwarmNode n1", "ManagerNode n1", "DockerEngine n2"):
        assert "rejoin" not in told[name].inputs


def test_three_managers_hand_over_and_nobody_joins_anew(tmp_path) -> None:
    wanted = document()
    wanted["clusters"]["blue"] |= {"managers": ["n1", "n2", "n3"], "override": ["last"]}
    wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n3"]
    wanted["pools"]["engines"]["hosts"] = []
    assert not [name for name, each in register(small_fleet(tmp_path, wanted)).items() if "rejoin" in each.inputs]
