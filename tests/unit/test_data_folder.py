"""The setting `folder`: every process takes the same path, and an update waits until earlier data is there."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import pulumi
import pytest

from metalswarm.commands.cluster_backup.backup import backup_folder
from metalswarm.errors import SettingsError
from metalswarm.runtime.provider.presence import Presence
from metalswarm.runtime.provider.session import Session
from metalswarm.runtime.provider.unsaved import warnings
from metalswarm.settings.data_folder import DataFolder
from metalswarm.settings.spec import Fleet
from metalswarm.stored.data_directory import check_data
from metalswarm.stored.host_records import HostRecord, HostRecords
from metalswarm.stored.journal import read_journal
from tests.unit.small_fleet import OWNER, document, small_fleet


def fleet_in(root: Path, folder: str, **clusters: Any) -> Fleet:
    root.mkdir(exist_ok=True)
    wanted = {**document(), "folder": folder}
    wanted["clusters"]["blue"] |= clusters
    return small_fleet(root, wanted)


@pytest.fixture
def share(tmp_path: Path) -> Path:
    """A folder whose name needs quotes in a shell."""
    folder = tmp_path / "our share"
    folder.mkdir()
    return folder


@pytest.mark.parametrize(
    ("folder", "path"),
    [("/srv/metalswarm", "/srv/metalswarm"), ("~/data", "/home/ann/data"), ("../data", "/work/shop/../data")],
)
def test_program_and_provider_take_the_same_folder(
    folder: str, path: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", "/home/ann")
    root = Path("/work/shop")
    data = fleet_in(tmp_path, folder).data(root)
    assert data == DataFolder(Path(path), OWNER)
    assert data == DataFolder.of_config(root, OWNER, json.dumps({**document(), "folder": folder}))


def test_without_the_setting_all_data_stays_where_it_was(tmp_path: Path) -> None:
    fleet, usual = small_fleet(tmp_path), tmp_path / ".metalswarm"
    data = fleet.data(tmp_path)
    assert data == DataFolder.of_config(tmp_path, OWNER, json.dumps(document()))
    assert data == DataFolder.of_config(tmp_path, OWNER, None)
    assert (data.records, data.journal, data.lock, backup_folder(fleet, "blue", tmp_path)) == (
        usual / "ledger" / "shop.prod",
        usual / "run" / "unsaved-shop.prod.jsonl",
        usual / "run" / "server-shop.prod.lock",
        usual / "backups" / "shop.prod",
    )


def test_a_cluster_can_have_its_backups_elsewhere(tmp_path: Path, share: Path) -> None:
    assert backup_folder(fleet_in(tmp_path, str(share)), "blue", tmp_path) == share / "backups" / "shop.prod"
    fleet = fleet_in(tmp_path, str(share), backup={"folder": "kept"})
    assert backup_folder(fleet, "blue", tmp_path) == tmp_path / "kept"


@pytest.mark.parametrize("folder", ["", "~ann/data", None, "a\nb"])
def test_a_value_that_names_no_folder_is_refused(tmp_path: Path, folder: Any) -> None:
    with pytest.raises(SettingsError, match="folder"):
        fleet_in(tmp_path, folder)


def test_an_included_file_cannot_name_the_folder(tmp_path: Path) -> None:
    (tmp_path / "all.yaml").write_text("folder: /srv/metalswarm\n")
    with pytest.raises(SettingsError, match=r"all\.yaml: folder: is not allowed in an included file"):
        small_fleet(tmp_path, {**document(), "include": "all.yaml"})


def test_an_update_without_its_share_is_refused_and_creates_nothing(tmp_path: Path) -> None:
    data = fleet_in(tmp_path, str(tmp_path / "mnt" / "data")).data(tmp_path)
    with pytest.raises(SettingsError, match=r"mnt/data: is missing") as refused:
        check_data(data, tmp_path)
    assert "if it is on a share, mount that" in refused.value.next_step
    assert not (tmp_path / "mnt").exists()


def test_a_link_to_a_missing_share_is_no_place_for_a_new_folder(tmp_path: Path) -> None:
    link = tmp_path / "data"
    link.symlink_to(tmp_path / "mnt" / "data")
    with pytest.raises(SettingsError, match="data: is missing") as refused:
        check_data(fleet_in(tmp_path, str(link)).data(tmp_path), tmp_path)
    assert "if it is on a share, mount that" in refused.value.next_step


def test_one_command_gives_a_folder_that_root_has_made_to_its_user(
    tmp_path: Path, share: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Not one for each folder in it, after one refused update each."""
    monkeypatch.setattr(os, "access", lambda path, mode, **_: path != share)
    with pytest.raises(SettingsError) as refused:
        check_data(fleet_in(tmp_path, str(share)).data(tmp_path), tmp_path)
    assert refused.value.next_step.startswith(f"`sudo chown {os.geteuid()} '{share}' && chmod")


