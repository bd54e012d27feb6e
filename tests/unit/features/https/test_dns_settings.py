"""The keys `https.dns` and `https.lego`, and wildcards, as `validate` and the preview read them."""

import json
from dataclasses import asdict
from types import SimpleNamespace

import pytest
import yaml

from metalswarm.errors import HostError, MetalError, SettingsError
from metalswarm.features.https import client, release
from metalswarm.features.https.credentials import read_variables
from metalswarm.features.https.host import Unprepared, render_settings, settings_of
from metalswarm.features.https.plan import FEATURE
from metalswarm.features.https.program.plan import Certificate, Records
from metalswarm.features.https.program.rehearsal import NO_PROVIDER, Verdict
from metalswarm.features.timer_inputs import with_timers
from metalswarm.host.packages import Packages
from metalswarm.settings.secrets.credentials import Credentials, secret_names
from metalswarm.settings.sections.https import LETS_ENCRYPT
from metalswarm.wait import Run
from tests.planted_secrets import leaks
from tests.unit.compose.test_checks import deploy
from tests.unit.compose.test_prepare import with_docker
from tests.unit.features.https.test_settings import HTTPS, TRAEFIK, domain, fleet_with, prepare, preview

DNS = {"provider": "cloudflare", "credentials": "own"}
BY_DNS, TOKEN = HTTPS | {"dns": DNS}, "CF_DNS_API_TOKEN=planted4dns"


def stored(secret=TOKEN):
    return Credentials.from_config({}, {"METALSWARM_SEED": "c2VlZA" * 7 + "A=", "METALSWARM_SECRET_OWN": secret})


def role_of(root, https, secret=TOKEN):
    return FEATURE.spec(with_timers(fleet_with(root, https=https), [], stored(secret)), "n1")


@pytest.mark.parametrize(
    ("key", "value"),
    [("provider", "Cloud Flare"), ("provider", "manual"), ("zones", ["*.a.test"]), ("resolvers", ["a.test:99999"])],
)
def test_a_bad_value_is_refused_with_its_path(tmp_path, key, value):
    with pytest.raises(SettingsError, match=rf"clusters\.blue\.https\.dns\.{key}"):
        fleet_with(tmp_path, https=HTTPS | {"dns": DNS | {key: value}})


def test_a_download_needs_its_checksum(tmp_path):
    with pytest.raises(SettingsError, match=r"https\.lego.*needs one digest"):
        fleet_with(tmp_path, https=HTTPS | {"lego": {"version": "5.6.0", "url": "https://mirror.test/lego"}})


def test_the_secret_is_read_like_a_dotenv_file_and_other_text_is_refused_unseen(tmp_path):
    role = role_of(tmp_path, BY_DNS)
    text = '# zone\r\nexport A_KEY=\'x=y z\'\r\n\r\nB="{\'a\': 1}"\nC={"a": "b"}\n'
    assert read_variables(role, stored(text)) == {"A_KEY": "x=y z", "B": "{'a': 1}", "C": '{"a": "b"}'}
    assert read_variables(role, stored('A="b #c" # prod\nD=e#f # old')) == {"A": "b #c", "D": "e#f"}
    with pytest.raises(SettingsError, match="is not a list of variables"):
        read_variables(role, stored('A=""'))
    with pytest.raises(SettingsError, match="secret-own: is not a list of variables") as refused:
        role_of(tmp_path, BY_DNS, "planted4token=")
    assert not leaks(str(refused.value))


def test_a_new_secret_starts_an_update_but_is_in_no_input_and_no_setting(tmp_path):
    old, new = (role_of(tmp_path, BY_DNS, secret) for secret in (TOKEN, f"{TOKEN}2"))
    assert FEATURE.describe(old, new, first=False) == "the DNS provider cloudflare gets the new value of secret own"
    assert not leaks(f"{old} {render_settings(old, stored())}")
    assert "secret-own" in secret_names(fleet_with(tmp_path, https=BY_DNS))


def test_the_preview_names_the_download_and_the_provider(tmp_path):
    old, new = role_of(tmp_path, HTTPS), role_of(tmp_path, BY_DNS | {"lego": client.RELEASE})
    for former in (old, None):
        line = FEATURE.describe(former, new, first=False)
        assert "lego 5.6.0 is downloaded" in line
        assert "by DNS records at cloudflare" in line
    assert "the DNS provider's credentials are deleted" in FEATURE.describe(new, old, first=False)


@with_docker
def test_a_wildcard_needs_dns_for_its_zone(tmp_path):
    listed = deploy(f"labels: {{{TRAEFIK}, metalswarm.certificates: '*.a.test'}}")
    for text, label in ((domain("*.a.test:80"), "domain"), (listed, "certificates")):
        assert "shop: web asks for HTTPS on *.a.test" in prepare(tmp_path, text, TOKEN, https=BY_DNS).notes
        with pytest.raises(SettingsError, match=rf"metalswarm\.{label}.*is a wildcard.*`clusters\.blue\.https\.dns`"):
            prepare(tmp_path, text, https=HTTPS)
        with pytest.raises(SettingsError, match=r"its zone in `clusters\.blue\.https\.dns\.zones`"):
            prepare(tmp_path, text, TOKEN, https=HTTPS | {"dns": DNS | {"zones": ["aa.test", "b.a.test"]}})


