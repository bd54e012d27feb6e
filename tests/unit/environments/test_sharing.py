"""What two stacks share is recognised from their public state."""

import base64
import json
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from typer.testing import CliRunner

from metalswarm.cli.validate import app as validate
from metalswarm.commands.environments.sharing import KEEP_SEED, exposed_stacks, refuse_copied_seed
from metalswarm.commands.environments.states import Environment, environment_of, read_environments
from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.pki.authority import Authority
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.pki.seed_traces import SeedTraces
from metalswarm.runtime.provider import other_stacks
from metalswarm.settings.secrets.seeds import rotation_number
from metalswarm.settings.sections.swarm import Identity
from metalswarm.settings.sections.volume_backups import VolumeBackups
from metalswarm.stored.state import State
from tests.unit.small_fleet import document, small_fleet, write_inventory

A, B, C = (bytes([number]) * 32 for number in (1, 2, 3))
RELEASED = Path(__file__).parents[2] / "released"


def running(name: str, *seeds: bytes, cluster: str = "blue", ca: int = 1) -> Environment:
    certificate = Authority.of(seeds, cluster, rotation_number(ca, len(seeds))).certificate
    uuid = ClusterSecrets.derive(seeds, cluster, Identity()).uuid
    return Environment(name, f"shop/{name}", SeedTraces({cluster: certificate}, {cluster: uuid}))


@pytest.mark.parametrize("cluster", ["blue", "b" * 60])
@pytest.mark.parametrize("ca", [1, 12])
@pytest.mark.parametrize("seeds", [(A,), (B, A)])
def test_a_seed_is_recognised_after_any_rotation(cluster, ca, seeds) -> None:
    traces = running("prod", *seeds, cluster=cluster, ca=ca).traces
    assert [traces.uses(seed) for seed in (A, B, C)] == [True, False, False]
    assert [traces.has(seed) for seed in (A, B, C)] == [True, B in seeds, False]


@pytest.mark.parametrize("seed_file", sorted(RELEASED.glob("*/seed")), ids=lambda path: path.parent.name)
def test_the_seed_of_a_released_state_is_recognised(seed_file: Path) -> None:
    stack = environment_of("dev", State(json.loads(seed_file.with_name("dev.json").read_text())))
    assert stack.owner == "metalswarm/dev"
    assert stack.traces.uses(base64.b64decode(seed_file.read_text()))
    assert not stack.traces.has(A)


@pytest.mark.parametrize(("seeds", "key"), [((A,), "seed"), ((B,), "seed"), ((C, B), "seed-2"), ((B, C), "seed")])
def test_a_new_stack_may_have_no_seed_of_another(seeds, key) -> None:
    others = [running("prod", A, B), Environment("empty")]
    with pytest.raises(PlanRefused, match=f"metalswarm:{key} of stack staging is also a seed of prod, so"):
        refuse_copied_seed("staging", seeds, others)
    refuse_copied_seed("staging", (C,), others)


@pytest.mark.parametrize(
    ("own", "other", "exposed"),
    [
        ((A,), (A,), ["staging", "prod"]),
        ((A, B), (A,), ["prod"]),
        ((A,), (A, B), ["staging"]),
        ((A, B), (A, C), []),
        ((A,), (B,), []),
    ],
)
def test_a_rotation_protects_only_the_stack_that_rotates(own, other, exposed) -> None:
    stacks = exposed_stacks(running("staging", *own), own, len(own), running("prod", *other))
    assert [stack.name for stack in stacks] == exposed


def test_a_stack_without_read_permission_is_named_and_empty_ones_are_not_exported() -> None:
    def ask(*arguments: str) -> str:
        if arguments[1] == "ls":
            return json.dumps([{"name": "acme/prod"}, {"name": "acme/staging"}, {"name": "new", "resourceCount": 0}])
        raise SettingsError([f"403 for {arguments[-1]}"])

    assert read_environments(ask, without="staging") == [
        Environment("acme/prod", unreadable="403 for acme/prod"),
        Environment("new"),
    ]


