"""Certificates by DNS on two proxies, with the real lego 4 and 5, Knot, Pebble, Traefik and Consul."""

import json
import os
import shlex
from types import SimpleNamespace

import pytest

from lab.mirror import ensure_program
from metalswarm.features.https.program.rehearsal import BAD_CREDENTIALS, NO_PROVIDER, UNUSABLE, Verdict
from metalswarm.features.https.program.store import Store
from metalswarm.features.notify import tick
from tests.acme import Knot
from tests.unit.features.https.proxies import APP_PORT, Cluster
from tests.unit.features.https.test_certificates import UNTIL_DUE, problems, serve
from tests.waiting import wait_for
from tools.acme import acme_programs, lego_5, traefik

pytestmark = [pytest.mark.root, pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]
COVERS = ("metalswarm/features/https", "metalswarm/compose/services/routes.py")


@pytest.fixture(scope="module")
def legos():
    return {4: str(acme_programs() / "lego"), 5: str(lego_5())}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, legos):
    traefik()  # downloads it while the network is in reach
    programs = SimpleNamespace(lego=acme_programs(), consul=ensure_program("consul"))
    folder = tmp_path_factory.mktemp("https")
    with Cluster() as cluster:
        yield cluster.start(folder, programs, Knot(folder / "knot", "127.0.0.53"))


@pytest.fixture(params=[4, 5])
def major(request, cluster, legos):
    """The version of lego that the managers use. The domains below `private.test` are validated by DNS."""
    configure(cluster, cluster.dns.variables, lego=legos[request.param], **cluster.pebble.settings)
    return request.param


def configure(cluster, variables, **changes):
    dns = {"dns_provider": "rfc2136", "dns_zones": ["private.test"], "dns_resolvers": [cluster.dns.server]}
    method = os.urandom(8).hex()
    for manager in cluster.managers:
        (manager.home / "dns.json").write_text(json.dumps(variables))
        manager.configure(**(dns | changes), method=method)


def rehearse(cluster, variables):
    return Verdict(**json.loads(cluster.managers[0].run("rehearse", stdin=json.dumps(variables))))


def test_a_wildcard_covers_its_names_with_one_order_and_is_renewed(cluster, major):
    first, zone, orders = cluster.managers[0], f"wild{major}.private.test", cluster.pebble.orders
    serve(cluster, f"*.{zone}", f"www.{zone}")
    first.run("renew")
    serial = cluster.await_site(f"anything.{zone}")
    assert cluster.await_site(f"www.{zone}") == serial
    assert cluster.pebble.orders == orders + 1
    assert [report.domain for report in first.report()] == [f"*.{zone}"]
    assert not problems(cluster)

    accounts = cluster.pebble.accounts
    first.pass_time(f"*.{zone}", UNTIL_DUE)
    cluster.managers[1].run("renew")
    cluster.await_site(f"www.{zone}", former=serial)
    assert (cluster.pebble.orders, cluster.pebble.accounts) == (orders + 2, accounts)

    configure(cluster, cluster.dns.variables, seed_number=first.settings.seed_number + 1)
    assert "an ACME account" in first.run("exposed")
    first.run("renew")
    assert (cluster.pebble.is_revoked(serial), first.run("exposed")) == (True, "")


def test_a_site_without_an_address_gets_a_certificate_and_other_zones_use_port_80(cluster, major):
    first, updates = cluster.managers[0], cluster.dns.updates
    serve(cluster, f"site{major}.public.test")
    first.run("renew")
    cluster.await_site(f"site{major}.public.test")
    assert cluster.dns.updates == updates
    serve(cluster, f"site{major}.private.test")
    first.run("renew")
    cluster.await_site(f"site{major}.private.test")
    assert cluster.dns.updates == updates + 2  # the record is added and removed


def test_a_wrong_key_is_reported_and_the_right_one_is_tried_at_once(cluster, major, monkeypatch):
    first, wildcard = cluster.managers[0], f"*.key{major}.private.test"
    configure(cluster, cluster.dns.variables | {"RFC2136_TSIG_SECRET": "planted4dnsA"})
    serve(cluster, wildcard)
    first.run("renew")
    (problem,) = problems(cluster)
    assert f"{wildcard} has no certificate: " in problem.text
    assert "DNS update failed" in problem.text
    monkeypatch.setattr(tick, "CERTIFICATE_FAULTS", first.faults_file)
    assert tick._certificate_faults()[f"certificate {wildcard}"].text.endswith("error presenting token")
    assert shlex.split(shlex.split(problem.next_step().split("`")[1])[-1])[1:] == ["renew", wildcard]
    configure(cluster, cluster.dns.variables)
    first.run("renew")
    cluster.await_site(wildcard.replace("*", "www"))


def test_lego_asks_the_configured_resolvers(cluster, major):
    configure(cluster, cluster.dns.variables, dns_resolvers=["127.0.0.54:53"])
    serve(cluster, f"resolver{major}.private.test")
    assert "127.0.0.54:53" in cluster.managers[0].run("renew", f"resolver{major}.private.test", fails=True)


