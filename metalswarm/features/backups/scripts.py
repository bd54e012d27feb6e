"""The scripts and units that every host gets unchanged."""

from metalswarm.host.script import HostScript, revision_of
from metalswarm.volumes.backups.backup_paths import SCRIPT

_NAMES = ("backup.sh", "save.sh", "pins.sh", "repository.sh", "retention.sh", "history.sh", "state.sh")
SCRIPTS = {name: HostScript.load(__package__, name).text for name in _NAMES}
_TIMER = "[Timer]\nOnCalendar={}\nAccuracySec=5s\n\n[Install]\nWantedBy=timers.target\n"
# A failed unit would make the system degraded, so `-` ignores errors. `metalswarm status` shows them.
UNITS = {
    "metalswarm-backup.timer": _TIMER.format("minutely"),
    "metalswarm-backup.service": f"""\
[Unit]
Description=Volume backups that are due
After=docker.service

[Service]
Type=oneshot
ExecStart=-/usr/bin/env bash {SCRIPT} due
# Also after SIGKILL. Swarm never notices a task that stays paused.
ExecStopPost=/usr/bin/env bash {SCRIPT} resume
TimeoutStartSec=24h
# Most runs have nothing to do, so systemd's own messages are left out.
LogLevelMax=notice
SyslogLevel=notice
""",
    "metalswarm-backup-check.timer": _TIMER.format("*:37:30"),
    "metalswarm-backup-check.service": f"""\
[Unit]
Description=Daily check and retention of volume backups

[Service]
Type=oneshot
ExecStart=-/usr/bin/env bash {SCRIPT} maintain
ExecStopPost=-/usr/bin/env bash {SCRIPT} unlock
TimeoutStartSec=12h
TimeoutStopSec=150
""",
    "metalswarm-backup-keeper.service": f"""\
[Unit]
Description=Append-only repository for volume backups
After=network.target

[Service]
ExecStart=/usr/bin/env bash {SCRIPT} serve
RuntimeDirectory=metalswarm-backup-keeper
NoNewPrivileges=yes
Restart=always
RestartSec=5

[Install]
WantedBy=multi-user.target
""",
}
REVISION = revision_of(*SCRIPTS.values(), *UNITS.values())
