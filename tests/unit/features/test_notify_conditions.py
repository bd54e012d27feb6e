"""Notifications of the conditions that health checks state."""

from metalswarm.features.notify.plan import PROGRAM
from tests.unit.features import test_notify

world, webhook, watch = test_notify.world, test_notify.webhook, test_notify.watch


def state(world, output):
    world.containers["c1"] = {
        "Id": "c1",
        "Labels": {"com.docker.swarm.service.name": "shop_db"},
        "Status": "Up 2 hours (healthy)",
        "Config": {"Env": ["PASSWORD=swordfish", "URL=postgres://app:opensesame@db/shop"]},
        "State": {"Health": {"Log": [{"Output": output}]}},
    }


def test_a_condition_is_posted_once_it_has_lasted_and_a_decision_soon(world, watch):
    state(world, "metalswarm.condition: the WAL that this replica needs is gone\nmetalswarm.next: run `db reinit`")
    assert watch(100) == []
    (line,) = watch(60)
    assert line.startswith("blue: service shop_db on n1: the WAL that this replica needs is gone (since ")
    assert line.endswith("`metalswarm status` shows what to do")

    state(world, "metalswarm.decision: PostgreSQL has no primary, and n2 may lack commits")
    (line,) = watch(200)
    assert "service shop_db on n1 needs a decision: PostgreSQL has no primary, and n2 may lack commits" in line

    world.failing = "GET /containers"
    assert watch(200) == []
    world.failing = None
    state(world, "metalswarm.progress: 7 MB")
    assert ["resolved" in line for line in watch(200)] == [True, True]


def test_no_variable_and_no_unusual_word_is_posted(world, watch):
    state(world, "metalswarm.decision: swordfish, opensesame and x8Kq-77fz are refused <!channel> \x1b[2J")
    (line,) = watch(60)
    assert "needs a decision: ... ... and ... are refused ... ... (since" in line


def test_the_installed_program_reads_statements(world, watch):
    state(world, "metalswarm.decision: no primary")
    watch(20)
    assert "needs a decision: no primary" in world.run_installed(PROGRAM)
