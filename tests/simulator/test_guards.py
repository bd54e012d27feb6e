"""Each guard of an update in a situation in which nothing else protects the data or the cluster."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest

from metalswarm.cluster.rollout_state.disrupt import Restart
from metalswarm.docker import engine
from metalswarm.errors import HostError, HostFault, PlanRefused
from tests.simulator import docker
from tests.simulator.engine import Outcome
from tests.simulator.hosts import DATA, Container, Host
from tests.simulator.steps import Operator, started

VOLUME = "shop_data"


class User(Operator):
    def play(self, steps: str) -> Outcome:
        """Take the steps between semicolons, and return the result of the last update."""
        for step in steps.split("; "):
            self.do(step)
        return self.outcome

    def succeeds(self, steps: str) -> Outcome:
        outcome = self.play(steps)
        assert outcome.ok, outcome.output
        return outcome

    def fails(self, steps: str) -> str:
        """Return the errors of an update."""
        outcome = self.play(steps)
        assert outcome.errors, outcome.output
        return "\n".join(map(str, outcome.errors))

    def is_refused(self, steps: str) -> str:
        errors = self.fails(steps)
        assert any(isinstance(error, PlanRefused) for error in self.outcome.errors), errors
        return errors

    def db(self, service: str = "shop_db") -> tuple[Host, Container]:
        (found,) = self.world.containers(service)
        return found

    def lacking_rows(self) -> int:
        """Count the acknowledged rows that the database does not have."""
        return (self.world.ledger.owed[VOLUME] & ~self.db()[1].mounts[VOLUME].rows).bit_count()

    def boots(self) -> dict[str, int]:
        return {name: host.boots for name, host in self.world.hosts.items()}


Start = Callable[[str], User]


@pytest.fixture
def start() -> Iterator[Start]:
    """Give a function that starts a cluster of a shape. The invariants of all histories hold too."""
    with ExitStack() as stack:

        def check(user: User) -> None:
            print("\n".join(user.world.trace))
            assert user.world.ledger.violations == []

        def begin(shape: str) -> User:
            user = User(stack.enter_context(started(shape).running()))
            stack.callback(check, user)
            return user

        yield begin


def test_a_move_takes_along_the_rows_written_during_the_copy_and_the_shutdown(start: Start) -> None:
    user = start("small")
    source, _ = user.db()
    user.succeeds("avoid a; up")
    assert user.db()[0] is not source
    assert user.lacking_rows() == 0


@pytest.mark.parametrize("edit", ["remove", "reinstall"])
def test_a_host_that_leaves_the_swarm_hands_over_its_volumes(start: Start, edit: str) -> None:
    user = start("small")
    source, _ = user.db()
    user.succeeds(f"{edit} @a; up")
    assert user.db()[0] is not source
    assert user.lacking_rows() == 0


def test_a_volume_that_fits_on_no_other_disk_stays_with_its_service(start: Start) -> None:
    user = start("small")
    source, container = user.db()
    errors = user.is_refused("fill others; avoid a; up")
    assert f"cannot move from {source.name}" in errors
    assert f"`limits.abandon: [{source.name}/{VOLUME}]`" in errors
    assert user.db() == (source, container)


def test_giving_up_one_volume_of_a_service_does_not_give_up_the_other(start: Start) -> None:
    user = start("mixed")
    host, _ = user.db("blog_db")
    user.simulation.fleet["limits"]["abandon"] = [f"{host.name}/blog_data", f"{host.name}/{VOLUME}"]
    errors = user.is_refused("lose @b; up")
    (line,) = [line for line in user.outcome.report.lines if "blog_files of" in line]
    assert "the update will refuse" in line
    assert "volume blog_files of service blog_db cannot move" in errors
    assert user.world.containers("blog_db") == []


def test_no_deployment_chooses_between_the_copies_of_two_replicas(start: Start) -> None:
    user = start("small")
    user.succeeds("replicas a 2; up")
    before = user.world.containers("shop_db")
    errors = user.is_refused("replicas a 1; up")
    assert f"has different copies on {', '.join(host.name for host, _ in before)}" in errors
    assert user.world.containers("shop_db") == before


@pytest.mark.parametrize("edit", ["patch web", "remove @a"])
def test_no_host_is_drained_under_a_service_whose_copies_have_diverged(start: Start, edit: str) -> None:
    user = start("small")
    first, _ = user.db()
    user.play(f"by-hand a; off {first.name}; repair")
    second, container = user.db()
    errors = user.is_refused(f"{edit}; up")
    assert f"has different copies on {', '.join(sorted((first.name, second.name)))}" in errors
    assert user.db() == (second, container)


def test_a_volume_that_was_recreated_with_mount_options_is_given_up_only_by_the_setting(start: Start) -> None:
    user = start("small")
    source, _ = user.db()
    user.succeeds("replicas a 0; up; delete-volume a")
    options = {"Name": VOLUME, "DriverOpts": {"type": "none", "o": "bind", "device": "/srv/shop"}}
    assert not docker.answer(user.world, source, "POST", "/volumes/create", {}, options).is_error
    user.world.ledger.had_data.clear()  # the user has put the data into that directory
    user.succeeds("replicas a 1; up")
    before = user.db()
    assert before[0] is source

    errors = user.is_refused("avoid a; up")
    assert f"cannot move from {source.name}: it has mount options" in errors
    assert user.db() == before

    outcome = user.succeeds(f"abandon {source.name} a; up")
    assert any("starts empty (limits.abandon)" in line for line in outcome.warnings)
    assert user.db()[0] is not source


def test_a_source_that_dies_right_after_the_switch_returns_without_a_mountable_copy(start: Start) -> None:
    user = start("small")
    source, _ = user.db()

    def die_after_the_switch(_: str) -> None:
        if user.simulation.bound[VOLUME] != source.name:
            user.world.on_change = None
            user.die(source.name)

    user.world.on_change = die_after_the_switch
    user.succeeds("avoid a; up")
    assert source.unplugged
    assert user.lacking_rows() == 0

    user.play("repair")
    assert source.running
    assert source.rows(VOLUME)
    assert DATA not in source.volumes[VOLUME]
    user.place("a", source.name)
    docker.deploy_stack(user.world.swarm, "shop", user.simulation.stacks["shop"])
    user.play("repair")
    assert user.world.containers("shop_db") == []


def test_an_upgrade_stops_at_the_first_host_that_starts_no_container(start: Start) -> None:
    user = start("small")
    user.succeeds("remove-stack a; up")
    before = user.boots()
    for host in user.world.hosts.values():
        host.breaks = "cgroups: cannot find the mount point"
    errors = user.fails("patch web; up")
    assert "cannot start a container after the change" in errors
    assert "cgroups: cannot find the mount point" in errors
    assert len([name for name, boots in user.boots().items() if boots > before[name]]) == 1


def test_an_upgrade_fails_on_a_host_that_does_not_run_its_services_again(start: Start) -> None:
    user = start("small")
    host, _ = user.db()
    host.images.clear()
    errors = user.fails("registry-fails; patch web; up")
    assert f"{host.name}: does not run its services again after the change" in errors
    assert "No such image: db:1" in errors


@pytest.mark.parametrize("stopped", ["Docker", "Consul"])
def test_no_manager_reboots_while_a_voter_of_another_pool_is_missing(start: Start, stopped: str) -> None:
    user = start("large")
    pools, missing = user.simulation.fleet["pools"], user.world.hosts["n3"]
    pools["core"]["hosts"].remove("n3")
    pools["annex"] = {**pools["core"], "hosts": ["n3"]}
    user.succeeds("up")
    if stopped == "Docker":
        missing.stop_engine()
    else:
        missing.consul = False
    before = user.boots()
    errors = user.fails("patch core; up")
    assert user.boots() == before
    assert "the cluster could not spare this host" in errors
    assert ("2 of 3 managers are reachable" if stopped == "Docker" else "Consul: ") in errors


@pytest.mark.parametrize("loss", ["off n2; hold n2 evict", "lose n2", "off n2; reinstall n2; lose-state"])
def test_a_service_without_replicas_does_not_start_when_its_data_is_given_up(start: Start, loss: str) -> None:
    user = start("small")
    user.succeeds(f"{loss}; abandon n2 a; replicas a 0; up")
    assert any("starts empty (limits.abandon)" in line for line in user.world.trace)
    assert not any(line.endswith(": shop_db starts") for line in user.world.trace)


def test_the_engine_of_the_former_leader_starts_again_if_its_change_fails(start: Start, monkeypatch) -> None:
    user = start("large")
    swarm = user.world.hosts["n1"].swarm
    leader = user.world.hosts[swarm.nodes[swarm.leader].host]
    ensure, stopped = engine.ensure_engine, []
    error = HostError("a file system is full", fault=HostFault.NOT_READY, host=leader.name, next_step="free it")
    error.untouched = True

    def change(ctx, spec, *, disrupt):
        if spec.host == leader.name:
            with disrupt(Restart("engine restart")):
                stopped.append(not leader.running)
                raise error
        return ensure(ctx, spec, disrupt=disrupt)

    monkeypatch.setattr(engine, "ensure_engine", change)
    user.simulation.fleet.setdefault("docker", {})["daemon"] = {"debug": True}
    outcome = user.simulation.up()
    monkeypatch.undo()
    assert "a file system is full" in str(outcome.errors)
    assert (stopped, leader.running, leader.engine_at) == ([True], True, None)


def test_the_engine_of_the_former_leader_starts_again_after_ctrl_c(start: Start) -> None:
    user = start("large")
    swarm = user.world.hosts["n1"].swarm
    leader, stopped = user.world.hosts[swarm.nodes[swarm.leader].host], []

    def interrupt(what: str) -> None:
        if what == f"{leader.name}: write daemon.json":
            stopped.append(not leader.running)
            user.simulation.interrupt()

    user.do("daemon")
    user.world.on_change = interrupt
    assert not user.simulation.up().ok
    assert (stopped, leader.running, leader.engine_at) == ([True], True, None)
    user.world.on_change = None
    user.succeeds("up")


@pytest.mark.parametrize("works", [True, False])
def test_a_global_service_is_judged_only_when_its_first_host_has_joined(start: Start, works: bool) -> None:
    user = start("small")
    deploy = {"mode": "global", "placement": {"constraints": ["node.hostname == n5"]}}
    user.simulation.stacks["logs"] = {"services": {"agent": {"image": "agent:1", "deploy": deploy}}}
    if works:
        user.succeeds("add; up")
        assert user.db("logs_agent")[0].name == "n5"
    else:
        assert "cannot get the image agent:1 of service logs_agent" in user.fails("registry-fails; add; up")
