"""Messages about services with a minimum of healthy replicas."""

from metalswarm.model.labels import MIN_REPLICAS
from tests.unit.features import test_notify
from tests.unit.features.timer_world import world as world

watch, webhook = test_notify.watch, test_notify.webhook


def deploy(world, minimum):
    world.deploy("pg", replicas=3)
    world.services["pg"]["Spec"]["Labels"][MIN_REPLICAS] = minimum
    for node in ("n1", "n3"):
        world.add_task("pg", node=node)


def test_a_stuck_replica_is_reported_after_ten_minutes(world, watch):
    deploy(world, "2")
    assert not watch(700)
    world.tasks[-1]["Status"]["State"] = "starting"
    assert not watch(580)
    (line,) = watch()
    assert line.startswith("blue: service pg has no replica to spare: 2 running, and its minimum is 2 (since ")
    world.tasks[-1]["Status"]["State"] = "running"
    (line,) = watch(160)
    assert line.startswith("blue: resolved at ")


def test_a_missed_minimum_is_reported_at_once(world, watch):
    deploy(world, "2")
    world.end_task("failed")
    world.nodes["n2"]["Status"] = {"State": "unknown"}
    (line,) = watch(60)
    assert line.startswith("blue: service pg has too few replicas: 1 running, and its minimum is 2")


def test_a_replica_that_swarm_only_calls_running_is_no_spare(world, watch):
    deploy(world, "2")
    world.services["pg"]["Spec"]["TaskTemplate"]["Networks"] = [{"Target": "shop"}]
    world.networks["shop"] = {"Name": "shop"}  # the leader has no container on it
    assert not watch(700)
    world.networks["shop"]["Containers"] = {"1": {}}
    world.networks["shop"]["Services"] = {"pg": {"Tasks": [{"Name": "pg.n1"}, {"Name": "pg.n2"}]}}
    (line,) = watch(700)
    assert line.startswith("blue: service pg has no replica to spare: 2 running")
    del world.networks["shop"]["Services"]
    (line,) = watch(60)
    assert line.startswith("blue: service pg has too few replicas: 0 running")
