from cryptography import x509

from metalswarm.components.internal.inputs import cluster_inputs
from metalswarm.providers.cluster_identity import ClusterIdentityProvider
from metalswarm.runtime.provider.process import process
from metalswarm.settings.codec import encode
from tests.unit.providers.wire import arriving

PROVIDER = ClusterIdentityProvider()


def wanted(fleet, **identity):
    blue = fleet.clusters["blue"]
    return arriving({**cluster_inputs(blue, fleet), "identity": {**encode(blue.identity), **identity}})


def test_the_same_seed_makes_the_same_identity_on_every_workstation(fleet, begin) -> None:
    first = PROVIDER.create(wanted(fleet))
    again = PROVIDER.create(wanted(begin()))
    assert first.id == "shop/prod/blue"
    assert first.outs == again.outs
    assert not PROVIDER.diff(first.id, arriving(first.outs), wanted(fleet)).changes
    assert PROVIDER.read(first.id, arriving(first.outs)).outs == arriving(first.outs)


def test_it_holds_an_authority_and_no_secret(fleet) -> None:
    outs = PROVIDER.create(wanted(fleet)).outs
    assert set(outs) == {"owner", "cluster", "identity", "uuid", "certificate"}
    assert outs["certificate"].count("-----BEGIN") == 1
    assert x509.load_pem_x509_certificate(outs["certificate"].encode())


def test_a_rotation_is_an_update_that_keeps_the_id(fleet, told) -> None:
    before = PROVIDER.create(wanted(fleet))
    found = PROVIDER.diff(before.id, arriving(before.outs), wanted(fleet, ca=2))
    assert (found.changes, found.replaces) == (True, [])
    after = PROVIDER.update(before.id, arriving(before.outs), wanted(fleet, ca=2)).outs
    assert after["certificate"] != before.outs["certificate"]
    assert after["uuid"] == before.outs["uuid"]
    assert [line for line in told.warnings if "runs `metalswarm context blue" in line]


def test_a_number_may_only_rise_and_a_preview_says_what_it_rotates(fleet, told) -> None:
    before = wanted(fleet, gossip=2)
    assert PROVIDER.check(before, wanted(fleet, gossip=3, join=2)).failures == []
    assert told.lines == ["blue: rotates gossip: 2 -> 3", "blue: rotates join: 1 -> 2"]
    (refused,) = PROVIDER.check(before, wanted(fleet)).failures
    assert "identity.gossip = 1" in refused.reason
    assert "allowed: 2 or more" in refused.reason


def test_it_goes_without_a_trace(fleet) -> None:
    PROVIDER.delete("x", arriving(PROVIDER.create(wanted(fleet)).outs))


def test_another_seed_before_anything_was_formed_is_an_update(fleet, begin, monkeypatch) -> None:
    """What a first run with a mistyped seed left in the state must not bind the next one."""
    before = PROVIDER.create(wanted(fleet))
    fleet = begin()
    monkeypatch.setitem(process._config, "metalswarm:seed", "REVG" * 10 + "REU=")
    found = PROVIDER.diff(before.id, arriving(before.outs), wanted(fleet))
    assert (found.changes, found.replaces) == (True, [])
    after = PROVIDER.update(before.id, arriving(before.outs), wanted(fleet)).outs
    assert not PROVIDER.diff(before.id, arriving(after), wanted(fleet)).changes


def test_a_preview_needs_no_seed(fleet, begin, monkeypatch) -> None:
    before = PROVIDER.create(wanted(fleet))
    fleet = begin()
    monkeypatch.delitem(process._config, "metalswarm:seed")
    monkeypatch.delenv("METALSWARM_SEED", raising=False)
    monkeypatch.delenv("METALSWARM_SEED_FILE", raising=False)
    assert not PROVIDER.diff(before.id, arriving(before.outs), wanted(fleet)).changes
