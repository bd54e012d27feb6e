"""Locks in a folder with the states of stacks. A killed run leaves its lock behind."""

import json
import socket
from collections.abc import Iterator
from pathlib import Path

import psutil

from metalswarm.project.pulumi_cli import backend_folder


def left_locks(state: Path, stack: str) -> Iterator[Path]:
    """Yield the locks of a stack whose Pulumi process on this machine has ended.

    :param state: folder of the backend.
    :param stack: name without organisation and project.
    """
    for lock in (state / ".pulumi" / "locks").rglob(f"{stack}/*.json"):
        try:
            owner = json.loads(lock.read_text(encoding="utf-8"))
            if owner["hostname"] == socket.gethostname() and not psutil.pid_exists(int(owner["pid"])):
                yield lock
        except OSError, ValueError, KeyError:
            continue


def is_held_by_killed_run(folder: Path, stack: str) -> bool:
    """Return True if a killed run has locked a stack. False if the state is in no folder of this machine.

    :param folder: of the project.
    """
    state = backend_folder(folder)
    return state is not None and any(left_locks(state, stack.rpartition("/")[2]))
