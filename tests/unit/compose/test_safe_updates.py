"""The update settings that `safe_updates` fills in, and the order of a release."""

import pytest

from metalswarm.compose.services.safe_updates import with_safe_updates
from metalswarm.compose.services.stages import Dependencies
from metalswarm.compose.source import Source

DELAY = {"delay": "2s", "monitor": "10s"}
ROLLBACK = {**DELAY, "failure_action": "rollback"}
START_FIRST = {**ROLLBACK, "order": "start-first"}
OWN = {"delay": "0s", "monitor": "1s", "failure_action": "pause", "order": "stop-first"}
OBJECTS = {
    "volumes": {"data": {}, "share": {"driver_opts": {"type": "nfs", "device": ":/share"}}},
    "networks": {"outside": {"external": True, "name": "host"}},
}


def mounting(kind, source, **more):
    return {"volumes": [{"type": kind, "source": source, "target": "/data", **more}]}


@pytest.mark.parametrize(
    ("service", "update"),
    [
        ({}, START_FIRST),
        ({"deploy": {"labels": {"metalswarm.stays-with": "shop_data"}}}, START_FIRST),
        ({"ports": [{"published": 80, "target": 80, "mode": "ingress"}]}, START_FIRST),
        (mounting("bind", "/etc/ssl", read_only=True), START_FIRST),
        ({"deploy": {"restart_policy": {"delay": "500ms"}}}, START_FIRST),
        ({"deploy": {"update_config": {"parallelism": 2}}}, {**START_FIRST, "parallelism": 2}),
        ({"deploy": {"replicas": 2}}, {**START_FIRST, "delay": "10s"}),
        ({"deploy": {"update_config": OWN}}, OWN),
        ({"ports": [{"published": 80, "target": 80, "mode": "host"}]}, ROLLBACK),
        ({"networks": {"outside": None}}, ROLLBACK),
        ({"deploy": {"placement": {"max_replicas_per_node": 1}}}, ROLLBACK),
        (mounting("volume", "data"), DELAY),
        (mounting("volume", "share"), DELAY),
        (mounting("bind", "/srv"), DELAY),
        ({"deploy": {"mode": "replicated-job"}}, None),
        ({"deploy": {"restart_policy": {"delay": "24h0m0s"}}}, None),
    ],
)
def test_a_service_gets_what_its_file_leaves_out_and_its_data_and_ports_allow(service, update):
    filled = with_safe_updates("shop", {"services": {"web": service}, **OBJECTS})
    assert filled["services"]["web"]["deploy"].get("update_config") == update


@pytest.mark.parametrize(
    ("needs", "new", "order"),
    [
        ({"web": "db", "db": "", "job1": "web"}, "", "db job1 web"),
        ({"web": "job1", "job1": "db", "db": "disk", "disk": "", "admin": ""}, "", "db! disk! > job1! > admin web"),
        ({"web": "job2", "job2": "db", "db": "job1", "job1": ""}, "", "job1! > db! > job2! > web"),
        ({"web": "job1", "job1": "", "db": ""}, "web job1 db", "db > job1! > web"),
        ({"web": "job1 absent", "job1": "job2", "job2": "job1"}, "", "job1! job2! > web"),
    ],
)
def test_awaited_jobs_follow_their_needs_and_precede_the_rest(needs, new, order):
    """`!` marks what the next stage waits for."""
    services = {
        name: {"depends_on": needed.split(), "deploy": {"mode": "replicated-job" if "job" in name else "replicated"}}
        for name, needed in needs.items()
    }
    existing = [f"a_{name}" for name in needs if name not in new.split()]
    stages = Dependencies.of(Source("a", {}), {"services": services}).stages([f"a_{name}" for name in needs], existing)
    shown = (" ".join(name[2:] + "!" * (name in stage.awaited) for name in sorted(stage.services)) for stage in stages)
    assert " > ".join(shown) == order
