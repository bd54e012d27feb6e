"""Samples of the README: settings are valid, commands print what is shown."""

import re
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from metalswarm.cli.init import app as init
from metalswarm.commands.status.findings import LAYERS
from metalswarm.consul import spec as paths
from metalswarm.docker.spec import TLS_PORT
from metalswarm.settings.load import load_fleet
from metalswarm.settings.sections.swarm import SwarmSpec
from tests.unit.docs.edits import apply
from tests.unit.docs.markdown import CHECKOUT, Document, documents

README = Document(CHECKOUT / "README.md", (CHECKOUT / "README.md").read_text(encoding="utf-8"))


@pytest.fixture
def said(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Run the README's `init` in `tmp_path`, without `--setup`, and return its output."""
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / ".venv/bin/metalswarm").touch()  # step 1 has installed it
    monkeypatch.chdir(tmp_path)
    for way_out in ("socket.socket", "subprocess.Popen"):
        monkeypatch.setattr(way_out, None)
    (command,) = re.findall(r"^metalswarm init (.*) --setup$", README.text, re.MULTILINE)
    return CliRunner().invoke(init, command.split(), catch_exceptions=False).output


@pytest.mark.usefixtures("said")
def test_the_edit_adds_the_service_to_what_init_has_written(tmp_path: Path) -> None:
    (compose,) = [block.text for block in README.blocks if block.language == "yaml"]
    (edit,) = [block.text for block in README.blocks if block.language == "diff"]
    name = compose.split()[1]
    (tmp_path / name).write_text(compose, encoding="utf-8")
    edited = yaml.safe_load(apply((tmp_path / "Pulumi.prod.yaml").read_text(encoding="utf-8"), edit))
    fleet = load_fleet(edited["config"]["metalswarm:fleet"], root=tmp_path, owner="servers/prod")
    assert list(fleet.clusters["blue"].stacks["site"].files) == [name]


def test_without_setup_the_first_command_only_writes_files(tmp_path: Path, said: str) -> None:
    assert "blue: managers host-10-77-0-11, host-10-77-0-12, host-10-77-0-13" in said
    assert "Next:\n  . ./.envrc\n  pulumi stack init prod\n  openssl rand" in said
    inventory = yaml.safe_load((tmp_path / "inventory" / "prod.yaml").read_text(encoding="utf-8"))
    assert list(inventory["hosts"].values()) == [{"address": f"10.77.0.1{n}", "bmc": "none"} for n in (1, 2, 3)]


def test_no_document_depends_on_a_git_tag() -> None:
    assert re.findall(r"@v\d.*|git tag.*", "".join(page.text for page in documents())) == []


def test_status_has_these_columns() -> None:
    (head,) = re.findall(r"^host .*$", (CHECKOUT / "docs/demo.md").read_text(encoding="utf-8"), re.MULTILINE)
    assert head.split() == ["host", "address", "purpose", *LAYERS[:-1], "container", "manager"]


def test_the_table_of_ports_is_complete() -> None:
    servers = (CHECKOUT / "docs/servers/requirements.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (\d[^|]+) \|", servers, re.MULTILINE)
    told = {int(port) for row in rows for port in re.findall(r"(\d+)/", row)}
    spec = SwarmSpec()
    ours = {TLS_PORT, spec.port, spec.data_path_port, paths.HTTPS_PORT, paths.SERF_PORT, paths.SWARM_GOSSIP_PORT}
    assert ours | {22, 623, 2377, 8300} <= told
