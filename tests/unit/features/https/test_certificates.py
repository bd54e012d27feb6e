"""Certificates on two proxies, with the real lego, Pebble, Traefik and Consul in a network namespace."""

import base64
import os
import re
from dataclasses import replace
from types import SimpleNamespace

import httpx
import pytest

from lab.mirror import ensure_program
from metalswarm.compose.generated.own_certificates import read_own_certificates
from metalswarm.features.https.program.acme import Acme
from metalswarm.features.https.program.lego import Lego
from metalswarm.features.https.program.settings import HttpsError
from metalswarm.features.https.program.store import Store, write_file
from metalswarm.features.https.release import encode_pairs
from metalswarm.features.https.status import HttpsStatus
from metalswarm.features.notify import tick
from metalswarm.parallel import in_parallel
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.https import HttpsSpec, OwnCertificate
from tests.acme import always_answering, self_signed
from tests.unit.features.https.proxies import ADDRESSES, APP_PORT, Cluster
from tests.unit.features.test_notify import watch as watch
from tests.unit.features.test_notify import webhook as webhook
from tests.unit.features.timer_world import world as world
from tests.waiting import wait_for
from tools.acme import acme_programs, traefik

pytestmark = [pytest.mark.root, pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]
COVERS = ("metalswarm/features/https", "metalswarm/compose/generated/proxy.py", "metalswarm/compose/services/routes.py")

# Pebble's certificates last five years.
UNTIL_DUE = 3.5 * 365 * 86400
ENTRIES = "kv/metalswarm/https/?recurse"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    traefik()  # downloads it while the network is in reach
    programs = SimpleNamespace(lego=acme_programs(), consul=ensure_program("consul"))
    with Cluster() as cluster:
        yield cluster.start(tmp_path_factory.mktemp("https"), programs)


def serve(cluster, *domains):
    cluster.swarm.deploy(web={"metalswarm.domain": ", ".join(f"{domain}:{APP_PORT}" for domain in domains)})


@pytest.fixture
def shop(cluster):
    """The serial number of shop.test. Its DNS names the second proxy, and the first manager orders."""
    serve(cluster, "shop.test")
    cluster.pebble.point("shop.test", ADDRESSES[1])
    cluster.managers[0].run("renew")
    return cluster.await_site("shop.test")


def problems(cluster):
    return HttpsStatus("blue", {manager.address: manager.report() for manager in cluster.managers}).problems()


def test_a_domain_is_served_by_all_proxies_and_http_leads_there(cluster, shop):
    answer = httpx.get(f"http://{ADDRESSES[0]}/cart", headers={"Host": "shop.test"}, trust_env=False)
    assert answer.headers["Location"] == "https://shop.test/cart"
    assert not problems(cluster)


def test_two_timers_renew_a_due_certificate_once_and_no_request_fails(cluster, shop):
    first, orders = cluster.managers[0], cluster.pebble.orders
    first.pass_time("shop.test", 86400)
    first.run("renew")
    assert cluster.pebble.orders == orders
    first.pass_time("shop.test", UNTIL_DUE)
    with always_answering(lambda: first.visit("shop.test")):
        in_parallel(lambda manager: manager.run("renew"), cluster.managers)
        cluster.await_site("shop.test", former=shop)
    assert (cluster.pebble.orders, cluster.pebble.accounts) == (orders + 1, 1)


def test_a_domain_without_dns_blocks_no_other_and_is_retried_after_a_pause(cluster):
    first, second = cluster.managers
    serve(cluster, "early.test", "ready.test")
    cluster.pebble.point("ready.test", ADDRESSES[0])
    first.run("renew")
    cluster.await_site("ready.test")
    orders = cluster.pebble.orders
    second.run("renew")
    assert cluster.pebble.orders == orders
    (problem,) = problems(cluster)
    assert "early.test has no certificate: " in problem.text
    assert "resolve" in problem.text
    assert "early.test has no certificate" in first.faults() == second.faults()

    cluster.pebble.point("early.test", ADDRESSES[0])
    second.pass_time("early.test", 300)
    second.run("renew")
    cluster.await_site("early.test")
    assert not second.faults()
    assert cluster.pebble.accounts == 1


def test_another_server_that_fails_leaves_the_certificate_in_service(cluster, shop):
    first = cluster.managers[0]
    first.configure(server="https://127.0.0.1:1/directory")
    try:
        first.run("renew")
        assert "was not renewed" in first.faults()
        assert first.visit("shop.test").serial == shop
        assert "connection refused" in first.run("renew", "shop.test", fails=True)
    finally:
        first.configure(**cluster.pebble.settings)


