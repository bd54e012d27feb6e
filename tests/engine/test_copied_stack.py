"""A stack whose configuration is a copy of another's, on the real engine."""

import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Outcome, Project
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine

SEED = "UFJP" * 10 + "UFI="
URL = "s3:https://backups.example.net/shop"
NEW_SEED = "`metalswarm init --stack staging --new-seed`"


def configure(
    stack: Project, host: str, *, cluster: str = "blue", url: str = "", driver: str = "", **more: Any
) -> None:
    """Give the stack one host; without `cluster`, a plain Docker host."""
    wanted = document() | more
    backup = {"automatic": False, **({"volumes": {"to": url}} if url else {})}
    settings = {"managers": [host], "backup": backup, "swarm": {"address_pool": "172.30.0.0/16"}}
    settings |= {"manager": {"driver": driver}} if driver else {}
    wanted["clusters"] = {cluster: settings} if cluster else {}
    purpose = {"purpose": "swarm", "cluster": cluster} if cluster else {"purpose": "docker"}
    wanted["pools"] = {"core": {**purpose, "hosts": [host], "generation": 1}}
    # `Project.config` would replace the salt of the copied secrets.
    file = stack.folder / f"Pulumi.{stack.stack}.yaml"
    content = yaml.safe_load(file.read_text())
    file.write_text(yaml.safe_dump({**content, "config": {**content.get("config", {}), "metalswarm:fleet": wanted}}))


def new_prod(folder: Path, pulumi: Path) -> Project:
    prod = create_stack(folder, pulumi, "prod")
    write_inventory(prod.folder, n1={"blank": True}, n2={"blank": True})
    configure(prod, "n1")
    store(prod, "seed", SEED)
    return prod


def store(stack: Project, name: str, value: str) -> None:
    stack.run("config", "set", "--secret", "--stack", stack.stack, f"metalswarm:{name}", value).expect()


def copy_of(prod: Project, **settings: Any) -> Project:
    prod.run("stack", "init", "staging", "--copy-config-from", prod.stack).expect()
    staging = replace(prod, stack="staging")
    configure(staging, "n2", **settings)
    return staging


def metalswarm(stack: Project, *arguments: str, code: int = 0) -> str:
    command = [sys.executable, "-m", "metalswarm.cli.main", *arguments]
    done = subprocess.run(command, cwd=stack.folder, env=stack.variables, capture_output=True, text=True, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def seed_of(stack: Project) -> str:
    return stack.run("config", "get", "metalswarm:seed", "--stack", stack.stack).expect().output.strip()


def certificate(stack: Project) -> str:
    identity = next(entry for entry in stack.export()["resources"] if entry["type"].endswith(":ClusterIdentity"))
    return str(identity["outputs"]["certificate"])


def warnings(outcome: Outcome) -> str:
    return "".join(event["message"] for event in outcome.expect().diagnostics("warning"))


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path) -> Project:
    prod = new_prod(tmp_path_factory.mktemp("built") / "project", pulumi_bin)
    prod.up().expect()
    return prod


@pytest.fixture
def prod(built: Project, tmp_path: Path) -> Project:
    return built.copy(tmp_path / "project")


def test_a_copy_is_refused_until_it_has_its_own_seed(prod: Project) -> None:
    store(prod, "secret-db", "same in both")
    staging, world = copy_of(prod), (prod.folder / "world.json").read_text()
    assert NEW_SEED in metalswarm(prod, "validate", code=1)
    refused = staging.up().expect(ok=False).output
    assert "metalswarm:seed of stack staging is also a seed of prod" in refused
    assert NEW_SEED in refused
    assert (prod.folder / "world.json").read_text() == world

    said = metalswarm(prod, "init", "--stack", "staging", "--new-seed")
    assert "pulumi config set --secret metalswarm:secret-db --stack staging" in said
    assert seed_of(staging) not in (SEED, *said.split())
    assert "seed" not in warnings(staging.up())
    assert certificate(staging) != certificate(prod)
    assert "warning" not in metalswarm(prod, "validate")
    assert "already have keys" in metalswarm(prod, "init", "--stack", "prod", "--new-seed", code=1)
    assert seed_of(prod) == SEED


@pytest.mark.full
def test_a_stack_may_keep_a_seed_on_purpose_and_is_refused_without_that_consent(prod: Project) -> None:
    prod.config({"metalswarm:keep-seed": "prod"})
    staging = copy_of(prod, cluster="green")
    refused = staging.preview().expect(ok=False).output
    assert "`pulumi config set metalswarm:keep-seed staging`" in refused
    staging.run("config", "set", "metalswarm:keep-seed", "staging").expect()
    assert "seed" not in warnings(staging.up())

    # Now they are like two stacks of an earlier release.
    for stack in (prod, staging):
        stack.run("config", "rm", "metalswarm:keep-seed", "--stack", stack.stack).expect()
    for said in (prod.up().expect(ok=False).output, metalswarm(prod, "validate", code=1)):
        assert "rotate the seed of prod" in said
        assert "rotate the seed of staging" in said
    prod.run("refresh", "--yes", "--run-program", "--stack", "prod").expect()
    store(prod, "seed-2", "TkVX" * 10 + "TkU=")
    configure(prod, "n1", seed_number=2)
    prod.up().expect()
    for said in (staging.preview().expect(ok=False).output, metalswarm(prod, "validate", code=1)):
        assert "rotate the seed of prod" not in said
        assert "rotate the seed of staging" in said
    staging.run("destroy", "--yes", "--run-program", "--stack", "staging").expect()


