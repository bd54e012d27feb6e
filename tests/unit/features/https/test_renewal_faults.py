"""A renewal that fails before its order reaches the file that `notify` reads."""

import json
import time
from dataclasses import asdict

import pytest

from metalswarm.features.https.program import main, orders
from metalswarm.features.https.program.plan import Certificate
from metalswarm.features.https.program.settings import HttpsError, Settings
from metalswarm.features.https.program.store import Store
from metalswarm.features.notify import tick

DAY, DOMAIN = 86400, "shop.test"


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (HttpsError.own("a new error", "https://user:made-up@acme.test"), "a new error"),
        (HttpsError.own("Consul answers 500", "No cluster leader"), "Consul answers 500: No cluster leader"),
        (HttpsError("rateLimited :: at https://user:made-up@acme.test"), "rateLimited"),
        (HttpsError("https://user:made-up@acme.test"), "an error that is not posted, because it may have a secret"),
        (FileNotFoundError("consul"), "metalswarm-https has failed with FileNotFoundError"),
    ],
)
def test_a_due_renewal_that_fails_before_its_order_is_a_fault_for_notify(tmp_path, monkeypatch, error, reason):
    def fail():
        raise error

    places = (str(tmp_path), str(tmp_path / "proxy"), "prefix/", "consul", 0, "ca", "token")
    store = Store(Settings("ops@shop.test", "https://ca.test", "", "n1", [], 1, *places))
    begins = time.time() - 61 * DAY
    certificate = asdict(Certificate("chain", "key", [DOMAIN], begins, begins + 90 * DAY))
    (tmp_path / "entries.json").write_text(json.dumps({store.records().name("certificate", DOMAIN): [1, certificate]}))
    monkeypatch.setattr(store.consul, "read", fail)
    monkeypatch.setattr(main, "wanted_domains", lambda settings: [DOMAIN])
    monkeypatch.setattr(tick, "CERTIFICATE_FAULTS", str(tmp_path / "faults.jsonl"))
    with pytest.raises(type(error)):
        main.renew(store)
    assert tick._certificate_faults()[f"certificate {DOMAIN}"].text.endswith(f"was not renewed: {reason}")


def test_our_words_for_a_failed_order_count_only_for_its_error(tmp_path, monkeypatch):
    places = (str(tmp_path), str(tmp_path / "proxy"), "prefix/", "consul", 0, "ca", "token")
    store = Store(Settings("ops@shop.test", "https://ca.test", "", "n1", [], 1, *places))
    monkeypatch.setattr(store, "sync", lambda: None)
    monkeypatch.setattr(orders, "_resolve", lambda domain: "")
    error = orders.order(store, f"*.{DOMAIN}")
    words = [store.records().words_for(f"*.{DOMAIN}", text) for text in (error, "an error of a later order")]
    assert words == ["a wildcard needs `https.dns` for its zone", ""]
