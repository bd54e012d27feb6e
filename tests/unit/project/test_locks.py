"""Locks that killed runs have left in the folder of the states."""

import json
import os
import socket
import subprocess
from pathlib import Path

from metalswarm.project.locks import left_locks


def test_only_a_lock_whose_run_has_ended_here_was_left(tmp_path: Path) -> None:
    folder = tmp_path / ".pulumi" / "locks" / "organization" / "metalswarm" / "dev"
    folder.mkdir(parents=True)
    with subprocess.Popen(["true"]) as ended:
        pass
    owners = {
        "dead": {"pid": ended.pid, "hostname": socket.gethostname()},
        "living": {"pid": os.getpid(), "hostname": socket.gethostname()},
        "elsewhere": {"pid": ended.pid, "hostname": "another-machine.invalid"},
    }
    for name, owner in owners.items():
        (folder / f"{name}.json").write_text(json.dumps(owner))
    (folder / "torn.json").write_text("{")
    assert [path.stem for path in left_locks(tmp_path, "dev")] == ["dead"]