def test_the_webhook_hears_once_of_a_failed_renewal_and_once_of_its_end(cluster, shop, watch, monkeypatch):
    issuer, leader = cluster.managers
    monkeypatch.setattr(tick, "CERTIFICATE_FAULTS", leader.faults_file)

    def messages_after(seconds):
        issuer.pass_time("shop.test", seconds)
        issuer.run("renew")
        leader.run("renew")
        return watch()

    cluster.pebble.forget("shop.test")
    (failure,) = messages_after(UNTIL_DUE)
    assert re.match("blue: the certificate for shop.test expires on .*, and was not renewed: .*resolve", failure)
    assert not messages_after(3600)
    assert cluster.await_site("shop.test") == shop
    cluster.pebble.point("shop.test", ADDRESSES[1])
    (end,) = messages_after(3600)
    assert re.match("blue: resolved at .*: the certificate for shop.test", end)


def test_all_proxies_serve_a_certificate_when_its_order_ends(cluster, shop):
    cluster.managers[0].run("renew", "shop.test")
    assert cluster.managers[1].visit("shop.test").serial not in (shop, "")


def test_traefik_labels_of_the_user_work_and_get_a_certificate(cluster):
    labels = {
        "traefik.enable": "true",
        "traefik.docker.network": "former-proxy",
        "traefik.http.routers.wiki.rule": "Host(`wiki.test`) && PathPrefix(`/`)",
        "traefik.http.routers.wiki.tls.certresolver": "former",
        "traefik.http.routers.wiki.middlewares": "again",
        "traefik.http.middlewares.again.retry.attempts": "2",
        "traefik.http.services.wiki.loadbalancer.server.port": str(APP_PORT),
    }
    cluster.swarm.deploy(wiki=labels)
    cluster.pebble.point("wiki.test", ADDRESSES[0])
    cluster.managers[1].run("renew")
    cluster.await_site("wiki.test")


def test_an_own_certificate_is_served_instead_of_an_ordered_one(cluster, shop, tmp_path):
    first, orders = cluster.managers[0], cluster.pebble.orders
    chain, key = self_signed(tmp_path, "own", "DNS:*.own.test,DNS:shop.test")
    spec = SimpleNamespace(name="blue", https=HttpsSpec("", certificates=(OwnCertificate(chain.name, "own"),)))
    serve(cluster, "www.own.test", "shop.test")
    first.run("own", stdin=encode_pairs(read_own_certificates(spec, tmp_path, {"own": key.read_text()}, Problems())))
    first.run("renew")
    assert cluster.await_site("www.own.test", root=chain) == cluster.await_site("shop.test", root=chain)
    assert cluster.pebble.orders == orders
    assert not problems(cluster)
    first.run("own", stdin="[]")
    assert cluster.await_site("shop.test") == shop


def test_workers_cannot_read_the_entries_and_consul_servers_cannot_decrypt_them(cluster, shop):
    assert not cluster.consul.get(ENTRIES, headers={"X-Consul-Token": cluster.token(https=False)}).text
    values = {row["Key"]: base64.b64decode(row["Value"] or "") for row in cluster.consul.get(ENTRIES).json()}
    assert any("certificate/shop.test" in key for key in values)
    assert not any(b"PRIVATE KEY" in value for value in values.values())
    files = [file for file in cluster.managers[0].home.rglob("*") if file.is_file()]
    assert {file.stat().st_mode & 0o777 for file in files if b"PRIVATE KEY" in file.read_bytes()} == {0o600}


def test_a_manager_joins_only_when_its_token_has_the_rights(cluster):
    first = cluster.managers[0]
    for has_rights in (False, True):
        (first.home / "token").write_text(f"X-Consul-Token: {cluster.token(https=has_rights)}")
        first.run("join", fails=not has_rights)
        assert (first.home / "joined").exists() == has_rights


def test_a_proxy_starts_without_consul(cluster, shop):
    with cluster.without_consul():
        assert "Consul does not answer" in cluster.managers[1].run("renew", fails=True)
        cluster.managers[1].restart_proxy()
        assert cluster.await_site("shop.test") == shop


