"""`validate` refuses what Docker would refuse in the deployment, and the deployment gets what the files say."""

import json
import os
import subprocess
import sys

import pytest

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.compose.source import Source
from tests.unit.compose.test_checks import WEB, deploy, refusals
from tests.unit.compose.test_prepare import with_docker
from tests.unit.small_fleet import document, small_fleet

SMALL = "networks: {small: {ipam: {config: [{subnet: 172.31.9.0/29}]}}}\n"
# tests/lab/test_occupied_host.py deploys these.
REFUSED_BY_DOCKER = [
    (deploy("resources: {limits: {cpus: 500m}}"), "cpus = 500m: is not a number of CPUs"),
    (deploy("resources: {reservations: {cpus: '0.0000000001'}}"), "is not a number of CPUs"),
    (deploy("resources: {reservations: {cpus: many}}"), "is not a number of CPUs"),
    (deploy("mode: replica"), "mode = replica: is unknown to Docker"),
    (deploy("restart_policy: {condition: always}"), "allowed: none, on-failure, any"),
    (deploy("update_config: {failure_action: stop}"), "allowed: pause, continue, rollback"),
    (deploy("endpoint_mode: dns"), "allowed: vip, dnsrr"),
    (WEB % "restart: never", "restart = never: is unknown to Docker"),
    (WEB % "healthcheck: {disable: true, test: 'true'}", "has both `test` and `disable`"),
    (WEB % "credential_spec: {file: a, registry: b}", "has several sources"),
    (WEB % "credential_spec: {config: a}", "is not defined in the file"),
    (WEB % "volumes: [{type: nfs, source: a, target: /a}]", "has the unknown type nfs"),
    (WEB % "volumes: [{type: tmpfs, source: a, target: /a}]", "has the type tmpfs and a source"),
    (WEB % "volumes: [{type: volume, target: /a, bind: {propagation: shared}}]", "and options for bind"),
]


@with_docker
@pytest.mark.parametrize(
    ("text", "told"),
    [
        *REFUSED_BY_DOCKER,
        (SMALL + deploy("replicas: 8", "networks: [small], "), "has 4 addresses for services and tasks, which need 9"),
        (deploy("mode: global, placement: {constraints: [node.labels.tier == db]}"), "matches no host"),
    ],
)
def test_what_fails_only_in_the_deployment_is_refused(tmp_path, text, told):
    (problem,) = refusals(tmp_path, text)
    assert told in problem


@with_docker
def test_usual_values_pass(tmp_path):
    more = "restart: 'on-failure:3', networks: [small], volumes: [{type: tmpfs, target: /a, tmpfs: {size: 1000}}], "
    assert not refusals(tmp_path, SMALL + deploy("replicas: 3, resources: {limits: {cpus: '.5'}}", more))


@with_docker
@pytest.mark.parametrize(
    ("text", "note"),
    [
        (WEB % "environment: [API_TOKEN]", "a: web gets no value for API_TOKEN"),
        (
            deploy("mode: global, placement: {constraints: [node.labels.agent == true]}"),
            "a: web runs on no host until one gets the label agent",
        ),
    ],
)
def test_what_may_be_intended_gets_a_note(tmp_path, text, note):
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {"a": "a.yml"}
    (tmp_path / "a.yml").write_text(text)
    (found,) = prepare_stacks(small_fleet(tmp_path, wanted), "blue", tmp_path, {}, normalise=normalise_here).notes
    assert found.startswith(note)


@with_docker
def test_limits_of_zero_reach_docker():
    source = Source("a", {"a.yml": WEB % "ulimits: {core: 0, nofile: {soft: 0, hard: 9}, nproc: 5}"})
    sent = json.dumps(deployment_of(source, normalise_here(source), b"s" * 32).document)
    limits = normalise_here(Source("a", {"a.yml": sent}))["services"]["web"]["ulimits"]
    assert limits == {"core": {"soft": 0, "hard": 0}, "nofile": {"soft": 0, "hard": 9}, "nproc": 5}


def test_a_huge_file_is_refused_by_its_size(tmp_path):
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(2**40)
    (problem,) = refusals(tmp_path, "configs: {c: {file: huge}}\n" + WEB % "configs: [c]", docker=False)
    assert "it is larger than 16 MiB" in problem


@with_docker
def test_text_is_utf_8_in_any_locale():
    source = Source("a", {"a.yml": WEB % "command: [\xeb, $A]"}, environment={"A": "\xe9"})
    program = (
        "from metalswarm.compose.normal_form import Source, normalise_here\n"
        f"print(ascii(normalise_here(Source('a', {source.files!a}, environment={source.environment!a}))))"
    )
    plain = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    assert b"['\\xeb', '\\xe9']" in subprocess.check_output([sys.executable, "-c", program], env=os.environ | plain)


@with_docker
def test_overlay_networks_get_the_mtu_of_the_swarm():
    networks = "{a: , b: {external: true}, c: {driver_opts: {com.docker.network.driver.mtu: 1400}}}"
    text = f"networks: {networks}\nservices: {{web: {{image: x, networks: [a, b, c]}}, job: {{image: x}}}}"
    found = normalise_here(Source("a", {"a.yml": text}, mtu=9000))["networks"]
    mtus = {name: entry.get("driver_opts", {}).get("com.docker.network.driver.mtu") for name, entry in found.items()}
    assert mtus == {"a": "9000", "b": None, "c": "1400", "default": "9000"}
