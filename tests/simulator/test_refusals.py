"""Refusals and timeouts that depend on Metalswarm's decisions alone."""

from tests.simulator import docker, test_guards
from tests.simulator.test_guards import VOLUME

start = test_guards.start


def test_without_another_host_the_update_refuses_before_any_change(start):
    user = start("small")
    host, _ = before = user.db()
    user.succeeds("; ".join([*(f"label {name}" for name in ("n2", "n3", "n4") if name != host.name), "up"]))
    errors = user.is_refused("reinstall @a; up")
    what = f"volume {VOLUME} of service shop_db cannot move from {host.name}"
    assert what in "\n".join(user.outcome.report.lines)
    assert what in errors
    assert f"`limits.abandon: [{host.name}/{VOLUME}]`" in errors
    assert user.db() == before


def test_mount_options_for_a_bound_volume_are_refused(start):
    user = start("small")
    host, _ = before = user.db()
    user.simulation.stacks["shop"]["volumes"]["data"] = {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}}
    assert f"Docker would ignore them on {host.name}" in user.fails("up")
    assert user.db() == before


def test_services_of_others_are_never_changed(start):
    user = start("mixed")
    names = ("blog_db", "blog_web", "blog_agent")
    before = [*map(user.world.containers, names)]
    theirs = {"services": {"theirs": {"image": "web:1", "deploy": {"replicas": 0}}}}
    docker.deploy_stack(user.world.swarm, "blog", theirs)
    (foreign,) = [one["Spec"] for one in user.world.swarm.services.values() if one["Spec"]["Name"] == "blog_theirs"]
    foreign["Labels"] = {}
    services = user.simulation.stacks["blog"]["services"]
    services["theirs"] = services.pop("web")
    assert "service blog_theirs exists, which this configuration has not created" in user.fails("up")
    assert [*map(user.world.containers, names)] == before, "a refused change does nothing"
    user.succeeds("revert; up")


def test_the_preview_names_a_host_that_timed_out_at_the_last_refresh(start):
    user = start("small")
    user.play("die n4")
    refreshed = user.simulation.refresh()
    assert refreshed.ok, refreshed.output
    warnings = user.simulation.up(preview=True).warnings
    (line,) = [line for line in warnings if "n4: did not answer at the last refresh (unreachable)" in line]
    assert "If the host is dead, remove it from its pool" in line
