import pytest

from tests.unit.components.registration import Registered, register
from tests.unit.small_fleet import document, small_fleet


@pytest.fixture
def told(tmp_path) -> dict[str, Registered]:
    wanted = document()
    wanted["hooks"] = {
        "b-test": {"after": "ready", "run": "test"},
        "a-disk": {"after": "ready", "run": "format"},
        "joined": {"after": "join", "run": "announce"},
        "balancer": {"before": "leave", "run": "deregister"},
    }
    return register(small_fleet(tmp_path, wanted))


def test_a_host_is_tested_before_it_gets_anything_else(told) -> None:
    assert told["Hook n1.a-disk"].edges["parent_id"] == ["HostReady n1"]
    assert "Hook n1.a-disk" in told["Hook n1.b-test"].after, "one after the other"
    for upper in ("DockerEngine n1", "ConsulMember n1", "DockerEngine n3"):
        assert f"Hook {upper.split()[1]}.b-test" in told[upper].after
        assert told[upper].edges["parent_id"] == [f"HostReady {upper.split()[1]}"], "a new hook replaces nothing"


def test_other_hooks_stand_on_what_the_host_has_at_last(told) -> None:
    assert told["Hook n1.joined"].edges["parent_id"] == ["SwarmNode n1"]
    assert told["Hook n1.balancer"].edges["parent_id"] == ["SwarmNode n1"]
    assert told["Hook n3.balancer"].edges["parent_id"] == ["DockerEngine n3"]
    assert "Hook n3.joined" not in told, "it joins no cluster"
    assert not [name for name in told if name.startswith("Hook n4.")], "it is off"