@pytest.mark.full
def test_of_two_new_stacks_the_second_notices_also_without_a_cluster(tmp_path: Path, pulumi_bin: Path) -> None:
    prod = new_prod(tmp_path / "project", pulumi_bin)
    staging = copy_of(prod, cluster="")
    assert NEW_SEED in metalswarm(prod, "validate", code=1)
    staging.up().expect()
    assert "of stack prod is also a seed of staging" in prod.preview().expect(ok=False).output
    assert "stored a new" in metalswarm(prod, "init", "--stack", "prod", "--new-seed")
    own = seed_of(prod)
    assert "kept metalswarm:seed" in metalswarm(prod, "init", "--stack", "prod", "--new-seed")
    assert seed_of(prod) == own
    prod.preview().expect()


@pytest.mark.full
def test_docker_hosts_of_an_earlier_release_keep_their_seed_and_mark_it(tmp_path: Path, pulumi_bin: Path) -> None:
    prod = new_prod(tmp_path / "project", pulumi_bin)
    configure(prod, "n1", cluster="")
    prod.up().expect()
    prod.checkpoint.write_text(prod.checkpoint.read_text().replace('"seed_mark"', '"unknown_to_release_0_5"'))
    staging = copy_of(prod, cluster="")
    assert "--stack prod --new-seed" not in metalswarm(prod, "validate", code=1)
    assert "already have keys" in metalswarm(prod, "init", "--stack", "prod", "--new-seed", code=1)
    prod.up().expect()
    assert "is also a seed of prod" in staging.preview().expect(ok=False).output
    assert set(prod.preview().expect().changes) == {"same"}


@pytest.mark.full
def test_a_seed_in_the_environment_is_noticed(prod: Project) -> None:
    prod.run("config", "rm", "metalswarm:seed", "--stack", "prod").expect()
    prod.environment["METALSWARM_SEED"] = SEED
    staging = copy_of(prod)
    assert NEW_SEED in staging.preview().expect(ok=False).output
    metalswarm(prod, "init", "--stack", "staging", "--new-seed")
    staging.preview().expect()


@pytest.mark.full
def test_a_state_that_cannot_be_read_blocks_only_a_new_stack_and_only_until_it_consents(prod: Project) -> None:
    staging = copy_of(prod)
    metalswarm(prod, "init", "--stack", "staging", "--new-seed")
    prod.checkpoint.with_name("broken.json").write_text("{")
    prod.preview().expect()
    assert "the seeds of the stacks were not compared" in metalswarm(prod, "validate")
    assert "the other stacks cannot be read" in staging.preview().expect(ok=False).output
    staging.run("config", "set", "metalswarm:keep-seed", "staging").expect()
    staging.preview().expect()


@pytest.mark.full
def test_a_lost_state_is_recovered_beside_another_stack(prod: Project) -> None:
    staging, before = copy_of(prod), certificate(prod)
    metalswarm(prod, "init", "--stack", "staging", "--new-seed")
    staging.up().expect()
    prod.run("stack", "rm", "--force", "--preserve-config", "--yes", "prod").expect()
    file = prod.folder / "Pulumi.prod.yaml"
    content = file.read_text()
    prod.run("stack", "init", "prod").expect()
    file.write_text(content)  # `stack init` replaces the secrets provider that only tests have
    prod.up().expect()
    assert certificate(prod) == before


@pytest.mark.full
def test_the_first_name_of_a_renamed_stack_is_not_free(prod: Project) -> None:
    prod.run("stack", "rename", "--stack", "prod", "production").expect()
    prod.run("stack", "init", "prod").expect()
    configure(prod, "n2")
    prod.run("config", "set", "metalswarm:keep-seed", "prod").expect()
    refused = prod.preview().expect(ok=False).output
    assert "stack production already marks its hosts, volumes and backups as belonging to metalswarm/prod" in refused
    assert "`pulumi stack rename --stack prod prod-2`" in refused
    prod.run("stack", "rename", "--stack", "prod", "prod-2").expect()
    replace(prod, stack="prod-2").preview().expect()


@pytest.mark.full
def test_a_copy_with_a_shared_repository_is_refused(prod: Project) -> None:
    # Fake metal has no restic. The settings are stored before the first host is changed.
    configure(prod, "n1", url=URL)
    prod.up("--target", "**:FleetPlan::*", "--target", "**:pulumi-python::*").expect()
    staging = copy_of(prod, url=f"{URL}/")
    metalswarm(prod, "init", "--stack", "staging", "--new-seed")
    for said in (staging.preview().expect(ok=False).output, metalswarm(prod, "validate", code=1)):
        assert f"can delete the backups of the other: {URL}" in said


@pytest.mark.full
def test_validate_refuses_a_copied_password_of_portainer(tmp_path: Path, pulumi_bin: Path) -> None:
    prod = new_prod(tmp_path / "project", pulumi_bin)
    configure(prod, "n1", driver="portainer")
    store(prod, "secret-portainer", "the password of prod")
    staging = copy_of(prod, driver="portainer")
    assert "stacks prod and staging have the same password for Portainer" in metalswarm(prod, "validate", code=1)
    store(staging, "secret-portainer", "the password of staging")
    metalswarm(prod, "init", "--stack", "staging", "--new-seed")
    assert "same password" not in metalswarm(prod, "validate")
