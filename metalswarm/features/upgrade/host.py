"""The package upgrade of a host."""

from __future__ import annotations

from metalswarm.features.contract import OnHost
from metalswarm.features.upgrade.packages import (
    download_packages,
    is_upgraded,
    left_over,
    note_upgraded,
    upgrade_packages,
)


class Host(OnHost[str, bool]):
    @property
    def why(self) -> str:
        return f"upgrade for {self.spec}"

    def observe(self) -> bool:
        return self.spec is not None and is_upgraded(self.ssh, self.spec)

    def prepare(self) -> None:
        download_packages(self.ctx, self.ssh, str(self.spec))

    def apply(self) -> str:
        return upgrade_packages(self.ctx, self.ssh, str(self.spec))

    def verify(self) -> None:
        self.warnings = left_over(self.ctx, self.ssh)
        note_upgraded(self.ssh, str(self.spec))
