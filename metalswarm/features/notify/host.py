"""The timer for notifications on a host."""

import json
from dataclasses import asdict, replace

from metalswarm.cluster.timer_records import NOTIFY_RECORD
from metalswarm.features.notify.plan import PROGRAM
from metalswarm.features.notify.spec import NAME, NotifySpec, read_urls
from metalswarm.features.notify.tick import SETTINGS, SPARE_MEMORY, Settings
from metalswarm.features.notify.trial import try_webhook
from metalswarm.features.timers.host import TimerOnHost
from metalswarm.host.program import HostProgram

_FORGET = 'systemctl -q is-active docker.service && timeout 30 docker -H unix:///run/docker.sock config rm "$1"'


class Host(TimerOnHost[NotifySpec]):
    @property
    def program(self) -> HostProgram:
        if (spec := self.spec) is None:
            return replace(PROGRAM, files={SETTINGS: ""})
        settings = Settings(spec.cluster, self.host, spec.manager, *read_urls(spec, self.ctx.credentials))
        return replace(PROGRAM, files={SETTINGS: json.dumps(asdict(settings))})

    def prepare(self) -> None:
        super().prepare()
        self.warnings = try_webhook(self.ctx, self.ssh, self.spec)

    def _served_manager(self) -> bool:
        return self.change.old is not None and self.change.old.manager

    def _change_timer(self) -> None:
        super()._change_timer()
        if self.spec is None:
            self.ssh.remove(SPARE_MEMORY)
        host = self.ctx.fleet.hosts.get(self.host)
        if self.spec is None and host and host.is_manager and NAME not in host.features:
            # Old messages must not arrive when the key returns. Another manager may have been first.
            self.ssh.script(_FORGET, NOTIFY_RECORD, check=False)
