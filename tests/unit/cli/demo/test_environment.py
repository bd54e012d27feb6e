import base64
from pathlib import Path

import pytest

from metalswarm.cli.demo.environment import CHECKOUT, Demo


@pytest.fixture
def demo(tmp_path: Path) -> Demo:
    demo = Demo(tmp_path / "a folder")
    demo.prepare(docker=tmp_path / "bin" / "docker", ssh_key=tmp_path / "key", bmc_login=tmp_path / "login")
    return demo


def test_everything_is_private(demo: Demo) -> None:
    assert demo.folder.stat().st_mode & 0o777 == 0o700
    files = [path for path in demo.folder.rglob("*") if path.is_file()]
    assert files
    assert {path.stat().st_mode & 0o777 for path in files} == {0o600}


def test_no_secret_is_in_the_env_file(demo: Demo) -> None:
    text = demo.env_file.read_text()
    assert demo.seed_file.read_text().strip() not in text
    assert (demo.folder / "manager-key").read_text().strip() not in text


def test_secrets_are_made_once(demo: Demo, tmp_path: Path) -> None:
    before = demo.seed_file.read_text(), (demo.folder / "manager-key").read_text()
    demo.prepare(docker=tmp_path / "other" / "docker", ssh_key=tmp_path / "key", bmc_login=tmp_path / "login")
    assert (demo.seed_file.read_text(), (demo.folder / "manager-key").read_text()) == before
    assert len(base64.b64decode(before[0])) == 32
    assert "/other" in demo.env_file.read_text()


def test_commands_run_in_the_demo_and_with_the_recommended_settings(
    demo: Demo, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PULUMI_STACK", "prod")
    monkeypatch.setenv("METALSWARM_BMC_DEFAULT", "leaked")
    variables = demo.variables()
    assert variables["PULUMI_STACK"] == "dev"
    assert variables["PULUMI_CONTINUE_ON_ERROR"] == "true", "from .envrc"
    assert "METALSWARM_BMC_DEFAULT" not in variables
    assert variables["PATH"].startswith(f"{CHECKOUT}/.venv/bin:")
    assert variables["METALSWARM_SEED_FILE"] == str(demo.seed_file)


def test_the_page_at_the_end_is_the_one_of_the_settings(demo: Demo, tmp_path: Path) -> None:
    assert demo.page == "http://10.77.0.100:8080"
    assert Demo.of_metal().page == ""


@pytest.fixture
def written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Demo:
    """A demo after a run, with all that the product writes of its stack, where the product writes it."""
    from metalswarm.commands.cluster_backup.backup import backup_folder
    from metalswarm.runtime.provider import stall
    from metalswarm.runtime.provider.process import process
    from metalswarm.settings.load import load_stack_file
    from metalswarm.stored.host_records import HostRecord

    monkeypatch.chdir(tmp_path)
    demo = Demo(tmp_path / ".metalswarm" / "demo")
    demo.prepare(docker=tmp_path / "docker", ssh_key=tmp_path / "key", bmc_login=tmp_path / "login")
    owner = f"metalswarm/{demo.stack}"
    process.records(owner).write("n1", HostRecord(1))
    backups = backup_folder(load_stack_file(CHECKOUT / "Pulumi.dev.yaml", root=CHECKOUT, owner=owner), "blue", tmp_path)
    backups.mkdir(parents=True)
    user = tmp_path / ".metalswarm" / "consul" / "metalswarm.dev.blue" / "token"
    user.parent.mkdir(parents=True)
    data = process.data(owner)
    log = data.updates / "1.jsonl"
    for path in (user, backups / "blue.backup", data.journal, data.lock, log, stall.note_path(owner)):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    (tmp_path / ".metalswarm" / "cache").mkdir()
    return demo


def test_a_removed_demo_leaves_the_cache_and_nothing_else(written: Demo) -> None:
    written.remove()
    assert [path.name for path in written.folder.parent.iterdir()] == ["cache"]
    written.remove()  # nothing is there, and that is all right


def test_what_is_another_stacks_outlives_the_demo(written: Demo) -> None:
    others = [written.folder.parent / kind / "shop.prod" / "x" for kind in ("ledger", "backups")]
    for path in others:
        path.parent.mkdir()
        path.touch()
    written.remove()
    assert all(path.exists() for path in others)
    assert not (written.folder.parent / "run").exists()


def test_without_a_demo_nothing_is_taken_for_one(written: Demo) -> None:
    written.env_file.unlink()
    written.remove()
    assert not written.folder.exists()
    assert all(trace.exists() for trace in written.traces)
