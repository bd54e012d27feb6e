"""The reboot label of a host. A note before and after the reboot keeps an interrupted run from repeating it."""

from metalswarm.features.contract import OnHost
from metalswarm.features.reboot.plan import Seen
from metalswarm.host.reboot import RebootMove, RebootNote, decide_reboot, read_boot_id, read_note, write_note


class Host(OnHost[str, Seen]):
    @property
    def why(self) -> str:
        return f"reboot for {self.spec}"

    def observe(self) -> Seen:
        if self.spec is None:
            return Seen()
        ssh, last = self.ssh, self.change.old or ""
        move = decide_reboot(
            self.spec, read_note(ssh), boot_id=read_boot_id(ssh), begins=self.change.first, reached=last
        )
        return Seen(move is not RebootMove.REBOOT, move is RebootMove.NOTHING, last == self.spec)

    def apply(self) -> str:
        write_note(self.ssh, RebootNote(str(self.spec), read_boot_id(self.ssh)))
        return f"its reboot label is {self.spec}"

    def verify(self) -> None:
        write_note(self.ssh, RebootNote(str(self.spec)))

    tidy = verify