@pytest.mark.parametrize(
    ("prod", "staging", "code", "said"),
    [
        ("s3:https://s3.example.net/a", "s3:https://s3.example.net/a/", 1, "backups at the same URL"),
        ("s3:https://s3.example.net/a", "s3:https://s3.example.net/b", 0, ""),
        (["n1"], ["n1"], 1, "n1"),
    ],
)
def test_validate_refuses_a_shared_repository(tmp_path, monkeypatch, prod, staging, code, said) -> None:
    monkeypatch.delenv("METALSWARM_SEED", raising=False)
    monkeypatch.delenv("METALSWARM_SEED_FILE", raising=False)
    write_inventory(tmp_path)
    for name, hosts, place in (("prod", ["n1", "n2"], prod), ("staging", ["n3", "n4"], staging)):
        wanted = document()
        wanted["clusters"] = {"blue": {"managers": hosts[:1], "backup": {"volumes": {"to": place}}}}
        wanted["pools"] = {"core": {"purpose": "swarm", "cluster": "blue", "hosts": hosts}}
        (tmp_path / f"Pulumi.{name}.yaml").write_text(yaml.safe_dump({"config": {"metalswarm:fleet": wanted}}))
    done = CliRunner().invoke(validate, ["--root", str(tmp_path)])
    assert done.exit_code == code, done.output
    assert said in done.stderr if said else not done.stderr


@pytest.fixture
def update_beside_staging(tmp_path, monkeypatch):
    """A function that compares an update of prod with a stack that runs with the seed A. It returns the warnings."""
    warnings: list[str] = []
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(other_stacks, "RUN", SimpleNamespace(stack="prod"))
    monkeypatch.setattr(other_stacks, "_read_quickly", lambda stack: [running("staging", A)])

    def update(seeds=(A,), keep="", edit=lambda fleet: fleet, *, unreadable="", was_compared=True) -> str:
        staging = replace(running("staging", A), unreadable=unreadable)
        monkeypatch.setattr(other_stacks, "_read", lambda stack, seconds: [staging])
        config, say = {KEEP_SEED: keep}, lambda subject, line: warnings.append(line)
        monkeypatch.setattr(
            other_stacks, "process", SimpleNamespace(setting=config.get, seeds=lambda: seeds, say_once=say)
        )
        last = small_fleet(tmp_path, document())
        other_stacks.compare_with_other_stacks(
            last, replace(edit(last), seed_number=len(seeds)), was_compared=was_compared
        )
        return "\n".join(warnings)

    return update


def test_a_running_stack_with_the_seed_of_another_is_refused_until_it_rotates(update_beside_staging) -> None:
    with pytest.raises(PlanRefused, match="rotate the seed of prod"):
        update_beside_staging()
    said = update_beside_staging(seeds=(A, B))
    assert "rotate the seed of staging" in said
    assert "rotate the seed of prod" not in said


def with_host(**changes):
    return lambda fleet: replace(fleet, hosts={**fleet.hosts, "n2": replace(fleet.hosts["n2"], **changes)})


def without_host(fleet):
    return replace(fleet, hosts={name: host for name, host in fleet.hosts.items() if name != "n2"})


@pytest.mark.parametrize("repair", [with_host(hold="dead", evict=True), with_host(generation=9), without_host])
def test_a_shared_seed_does_not_block_the_repair_of_a_host(update_beside_staging, repair) -> None:
    assert "rotate the seed of prod" in update_beside_staging(edit=repair)


def test_either_stack_may_share_the_seed_on_purpose(update_beside_staging, tmp_path) -> None:
    assert update_beside_staging(keep="prod") == ""
    file = tmp_path / "Pulumi.staging.yaml"
    file.write_text(yaml.safe_dump({"config": {KEEP_SEED: "prod"}}))
    with pytest.raises(PlanRefused):
        update_beside_staging()
    file.write_text(yaml.safe_dump({"config": {KEEP_SEED: "staging"}}))
    assert "rotate the seed of prod" in update_beside_staging()


def with_url(fleet):
    blue = fleet.clusters["blue"]
    backup = replace(blue.backup, volumes=VolumeBackups(to=("rest:https://backups.example.net/shop",)))
    return replace(fleet, clusters={"blue": replace(blue, backup=backup)})


@pytest.mark.parametrize("change", [{"seeds": (A, B)}, {"edit": with_url}, {"was_compared": False}])
def test_an_update_that_may_begin_to_share_needs_all_other_stacks(update_beside_staging, change) -> None:
    update = partial(update_beside_staging, **{"seeds": (B,), "unreadable": "access denied", **change})
    with pytest.raises(PlanRefused, match="staging: access denied"):
        update()
    assert not update(keep="prod")


def test_an_unreadable_stack_blocks_no_other_update(update_beside_staging) -> None:
    assert not update_beside_staging(seeds=(B,), unreadable="access denied")
