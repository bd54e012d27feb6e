"""Lines about a running update."""

from rich.console import Console

from metalswarm.cli.watch import _news, _shown, _table
from metalswarm.commands.status.timeline import HostProgress, Phase, follow_hosts
from metalswarm.logs.update_log import Operation
from tests.unit.small_fleet import small_fleet


def test_a_line_is_written_when_a_host_does_something_else() -> None:
    said: dict[str, str] = {}

    def news(*hosts: HostProgress) -> list[str]:
        return list(_news(hosts, said))

    waits = "SwarmNode: waiting until it is worker ({}), {} s of 240 s"
    assert news(HostProgress("n4", Phase.RUNS, waits.format("joined", 0), 9, 130)) == [
        "n4: SwarmNode: waiting until it is worker (joined), done in about 2 min"
    ]
    assert news(HostProgress("n4", Phase.RUNS, waits.format("no task yet", 5), 14, 3)) == []
    assert news(HostProgress("n4", Phase.DONE, "", 20), HostProgress("n5", Phase.FAILED, "Power: no answer", 3)) == [
        "n4: done after 20 s",
        "n5: Power: no answer",
    ]


def test_a_wait_that_has_ended_does_not_look_like_the_current_step() -> None:
    host = HostProgress("n4", Phase.RUNS, "HostReady: pool web can spare this host, after 47 s", 50)
    assert list(_news([host], {})) == ["n4: HostReady: continuing now that pool web can spare this host"]


def test_nothing_claims_too_early_that_the_update_is_done(tmp_path) -> None:
    fleet = small_fleet(tmp_path)
    plan, late = HostProgress("prod", Phase.DONE, "", 3), HostProgress("n1", Phase.RUNS, "Power", 90, 0)
    assert list(_news(_shown(fleet, [plan, late]), {})) == ["n1: Power"]
    assert _table(fleet, [plan]).title == "no host has begun yet"


def test_a_long_message_leaves_room_for_the_host_and_the_time(tmp_path) -> None:
    console = Console(width=100)
    with console.capture() as shown:
        console.print(
            _table(small_fleet(tmp_path), [HostProgress("n1", Phase.RUNS, "SwarmNode: " + "x" * 200, 9, 130)])
        )
    row = shown.get().splitlines()[-1]
    assert row.startswith("n1 ")
    assert "SwarmNode: xxx" in row
    assert row.endswith("about 2 min")


def test_each_docker_stack_has_one_line_with_its_reason_at_100_columns(tmp_path) -> None:
    lines = (
        "stack wiki: deploying wiki_web",
        "stack shop: waiting for shop_web (health check on n2: curl: (7) Failed to connect), 12 s of 300 s",
        "stack blog: waiting for stack https (it creates network https_proxy), 3 s of 2 h 0 min",
        "stack wiki: released",
    )
    urn = "urn:pulumi:prod::metalswarm::pulumi-python:dynamic/metalswarm:DockerStacks::blue"
    deployment = Operation(urn, "blue", "update", 0, progress=tuple(enumerate(lines)))
    fleet, console = small_fleet(tmp_path), Console(width=100)
    with console.capture() as shown:
        console.print(_table(fleet, follow_hosts(fleet, [deployment], {}, 20)))
    assert [" ".join(row.split()) for row in shown.get().splitlines()] == [
        "1 of 3 stacks are released",
        "host or stack step",
        "blue/blog waiting for stack https (it creates network https_proxy)",
        "blue/shop waiting for web (health check on n2: curl: (7) Failed to connect)",
        "blue/wiki done after 3 s",
    ]