def test_an_order_that_consul_blocks_is_reported(cluster, shop):
    serve(cluster, "shop.test", "blocked.test")
    with cluster.without_consul():
        cluster.managers[0].run("renew", fails=True)
        (fault,) = cluster.managers[0].faults().splitlines()
        assert fault.startswith("blocked.test blocked.test has no certificate: Consul does not answer")
        assert "Consul does not answer" in problems(cluster)[0].what


@pytest.mark.parametrize("event", ["Consul loses its data", "an entry is damaged", "the seed is rotated"])
def test_a_new_manager_gets_the_certificate_without_an_order(cluster, shop, event):
    first, second = cluster.managers
    second.timer.close()
    for name in ("entries.json", "proxy/certificates.yml"):
        (second.home / name).unlink()
    second.restart_proxy()
    assert f"is not served by {second.address}" in problems(cluster)[0].what
    if event == "Consul loses its data":
        first.run("forget")
    elif event == "an entry is damaged":
        for row in cluster.consul.get(ENTRIES).json():
            if "certificate/shop.test" in row["Key"]:
                cluster.consul.put(f"kv/{row['Key']}", content=b"text").raise_for_status()
    else:
        first.configure(seed_number=2)
    second.configure(seed_number=first.settings.seed_number)
    assert cluster.await_site("shop.test") == shop


def test_a_new_seed_gives_a_site_a_new_key(cluster, shop):
    for manager in cluster.managers:
        manager.configure(seed_number=manager.settings.seed_number + 1)
    cluster.managers[0].pass_time("shop.test", 600)
    cluster.managers[0].run("renew")
    renewed = cluster.await_site("shop.test", former=shop)
    cluster.managers[0].pass_time("shop.test", 600)
    cluster.managers[0].run("renew")
    assert cluster.await_site("shop.test") == renewed


def test_a_new_seed_revokes_what_the_old_one_could_read_when_no_visitor_gets_it(cluster, shop, tmp_path):
    (first, second), pebble = cluster.managers, cluster.pebble
    serve(cluster, "shop.test", "closed.test")
    pebble.point("closed.test", ADDRESSES[0])
    first.run("renew", "shop.test", "closed.test")
    renewed, closed = cluster.await_site("shop.test", former=shop), cluster.await_site("closed.test")
    records = Store(first.settings).records()
    for path, text in records.entries[records.account(first.settings.email)].items():
        write_file(tmp_path / path, text)
    assert not any(map(pebble.is_revoked, (shop, renewed, closed)))

    serve(cluster, "shop.test")
    pebble.forget("shop.test")
    for manager in cluster.managers:
        manager.configure(seed_number=manager.settings.seed_number + 1)
    with always_answering(lambda: second.visit("shop.test")):
        first.pass_time("shop.test", 600)
        first.run("renew")
        assert [*map(pebble.is_revoked, (shop, renewed, closed))] == [True, False, True], "its order has failed"
        assert "a certificate for shop.test from before the new seed is still valid" in first.run("revoke", fails=True)
        with pytest.raises(HttpsError, match="deactivated"):
            Lego(replace(first.settings, lego=str(cluster.programs.lego / "lego")), 4, {}).order(tmp_path, "a.test", 30)

        pebble.point("shop.test", ADDRESSES[1])
        first.configure(proxies=[*ADDRESSES, "192.0.2.1"])  # this namespace has no route to it
        orders = pebble.orders
        first.run("renew", "shop.test")
        current = cluster.await_site("shop.test", former=renewed)
        assert not pebble.is_revoked(renewed), "a silent proxy may still serve it"

        first.configure(proxies=[*ADDRESSES], ca=pebble.root.read_text())
        first.run("renew")
        assert "CERTIFICATE_VERIFY_FAILED" in first.run("exposed")
        first.configure(**pebble.settings)
        first.run("renew")
        assert not pebble.is_revoked(renewed), "a failure is retried only after a pause"
        second.run("revoke")
    assert [*map(pebble.is_revoked, (renewed, current))] == [True, False]
    assert (second.run("exposed"), pebble.orders) == ("", orders + 1)

    again = Acme(first.settings)  # as after a crash
    again.revoke(records.certificates("shop.test")[0])
    again.deactivate(next(tmp_path.rglob("*.key")).read_text())


def test_a_proxy_that_does_not_serve_its_hosts_copy_is_reported(cluster, shop):
    second = cluster.managers[1]
    second.timer.close()
    (second.home / "proxy/certificates.yml").unlink()
    second.restart_proxy()
    assert f"is not served by {second.address}" in problems(cluster)[0].what
    second.configure()
    wait_for("the file is back", lambda: not problems(cluster))
