"""Compose files that a running stack may have, and that an update refuses, stop no refresh and no destroy."""

from pathlib import Path

import pulumi
import pytest

from metalswarm.components.internal.inputs import read_secrets
from metalswarm.compose import reading
from metalswarm.errors import SettingsError
from metalswarm.runtime.command import cli_process
from tests.unit.compose.projects import db
from tests.unit.small_fleet import document, small_fleet

pytestmark = pytest.mark.usefixtures("compose_bin")


@pytest.mark.parametrize(
    ("keys", "told"),
    [
        ("logging: {options: {tag: shop}}", "which the default log driver `local` refuses"),
        ("ports: ['15432:5432']", "opens 15432/tcp to everyone"),
        ("security_opt: ['no-new-privileges:true']", "confines the service"),
        ("environment: {POSTGRES_PASSWORD: '${PASSWORD:-changeme}'}", "there is no .env"),
        ("container_name: db", "needs Docker Compose on this machine"),
    ],
)
def test_only_an_update_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, keys: str, told: str) -> None:
    def run(command: str) -> None:
        monkeypatch.setattr(cli_process, "find_cli", lambda: cli_process.CliProcess("pulumi", (command,)))
        read_secrets(small_fleet(tmp_path, wanted), {"METALSWARM_SEED": "A" * 43 + "="})

    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    monkeypatch.chdir(tmp_path)
    if "Docker Compose" in told:
        monkeypatch.setattr(reading, "find_compose", lambda: None)
    (tmp_path / "compose.yaml").write_text(db(keys))
    wanted = document() | {"firewall": {"admins": ["10.77.9.1"], "ports": {5432: "admins"}}}
    wanted["clusters"]["blue"]["stacks"] = {"shop": "compose.yaml"}

    for command in ("preview", "up"):
        with pytest.raises(SettingsError, match=told):
            run(command)
    assert not warnings
    run("refresh")
    run("destroy")
    assert ["an update would refuse" in warning for warning in warnings] == [True, True]
