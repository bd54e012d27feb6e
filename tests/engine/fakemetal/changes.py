"""The changes that the kill tests cut short, and the world that each must end with."""

from dataclasses import dataclass, field, replace
from typing import Any

from tests.unit.small_fleet import document

TAKEN_BACK = ("join", "removal", "demotion", "reinstall")
VICTIMS = ("engine", "server", "program", "interrupted engine")
ROTATIONS = ("ca", "gossip", "acl", "join", "swarm")


@dataclass(frozen=True)
class Cluster:
    """What the settings ask for.

    :ivar generations: those above 1.
    :ivar identity: the rotation number of every secret.
    """

    managers: tuple[str, ...]
    workers: tuple[str, ...]
    generations: dict[str, int] = field(default_factory=dict)
    identity: int = 1

    @property
    def hosts(self) -> list[str]:
        return sorted((*self.managers, *self.workers))

    def document(self) -> dict[str, Any]:
        fleet = document()
        fleet["clusters"]["blue"] |= {
            "managers": list(self.managers),
            "identity": dict.fromkeys(ROTATIONS, self.identity),
            "backup": {"automatic": False},
        }
        fleet["pools"] = {"core": {**fleet["pools"]["core"], "hosts": self.hosts}}
        fleet["hosts"] = {name: {"generation": generation} for name, generation in self.generations.items()}
        return fleet


BLUE = Cluster(("n1", "n2", "n3"), ("n4",))
CHANGES = {
    "birth": BLUE,
    "join": replace(BLUE, workers=("n4", "n5")),
    "reinstall": replace(BLUE, generations={"n4": 2}),
    "reinstall of a manager": replace(BLUE, generations={"n2": 2}),
    "removal": replace(BLUE, workers=()),
    "demotion": Cluster(("n1", "n3", "n4"), ("n2",)),
    "rotation": replace(BLUE, identity=2),
}


def victims(change: str) -> tuple[str, ...]:
    """Who may be killed. A `runner` is an engine whose machine is gone with it, and the host records on its disk.

    It may not die during an install: nobody else knows whose the new system is.
    """
    return VICTIMS if change in ("birth", "join") or "reinstall" in change else (*VICTIMS, "runner")


def check(world: dict[str, Any], change: str) -> None:
    """The world is as wanted, and nothing was done to it twice."""
    wanted = CHANGES[change]
    roles = {**dict.fromkeys(wanted.managers, "manager"), **dict.fromkeys(wanted.workers, "worker")}
    assert {node["host"]: node["role"] for node in world["nodes"].values()} == roles
    assert len(world["nodes"]) == len(roles), "no node of a first attempt is left"
    secrets = dict.fromkeys(("ca", "gossip", "acl"), wanted.identity)
    for name, role in roles.items():
        member = world["consul"][name]
        assert {"server": member["server"], **{kind: member[kind] for kind in secrets}} == {
            "server": role == "manager",
            **secrets,
        }, name
    assert (sorted(world["consul"]), world["ring"]) == (wanted.hosts, wanted.hosts)
    assert world["swarm"] == ({"join": 2, "ca": 2} if wanted.identity == 2 else {})
    assert (world["births"], world["records"]["blue"]["swarm"]) == (1, "swarm-blue")
    for name in {*BLUE.hosts, *wanted.hosts}:
        host, times = world["hosts"][name], wanted.generations.get(name, 1)
        assert (host["installs"], host["joins"]) == (times, times), name
        assert host["acts"] == ["on", *["off", "on"] * (times - 1)], name
        assert (host["target"], host["power"]) == ("default", "on"), name
        is_here = name in wanted.hosts
        assert host["disk"]["marker"]["state"] == ("claimed" if is_here else "released"), name
        assert bool(host["disk"]["node"]) == is_here, name
        assert host["disk"]["engine"] == (wanted.identity if is_here else None), name


def check_members(world: dict[str, Any]) -> None:
    """Exactly the hosts of the settings are members, and every other host has left everything."""
    roles = sorted((node["host"], node["role"]) for node in world["nodes"].values())
    assert roles == [("n1", "manager"), ("n2", "manager"), ("n3", "manager"), ("n4", "worker")]
    assert (sorted(world["consul"]), world["ring"]) == (BLUE.hosts, BLUE.hosts)
    for name, host in world["hosts"].items():
        if name in BLUE.hosts:
            assert (host["power"], host["target"], host["disk"]["marker"]["state"]) == ("on", "default", "claimed"), (
                name
            )
        elif host["disk"]:
            assert (host["disk"]["node"], host["disk"]["engine"]) == (None, None), name
