"""The timer that removes old images from a host."""

import re

from metalswarm.features.contract import OnHost
from metalswarm.features.images.files import SCRIPT, SERVICE, TIMER
from metalswarm.features.images.plan import Seen
from metalswarm.host.service import UNIT_FOLDER, ensure_active, ensure_units, observe_unit, remove_unit
from metalswarm.ssh.session import File, Ssh

_NAME = "metalswarm-images"
_PATH = "/var/lib/metalswarm/docker/remove-images"


class Host(OnHost[int, Seen]):
    def observe(self) -> Seen:
        files = {_PATH: SCRIPT.text} | {f"{UNIT_FOLDER}/{name}": text for name, text in self._units().items()}
        found = self.ssh.read_all(*files)
        same = found == [text.encode() for text in files.values()]
        timer = observe_unit(self.ssh, f"{_NAME}.timer") if same else None
        return Seen(any(found), bool(timer and timer.up and timer.enabled))

    def apply(self) -> str:
        ssh, deadline = self.ssh, self.ctx.run.deadline(self.ctx.fleet.deadlines.engine)
        if self.spec is None:
            remove_unit(ssh, *self._units(), deadline=deadline)
            ssh.remove(_PATH)
        else:
            ensure_units(ssh, self._units(), [File(_PATH, SCRIPT.text, 0o644)], enabled=[f"{_NAME}.timer"])
            ensure_active(ssh, f"{_NAME}.timer", deadline=deadline)
        return ""

    def _units(self) -> dict[str, str]:
        return {f"{_NAME}.timer": TIMER, f"{_NAME}.service": SERVICE.format(path=_PATH, keep=self.spec)}


def kept_images(ssh: Ssh) -> int | None:
    """Return the number of tags that the host's timer keeps; None without one."""
    found = re.search(rb"^ExecStart=.* (\d+)$", ssh.read(f"{UNIT_FOLDER}/{_NAME}.service") or b"", re.MULTILINE)
    return int(found[1]) if found else None