def test_an_unreachable_server_leaves_no_account_that_blocks_later_orders(cluster, major):
    first, domain = cluster.managers[0], f"account{major}.private.test"
    serve(cluster, domain)
    first.configure(email=f"new{major}@shop.test", ca=(cluster.folder / "consul.pem").read_text())
    assert "certificate" in first.run("renew", domain, fails=True)
    first.configure(**cluster.pebble.settings)
    first.run("renew", domain)
    first.configure(email="ops@shop.test")
    cluster.await_site(domain)


def test_a_wildcard_takes_over_from_a_certificate_and_gives_way_again(cluster, legos):
    first, site = cluster.managers[0], "shop.over.private.test"
    configure(cluster, cluster.dns.variables, lego=legos[4])
    serve(cluster, site)
    first.run("renew")
    own, orders = cluster.await_site(site), cluster.pebble.orders
    configure(cluster, cluster.dns.variables, lego=legos[5])
    first.run("renew")
    assert cluster.pebble.orders == orders, "another lego orders nothing again"
    first.pass_time(site, UNTIL_DUE)
    serve(cluster, site, "*.over.private.test")
    first.run("renew")
    wildcard = cluster.await_site(site, former=own)
    assert cluster.pebble.orders == orders + 1
    first.pass_time("*.over.private.test", 60)
    serve(cluster, site)
    first.run("renew")
    assert cluster.await_site(site, former=wildcard) != own
    assert not problems(cluster)


def test_an_exact_name_wins_over_a_wildcard_and_both_routes_are_confirmed(cluster, legos, monkeypatch):
    monkeypatch.setattr(cluster.swarm, "addresses", ("127.0.0.1",))  # only this task listens
    configure(cluster, cluster.dns.variables, lego=legos[5])
    first, zone = cluster.managers[0], "routes.private.test"
    manager = cluster.managers[-1]  # its proxy is the one that Docker's API lists
    manager.restart_proxy("--entrypoints.metalswarm.address=127.0.0.1:8403")
    # Nothing listens at the port of the exact name.
    cluster.swarm.deploy(all={"metalswarm.domain": f"*.{zone}:{APP_PORT}"}, one={"metalswarm.domain": f"a.{zone}:81"})
    first.run("renew")
    cluster.await_site(f"b.{zone}")
    assert "status 502" in first.visit(f"a.{zone}").error

    report = json.loads(manager.run("routes"))
    assert report["answers"] == {f"https://*.{zone}/": 200}
    assert [fault["service"] for fault in report["faults"]] == ["shop_one"]
    assert not report["uncertified"]
    cluster.swarm.deploy(all={"metalswarm.domain": f"*.{zone}:81"})
    text = f"the proxy cannot connect to port 81 of shop_all (*.{zone})"
    wait_for("the closed port is found", lambda: text in manager.run("routes"))


def test_the_rehearsal_tests_provider_and_variables_without_an_order(cluster, major):
    before = cluster.pebble.orders, cluster.pebble.accounts, cluster.dns.updates
    assert rehearse(cluster, cluster.dns.variables) == Verdict()
    verdict = rehearse(cluster, {"RFC2136_NAME_SERVER": "127.0.0.53"})
    assert verdict.fault == BAD_CREDENTIALS
    assert "_NAMESERVER" in verdict.reason
    configure(cluster, {}, dns_provider="cloudflare")
    # Debian's build lists Cloudflare in `dnshelp`.
    assert rehearse(cluster, {"CF_DNS_API_TOKEN": "made-up"}).fault == {4: NO_PROVIDER, 5: ""}[major]
    configure(cluster, {}, dns_provider="cloudfare")
    assert rehearse(cluster, {"CF_DNS_API_TOKEN": "made-up"}).fault == NO_PROVIDER
    assert (cluster.pebble.orders, cluster.pebble.accounts, cluster.dns.updates) == before


@pytest.mark.parametrize("version", ["6.0.0", "3.9.0", "dev"])
def test_another_version_of_lego_is_refused(cluster, tmp_path, version):
    (tmp_path / "lego").write_text(f"#!/bin/sh\necho lego version {version} linux/amd64\n")
    (tmp_path / "lego").chmod(0o755)
    configure(cluster, {}, lego=str(tmp_path / "lego"), dns_provider="")
    assert rehearse(cluster, {}) == Verdict(
        UNUSABLE, f"lego is neither version 4 nor 5: lego version {version} linux/amd64"
    )


def test_credentials_are_in_no_argument_and_no_error_although_lego_quotes_them(cluster, major, tmp_path):
    first, domain, recorder = cluster.managers[0], f"leak{major}.private.test", tmp_path / "lego"
    recorder.write_text(f'#!/bin/sh\nps -ww -eo args >>{tmp_path}/processes\nexec {first.settings.lego} "$@"\n')
    recorder.chmod(0o755)
    # lego quotes the address of a server that it cannot reach.
    configure(cluster, cluster.dns.variables | {"RFC2136_NAMESERVER": "127.0.0.54:5353"}, lego=str(recorder))
    serve(cluster, domain)
    said = first.run("renew", domain, fails=True)
    assert "${RFC2136_NAMESERVER}" in said
    processes = (tmp_path / "processes").read_text()
    assert f"--domains={domain}" in processes
    entries = json.dumps(Store(first.settings).records().entries)
    for text in (said, processes, entries, first.faults(), first.run("report")):
        assert cluster.dns.secret not in text
        assert "127.0.0.54:5353" not in text
