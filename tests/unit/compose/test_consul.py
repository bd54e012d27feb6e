"""The key `consul` of a Docker stack, and the example that needs it."""

import base64
import json
import shutil

import pytest

from metalswarm.compose.consul import AUTHORITIES, TOKEN, untrusted_rotations
from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.errors import SettingsError
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.swarm.stacks_values import read_values
from tests.engine.project import CHECKOUT
from tests.unit.small_fleet import document, small_fleet

SEED = b"s" * 32
SHOP = "services: {web: {image: shop, environment: {CONSUL_KEY_PREFIX: mine/}}, db: {image: db}}"


def prepare(root, *, consul=True, text=SHOP, seeds=1, seed_number=1, stack=None, **cluster):
    (root / "shop.yml").write_text(text)
    wanted = document() | {"seed_number": seed_number}
    wanted["pools"]["core"]["hosts"] += wanted["pools"].pop("engines")["hosts"]
    wanted["clusters"]["blue"] |= {
        "stacks": {"shop": {"files": "shop.yml", "consul": consul, **(stack or {})}},
        **cluster,
    }
    fleet = small_fleet(root, wanted)
    config = {"metalswarm:seed": base64.b64encode(SEED).decode(), "metalswarm:secret-db": "correct-horse"}
    config |= {"metalswarm:seed-2": base64.b64encode(b"2" * 32).decode()} if seeds > 1 else {}
    values = read_values(fleet.clusters["blue"], Credentials(config, {}))
    return prepare_stacks(fleet, "blue", root, values, normalise=normalise_here)


def deployed(prepared):
    return deployment_of(prepared.sources[0], prepared.normal["shop"], SEED)


def test_services_get_all_servers_under_the_name_in_their_certificates(tmp_path):
    stack = deployed(prepare(tmp_path, managers=["n1", "n2", "n3"]))
    db, web = (stack.document["services"][name] for name in ("db", "web"))
    assert db["extra_hosts"] == [f"server.dc1.consul:10.0.0.{number}" for number in (1, 2, 3)]
    assert db["environment"] == {
        "CONSUL_HTTP_ADDR": "https://server.dc1.consul:8501",
        "CONSUL_CACERT": f"/run/secrets/{AUTHORITIES}",
        "CONSUL_HTTP_TOKEN_FILE": f"/run/secrets/{TOKEN}",
        "CONSUL_KEY_PREFIX": "stacks/shop/",
        "CONSUL_SERVERS": "n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3",
    }
    assert web["environment"]["CONSUL_KEY_PREFIX"] == "mine/"
    assert stack.files[stack.document["secrets"][AUTHORITIES]["file"][2:]].count(b"BEGIN CERTIFICATE") == 2


def test_a_variable_without_a_value_gets_the_value_for_consul(tmp_path):
    stack = deployed(prepare(tmp_path, text="services: {db: {image: db, environment: [CONSUL_HTTP_ADDR]}}"))
    assert stack.document["services"]["db"]["environment"]["CONSUL_HTTP_ADDR"] == "https://server.dc1.consul:8501"


def test_the_token_is_only_in_its_secret(tmp_path):
    prepared = prepare(tmp_path)
    token = prepared.sources[0].secrets[TOKEN]
    assert token.encode() in deployed(prepared).files.values()
    assert token not in json.dumps([deployed(prepared).document, prepared.plan(SEED), prepared.notes])


@pytest.mark.parametrize("edit", [{"managers": ["n2"]}, {"identity": {"acl": 2}}, {"identity": {"ca": 2}}])
def test_a_change_of_consul_releases_only_the_listed_services(tmp_path, edit):
    before, after = (prepare(tmp_path, consul=["db"], **keys).plan(SEED)["shop"] for keys in ({}, edit))
    assert before["digest"] != after["digest"]
    assert before["services"]["shop_db"] != after["services"]["shop_db"]
    assert before["services"]["shop_web"] == after["services"]["shop_web"]


