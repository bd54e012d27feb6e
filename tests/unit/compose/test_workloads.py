"""The key `workloads` of a cluster as a Docker stack."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.compose.deployment import deployment_of
from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.source import Source, StackFiles
from metalswarm.compose.stacks import read_sources
from metalswarm.errors import SettingsError
from metalswarm.settings.load import load_fleet
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.docker import DockerStackSpec

SEED = bytes(range(32))
REST = """
inventory: [inventory.yaml]
consul: {version: 1.22.7, url: "https://mirror.example.net/consul", sha256: "%s"}
pools: {core: {cluster: blue, hosts: [n1]}}
""" % ("0" * 64)

pytestmark = pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer")


def translate(folder: Path, workloads: str, values: dict[str, str] | None = None) -> Source:
    (folder / "inventory.yaml").write_text("hosts: {n1: {address: 10.9.1.1, bmc: none}}")
    cluster = {"managers": ["n1"], "workloads": yaml.safe_load(workloads)}
    settings = {**yaml.safe_load(REST), "clusters": {"blue": cluster}}
    fleet = load_fleet(settings, root=folder, owner="metalswarm/test")
    (source,) = read_sources(fleet, "blue", folder, values or {})
    return source


def service(folder: Path, settings: str, **more: Any) -> dict[str, Any]:
    normal = normalise_here(translate(folder, yaml.safe_dump({**more, "services": {"web": yaml.safe_load(settings)}})))
    found: dict[str, Any] = normal["services"]["web"]
    return found


def test_a_running_cluster_uses_its_objects_again(tmp_path):
    (tmp_path / "nginx.conf").write_text("server {}")
    workloads = """
networks: {app: {subnet: 172.31.8.0/24, encrypted: true}}
volumes:
  media: {driver_opts: {type: nfs, o: "addr=10.77.9.1,nfsvers=4.2", device: ":/export/media"}}
  shop_db-data:
secrets: [db-password]
configs: {motd: {content: hello}, nginx: {file: nginx.conf}}
services: {web: {image: "nginx:1.27", networks: [app], volumes: ["media:/srv", "shop_db-data:/data"]}}
"""
    source = translate(tmp_path, workloads, {"db-password": "hunter2"})
    document = deployment_of(source, normalise_here(source), SEED).document
    names = {
        kind: sorted(one["name"] for one in document[kind].values()) for kind in ("networks", "volumes", "configs")
    }
    assert names["networks"] == ["app"]
    assert names["volumes"] == ["media-664c909962", "shop_db-data"]
    assert names["configs"] == ["motd-2cf24dba5f", "nginx-cef6767fa3"]
    assert document["secrets"]["db-password"]["name"] == "db-password-77a821975c"


SERVICES = {
    "seconds": ("stop_grace_period: 90", "1m30s"),
    "a part of a second": ("healthcheck: {interval: 0.5}", {"interval": "500ms"}),
    "sizes with a decimal unit": (
        "deploy: {resources: {limits: {memory: 512MB}}}",
        {"resources": {"limits": {"memory": "512000000"}}},
    ),
    "sizes as in Compose": (
        "deploy: {resources: {limits: {memory: 128M}}}",
        {"resources": {"limits": {"memory": "134217728"}}},
    ),
    "labels of the containers": ("labels: {logs: json}", {"logs": "json"}),
    "environment as a list": ("environment: [LEVEL=2, A=b=c]", {"LEVEL": "2", "A": "b=c"}),
    "a number as a user": ("user: 1000", "1000"),
    "numbers in a command": ("command: [sleep, 60]", ["sleep", "60"]),
    "a comment sign in a command": ("command: 'echo # 5'", ["echo", "#", "5"]),
    "variables of the container's shell": ("command: 'echo $HOME ${HOME}'", ["echo", "$HOME", "${HOME}"]),
    "a password with a dollar sign": ("environment: {PASSWORD: pa$word}", {"PASSWORD": "pa$word"}),
    "a volume with one letter": (
        "volumes: ['v:/data:ro']",
        [{"type": "volume", "source": "v", "target": "/data", "read_only": True}],
    ),
    "a mount as a map": (
        "volumes: [{source: /srv, target: /srv}]",
        [{"type": "bind", "source": "/srv", "target": "/srv"}],
    ),
}


@pytest.mark.parametrize(("settings", "value"), SERVICES.values(), ids=SERVICES)
def test_a_service_means_what_it_meant(tmp_path, settings, value):
    key = settings.partition(":")[0]
    assert service(tmp_path, f"{{image: a, {settings}}}")[key] == value


def test_labels_stay_on_the_service_too(tmp_path):
    found = service(tmp_path, "{image: a, labels: {logs: json}, deploy: {labels: [tier=web]}}")
    assert found["deploy"]["labels"] == {"logs": "json", "tier": "web"}


def test_tasks_are_spread_over_labels_in_their_order(tmp_path):
    found = service(tmp_path, "{image: a, deploy: {placement: {spread: [node.labels.zone, node.labels.rack]}}}")
    spread = [{"spread": "node.labels.zone"}, {"spread": "node.labels.rack"}]
    assert found["deploy"]["placement"]["preferences"] == spread


def test_external_objects_are_used_as_they_are(tmp_path):
    external = {"external": True}
    source = translate(
        tmp_path,
        yaml.safe_dump(
            {
                "networks": {"proxy": external},
                "volumes": {"shop_data": external},
                "secrets": {"shop_key": external},
                "services": {"web": {"image": "a", "networks": ["proxy"], "secrets": ["shop_key"]}},
            }
        ),
    )
    normal = normalise_here(source)
    for kind, name in (("networks", "proxy"), ("volumes", "shop_data"), ("secrets", "shop_key")):
        assert normal[kind] == {name: {"name": name, "external": True}}


WRONG = {
    "a variable": ("{image: a, environment: {SITE: 'https://${DOMAIN:-geheim}'}}", "environment.SITE: has a variable"),
    "a doubled dollar sign": ("{image: a, command: 'echo $$HOME geheim'}", "command[1]: has $$"),
    "a doubled sign in a health check": ("{image: a, healthcheck: {test: 'geheim $${A}'}}", "healthcheck.test: has $$"),
    "environment as one text": ("{image: a, environment: PASSWORD=geheim}", "environment: has the wrong type"),
    "an environment list of maps": ("{image: a, environment: [{PASSWORD: geheim}]}", "environment: has the wrong type"),
    "a command without its second quote": ('{image: a, command: "mysql \'geheim"}', "command: cannot be split"),
}


@pytest.mark.parametrize(("settings", "told"), WRONG.values(), ids=WRONG)
def test_a_refusal_names_the_setting_and_never_the_password(tmp_path, settings, told):
    with pytest.raises(SettingsError) as refused:
        service(tmp_path, settings)
    (line,) = refused.value.problems
    assert line.startswith(f"clusters.blue.workloads.services.web.{told}")
    assert "geheim" not in line


def test_what_docker_refuses_has_the_path_in_the_settings(tmp_path):
    with pytest.raises(SettingsError) as refused:
        service(tmp_path, "{image: a, imag: b}")
    (line,) = refused.value.problems
    assert line == "clusters.blue.workloads: services.web Additional property imag is not allowed"


def test_a_secret_that_is_written_into_the_settings_is_refused_and_not_shown(tmp_path):
    with pytest.raises(SettingsError) as refused:
        translate(tmp_path, "{secrets: {db: hunter2}, services: {web: {image: a}}}")
    (line,) = refused.value.problems
    assert line == (
        "clusters.blue.workloads.secrets: has an entry that is no map; allowed: names only, or external: true"
    )


def test_a_file_that_is_no_text_is_refused(tmp_path):
    with pytest.raises(SettingsError, match=r"configs\.page\.file = 5: cannot be read"):
        translate(tmp_path, "{configs: {page: {file: 5}}, services: {web: {image: a}}}")


def test_a_missing_secret_and_file_are_named(tmp_path):
    with pytest.raises(SettingsError) as refused:
        translate(tmp_path, "{secrets: [db], configs: {page: {file: gone.html}}, services: {web: {image: a}}}")
    assert list(refused.value.problems) == [
        "clusters.blue.workloads.secrets.db: has no value; allowed: the secret metalswarm:secret-db",
        "clusters.blue.workloads.configs.page.file = gone.html: cannot be read (No such file or directory); "
        "allowed: a path relative to the project's directory",
    ]


def test_a_compose_file_that_follows_the_manual_means_the_same(tmp_path):
    workloads = """
networks: {app: {subnet: 172.31.8.0/24, encrypted: true}}
configs: {page: {content: hello}}
services:
  web:
    image: nginx:1.27
    networks: [app]
    configs: [page]
    command: echo $HOME
    labels: {logs: json}
    stop_grace_period: 90
    deploy: {replicas: 2, placement: {spread: [node.labels.rack]}}
"""
    compose = """
networks: {app: {name: app, ipam: {config: [{subnet: 172.31.8.0/24}]}, driver_opts: {encrypted: ""}}}
configs: {page: {file: page.txt, name: page}}
services:
  web:
    image: nginx:1.27
    networks: [app]
    configs: [page]
    command: echo $$HOME
    labels: {logs: json}
    stop_grace_period: 90s
    deploy: {replicas: 2, placement: {preferences: [{spread: node.labels.rack}]}, labels: {logs: json}}
"""
    (tmp_path / "page.txt").write_text("hello")
    (tmp_path / "shop.yml").write_text(compose)
    problems = Problems()
    moved = StackFiles(DockerStackSpec(("shop.yml",)), tmp_path, {}).source("workloads", problems)
    assert moved is not None, problems.lines
    before = translate(tmp_path, workloads)
    assert deployment_of(moved, normalise_here(moved), SEED) == deployment_of(before, normalise_here(before), SEED)
