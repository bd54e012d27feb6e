"""Facts from the files of a project's stacks, which need no passphrase."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from metalswarm.commands.environments.sharing import KEEP_SEED
from metalswarm.paths import is_file
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.yaml_files import read_yaml


def is_keeping_seed(folder: Path, stack: str) -> bool:
    """Return True if a stack shares a seed, and with it the backups, on purpose."""
    return _config(folder, stack).get(KEEP_SEED) == stack


def has_stored_seed(folder: Path, stack: str) -> bool:
    return bool({"metalswarm:seed", "seed"} & _config(folder, stack).keys())


def _config(folder: Path, stack: str) -> Mapping[str, Any]:
    file = folder / f"Pulumi.{stack}.yaml"
    content = read_yaml(file, file.name, Problems()) if is_file(file) else None
    return (content or {}).get("config") or {}