@pytest.mark.parametrize(
    ("keys", "said"),
    [
        ({"consul": ["pg"]}, "names no service of the stack; allowed: true, or some of db, web"),
        ({"consul": "pg"}, "a list of services, like `[pg]`"),
        ({"consul": "true"}, "is text; allowed: true without quotes"),
        ({"consul": ["p g"]}, "has an entry that is not a service name"),
        ({"text": f"{SHOP}\nsecrets: {{{TOKEN}: {{external: true}}}}"}, f"adds the secret {TOKEN}"),
    ],
)
def test_a_mistake_is_refused_with_its_path(tmp_path, keys, said):
    with pytest.raises(SettingsError) as refused:
        prepare(tmp_path, **keys)
    (problem,) = refused.value.problems
    assert problem.startswith("clusters.blue.stacks.shop.consul")
    assert said in problem


@pytest.mark.parametrize(
    ("before", "after", "is_refused"),
    [
        ({}, {"identity": {"ca": 2}}, False),
        ({}, {"identity": {"ca": 3}}, True),
        ({}, {"seeds": 2, "seed_number": 2}, True),
        ({"seeds": 2}, {"seeds": 2, "seed_number": 2}, False),
        ({"consul": False}, {"identity": {"ca": 3}}, False),
    ],
)
def test_a_rotation_needs_a_ca_that_the_services_trust(tmp_path, before, after, is_refused):
    last, now = (prepare(tmp_path, **keys).plan(SEED) for keys in (before, after))
    assert bool([*untrusted_rotations("blue", last, now)]) is is_refused


def test_the_example_of_postgres_can_be_included_without_a_warning(tmp_path, compose_bin):
    shutil.copytree(CHECKOUT / "examples/postgres", tmp_path / "postgres")
    (tmp_path / ".env").touch()
    stack = {"compose": True, "build": True, "secrets": {"DB_PASSWORD": "db", "DB_APP_PASSWORD": "db"}}
    text = "include: [postgres/compose.yaml]"
    cluster = {"managers": ["n1", "n2", "n3"], "backup": {"volumes": {"exclude": ["shop_postgres"]}}}
    prepared = prepare(tmp_path, consul=["postgres"], text=text, stack=stack, **cluster)
    services = deployed(prepared).document["services"]
    assert [name for name, service in services.items() if "secrets" in service] == ["postgres"]
    assert services["postgres"]["environment"]["PATRONI_NAME"] == "{{.Node.Hostname}}"
    assert len({service["image"].partition(":")[2] for service in services.values()}) == 1
    assert prepared.plan(SEED)["shop"]["minimums"] == {"shop_postgres": 2}
    assert not prepared.notes
    assert services["postgres"]["environment"]["CONSUL_KEY_PREFIX"] == "stacks/shop/"


def test_only_a_service_without_consul_lacks_its_variables(tmp_path):
    text = "services: {db: {image: db, environment: [CONSUL_SERVERS]}, web: {image: web, environment: [CONSUL_CACERT]}}"
    (note,) = (note for note in prepare(tmp_path, consul=["db"], text=text).notes if "no value" in note)
    assert note.startswith("shop: web gets no value for CONSUL_CACERT;")


@pytest.mark.parametrize("consul", [False, ["db"]])
def test_the_example_of_postgres_is_refused_if_it_does_not_get_consul(tmp_path, compose_bin, consul):
    shutil.copytree(CHECKOUT / "examples/postgres", tmp_path / "postgres")
    stack = {"compose": True, "build": True, "secrets": {"DB_PASSWORD": "db", "DB_APP_PASSWORD": "db"}}
    prepared = prepare(tmp_path, consul=consul, text="include: [postgres/compose.yaml]", stack=stack)
    (harm,) = prepared.harms
    assert "so the service needs Consul, which it does not get; allowed: postgres in `consul: [...]`" in harm
