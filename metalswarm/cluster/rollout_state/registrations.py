"""A file by which the program tells the provider which hosts Pulumi's engine has passed over.

The provider sees only operations. It gets none for a resource that `--target` leaves out or whose dependency has
failed. After a violated plan or policy, the engine (3.259) starts no operation and answers no registration, but
waits for the running operations. These must not wait for such hosts in turn.
"""

import json
import time
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from metalswarm.local.local_files import write_file


@dataclass(frozen=True)
class Registrations:
    """The resources of hosts as the program sees them.

    :ivar finished: hosts whose swarm node the engine is done with.
    :ivar skipped: by host, the type of its first resource that has failed or was left out.
    :ivar unanswered: by host, the type of a resource that waits for the engine, if that has long answered nothing.
    """

    finished: list[str] = field(default_factory=list)
    skipped: dict[str, str] = field(default_factory=dict)
    unanswered: dict[str, str] = field(default_factory=dict)


class RegistrationsFile:
    """The file of a stack, which has one update at a time. A reader ignores what an earlier run has written.

    :param root: the project's folder.
    :param owner: `project/stack`.
    """

    def __init__(self, root: Path, owner: str) -> None:
        self._path = root / ".metalswarm" / "run" / f"registrations-{owner.replace('/', '.')}.json"
        self._last = Registrations()
        self._modified = 0.0

    def write(self, registrations: Registrations) -> None:
        if registrations != self._last:
            write_file(self._path, json.dumps({"time": time.time(), **asdict(registrations)}))
            self._last = registrations

    def remove(self) -> None:
        self._path.unlink(missing_ok=True)

    def read(self, *, since: float) -> Registrations:
        """Return the last content, also after the program has ended and removed the file.

        :param since: start of this run, in seconds since 1970.
        """
        with suppress(FileNotFoundError):
            modified = self._path.stat().st_mtime
            if modified != self._modified:
                fields = json.loads(self._path.read_text(encoding="utf-8"))
                if fields.pop("time") >= since:
                    self._last = Registrations(**fields)
                self._modified = modified
        return self._last
