"""The times of orders, and the faults of certificates."""

import json
from dataclasses import asdict
from types import SimpleNamespace

import pytest

from metalswarm.features.https.program import main
from metalswarm.features.https.program.plan import OWN, Attempt, Certificate, DomainReport, Records, is_refused_by
from metalswarm.features.https.status import HttpsStatus
from metalswarm.settings.sections.https import LETS_ENCRYPT

HOUR, DAY = 3600, 86400
CERTIFICATE = asdict(Certificate("chain", "key", ["shop.test"], 0, 90 * DAY))


def failing_orders(*, dns_changes: bool) -> list[float]:
    times = [0.0]
    while times[-1] < 30 * DAY:
        times.append(Attempt(times[-1], len(times), "old").next_time("new" if dns_changes else "old"))
    return times


@pytest.mark.parametrize("dns_changes", [False, True])
def test_a_failing_domain_gets_at_most_five_orders_in_any_hour(dns_changes):
    times = failing_orders(dns_changes=dns_changes)
    assert all(sixth - first > HOUR for first, sixth in zip(times, times[5:], strict=False))


def test_a_forgotten_domain_is_retried_four_times_a_day_and_soon_after_its_dns_changes():
    assert len([time for time in failing_orders(dns_changes=False) if 9 * DAY <= time < 10 * DAY]) == 4
    assert Attempt(0, 100, "").next_time("10.0.0.100") == HOUR / 4


@pytest.mark.parametrize(
    ("days", "is_due", "fault"), [(59, False, ""), (60, True, ""), (77, True, "expires"), (91, True, "expired")]
)
def test_a_renewal_that_never_runs_becomes_a_fault_before_the_expiry(days, is_due, fault):
    issued = Records({Records({}, "ca").name("certificate", "shop.test"): CERTIFICATE}, "ca")
    own = Records({OWN: [CERTIFICATE]}, "ca")
    assert [records.needs_order("shop.test", days * DAY) for records in (issued, own)] == [is_due, False]
    for records in (issued, own):
        assert records.fault("shop.test", days * DAY) == (
            fault and f"the certificate for shop.test {fault} on 1970-04-01"
        )


def test_a_renewal_that_cannot_begin_is_a_fault_as_soon_as_it_is_due():
    records = Records({Records({}, "ca").name("certificate", "shop.test"): CERTIFICATE}, "ca")
    assert not records.fault("shop.test", 59 * DAY, "no leader")
    assert records.fault("shop.test", 60 * DAY, "no leader").endswith("and was not renewed: no leader")
    assert records.fault("new.test", 0, "no leader") == "new.test has no certificate: no leader"


def test_a_new_seed_replaces_each_private_key_once():
    name = Records({}, "ca").name
    entries = {name("certificate", "shop.test"): CERTIFICATE}
    old, new = Records(entries, "ca"), Records(entries, "ca", seed_number=2)
    assert [records.needs_order("shop.test", DAY) for records in (old, new)] == [False, True]
    assert new.served() == old.served()
    assert new.account("ops@shop.test") != old.account("ops@shop.test")
    entries[name("seed", "shop.test")] = {"number": 2}
    assert not new.needs_order("shop.test", DAY)


@pytest.mark.parametrize(("addresses", "is_named"), [("192.0.2.1 2001:db8::1", True), ("192.0.2.1", False)])
def test_status_warns_of_a_domain_whose_order_found_an_aaaa_record(monkeypatch, capsys, addresses, is_named):
    name = Records({}, "ca").name
    entries = {name("certificate", "shop.test"): CERTIFICATE, name("attempt", "shop.test"): {"addresses": addresses}}
    monkeypatch.setattr(main, "wanted_domains", lambda settings: ["shop.test"])
    monkeypatch.setattr(main, "serves_another", lambda *given: False)
    monkeypatch.setattr(main, "_read_obstacle", lambda store: "")
    settings = SimpleNamespace(address="", uses_dns=lambda domain: False)
    main.report(SimpleNamespace(records=lambda: Records(entries, "ca"), settings=settings))
    status = HttpsStatus("blue", {"n1": [DomainReport(**row) for row in json.loads(capsys.readouterr().out)]})
    assert any("AAAA record for shop.test" in line for line in status.lines()) == is_named


def test_lets_encrypt_is_never_asked_for_the_domains_of_examples_and_tests():
    assert all(is_refused_by(LETS_ENCRYPT, domain) for domain in ("shop.example.net", "example.com", "shop.test"))
    assert not is_refused_by(LETS_ENCRYPT, "test.unreserved")
    assert not is_refused_by("https://ca.test/directory", "shop.test")
