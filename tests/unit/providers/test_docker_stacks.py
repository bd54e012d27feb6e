"""Docker stacks whose managers had no power at the last refresh."""

from metalswarm.errors import ClusterError
from metalswarm.providers.docker_stacks import DockerStacksProvider
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import OWNER

PROVIDER = DockerStacksProvider()
INPUTS = {"owner": OWNER, "cluster": "blue", "parent_id": "x", "stacks": {"shop": "1"}, "plan": "{}", "findings": []}
SERVICES = {"shop_web": "digest"}


def test_managers_are_awaited_after_a_power_cut_and_only_then(act, begin, told) -> None:
    begin()
    order: list[str] = []
    act("metalswarm.swarm.membership.gates.wait_formed").side_effect = lambda ctx, cluster: order.append("formed")
    act("metalswarm.deployment.deploy.deploy_stacks").side_effect = lambda *given, **how: (
        order.append("deployed") or SERVICES
    )
    outs = arriving(PROVIDER.create(arriving(INPUTS)).outs)
    assert order == ["deployed"]

    act("metalswarm.deployment.deploy.observe_services", ClusterError("no manager of blue answers"))
    silent = arriving(PROVIDER.read("x", outs).outs)
    assert PROVIDER.diff("x", silent, arriving(INPUTS)).changes, "unread services must not pass for good ones"
    order.clear()
    PROVIDER.update("x", silent, arriving(INPUTS))
    assert order == ["deployed"], "managers that run may be cut off, so they are not awaited"

    begin()
    act("metalswarm.machine.observe.is_off", True)
    off = arriving(PROVIDER.read("x", outs).outs)
    assert told.warnings[-1] == "blue: off\n  kept: the last known values"
    assert PROVIDER.diff("x", off, arriving(INPUTS)).changes
    order.clear()
    assert "condition" not in PROVIDER.update("x", off, arriving(INPUTS)).outs
    assert order == ["formed", "deployed"]
