import json
import stat
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest
from typer.testing import CliRunner

from metalswarm.cli import context as context_module
from metalswarm.cli.context import context_meta, docker_line, other_access, store_paths, write_private
from metalswarm.errors import InputError, MetalError
from metalswarm.settings.secrets.credentials import Credentials
from tests.unit.small_fleet import document, small_fleet


def test_files_are_private_from_the_start_and_replaced_whole(tmp_path: Path) -> None:
    folder = tmp_path / "tls"
    write_private(folder, {"key.pem": "one"})
    write_private(folder, {"key.pem": "two"})
    assert (folder / "key.pem").read_text() == "two"
    assert stat.S_IMODE((folder / "key.pem").stat().st_mode) == 0o600
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    assert [path.name for path in folder.iterdir()] == ["key.pem"]


def test_context_is_where_docker_looks_for_it(tmp_path: Path) -> None:
    # sha256("blue"), as `docker context create blue` names its folders
    digest = "16477688c0e00699c6cfa4497a3612d7e83c532062b64b250fed8908128ed548"
    meta, tls = store_paths(tmp_path, "blue")
    assert meta == tmp_path / "contexts" / "meta" / digest
    assert tls == tmp_path / "contexts" / "tls" / digest / "docker"


def test_description_holds_the_endpoint_and_never_skips_verification() -> None:
    meta = context_meta("blue", "tcp://10.0.0.1:2475", "p/s")
    assert meta["Endpoints"]["docker"] == {"Host": "tcp://10.0.0.1:2475", "SkipTLSVerify": False}


@pytest.fixture
def create(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., str]:
    """Run `metalswarm context blue` for a stack whose manager answers."""
    fleet = small_fleet(tmp_path)
    credentials = Credentials.from_config({"metalswarm:seed": "QUJD" * 10 + "QUI="}, {})
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setattr(
        context_module, "open_stack", lambda stack: (replace(fleet, owner=f"shop/{stack}"), credentials)
    )
    monkeypatch.setattr(context_module, "_endpoint", lambda *given: ("tcp://10.0.0.1:2475", True))
    monkeypatch.setattr(context_module, "accepts_connections", lambda *given: True)
    monkeypatch.setattr(context_module, "_times_out", lambda *given: False)

    def create(stack: str, *options: str) -> str:
        return (
            CliRunner().invoke(context_module.app, ["blue", "--stack", stack, *options], catch_exceptions=False).stdout
        )

    return create


@pytest.mark.parametrize("manager", [{"driver": "portainer"}, {}], ids=["Portainer", "StackEngine"])
def test_the_host_of_a_console_admits_the_workstation_although_it_is_a_worker(tmp_path, monkeypatch, manager) -> None:
    wanted, admitted = document(), []
    blue = wanted["clusters"]["blue"]
    blue |= {"managers": ["n1"], "manager": (manager or blue["manager"]) | {"nodes": ["n2"]}}
    fleet = small_fleet(tmp_path, wanted)
    monkeypatch.setattr(context_module, "_times_out", lambda address, port: port in (8000, 9443))
    monkeypatch.setattr(context_module, "Stack", lambda name: None)
    monkeypatch.setattr(context_module, "open_context", lambda *given: nullcontext())
    monkeypatch.setattr(context_module, "begin_run", lambda: None)
    monkeypatch.setattr(context_module, "admit_workstation", lambda ctx, hosts: admitted.extend(hosts))
    context_module._admit(fleet, Credentials.from_config({}, {}), fleet.clusters["blue"], None)
    assert admitted == ["n2"]


def description(config: Path, name: str) -> str:
    return str(json.loads((store_paths(config, name)[0] / "meta.json").read_text())["Metadata"]["Description"])


def test_a_context_of_somebody_else_is_left_alone(create, tmp_path: Path) -> None:
    write_private(store_paths(tmp_path, "blue")[0], {"meta.json": json.dumps({"Name": "blue", "Metadata": {}})})
    with pytest.raises(MetalError, match="did not create it"):
        create("prod")
    create("prod", "--force")
    create("prod")
    assert description(tmp_path, "blue") == "swarm blue of shop/prod"


