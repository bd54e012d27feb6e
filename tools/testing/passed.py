"""Record of the sources on which each long job has last passed.

It is a file of the repository, so that a new machine and the other developers know it too. A digest depends only on
names and contents of files, so it stays true after a rebase or a merge.
"""

import json
from collections.abc import Sequence
from pathlib import Path

from tools.cache import ToolError
from tools.testing.checkout import content_digest
from tools.testing.plan import Group
from tools.testing.results import Result


class PassedJobs:
    """Reader and writer of `tests/passed.json`, for one run.

    :param groups: all long jobs. The record loses the entries of other jobs.
    :raises ToolError: the file is damaged.
    """

    def __init__(self, root: Path, groups: Sequence[Group]) -> None:
        self._root, self._file = root, root / "tests/passed.json"
        # Without COVERS, the sources of a job are unknown.
        self._sources = {group.name: group.sources for group in groups if group.covers}
        self._at_start = {name: content_digest(root, sources) for name, sources in self._sources.items()}
        self._passed = {name: digest for name, digest in self._read().items() if name in self._sources}

    def is_due(self, group: Group) -> bool:
        """Check whether a job is a story, or is not known to have passed on its present sources."""
        digest = self._at_start.get(group.name)
        return "story" in group.marks or not digest or self._passed.get(group.name) != digest

    def record(self, name: str, result: Result) -> None:
        """Record a job that has passed at its first attempt, and forget one that has failed."""
        if not (digest := self._at_start.get(name)):
            return
        if result.failed_tests:
            self._passed.pop(name, None)
        elif result.complete and content_digest(self._root, self._sources[name]) == digest:
            self._passed[name] = digest
        # In place, so that a run as root does not become the file's owner.
        self._file.write_text(json.dumps(self._passed, indent=1, sort_keys=True) + "\n", encoding="utf-8")

    def _read(self) -> dict[str, str]:
        try:
            return dict(json.loads(self._file.read_text(encoding="utf-8"))) if self._file.exists() else {}
        except ValueError as error:
            next_step = "after a merge conflict, keep the lines of either side; otherwise restore the file with git"
            raise ToolError(f"reading {self._file}", seen=str(error), next_step=next_step) from None
