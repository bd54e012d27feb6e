"""The folder that outlasts a run: backups, host records, and the journal by which a killed update is finished."""

import json
from dataclasses import dataclass
from functools import cache
from pathlib import Path

USUAL_FOLDER = ".metalswarm"


@dataclass(frozen=True)
class DataFolder:
    """Paths of one stack's data. Several stacks can share the folder.

    :ivar path: of the folder.
    :ivar owner: `project/stack`.
    """

    path: Path
    owner: str

    @classmethod
    def of(cls, root: Path, owner: str, setting: str = USUAL_FOLDER) -> DataFolder:
        """Return the data folder of a stack.

        :param root: the project's folder.
        :param setting: the value of `folder`.
        """
        return cls(root / Path(setting).expanduser(), owner)

    @classmethod
    def of_config(cls, root: Path, owner: str, fleet: str | None) -> DataFolder:
        """Return the data folder without reading all settings, which takes half a second.

        :param fleet: the value of `metalswarm:fleet` in Pulumi's configuration, as JSON; None for a stack without one.
        """
        return cls.of(root, owner, _setting(fleet or "{}"))

    @property
    def backups(self) -> Path:
        """Folder of the backups, for clusters without `backup.folder`."""
        return self.path / "backups" / self._name

    @property
    def records(self) -> Path:
        """Folder of the host records."""
        return self.path / "ledger" / self._name

    @property
    def format_file(self) -> Path:
        """File with the number of the format; see :mod:`metalswarm.stored.formats`."""
        return self.records / "format"

    @property
    def bmc_passwords(self) -> Path:
        """Folder of the changes of BMC passwords."""
        return self.records / "bmc"

    def reconfigured(self, host: str) -> Path:
        """Return the file that exists while a host may have a newer daemon.json than its `DockerEngine` has stored."""
        return self.records / "reconfigured" / host

    @property
    def journal(self) -> Path:
        """File with the changes of an update, kept until the engine has saved its state."""
        return self.path / "run" / f"unsaved-{self._name}.jsonl"

    @property
    def updates(self) -> Path:
        """Folder of the logs of updates."""
        return self.path / "updates" / self._name

    @property
    def lock(self) -> Path:
        """File that an update locks from its first change to its end."""
        return self.path / "run" / f"server-{self._name}.lock"

    @property
    def _name(self) -> str:
        return self.owner.replace("/", ".")


@cache
def _setting(fleet: str) -> str:
    return str(json.loads(fleet).get("folder", USUAL_FOLDER))
