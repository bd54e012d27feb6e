"""The order in which a host that leaves loses its features."""

from types import SimpleNamespace

from metalswarm.features import host
from metalswarm.features.plan import FEATURES
from metalswarm.wait import Run


def test_the_tunnel_stays_until_the_backups_are_handed_over(monkeypatch):
    removed = []
    monkeypatch.setattr(host, "change_features", lambda ctx, access, changes, warn: removed.extend(changes))
    nothing = SimpleNamespace(facts=lambda name: None, known=lambda name: None, connect=lambda *given, **named: None)
    ctx = SimpleNamespace(fleet=nothing, fencing=nothing, ssh=nothing, run=Run())
    changes = [SimpleNamespace(feature=feature, expected=True) for feature in FEATURES]
    host.remove_features(ctx, SimpleNamespace(host="n1"), changes, print)
    names = [change.feature.name for change in removed]
    assert names.index("backups") < names.index("private_network")
