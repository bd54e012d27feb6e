"""Resources that a killed run has created: which of them the present settings do not want."""

from typing import Any

import pytest

from metalswarm.machine.unsaved import find_leftovers
from metalswarm.stored.journal import UnsavedChange
from tests.unit.small_fleet import document, small_fleet

IN_BLUE = (
    ("BootDevice", "n4/g1", {}),
    ("Power", "n4/g1/power", {}),
    ("HostReady", "n4/g1/ready", {}),
    ("Hook", "n4/g1/ready/hook/agent", {"hook": "agent"}),
    ("ConsulMember", "n4/g1/ready/consul/blue", {"cluster": "blue"}),
    ("DockerEngine", "n4/g1/ready/docker/blue", {"authority": "blue"}),
    ("SwarmNode", "n4/g1/ready/docker/blue/swarm/blue", {"cluster": "blue"}),
)


def made(*resources: tuple[str, str, dict[str, str]], ended: bool = True) -> list[UnsavedChange]:
    return [
        UnsavedChange(id_, f"providers:{kind}Provider", "create", ended, {"host": "n4", **props})
        for kind, id_, props in resources
    ]


def pooled(pool: str, **settings: Any) -> dict[str, Any]:
    wanted = document()
    wanted["pools"]["spare"]["hosts"] = []
    wanted["pools"].setdefault(pool, {"purpose": "ready", "hosts": [], "generation": 1})["hosts"].append("n4")
    return wanted | settings


HOOK = {"agent": {"after": "ready", "run": "install"}}


@pytest.mark.parametrize(
    ("settings", "left"),
    [
        (pooled("core", hooks=HOOK), []),
        (pooled("core"), ["Hook"]),
        (pooled("waiting", hooks=HOOK), ["SwarmNode", "DockerEngine", "ConsulMember"]),
        (document(), [kind for kind, _, _ in reversed(IN_BLUE)]),
    ],
    ids=["same settings", "without the hook", "in a pool without Docker", "spare and off"],
)
def test_only_what_the_settings_do_not_want_is_removed_from_the_top_down(tmp_path, settings, left) -> None:
    fleet = small_fleet(tmp_path, settings)
    assert [change.kind for change in find_leftovers(fleet, made(*IN_BLUE), "n4")] == left


def test_a_destroyed_stack_wants_nothing_and_an_unfinished_command_has_nothing_to_undo(tmp_path) -> None:
    fleet = small_fleet(tmp_path, pooled("core", hooks=HOOK))
    assert len(find_leftovers(None, made(*IN_BLUE), "n4")) == len(IN_BLUE)
    assert [change.kind for change in find_leftovers(None, made(*IN_BLUE[2:4], ended=False), "n4")] == []
    assert find_leftovers(fleet, made(*IN_BLUE), "n1") == []
