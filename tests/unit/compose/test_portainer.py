"""Portainer's Docker stack, as Docker's own command reads it."""

import pytest

from metalswarm.compose.generated.portainer import AGENTS, SERVER
from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.errors import SettingsError
from tests.unit.small_fleet import document, small_fleet

SEED = b"s" * 32
PASSWORD = "correct horse battery"

with_docker = pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer")


def prepared(root, *, values=None, stacks=None, docker=None, **manager):
    wanted = document()
    wanted["clusters"]["blue"] |= {"manager": {"driver": "portainer", **manager}, "stacks": stacks or {}}
    wanted["docker"] = docker or {}
    fleet = small_fleet(root, wanted)
    given = {"portainer": PASSWORD, "business": "3-key"} if values is None else values
    return prepare_stacks(fleet, "blue", root, given, normalise=normalise_here if has_docker() else None)


@with_docker
def test_the_server_runs_on_one_host_and_an_agent_on_each(tmp_path):
    found = prepared(tmp_path, nodes=["n2"])
    services, plan = found.normal["portainer"]["services"], found.plan(SEED)["portainer"]
    assert {*plan["services"]} == {AGENTS, SERVER}
    assert {*plan["volumes"]} == {"portainer_portainer_data"}
    assert services["agent"]["deploy"]["mode"] == "global"
    assert services["portainer"]["deploy"]["placement"]["constraints"] == ["node.labels.metalswarm.host == n2"]
    assert services["agent"]["image"] == "portainer/agent:2.45.3"
    assert services["portainer"]["image"] == "portainer/portainer-ce:2.45.3"
    assert found.notes == ()


@with_docker
def test_settings_choose_registry_edition_version_and_data_folder(tmp_path):
    given = {"registry": "registry.example.net:5000/mirror", "version": "2.39.1", "key": "business"}
    found = prepared(tmp_path, docker={"daemon": {"data-root": "/srv/docker"}}, **given)
    services = found.normal["portainer"]["services"]
    assert services["agent"]["image"] == "registry.example.net:5000/mirror/portainer/agent:2.39.1"
    assert services["portainer"]["image"] == "registry.example.net:5000/mirror/portainer/portainer-ee:2.39.1"
    assert "/srv/docker/volumes" in [mount["source"] for mount in services["agent"]["volumes"]]


@with_docker
def test_the_password_is_in_a_docker_secret_only(tmp_path):
    found = prepared(tmp_path)
    assert PASSWORD not in str(found.normal) + str(found.plan(SEED))
    assert found.sources[0].attached == {"admin_password": PASSWORD.encode()}


def test_a_new_licence_key_is_a_change_of_the_stack(tmp_path):
    one, other = (
        prepared(tmp_path, key="business", values={"portainer": PASSWORD, "business": key}) for key in ("3-a", "3-b")
    )
    assert one.digests(SEED) != other.digests(SEED)


@pytest.mark.parametrize(("values", "what"), [({}, "has no value"), ({"portainer": "elevenchars\n"}, "is too short")])
def test_portainer_needs_a_password_that_it_accepts(tmp_path, values, what):
    with pytest.raises(SettingsError) as error:
        prepared(tmp_path, values=values)
    assert error.value.problems == (
        f"clusters.blue.manager.password: {what}; "
        "allowed: a secret metalswarm:secret-portainer with at least 12 characters",
    )


@with_docker
def test_a_service_cannot_take_the_port_of_the_console(tmp_path):
    (tmp_path / "web.yml").write_text("services: {web: {image: nginx, ports: ['9443:80']}}")
    with pytest.raises(SettingsError, match=r"9443: is in use by service portainer_portainer"):
        prepared(tmp_path, stacks={"web": "web.yml"})


def test_another_stack_cannot_have_its_name(tmp_path):
    (tmp_path / "own.yml").write_text("services: {web: {image: nginx}}")
    with pytest.raises(SettingsError, match="is the name of the container manager's stack"):
        prepared(tmp_path, stacks={"portainer": "own.yml"})
