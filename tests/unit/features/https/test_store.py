"""What managers write to Consul, and when their timer orders. `test_certificates.py` has the real servers."""

import json
import time
from dataclasses import asdict
from types import SimpleNamespace

import pytest

from metalswarm.features.https.program import main, orders
from metalswarm.features.https.program.consul import Listing
from metalswarm.features.https.program.plan import Certificate
from metalswarm.features.https.program.settings import HttpsError, Settings
from metalswarm.features.https.program.store import Store

DAY, DOMAIN, PRIVATE_KEY = 86400, "shop.test", "made-up-private-key-of-the-shop"


class MemoryConsul:
    def __init__(self):
        self.values, self.locked = {}, []

    def read(self):
        return Listing(dict(self.values), {})

    def write(self, name, value, index):
        self.values[name] = value
        return True

    def run_locked(self, command):
        self.locked.append(command)


def manager(home, consul):
    home.mkdir()
    (home / "key").write_text("made-up-key-of-all-managers")
    places = (str(home), str(home / "proxy"), "prefix/", "consul", 0, "ca", "token")
    store = Store(Settings("ops@shop.test", "https://ca.test", "", home.name, [], 1, *places))
    store.consul = consul
    return store


def save_certificate(store, days_old):
    begins = time.time() - days_old * DAY
    certificate = Certificate("chain", PRIVATE_KEY, [DOMAIN], begins, begins + 90 * DAY)
    store.save(store.records().name("certificate", DOMAIN), asdict(certificate))


def test_consul_carries_a_private_key_to_another_manager_without_seeing_it(tmp_path):
    consul = MemoryConsul()
    save_certificate(manager(tmp_path / "n1", consul), days_old=0)
    (stored,) = consul.values.values()
    assert PRIVATE_KEY.encode() not in stored

    other = manager(tmp_path / "n2", consul)
    other.sync()
    assert [certificate.key for certificate in other.records().certificates(DOMAIN)] == [PRIVATE_KEY]


@pytest.mark.parametrize(("days_old", "is_ordered"), [(None, True), (59, False), (61, True)])
def test_the_timer_orders_a_certificate_that_is_missing_or_due(tmp_path, monkeypatch, days_old, is_ordered):
    store = manager(tmp_path / "n1", MemoryConsul())
    if days_old:
        save_certificate(store, days_old)
    monkeypatch.setattr(main, "wanted_domains", lambda settings: [DOMAIN])
    monkeypatch.setattr(orders, "_resolve", lambda domain: "")
    main.renew(store)
    assert [command[-1] for command in store.consul.locked] == (["order"] if is_ordered else [])


def test_one_process_follows_consul_and_new_settings_until_consul_fails(tmp_path, monkeypatch):
    consul, seeds = MemoryConsul(), []
    writer, follower = manager(tmp_path / "n1", consul), manager(tmp_path / "n2", consul)
    settings = tmp_path / "n2/settings.json"
    settings.write_text(json.dumps(asdict(follower.settings)))

    def connect(given):
        seeds.append(given.seed_number)
        if len(seeds) == 4:
            raise HttpsError("Consul does not answer")
        return consul

    events = [
        lambda: save_certificate(writer, days_old=0),
        lambda: settings.write_text(json.dumps(asdict(follower.settings) | {"seed_number": 2})),
        lambda: None,
    ]
    monkeypatch.setattr("metalswarm.features.https.program.store.Consul", connect)
    monkeypatch.setattr(main, "time", SimpleNamespace(sleep=lambda seconds: events.pop(0)()))
    with pytest.raises(HttpsError):
        main.follow(follower)
    assert seeds == [1, 1, 2, 2]
    assert [certificate.key for certificate in follower.records().certificates(DOMAIN)] == [PRIVATE_KEY]


def test_an_order_that_has_failed_before_a_proxy_ran_is_repeated_at_once_but_only_once(tmp_path, monkeypatch):
    store, running = manager(tmp_path / "n1", MemoryConsul()), {"n1"}
    store.settings.proxies.extend(["n1", "n2", "n3"])

    def refuse(store, domain):
        raise HttpsError("connection refused")

    monkeypatch.setattr(orders, "_obtain", refuse)
    monkeypatch.setattr(orders, "_resolve", lambda domain: "")
    monkeypatch.setattr(orders, "has_marker", lambda address, marker: False if address in running else None)
    orders.order(store, DOMAIN)
    assert orders.due_domains(store.records(), [DOMAIN]) == []
    running.add("n2")
    assert orders.due_domains(store.records(), [DOMAIN]) == []
    running.add("n3")
    assert orders.due_domains(store.records(), [DOMAIN]) == [DOMAIN]
    running.remove("n3")
    orders.order(store, DOMAIN)
    running.add("n3")
    assert orders.due_domains(store.records(), [DOMAIN]) == []
