"""Steps that can fail before anything stops, and proof that the invariants notice a missing guard."""

from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from metalswarm.errors import Cancelled, HostError
from metalswarm.features.upgrade.host import Host as Upgrade
from metalswarm.rollout import rolling, system
from metalswarm.swarm.image_supply import prefetch
from metalswarm.volumes import move
from tests.simulator import docker
from tests.simulator.histories import Result, play
from tests.simulator.simulation import Simulation
from tests.simulator.steps import Operator, started

LATE = "services stop before a step that could have failed earlier"
# The database and the service `front_api` run on n2.
EDITS = {
    "move": "avoid a",
    "rollout": "patch web",
    "departure": "remove n2",
    "reinstall": "reinstall n2",
    "drained pool": "availability n2 drain",
}
each_edit = pytest.mark.parametrize("edit", EDITS.values(), ids=EDITS)


def result_of(steps: str) -> Result:
    return play(f"start small 0; stateless n2; {steps}".split("; "))


def last_update(steps: str) -> str:
    """Return the trace from the last `up` on. No invariant may break."""
    result = result_of(steps)
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    return trace.rpartition("\nup\n")[2]


@each_edit
def test_an_image_is_copied_from_its_host_if_the_registry_refuses(edit: str) -> None:
    trace = last_update(f"registry-fails; {edit}; up; status")
    assert ":1 from n2" in trace
    assert "error:" not in trace
    assert trace.endswith("status: good")


@each_edit
def test_nothing_stops_if_nobody_can_supply_an_image(edit: str) -> None:
    trace = last_update(f"registry-fails; fail saves n2; {edit}; up")
    assert "next: wait until the rate limit of the registry docker.io has ended" in trace
    assert "has stopped" not in trace


@each_edit
def test_a_missing_prefetch_is_noticed(edit: str, monkeypatch: pytest.MonkeyPatch) -> None:
    real = prefetch._Supply.to

    def supply(self, nodes) -> None:
        if self._service == "shop_db" and edit != EDITS["move"]:  # its move comes before the drain
            real(self, nodes)

    monkeypatch.setattr(prefetch._Supply, "to", supply)
    assert result_of(f"registry-fails; {edit}; up").violation.kind == LATE


def test_force_drains_a_host_without_the_image_and_moves_no_volume() -> None:
    forced = "registry-fails; fail saves n2; force n2"
    assert "n2: upgrade packages" in last_update(f"{forced}; patch web; up")
    assert "n2: volumes not moved" in last_update(f"{forced}; avoid a; up")


@pytest.mark.parametrize("edit", ["image a", "image a; avoid a", "image a; start-first a"])
def test_a_database_keeps_running_if_its_new_image_cannot_be_pulled(edit: str) -> None:
    trace = last_update(f"registry-fails; {edit}; up")
    assert "nothing was deployed" in trace
    assert "next: wait until the rate limit" in trace
    assert "has stopped" not in trace
    assert last_update(f"registry-fails; {edit}; up; repair; up; status").endswith("status: good")


@pytest.mark.parametrize("edit", ["label", "constraint"])
def test_a_service_that_no_longer_fits_its_host_finds_its_image_on_the_next(edit: str) -> None:
    with started().running() as simulation:
        Operator(simulation).do("stateless n2")
        placement = simulation.stacks["front"]["services"]["api"]["deploy"]["placement"]
        placement["constraints"] = ["node.labels.busy != yes"]
        assert simulation.up().ok
        ((before, _),) = simulation.world.containers("front_api")
        for host in simulation.world.hosts.values():
            if host is not before:
                host.images.discard("api:1")
        simulation.world.registry = False
        if edit == "label":
            simulation.fleet.setdefault("hosts", {})[before.name] = {"labels": {"busy": "yes"}}
        else:
            placement["constraints"] = [f"node.hostname != {before.name}"]
        assert simulation.up().ok
        ((after, _),) = simulation.world.containers("front_api")
        assert after is not before


def test_a_service_that_lacks_its_image_already_does_not_hold_up_a_rollout() -> None:
    trace = last_update("unasked a; replicas a 0; up; registry-fails; image a; replicas a 1; up; patch web; up")
    assert all(f"{host}: upgrade packages" in trace for host in ("n2", "n3", "n4"))
    assert "pull db:" not in trace


def test_images_that_are_present_are_not_pulled_again() -> None:
    assert ": pull " not in last_update("patch web; up; patch web; up")


def test_a_large_cluster_asks_the_registry_only_a_few_times() -> None:
    built = Simulation(1, 9)
    with built.running():
        assert built.up().ok
        Operator(built).do("stateless n2")
    for works, pulls, copies in ((True, 3, 0), (False, 1, 9)):
        with built.copy().running() as simulation:
            simulation.world.registry = works
            Operator(simulation).do("remove n2")
            assert simulation.up().ok
            trace = "\n".join(simulation.world.trace)
            assert (trace.count(": pull api:1"), trace.count(": copy api:1")) == (pulls, copies)


