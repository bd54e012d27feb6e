"""`metalswarm validate` on stack files with Compose files."""

import re
from pathlib import Path

import pytest
from typer.testing import CliRunner

from metalswarm.cli.validate import app
from metalswarm.compose.normal_form import has_docker

SETTINGS = """
config:
  metalswarm:secret-db: {secure: "v1:AAAA"}
  metalswarm:fleet:
    inventory: [inventory.yaml]
    consul: {version: 1.22.7, url: "https://mirror.example.net/consul", sha256: "%s"}
    pools: {core: {cluster: blue, hosts: [n1]}}
    clusters:
      blue:
        managers: [n1]
        stacks: {shop: {files: stacks/shop.yml, environment: {TAG: geheim}, secrets: {PASSWORD: db}}}
""" % ("0" * 64)


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "Pulumi.prod.yaml").write_text(SETTINGS)
    (tmp_path / "inventory.yaml").write_text("hosts: {n1: {address: 10.9.1.1, bmc: none}}")
    (tmp_path / "stacks").mkdir()
    return tmp_path


def validate(project: Path, compose: str) -> tuple[int, str]:
    (project / "stacks/shop.yml").write_text(compose)
    done = CliRunner().invoke(app, [str(project / "Pulumi.prod.yaml")])
    return done.exit_code, done.output.replace(f"{project}/", "")


@pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer")
def test_docker_checks_the_files(project):
    service = "services:\n  web:\n    image: nginx:$TAG\n    environment: [PASSWORD]\n"
    code, told = validate(project, service + "    restart: always\n")
    assert (code, told.splitlines()[0]) == (0, "Pulumi.prod.yaml: valid: 1 hosts in pools, 0 unmanaged, clusters blue")
    assert "restart" in told.splitlines()[1]
    code, told = validate(project, service + "    imag: $TAG\n")
    assert code == 1
    assert "  stacks/shop.yml: line 5: services.web Additional property imag is not allowed" in told.splitlines()
    code, told = validate(project, service + "    secrets: [kye]\nsecrets: {key: {external: true}}\n")
    assert "  stacks/shop.yml: line 5: services.web.secrets = kye: is not defined in the file; allowed: key" in told
    code, told = validate(project, service + "    deploy: {replicas: $TAG}\n")
    assert code == 1
    assert "stacks/shop.yml: line 5: " in told
    assert "geheim" not in told


def test_a_machine_without_docker_finds_missing_variables_and_files(project, monkeypatch):
    monkeypatch.setenv("PATH", str(project))
    has_docker.cache_clear()
    try:
        code, told = validate(project, "services: {web: {image: nginx, environment: [PASSWORD]}}")
        assert (code, told.splitlines()[1][:34]) == (0, "The docker command is missing here")
        code, told = validate(
            project, "services:\n  web:\n    image: nginx:$TAGS\n    env_file: gone.env\n    user: $PASSWORD\n"
        )
    finally:
        monkeypatch.undo()
        has_docker.cache_clear()
    assert code == 1
    lines = told.splitlines()
    assert "  stacks/shop.yml: line 3: variable TAGS has no value; " in lines[1]
    assert "  stacks/shop.yml: line 4: gone.env cannot be read (No such file or directory); " in lines[2]


def test_a_variable_that_pulumi_would_change_needs_quotes(project):
    """Pulumi reads 2026-12-01 as a time, 0123 as 83 and 12e3 as 12000."""
    service = "services: {web: {image: 'nginx:$TAG', environment: [PASSWORD]}}"
    for value in ("2026-12-01", "0123", "12e3", "1_000", "2.0"):
        (project / "Pulumi.prod.yaml").write_text(SETTINGS.replace("geheim", value))
        code, told = validate(project, service)
        assert code == 1
        assert re.search(r"stacks\.shop\.environment\.\w+.*: is .*Pulumi.*; allowed: the value in quotes", told), told
    for value in ('"2026-12-01"', "1.27-alpine", "0a1b2c3", "123"):
        (project / "Pulumi.prod.yaml").write_text(SETTINGS.replace("geheim", value))
        assert validate(project, service)[0] == 0, value


def test_absent_secrets_are_named_without_reading_any(project, monkeypatch):
    settings = SETTINGS.replace("secret-db", "secret-pulse") + "        notify: {webhook: on-call, heartbeat: pulse}\n"
    (project / "Pulumi.prod.yaml").write_text(settings)

    def absent() -> list[str]:
        code, told = validate(project, "services: {web: {image: nginx, environment: [PASSWORD]}}")
        assert code == 0, told
        return re.findall(r"warning: .*`pulumi config set --secret metalswarm:(\S+)`", told)

    assert absent() == ["secret-db", "secret-on-call"]
    monkeypatch.setenv("METALSWARM_SECRET_ON_CALL_FILE", "unread")
    assert absent() == ["secret-db"]
