"""A revocation comes before the renewals, and must not stop them."""

from types import SimpleNamespace

from metalswarm.features.https.program import revocation


def test_an_unexpected_error_is_recorded_without_its_text(monkeypatch):
    def fail(*_):
        raise ValueError("the key")

    monkeypatch.setattr(revocation, "_end", fail)
    saved = {}
    records = SimpleNamespace(
        exposed=lambda _now: [SimpleNamespace(certificate=None, digest="d")],
        revocation=lambda _exposed: revocation.Attempt(0),
        name=lambda _kind, digest: digest,
    )
    revocation.revoke_exposed(SimpleNamespace(records=lambda: records, save=saved.__setitem__), [], at_once=True)
    assert (saved["d"]["failures"], saved["d"]["error"]) == (1, "it has failed with ValueError")