@pytest.mark.parametrize(
    ("steps", "error"),
    [("fail sources n2; patch web; up", "Failed to fetch"), ("fail logins n2; avoid a; up", "Connection refused")],
)
def test_an_unreachable_source_stops_no_service(steps: str, error: str) -> None:
    trace = last_update(steps)
    assert error in trace
    assert "has stopped" not in trace
    assert last_update(f"{steps}; repair; up; status").endswith("status: good")


def test_a_download_after_the_drain_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Upgrade, "prepare", lambda _: None)
    assert result_of("fail sources n2; patch web; up").violation.kind == LATE


def test_a_move_that_connects_after_the_stop_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    real = move._open

    def open_late(*given) -> SimpleNamespace:
        return SimpleNamespace(copy_live=lambda: None, copy_rest=lambda: real(*given).copy_rest())

    monkeypatch.setattr(move, "_open", open_late)
    assert result_of("fail logins n2; avoid a; up").violation.kind == LATE


def test_a_host_returns_to_service_after_an_upgrade_that_has_changed_nothing() -> None:
    trace = last_update("fail upgrade n2; patch web; up")
    assert "Could not get lock" in trace
    assert "n2: shop_db starts" in trace


def test_an_unchanged_host_that_stays_drained_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(HostError, "untouched", property(lambda _: False, lambda *_: None), raising=False)
    assert result_of("fail upgrade n2; patch web; up").violation.kind == "an unchanged host stays out of service"


def test_an_upgrade_with_a_reboot_drains_and_reboots_each_host_once() -> None:
    trace = last_update("patch web; reboot web; up")
    assert "error:" not in trace
    assert trace.count("/update drain") == trace.count(": reboot\n") == 3


def test_a_drain_for_each_feature_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    @contextmanager
    def roll_each(node, why, steps, edits):
        for step in steps:
            with rolling.roll(node, why, [step], edits):
                pass
        yield

    monkeypatch.setattr(system, "roll", roll_each)
    assert result_of("patch web; reboot web; up").violation.kind == "a host is drained twice in one update"


def test_an_interrupted_update_names_the_host_that_stays_drained(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(step):
        raise Cancelled("cancelled while waiting", host=step.host)

    with started().running() as simulation:
        monkeypatch.setattr(Upgrade, "apply", interrupted)
        Operator(simulation).do("patch web")
        errors = simulation.up().errors
        drained = [one.host for one in simulation.world.swarm.nodes.values() if one.spec["Availability"] == "drain"]
        assert f"Until then, {drained[0]} may stay drained" in str(errors[0])


def test_a_new_image_that_only_one_host_has_is_copied() -> None:
    with started().running() as simulation:
        Operator(simulation).do("stateless n2")
        simulation.world.registry = False
        simulation.world.hosts["n4"].images.add("api:2")
        simulation.stacks["front"]["services"]["api"]["image"] = "api:2"
        assert simulation.up().ok
        assert "api:2" in simulation.world.hosts["n2"].images


@pytest.mark.parametrize("registry", ["", "registry-fails; "], ids=["pulled", "refused"])
def test_an_image_is_not_copied_to_another_cpu_architecture(registry: str, monkeypatch: pytest.MonkeyPatch) -> None:
    real = docker._node

    def node(swarm, one):
        entry = real(swarm, one)
        entry["Description"]["Platform"]["Architecture"] = "aarch64" if one.host == "n2" else "x86_64"
        return entry

    monkeypatch.setattr(docker, "_node", node)
    trace = last_update(f"{registry}patch web; up")
    assert ":1 from n2" not in trace
    assert ("that host has another CPU architecture" in trace, "error:" in trace) == (bool(registry),) * 2
    assert ("n2: draining" in trace) is not bool(registry)


def test_the_first_replica_stays_if_a_second_one_lacks_the_image() -> None:
    trace = last_update("registry-fails; replicas a 2; up")
    assert "error: blue: service shop_db: 1 of 2 tasks run: No such image" in trace


def test_an_engine_restarts_in_the_drain_for_an_upgrade() -> None:
    trace = last_update("daemon; patch web; up")
    assert (trace.count("n2: draining"), trace.count("n2: restart Docker Engine")) == (1, 1)


def test_a_service_that_gives_up_its_data_finds_its_image() -> None:
    trace = last_update("fill others; registry-fails; avoid a; up; follow 2")
    assert "starts empty (limits.abandon)" in trace
    assert "shop_db starts\n" in trace


def test_a_service_that_is_about_to_start_finds_its_image_after_a_move() -> None:
    steps = "start small 777000464; by-hand a; registry-fails; avoid a; prune-volume a; follow 3; forget; up; status"
    result = play(steps.split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    assert "db:1 from n2" in trace
    assert trace.endswith("status: good")


def test_the_volume_of_a_service_that_is_down_moves_without_its_image() -> None:
    trace = last_update("unasked a; replicas a 0; up; registry-fails; image a; replicas a 1; up; avoid a; up")
    assert "cannot get the image db:2 of service shop_db; its volumes move, because it is down already" in trace
    assert "volume shop_data of service shop_db moved here from n2" in trace