@with_docker
def test_dns_and_a_wildcard_restart_nothing(tmp_path):
    old = prepare(tmp_path, domain("a.test:80"), https=HTTPS)
    lines = preview(old, prepare(tmp_path, domain("a.test:80, *.a.test:80"), TOKEN, https=BY_DNS))
    assert [line for line in lines if line.startswith("service")] == [
        "service shop_web is updated without a restart (deploy.labels)"
    ]


@with_docker
def test_port_80_may_be_closed_if_dns_validates_all_domains(tmp_path):
    def is_refused(dns):
        firewall = {"admins": ["10.0.9.0/24"], "ports": {80: "admins"}}
        https = {"email": "ops@shop.org", "dns": dns}
        harms = prepare(tmp_path, domain("shop.org:80"), TOKEN, https=https, firewall=firewall).harms
        return any("restricts port 80" in harm for harm in harms)

    assert [is_refused(DNS), is_refused(DNS | {"zones": ["other.test"]})] == [False, True]


def follow(root, advice):
    """Return the role after the edit between the first backticks."""
    ((path, value),) = yaml.safe_load(advice.split("`")[1]).items()
    assert path == "clusters.blue.https.lego"
    return role_of(root, BY_DNS | {"lego": value})


def test_a_distribution_without_the_package_gets_the_edit_for_the_download(tmp_path, monkeypatch):
    ssh = SimpleNamespace(access=SimpleNamespace(host="n1"), script=lambda *_: SimpleNamespace(stdout="lego\n"))
    answers = {"installed": None, "wait_free": None, "repair": None, "available": []}
    methods = {name: lambda *_, name=name: answers[name] for name in (*Packages.__abstractmethods__, *answers)}
    monkeypatch.setattr("metalswarm.host.installation.packages_of", type("WithoutLego", (Packages,), methods))
    ctx, role = SimpleNamespace(fleet=fleet_with(tmp_path, https=HTTPS), run=Run()), role_of(tmp_path, HTTPS)
    with pytest.raises(HostError, match="n1: the distribution has no package for the ACME client lego") as refused:
        client.provide_lego(ctx, ssh, role, settings_of(role))
    assert follow(tmp_path, refused.value.next_step).lego.url == client.RELEASE["url"]


def test_a_missing_provider_leads_to_the_download_and_then_to_its_spelling(tmp_path):
    first = client.refusal(Verdict(NO_PROVIDER), role_of(tmp_path, BY_DNS), "blue", "n1")
    second = client.refusal(Verdict(NO_PROVIDER), follow(tmp_path, first.next_step), "blue", "n1")
    assert second.next_step == "correct `clusters.blue.https.dns.provider` in the stack file"


def test_a_release_does_not_wait_for_a_manager_that_has_refused(tmp_path):
    refused = Unprepared({"n1": client.refusal(Verdict(NO_PROVIDER), role_of(tmp_path, BY_DNS), "blue", "n1")})
    fencing = SimpleNamespace(known=lambda host: None)
    ctx = SimpleNamespace(fleet=fleet_with(tmp_path, https=BY_DNS), run=Run(), fencing=fencing)
    ctx.shared = lambda kind: refused
    with pytest.raises(MetalError, match="the release has stopped, because the installed lego does not have"):
        release.prepare_managers(ctx, "blue")


def test_own_certificates_arrive_before_the_release(tmp_path, monkeypatch):
    verbs = []
    monkeypatch.setattr(release, "_obstacle", lambda ctx, host: "")
    monkeypatch.setattr(release, "connect", lambda ctx, host: None)
    monkeypatch.setattr(release, "COMMAND", SimpleNamespace(run=lambda ssh, verb, **_: verbs.append(verb)))
    fleet, fencing = fleet_with(tmp_path, https=HTTPS), SimpleNamespace(known=lambda host: None)
    release.prepare_managers(SimpleNamespace(fleet=fleet, run=Run(), fencing=fencing, folder=tmp_path), "blue")
    assert verbs == ["own"]


def test_release_0_5_keeps_its_inputs_its_account_and_its_certificates(tmp_path):
    features = with_timers(fleet_with(tmp_path, https=HTTPS), [], stored()).hosts["n1"].features
    assert {*features["https"]} == {"cluster", "email", "server", "ca", "address", "proxies", "seed_number"}
    settings = json.loads(render_settings(role_of(tmp_path, HTTPS), stored()))
    certificate = Certificate("chain", "key", ["shop.test"], 0, 900)
    entries = {
        "certificate/shop.test/5e76d31517ec": asdict(certificate),
        "attempt/shop.test/5e76d31517ec": {"failures": 2},
    }
    records = Records(entries, LETS_ENCRYPT, method=settings["method"])
    assert not records.needs_order("shop.test", 1)
    assert records.served() == [certificate]
    assert records.attempt("shop.test").failures == 2
    assert records.account("a@b.test") == "account/6140622e74657374/5e76d31517ec"


@pytest.mark.parametrize(("more", "warns"), [({}, True), ({"lego": client.RELEASE}, False)])
def test_a_provider_that_debian_lacks_gets_a_warning(tmp_path, more, warns):
    notes = prepare(tmp_path, domain(), TOKEN, https=BY_DNS | more).notes
    assert any("Debian's lego lacks the provider cloudflare" in note for note in notes) == warns