def killed(data: DataFolder, *changes: tuple[str, str]) -> None:
    """Leave the journal of a killed run, whose last line is cut short."""
    data.journal.parent.mkdir(parents=True, exist_ok=True)
    lines = [
        {"id": id_, "provider": "a:SwarmNodeProvider", "operation": operation, "ended": True, "props": {"host": "n4"}}
        for id_, operation in changes
    ]
    data.journal.touch(mode=0o600)
    data.journal.write_text("".join(json.dumps(line) + "\n" for line in lines) + '{"id": "n')


def move(root: Path, data: DataFolder) -> None:
    """Follow the advice of the refusal."""
    with pytest.raises(SettingsError, match="data of earlier updates is still in") as refused:
        check_data(data, root)
    subprocess.run(refused.value.next_step.split("`")[1], shell=True, check=True, cwd="/")
    check_data(data, root)


def test_two_machines_move_their_data_and_lose_none(tmp_path: Path, share: Path) -> None:
    """Both know n1, and each has a killed run."""
    roots = [tmp_path / "first", tmp_path / "second"]
    for age, root in enumerate(roots):
        data = fleet_in(root, ".metalswarm").data(root)
        records = HostRecords(data.records)
        records.write("n1", HostRecord(3 - age))
        records.write(f"n{age + 2}", HostRecord(1))
        os.utime(data.records / "n1.json", (1_800_000_000 - age * 3600,) * 2)
        data.backups.mkdir(parents=True)
        (data.backups / f"blue-{age}.backup").touch(mode=0o600)
        killed(data, ("n4/g1/node", ("delete", "create")[age]), (f"n4/g1/{age}", "create"))
        other = DataFolder(data.path, "shop/test")
        HostRecords(other.records).write("n1", HostRecord(1))
    for root in roots:
        move(root, fleet_in(root, str(share)).data(root))

    data = DataFolder(share, OWNER)
    records = HostRecords(data.records)
    assert [records.read(host) for host in ("n1", "n2", "n3")] == [HostRecord(3), HostRecord(1), HostRecord(1)]
    assert {path.name for path in data.backups.iterdir()} == {"blue-0.backup", "blue-1.backup"}
    changes = read_journal(data)
    assert changes.keys() == {"n4/g1/node", "n4/g1/0", "n4/g1/1"}
    assert changes["n4/g1/node"].operation == "delete", "the journal that was in the folder first is the younger one"
    assert data.journal.stat().st_mode & 0o777 == 0o600
    for root in roots:
        left = [path for path in (root / ".metalswarm").rglob("*") if path.is_file()]
        assert left == [root / ".metalswarm" / "ledger" / "shop.test" / "n1.json"], "another stack has its own setting"


def test_a_link_to_the_share_needs_no_move(tmp_path: Path, share: Path) -> None:
    (tmp_path / ".metalswarm").symlink_to(share)
    data = fleet_in(tmp_path, str(share)).data(tmp_path)
    HostRecords(data.records).write("n1", HostRecord(1))
    check_data(data, tmp_path)


def test_a_preview_names_the_move_and_changes_nothing(
    tmp_path: Path, share: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    HostRecords(small_fleet(tmp_path).data(tmp_path).records).write("n1", HostRecord(1))
    before = sorted(tmp_path.rglob("*"))
    fleet = fleet_in(tmp_path, str(share))
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: True)
    (line,) = warnings(fleet)
    assert "ledger/shop.prod. An update will be refused\n  next: `(cd " in line
    assert sorted(tmp_path.rglob("*")) == before

    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
    with pytest.raises(SettingsError, match="data of earlier updates is still in"):
        warnings(fleet)


def test_a_preview_needs_no_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: True)
    assert warnings(fleet_in(tmp_path, "/nowhere/metalswarm")) == []


def test_an_update_waits_for_the_end_of_a_killed_one(
    tmp_path: Path, share: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Until its provider process has ended, its changes cannot be read."""
    monkeypatch.chdir(tmp_path)
    fleet = fleet_in(tmp_path, str(share))
    killed(fleet.data(tmp_path), ("n4/g1/node", "create"))
    before = Presence(Session())
    before.announce(fleet.data(tmp_path).lock)
    told = []

    def tell(line: str) -> None:
        told.append(line)
        if before._held:
            before._held.close()

    monkeypatch.setattr(pulumi.log, "info", tell)
    assert "the last run was killed while it changed n4" in warnings(fleet)[0]
    assert "its process still changes hosts" in told[0]
