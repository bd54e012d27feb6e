"""The settings files that are part of the project hold, and the schemas are those of the models."""

import re
from pathlib import Path

import pytest
from typer.testing import CliRunner

from metalswarm.cli.schema import app as schema_app
from metalswarm.cli.validate import app as validate_app
from metalswarm.errors import SettingsError
from metalswarm.settings.load import load_fleet, load_stack_file, refuse_ignored_keys
from metalswarm.settings.models.hardware_model import ReadyModel, resolve_ready
from metalswarm.settings.secrets.credentials import secret_names, setup_commands
from metalswarm.settings.spec import Fleet, PowerState, Purpose, ReadyFloors
from metalswarm.settings.validate import KINDS, json_schema, schema_text
from tests.demo import demo_fleet

ROOT = Path(__file__).parents[3]
EXAMPLES = ROOT / "examples"


@pytest.fixture(scope="module")
def lab() -> Fleet:
    return load_fleet(demo_fleet(), root=ROOT, owner="metalswarm/dev")


def test_the_dev_stack_is_the_lab(lab: Fleet) -> None:
    assert {name: host.access.address for name, host in lab.hosts.items()} == {
        f"n{i}": f"10.77.0.{10 + i}" for i in range(1, 7)
    }
    assert {name: (host.bmc.address, host.bmc.port) for name, host in lab.hosts.items() if host.bmc} == {
        f"n{i}": (f"127.0.2.{i}", 6230) for i in range(1, 7)
    }
    assert lab.clusters["blue"].managers == ("n1", "n2", "n3")
    assert lab.clusters["blue"].workers == ("n4", "n5")
    assert (lab.hosts["n6"].purpose, lab.hosts["n6"].power) == (Purpose.FREE, PowerState.OFF)
    assert {host.on_destroy for host in lab.hosts.values()} == {"off"}


@pytest.mark.parametrize(
    ("stack", "folder", "summary"),
    [
        ("dev", ROOT, "6 hosts in pools, 0 unmanaged, clusters blue"),
        ("staging", EXAMPLES, "3 hosts in pools, 0 unmanaged, clusters staging"),
        ("prod", EXAMPLES, "8 hosts in pools (7 installed by `boot`), 1 unmanaged, clusters blue"),
    ],
)
def test_the_settings_of_every_environment_are_valid(stack: str, folder: Path, summary: str) -> None:
    file = folder / f"Pulumi.{stack}.yaml"
    done = CliRunner().invoke(validate_app, [str(file)])
    assert (done.exit_code, done.output) == (0, f"{file}: valid: {summary}\n")
    if folder == EXAMPLES:
        needed = setup_commands(stack, secret_names(load_stack_file(file, root=folder, owner=f"metalswarm/{stack}")))
        assert re.findall(r"^#   (.*)$", file.read_text(), re.MULTILINE) == needed


def test_environments_share_no_server_and_every_schema_that_a_file_names_exists() -> None:
    stacks = [*ROOT.glob("Pulumi.*.yaml"), *EXAMPLES.glob("Pulumi.*.yaml")]
    assert CliRunner().invoke(validate_app, [str(file) for file in stacks]).exit_code == 0
    files = [*stacks, *ROOT.glob("inventory/*.yaml"), *EXAMPLES.glob("inventory/*.yaml"), EXAMPLES / "defaults.yaml"]
    assert len(files) == 9
    for file in files:
        first = file.read_text().splitlines()[0]
        assert (file.parent / first.removeprefix("# yaml-language-server: $schema=")).is_file(), file


def test_one_list_of_defaults(lab: Fleet) -> None:
    """The models' defaults and those of the resolved types are the same."""
    assert resolve_ready(ReadyModel()) == ReadyFloors()


def test_the_whole_document_may_be_wrong_at_its_root(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match="inventory: is missing"):
        load_fleet({"pools": {}}, root=tmp_path, owner="p/s")
    with pytest.raises(SettingsError, match="metalswarm init --stack s"):
        load_fleet({}, root=tmp_path, owner="p/s")


@pytest.mark.parametrize("kind", KINDS)
def test_schema_files_are_up_to_date(kind: str) -> None:
    """To renew them: metalswarm schema --write schema."""
    assert (ROOT / "schema" / f"{kind}.json").read_text(encoding="utf-8") == schema_text(kind)


def test_the_schema_knows_the_short_form_of_a_bmc_and_no_private_key_of_the_model() -> None:
    bmc = json_schema("inventory")["$defs"]["BmcModel"]
    assert bmc["anyOf"][0]["type"] == "string"
    assert "absent" not in bmc["anyOf"][1]["properties"]
    assert bmc["anyOf"][1]["additionalProperties"] is False


def test_schema_command(tmp_path: Path) -> None:
    assert CliRunner().invoke(schema_app, ["inventory"]).output == schema_text("inventory")
    assert CliRunner().invoke(schema_app, ["--write", str(tmp_path)]).exit_code == 0
    assert {path.stem for path in tmp_path.iterdir()} == set(KINDS)
    assert CliRunner().invoke(schema_app, []).exit_code == 2


def test_settings_that_pulumi_would_ignore_are_refused(tmp_path: Path) -> None:
    file = tmp_path / "Pulumi.dev.yaml"
    file.write_text("config: {metalswarm:fleet: {}}\nboot: {host: here}\n")
    with pytest.raises(SettingsError, match=r"boot: would be ignored by Pulumi; allowed: settings below config\."):
        load_stack_file(file, root=tmp_path, owner="shop/dev")


@pytest.mark.parametrize(
    ("text", "keys"),
    [
        ("encryptionsalt: v1:a\nconfig:\n  metalswarm:fleet:\n    firewall: {}\n# boot: {}\n", []),
        ("config: {}\nfirewall:\n  admins: []\nhosts.n1.hold: BMC\n", ["firewall", "hosts.n1.hold"]),
        ("\ufeffboot: {}\r\nconfig: {}\r\nclusters:", ["boot", "clusters"]),
    ],
)
def test_an_update_refuses_each_key_that_pulumi_ignores(tmp_path: Path, text: str, keys: list[str]) -> None:
    file = tmp_path / "Pulumi.dev.yaml"
    refuse_ignored_keys(file)
    file.write_bytes(text.encode())
    try:
        refuse_ignored_keys(file)
        problems = []
    except SettingsError as error:
        problems = error.problems
    assert [problem.split(": ")[1] for problem in problems] == keys


def test_validate_names_every_wrong_file(tmp_path: Path) -> None:
    (tmp_path / "inventory.yaml").write_text("hosts: {n1: {adress: 10.0.0.1, bmc: none}}\n")
    (tmp_path / "Pulumi.x.yaml").write_text("config: {metalswarm:fleet: {inventory: [inventory.yaml]}}\n")
    (tmp_path / "Pulumi.y.yaml").write_text("config: {}\n")
    files = [str(tmp_path / name) for name in ("Pulumi.x.yaml", "Pulumi.y.yaml", "inventory.yaml")]
    bad = CliRunner().invoke(validate_app, files)
    assert bad.exit_code == 1
    assert bad.output.count("did you mean address?") == 2
    assert "config.metalswarm:fleet: is missing" in bad.output
