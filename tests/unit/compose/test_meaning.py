"""Keys that Compose and Swarm spell alike, but that mean something else in Swarm."""

from pathlib import Path

import pytest

from metalswarm.compose.prepare import Prepared
from metalswarm.compose.services.volumes import consumers_in
from metalswarm.model.labels import STAYS_WITH
from metalswarm.model.volume import Binding
from metalswarm.volumes.decisions.plan import choose_hosts, find_groups
from metalswarm.volumes.previews.announce import consumers_of
from metalswarm.volumes.spec import Group, Host
from tests.unit.compose.projects import SEED, db, prepare, refusals, services

pytestmark = pytest.mark.usefixtures("compose_bin")

CASES = Path(__file__).with_name("cases")
KEY = "-----BEGIN PRIVATE KEY-----\ntests-only\n-----END PRIVATE KEY-----\n"
HOSTS = [Host(name, takes=True) for name in ("n1", "n2")]


def case(name: str) -> dict[str, str]:
    return {"compose.yaml": (CASES / f"{name}.yaml").read_text(), "server.key": KEY}


def pair(first: str, second: str) -> str:
    return db(first) + f"  web: {{image: a, {second}}}\nvolumes: {{dat: , log: }}\n"


def groups(prepared: Prepared) -> list[str]:
    """Return the services of each group that an update binds to one host."""
    bound = find_groups(list(consumers_in("shop", prepared.normal["shop"])), (), HOSTS)
    return [" ".join(service.name.removeprefix("shop_") for service in group.consumers) for group in bound]


@pytest.mark.parametrize(
    ("name", "together"),
    [
        ("shared-path", "fetch play sort"),
        ("shared-replicas", "web worker"),
        ("shared-socket", "app db"),
        ("label-proxy", "proxy wiki"),
    ],
)
def test_services_that_share_something_get_one_host(tmp_path: Path, name: str, together: str) -> None:
    prepared = prepare(tmp_path, case(name) | {".env": "WORD=made-up"}, compose=True)
    assert groups(prepared) == [together]
    (previewed,) = find_groups(consumers_of(prepared.plan(SEED)), (), HOSTS)
    assert len(previewed.consumers) == len(together.split())


@pytest.mark.parametrize(
    ("first", "second", "bound"),
    [
        ("volumes: ['/var/run/db:/s']", "volumes: ['/run/db/db.sock:/s:ro']", ["db web"]),
        ("volumes: ['/srv/a:/a']", "volumes: ['/srv/a:/a:ro'], scale: 2", ["db web"]),
        ("volumes: ['dat:/a']", "volumes: ['dat:/a:ro'], scale: 2", ["db web"]),
        ("volumes: ['/srv/a:/a']", "volumes: ['/srv/ab:/a']", ["db", "web"]),
        ("volumes: ['/srv/a:/a']", "volumes: ['/:/host:ro']", ["db"]),
        ("volumes: ['/srv/a:/a:ro']", "volumes: ['/srv/a:/a:ro']", []),
        ("volumes: ['/etc/localtime:/t', '/run/dbus:/d']", "volumes: ['/etc/localtime:/t', '/run/dbus:/d']", []),
        ("volumes: ['/nfs:/a'], labels: {metalswarm.pinned: 'false'}", "volumes: ['/nfs:/a:ro']", []),
        ("volumes: ['dat:/a']", f"volumes: ['dat:/a'], scale: 2, deploy: {{labels: {{{STAYS_WITH}: ''}}}}", ["db"]),
        ("volumes: ['dat:/a']", "volumes: ['dat:/a'], deploy: {mode: global}", ["db"]),
        ("labels: {a: b}", "volumes: ['/run/docker.sock:/s'], command: --providers.swarm", []),
    ],
)
def test_only_real_sharing_makes_a_group(tmp_path: Path, first: str, second: str, bound: list[str]) -> None:
    assert groups(prepare(tmp_path, pair(first, second), compose=True)) == bound


@pytest.mark.parametrize("text", [pair("", "scale: 3"), pair("volumes: ['dat:/a']", "volumes: ['log:/a']")])
def test_one_key_keeps_a_project_on_one_host(tmp_path: Path, text: str) -> None:
    assert groups(prepare(tmp_path, text, compose=True, one_host=True)) == ["db web"]
    assert groups(prepare(tmp_path, text, one_host=True)) == ["db web"]


def test_constraints_that_separate_a_group_are_reported(tmp_path: Path) -> None:
    keys = "volumes: ['/srv/a:/a'], deploy: {placement: {constraints: [node.hostname == %s]}}"
    text = pair(keys % "n1", keys % "n2")
    assert "keeps db and web on different hosts, where they cannot share /srv/a" in refusals(tmp_path, text)[0]
    assert "match no host that also takes service shop_db" in refusals(tmp_path, text, compose=True, one_host=True)[0]
    assert groups(prepare(tmp_path, pair(keys % "n1", keys % "n1"), compose=True)) == ["db", "web"], "each has its pin"


def test_a_file_for_swarm_is_told_the_label_and_a_wrong_one_is_refused(tmp_path: Path) -> None:
    text = pair("volumes: ['dat:/a']", "volumes: ['dat:/a:ro'], deploy: {replicas: 2, labels: {%s}}")
    (harm,) = prepare(tmp_path, text % "", compose=False).harms
    assert "gives the replicas on other hosts an empty volume" in harm
    followed = prepare(tmp_path, text % harm.split("`")[1], compose=False)
    assert (groups(followed), followed.harms) == (["db web"], ())
    assert refusals(tmp_path, text % f"{STAYS_WITH}: dat")[0].endswith("is no bound volume; allowed: shop_dat")


