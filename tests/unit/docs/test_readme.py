"""Samples of the README: settings are valid, commands print what is shown."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from metalswarm.cli.init import app as init
from metalswarm.consul import spec as paths
from metalswarm.docker.spec import TLS_PORT
from metalswarm.settings.checks import CONSUL
from metalswarm.settings.load import load_fleet
from metalswarm.settings.spec import SwarmSpec
from metalswarm.status.report import LAYERS
from tests.unit.docs.markdown import CHECKOUT, Document, documents

README = Document(CHECKOUT / "README.md", (CHECKOUT / "README.md").read_text(encoding="utf-8"))
FILES = {block.text.split()[1]: block.text for block in README.blocks if block.language == "yaml"}


def write_configuration(root: Path) -> dict:
    for name, text in FILES.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text, encoding="utf-8")
    return yaml.safe_load(FILES["Pulumi.prod.yaml"])["config"]["metalswarm:fleet"]


def test_the_configuration_is_whole_and_needs_no_bmc(tmp_path: Path) -> None:
    document = write_configuration(tmp_path)
    fleet = load_fleet(document, root=tmp_path, owner="servers/prod")
    assert list(fleet.clusters["blue"].hosts) == ["n1", "n2", "n3"]
    assert not any(host.bmc for host in fleet.hosts.values())
    assert document["consul"] == CONSUL


def test_without_setup_the_first_command_only_writes_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / ".venv/bin/metalswarm").touch()  # step 1 has installed it
    monkeypatch.chdir(tmp_path)
    for way_out in ("socket.socket", "subprocess.Popen"):
        monkeypatch.setattr(way_out, None)
    (command,) = re.findall(r"^metalswarm init (.*) --setup$", README.text, re.MULTILINE)
    said = CliRunner().invoke(init, command.split(), catch_exceptions=False).output
    assert "blue: managers host-10-77-0-11, host-10-77-0-12, host-10-77-0-13" in said
    assert "Next:\n  . ./.envrc\n  pulumi stack init prod\n  openssl rand" in said
    inventory = yaml.safe_load((tmp_path / "inventory" / "prod.yaml").read_text(encoding="utf-8"))
    assert list(inventory["hosts"].values()) == [{"address": f"10.77.0.1{n}", "bmc": "none"} for n in (1, 2, 3)]


def test_no_document_depends_on_a_git_tag() -> None:
    assert re.findall(r"@v\d.*|git tag.*", "".join(page.text for page in documents())) == []


def test_status_has_these_columns() -> None:
    (head,) = re.findall(r"^host .*$", README.text, re.MULTILINE)
    assert head.split() == ["host", "address", "purpose", *LAYERS[:-1], "container", "manager"]


def test_the_table_of_ports_is_complete() -> None:
    servers = (CHECKOUT / "docs/servers/requirements.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (\d[^|]+) \|", servers, re.MULTILINE)
    told = {int(port) for row in rows for port in re.findall(r"(\d+)/", row)}
    spec = SwarmSpec()
    ours = {TLS_PORT, spec.port, spec.data_path_port, paths.HTTPS_PORT, paths.SERF_PORT, paths.SWARM_GOSSIP_PORT}
    assert ours | {22, 623, 2377, 8300} <= told
