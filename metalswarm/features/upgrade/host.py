"""The package upgrade of a host."""

from metalswarm.features.contract import OnHost
from metalswarm.features.upgrade.packages import (
    abandon_upgrade,
    download_packages,
    has_begun,
    is_upgraded,
    left_over,
    note_upgraded,
    upgrade_packages,
)
from metalswarm.features.upgrade.plan import Seen


class Host(OnHost[str, Seen]):
    @property
    def why(self) -> str:
        return f"upgrade for {self.spec}"

    def observe(self) -> Seen:
        return Seen(self.spec is not None and is_upgraded(self.ssh, self.spec), has_begun(self.ssh))

    def tidy(self) -> None:
        abandon_upgrade(self.ctx, self.ssh)
        self.warnings = [
            "it may be partly upgraded or need a reboot, because an unfinished upgrade was reverted. "
            "A new label in `upgrade` completes it"
        ]

    def prepare(self) -> None:
        download_packages(self.ctx, self.ssh, str(self.spec))

    def apply(self) -> str:
        return upgrade_packages(self.ctx, self.ssh, str(self.spec))

    def verify(self) -> None:
        self.warnings = left_over(self.ctx, self.ssh)
        note_upgraded(self.ssh, str(self.spec))