def test_replicas_that_do_not_fit_on_one_host_are_refused(tmp_path: Path) -> None:
    text = pair("", "scale: 2, ports: [{target: 80, published: 80, mode: host}]")
    assert "is too many" in refusals(tmp_path, text, compose=True, one_host=True)[0]


def test_volumes_gather_on_the_host_with_the_directory() -> None:
    bindings = {"a": Binding("n1"), "b": Binding("n1"), "shop_db.pinned": Binding("n2")}
    assert choose_hosts(Group(tuple(bindings)), bindings, HOSTS)[0].name == "n2"


def test_hidden_client_addresses_get_a_note_whose_edits_end_it(tmp_path: Path) -> None:
    mail, syslog = prepare(tmp_path, case("client-address"), compose=True).notes
    assert "mail does not see its clients' addresses on port 25" in mail
    edit = syslog.split("`")[1]
    assert edit == "{target: 514, published: 514, protocol: udp, mode: host}"
    for port in (edit, edit.replace("host", "ingress"), "'5432:5432'"):
        assert not prepare(tmp_path, db(f"ports: [{port}]"), compose=True).notes


@pytest.mark.parametrize(
    ("command", "keys", "hostname", "hosts"),
    [
        ("wget -q -O- http://db:9000/health", "", "db", None),
        ("pg_isready -h $$HOST", "environment: {HOST: db}", "db", None),
        ("nc -z store 80", "container_name: store", "store", None),
        ("curl db", "hostname: other", "other", ["db:127.0.0.1"]),
        ("pg_isready -U db -d db && psql pg://db:word@localhost/db", "", None, None),
    ],
)
def test_a_health_check_resolves_its_own_service(tmp_path: Path, command, keys, hostname, hosts) -> None:
    service = services(prepare(tmp_path, db(f"healthcheck: {{test: '{command}'}}, {keys}"), compose=True))["db"]
    assert (service.get("hostname"), service.get("extra_hosts")) == (hostname, hosts)


@pytest.mark.parametrize(
    ("files", "period"),
    [
        (case("slow-start"), "30m0s"),
        (db("healthcheck: {test: ok}"), "5m0s"),
        (db("healthcheck: {test: ok, start_period: 0s}"), "0s"),
        (db("healthcheck: {disable: true}"), None),
    ],
)
def test_a_slow_start_gets_time_unless_the_file_decides(tmp_path: Path, files, period) -> None:
    assert services(prepare(tmp_path, files, compose=True))["db"]["healthcheck"].get("start_period") == period


def test_a_private_key_is_a_secret(tmp_path: Path) -> None:
    prepared = prepare(tmp_path, case("key-file"), compose=True)
    assert "configs" not in prepared.normal["shop"]
    assert services(prepared)["db"]["secrets"][0]["target"] == "/tls/server.key"
    assert "`uid` and `mode: 0400`" in prepared.notes[0]


def test_private_permissions_give_a_note_and_the_same_digest(tmp_path: Path) -> None:
    public = prepare(tmp_path, case("key-file") | {"server.key": "token"}, compose=True)
    (tmp_path / "shop/server.key").chmod(0o600)
    private = prepare(tmp_path, {}, compose=True)
    assert "list it in `secrets`" in private.notes[0]
    assert private.digests(SEED) == public.digests(SEED)


def test_an_anonymous_volume_is_named_and_bound(tmp_path: Path) -> None:
    prepared = prepare(tmp_path, case("anonymous"), compose=True)
    assert services(prepared)["db"]["volumes"][0]["source"] == "db-var-lib-postgresql-data"
    assert (groups(prepared), prepared.notes) == (["db"], ())


def test_the_commands_that_build_and_push_are_printed(tmp_path: Path) -> None:
    text = case("build")["compose.yaml"] + "  web: {build: .}\n  job: {build: ., image: 'registry.example.net/job:1'}"
    prepared = prepare(tmp_path, text, compose=True)
    assert services(prepared)["web"]["image"] == "shop-web"
    setting, commands = prepared.notes[-1].split("`")[1::2]
    assert setting == "build: true"
    assert commands.split(" && ") == [
        "docker compose -p shop -f shop/compose.yaml build",
        "docker push registry.example.net/job:1",
        "metalswarm image push shop-web shop/api:latest",
    ]


def test_dots_become_hyphens_and_the_old_name_still_resolves(tmp_path: Path) -> None:
    prepared = prepare(tmp_path, case("dots"), compose=True)
    assert services(prepared)["search-node"]["networks"] == {"back.end": {"aliases": ["search.node"]}}
    assert prepared.plan(SEED)["shop"]["networks"].keys() == {"shop_back-end"}
    awaiting = db("depends_on: {set.up: {condition: service_completed_successfully}}") + "  set.up: {image: a, %s}"
    assert services(prepare(tmp_path, awaiting % "", compose=True))["set-up"]["deploy"]["mode"] == "replicated-job"
    assert "line 3" in refusals(tmp_path, awaiting % "privileged: true", compose=True)[0]


def test_a_job_drops_the_update_config_that_it_inherits(tmp_path: Path) -> None:
    translated = services(prepare(tmp_path, case("job-update"), compose=True))
    assert [name for name, keys in translated.items() if "update_config" in keys["deploy"]] == ["web"]
