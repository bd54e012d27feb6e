"""`backup.keep` deletes only the cluster's own backups."""

from pathlib import Path

from metalswarm.commands.cluster_backup.backup import BackupKind, Label, _prune, seal


def test_the_backups_of_another_stack_in_the_same_directory_stay(tmp_path: Path) -> None:
    for day, owner in enumerate(["shop/prod", "shop/staging", "shop/prod", "shop/staging", "shop/prod"], 1):
        label = Label(owner, "blue", BackupKind.SWARM, "n1", f"2026-01-0{day}")
        (tmp_path / f"blue-swarm-{day}.backup").write_bytes(seal(bytes(32), label, b"raft"))
    (tmp_path / "blue-swarm-0.backup").write_text("no backup")
    _prune(tmp_path, "shop/staging", "blue", keep=1)
    assert sorted(path.stem[-1] for path in tmp_path.iterdir()) == ["0", "1", "3", "4", "5"]
