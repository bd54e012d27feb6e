from pulumi.output import Unknown

from metalswarm.providers.rebalance import RebalanceProvider
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import OWNER

PROVIDER = RebalanceProvider()
INPUTS = {"owner": OWNER, "cluster": "blue", "workers": {"n2": "n2/g1/swarm", "n3": "n3/g1/swarm"}}


def test_only_workers_that_joined_since_are_spread_over(act, fleet) -> None:
    spread = act("metalswarm.swarm.supervision.maintain.rebalance", ())
    outs = arriving(PROVIDER.create(arriving(INPUTS)).outs)
    spread.assert_not_called()
    assert not PROVIDER.diff("x", outs, arriving(INPUTS)).changes

    joined = {**INPUTS, "workers": {"n3": "n3/g2/swarm", "n4": "n4/g1/swarm"}}
    preview = {**joined, "workers": {"n3": Unknown(), "n4": Unknown()}}
    assert (PROVIDER.diff("x", outs, preview).changes, PROVIDER.diff("x", outs, preview).replaces) == (True, [])
    outs = arriving(PROVIDER.update("x", outs, arriving(joined)).outs)
    assert spread.call_args.args[1:] == ("blue", ["n3", "n4"])

    spread.reset_mock()
    fewer = {**joined, "workers": {"n3": "n3/g2/swarm"}}
    PROVIDER.update("x", outs, arriving(fewer))
    spread.assert_not_called()