def test_two_stacks_with_the_same_cluster_name_get_two_contexts(create, tmp_path: Path) -> None:
    create("prod")
    key = store_paths(tmp_path, "blue")[1] / "key.pem"
    before = key.read_text()
    with pytest.raises(MetalError, match="belongs to the stack shop/prod") as refused:
        create("staging")
    assert refused.value.next_step.startswith("`metalswarm context blue --name staging-blue`")
    assert create("staging", "--name", "staging-blue") == "docker --context staging-blue node ls\n"
    assert "shop/staging" in create("staging", "--print")
    assert "--tlsverify" in create("staging", "--certs", str(tmp_path / "certs"))
    assert description(tmp_path, "staging-blue") == "swarm blue of shop/staging"
    assert (description(tmp_path, "blue"), key.read_text()) == ("swarm blue of shop/prod", before)
    create("staging", "--force")
    assert description(tmp_path, "blue") == "swarm blue of shop/staging"


@pytest.mark.parametrize("name", ["default", "a", "a/b", "_a"])
def test_a_name_that_docker_would_refuse_is_refused(create, name: str) -> None:
    with pytest.raises(InputError, match="is not a name for a Docker context"):
        create("prod", "--name", name)


def test_the_command_tells_where_consul_and_the_container_manager_are(tmp_path: Path) -> None:
    fleet = small_fleet(tmp_path)
    assert other_access(fleet, fleet.clusters["blue"], Credentials.from_config({}, {})) == [
        'Consul: eval "$(metalswarm consul blue)"',
        "StackEngine: http://10.0.0.1:8000/public/signup.html; its key: pulumi config get metalswarm:manager-default",
    ]


def test_the_command_tells_how_to_log_in_to_portainer(tmp_path: Path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["manager"] = {"driver": "portainer", "nodes": ["n2"]}
    fleet = small_fleet(tmp_path, wanted)
    assert other_access(fleet, fleet.clusters["blue"], Credentials.from_config({}, {}))[1:] == [
        "Portainer: https://10.0.0.2:9443; user admin, password: pulumi config get metalswarm:secret-portainer"
    ]


@pytest.mark.parametrize(
    ("config", "environment", "command"),
    [
        (
            {"metalswarm:manager-default": "k"},
            {"METALSWARM_MANAGER_DEFAULT": "x"},
            "pulumi config get metalswarm:manager-default",
        ),
        ({}, {"METALSWARM_MANAGER_DEFAULT": "x"}, "printenv METALSWARM_MANAGER_DEFAULT"),
        ({}, {"METALSWARM_MANAGER_DEFAULT_FILE": "x"}, 'cat "$METALSWARM_MANAGER_DEFAULT_FILE"'),
    ],
)
def test_the_command_that_prints_a_key_fits_where_the_key_is(config, environment, command) -> None:
    assert Credentials.from_config(config, environment).command("manager", "default") == command


def test_docker_line_names_every_file() -> None:
    line = docker_line("tcp://10.0.0.1:2475", Path("/c"))
    assert line == (
        "docker -H tcp://10.0.0.1:2475 --tlsverify --tlscacert=/c/ca.pem --tlscert=/c/cert.pem --tlskey=/c/key.pem"
    )


@pytest.mark.parametrize(("living", "told"), [("10.0.0.3", "http://10.0.0.3:8000/"), ("", "none of its managers")])
def test_the_address_of_a_dead_manager_is_not_printed(tmp_path: Path, living: str, told: str) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n3"]
    wanted["pools"] = {"core": wanted["pools"]["core"]}
    fleet = small_fleet(tmp_path, wanted)
    lines = other_access(fleet, fleet.clusters["blue"], Credentials.from_config({}, {}), lambda at, port: at == living)
    assert lines[-1].startswith(f"StackEngine: {told}")
