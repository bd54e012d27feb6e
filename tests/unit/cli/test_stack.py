import json
import subprocess
import textwrap
from pathlib import Path

import pytest

from metalswarm.cli.arguments import context_of
from metalswarm.errors import HostError, SettingsError
from metalswarm.project.stack import Stack, open_context, open_stack
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.host_records import HostRecord, HostRecords
from metalswarm.wait import Run
from tests.unit.small_fleet import document, write_inventory

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43


@pytest.fixture
def project(tmp_path, monkeypatch):
    """A project whose Pulumi CLI answers from two files."""
    root = tmp_path / "checkout"
    (root / "deep").mkdir(parents=True)
    (root / "Pulumi.yaml").write_text("name: shop\n")
    write_inventory(root)
    cli = tmp_path / "bin" / "pulumi"
    cli.parent.mkdir()
    cli.write_text(
        textwrap.dedent(
            f"""\
            #!/bin/sh
            echo "$@" >> {tmp_path}/calls
            case "$1 $2" in
            "stack export") cat {tmp_path}/state ;;
            stack*) cat {tmp_path}/selected || exit 255 ;;
            *) cat {tmp_path}/config ;;
            esac
            exit $(cat {tmp_path}/code)
            """
        )
    )
    cli.chmod(0o755)
    (tmp_path / "code").write_text("0")
    (tmp_path / "selected").write_text("acme/prod")
    (tmp_path / "config").write_text(
        json.dumps(
            {
                "metalswarm:fleet": {"value": json.dumps(document()), "objectValue": document()},
                "metalswarm:bmc-default": {"value": "admin:topsecret", "secret": True},
            }
        )
    )
    monkeypatch.setenv("PATH", f"{cli.parent}:/usr/bin:/bin")
    monkeypatch.chdir(root / "deep")
    monkeypatch.setattr("metalswarm.cli.arguments.begin_run", Run)
    return tmp_path


def test_the_selected_stack_from_any_folder_of_the_checkout(project: Path) -> None:
    fleet, credentials = open_stack()
    assert fleet.owner == "shop/prod", "as the program names it: without the organisation"
    assert list(fleet.hosts) == ["n1", "n2", "n3", "n4"]
    assert credentials.bmc("default").password == "topsecret"
    assert "topsecret" not in (project / "calls").read_text()


def test_a_named_stack_is_taken_without_asking_which_one_is_selected(project: Path) -> None:
    assert open_stack("dev")[0].owner == "shop/dev"
    assert (project / "calls").read_text().splitlines() == [
        "config --json --show-secrets --stack dev --non-interactive"
    ]


def test_a_stack_without_a_fleet_is_told_what_to_write(project: Path) -> None:
    (project / "config").write_text("{}")
    (project / "state").write_text('{"deployment": {}}')
    with pytest.raises(SettingsError, match="metalswarm:fleet: is missing") as caught:
        open_stack("dev")
    assert "Pulumi.dev.yaml" in str(caught.value)
    assert "metalswarm init --stack dev r1-01=" in str(caught.value)


def test_a_stack_file_that_is_no_yaml_is_named_with_its_line(project: Path) -> None:
    (project / "checkout" / "Pulumi.dev.yaml").write_text("config:\n  metalswarm:fleet: {inventory: [a.yaml}\n")
    with pytest.raises(SettingsError, match=r"Pulumi\.dev\.yaml: line 2: is not YAML"):
        open_stack("acme/dev")
    assert not (project / "calls").exists()


def test_a_refusal_of_the_engine_is_passed_on_without_secrets(project: Path) -> None:
    (project / "code").write_text("255")
    with pytest.raises(SettingsError, match="pulumi config --json") as caught:
        open_stack("dev")
    assert "topsecret" not in str(caught.value)


def test_an_engine_that_hangs_is_an_error_of_ours(project: Path, monkeypatch) -> None:
    def hang(*args, **kwargs):
        raise subprocess.TimeoutExpired(args[0], kwargs["timeout"], output="topsecret")

    monkeypatch.setattr(subprocess, "run", hang)
    with pytest.raises(SettingsError, match="no answer within 60 s"):
        open_stack("dev")


def test_outside_a_project_and_without_an_engine(project: Path, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("shutil.which", lambda name: None)
    with pytest.raises(SettingsError, match="contains no pulumi"):
        open_stack()
    monkeypatch.chdir(tmp_path)
    with pytest.raises(SettingsError, match="is not in a Pulumi project"):
        open_stack()


def test_a_ledger_that_cannot_be_kept_is_told_before_anybody_is_asked(project: Path) -> None:
    (project / "checkout" / ".metalswarm").mkdir()
    (project / "checkout" / ".metalswarm" / "ledger").write_text("in the way")
    fleet, credentials = open_stack()
    with pytest.raises(SettingsError, match=r"\.metalswarm/ledger: is not a directory"):
        open_context(fleet, credentials, Run())


def test_a_host_that_another_workstation_has_reinstalled_is_known_by_the_state(project: Path) -> None:
    records = HostRecords(DataFolder.of(project / "checkout", "shop/prod").records)
    records.write("n1", HostRecord(1, host_key="ssh-ed25519 OLD"))
    ready = {
        "type": "pulumi-python:dynamic/metalswarm:HostReady",
        "outputs": {"host": "n1", "host_key": "ssh-ed25519 NEW"},
    }
    (project / "state").write_text(json.dumps({"deployment": {"resources": [ready]}}))
    fleet, credentials = open_stack()
    with open_context(fleet, credentials, Run(), Stack(None)) as ctx:
        assert ctx.access("n1").host_key == "ssh-ed25519 NEW"
    assert "stack export --stack acme/prod" in (project / "calls").read_text()
    (project / "code").write_text("255")
    with open_context(fleet, credentials, Run(), Stack(None)) as ctx:
        assert ctx.access("n1").host_key == "ssh-ed25519 OLD", "without the state, the record has to do"


def save_key(project: Path, host: str) -> None:
    ready = {
        "type": "pulumi-python:dynamic/metalswarm:HostReady",
        "outputs": {"host": host, "host_key": "ssh-ed25519 AAAA"},
    }
    (project / "state").write_text(json.dumps({"deployment": {"resources": [ready]}}))


@pytest.mark.parametrize("name", ["dev", "other/dev"])
def test_host_keys_are_pinned_without_a_selected_stack(project: Path, name: str) -> None:
    (project / "selected").unlink()
    save_key(project, "n1")
    with context_of(name, "blue") as (ctx, _):
        assert ctx.access("n1").host_key == "ssh-ed25519 AAAA"
        assert ctx.access("n2").host_key is None, "no update has contacted it yet"
    assert f"stack export --stack {name} " in (project / "calls").read_text()


def test_a_host_that_was_removed_from_its_pool_keeps_its_key_until_the_update(project: Path) -> None:
    save_key(project, "n5")
    with context_of(None, "blue") as (ctx, _):
        assert "n5" in ctx.fleet.unmanaged
        assert ctx.access("n5").host_key == "ssh-ed25519 AAAA"


def test_without_the_state_a_host_with_no_known_key_is_refused(project: Path) -> None:
    write_inventory(project / "checkout", n2={"host_key": KEY})
    fleet, credentials = open_stack()
    (project / "code").write_text("255")
    with open_context(fleet, credentials, Run(), Stack("dev")) as ctx:
        for host in ("n1", "n5"):
            with pytest.raises(HostError, match="SSH host key cannot be checked") as refused:
                ctx.access(host)
            assert refused.value.seen.startswith("pulumi stack export: ")
        assert ctx.access("n2").host_key == KEY
