"""Faults in a host's system: each is a systemd unit with its files, installed and removed while the host runs."""

import shlex
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.faults.rules import Action, Fault, Rule

_UNITS = "etc/systemd/system"
_SCRIPTS = "usr/local/lib/lab-fault"
_KEYS = "/etc/ssh/ssh_host_ed25519_key"
_FOLDERS = "/etc /opt /root /srv /usr /var"

# dpkg locks this file with fcntl; Perl is on every Debian system.
_HOLD = (
    "use Fcntl; open(F, '+<', '/var/lib/dpkg/lock-frontend') or die; "
    "my $l = pack('s s x4 q q i x4', F_WRLCK, 0, 0, 0, 0); fcntl(F, F_SETLKW, $l) or die; sleep {seconds}"
)


@dataclass(frozen=True)
class FaultUnit:
    """Systemd unit of one fault, with its files.

    :ivar unit: name of the unit; stopping it undoes the fault.
    :ivar files: text and mode of each file, by path below the root.
    :ivar now: the unit may be started in a running system; else the fault begins at the next start.
    :ivar at_boot: the unit starts again with the system.
    :ivar restarts: service to restart after a start or stop in a running system.
    """

    unit: str
    files: dict[str, tuple[str, int]] = field(default_factory=dict)
    now: bool = True
    at_boot: bool = True
    restarts: str = ""

    @property
    def wanted(self) -> str:
        """Return the path of the link that starts the unit with the system."""
        return f"{_UNITS}/{'multi-user' if self.unit.endswith('service') else 'paths'}.target.wants/{self.unit}"


def _service(name: str, start: str, *, stop: str = "", kind: str = "oneshot", extra: str = "") -> FaultUnit:
    unit = f"lab-fault-{name}.service"
    lines = ["[Unit]", f"Description=Fault of the lab: {name}", extra, "[Service]", f"Type={kind}"]
    lines += ["RemainAfterExit=yes"] if kind == "oneshot" else []
    lines += [f"ExecStart=/bin/sh /{_SCRIPTS}/{name} start"]
    lines += [f"ExecStop=/bin/sh /{_SCRIPTS}/{name} stop"] if stop else []
    script = f'case "$1" in\nstart)\n{start}\n;;\nstop)\n{stop or ":"}\n;;\nesac\n'
    text = "\n".join(line for line in lines if line) + "\n"
    return FaultUnit(unit, {f"{_UNITS}/{unit}": (text, 0o644), f"{_SCRIPTS}/{name}": (script, 0o755)})


def _slow_boot(seconds: float) -> FaultUnit:
    made = _service("slow-boot", f"sleep {seconds:g}", extra="After=ssh.service")
    return FaultUnit(made.unit, made.files, now=False)


def _lock_packages(seconds: float) -> FaultUnit:
    return _service("dpkg-locked", f'exec perl -e "{_escaped(_HOLD.format(seconds=int(seconds)))}"', kind="simple")


def _escaped(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("$", "\\$")


def _skew_clock(seconds: float) -> FaultUnit:
    """Make `date` wrong until somebody starts the host's time service, as with `timedatectl set-ntp true`."""
    time = "lab-fault-time.service"
    made = _service("clock-skew", ":", stop=f"systemctl disable --now {time}")
    shim = (
        f'#!/bin/sh\nsystemctl is-active --quiet {time} && exec /usr/bin/date "$@"\n'
        f'exec /usr/bin/date --date "{seconds:+g} seconds" "$@"\n'
    )
    service = (
        "[Unit]\nDescription=Time service of the lab\n[Service]\nType=oneshot\nRemainAfterExit=yes\n"
        "ExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n"
    )
    files = {
        "usr/local/bin/date": (shim, 0o755),
        f"{_UNITS}/{time}": (service, 0o644),
        "etc/systemd/ntp-units.d/lab-fault.list": (f"{time}\n", 0o644),
    }
    return FaultUnit(made.unit, {**made.files, **files})


def _change_host_key() -> FaultUnit:
    start = (
        f"[ -e {_KEYS}.right ] || {{ mv {_KEYS} {_KEYS}.right; mv {_KEYS}.pub {_KEYS}.pub.right; "
        f"ssh-keygen -q -t ed25519 -N '' -f {_KEYS}; }}"
    )
    stop = f"mv {_KEYS}.right {_KEYS}; mv {_KEYS}.pub.right {_KEYS}.pub"
    # The fault outlasts a shutdown.
    stop = f'[ "$(systemctl is-system-running)" = stopping ] && exit 0\n{stop}'
    made = _service("host-key-changed", start, stop=stop, extra="Before=ssh.service")
    return replace(made, restarts="ssh.service")


def _read_only() -> FaultUnit:
    start = (
        f"for folder in {_FOLDERS}; do\n"
        "  mount --rbind $folder $folder && mount -o remount,bind,ro $folder || exit 1\ndone"
    )
    stop = f"for folder in {_FOLDERS}; do umount -l $folder; done"
    return _service("disk-read-only", start, stop=stop)


def _fill_disk() -> FaultUnit:
    """Move Consul's data to a small file system of its own. It is filled when the agent runs, as in real life.

    The copy has none of the space that Consul 1.22 reserves for its log, so that writing fails at once.
    """
    data, small = "/var/lib/consul", "/run/lab-fault-disk-full"
    swap = "was=$(systemctl is-active consul || true)\nsystemctl stop consul 2>/dev/null || true\n"
    again = '[ "$was" != active ] || systemctl start consul'
    start = (
        f"{swap}mkdir -p {data} {small}\nmount -t tmpfs -o size=64m lab-fault {small}\n"
        f"chown --reference={data} {small}\nchmod --reference={data} {small}\ncp -a --sparse=always {data}/. {small}/\n"
        f"mount --bind {small} {data}\n{again}\n"
        '[ "$was" != active ] || timeout 30 sh -c "until ss -Hltn sport = :8501 | grep -q .; do sleep 0.2; done"\n'
        f"cat /dev/zero >{data}/filling 2>/dev/null || true"
    )
    stop = f"{swap}umount {data}\nrm -f {small}/filling\ncp -a {small}/. {data}/\numount {small}\n{again}"
    return _service("disk-full", start, stop=stop)


def _restart_docker() -> FaultUnit:
    done = "/run/lab-fault-docker-restart"
    made = _service("docker-restart", f"[ -e {done} ] && exit 0\n: >{done}\nsystemctl restart docker.service")
    path = "lab-fault-docker-restart.path"
    watch = (
        f"[Unit]\nDescription=Fault of the lab: {path}\n[Path]\nPathExists=/var/lib/docker/swarm/docker-state.json\n"
    )
    return FaultUnit(path, {**made.files, f"{_UNITS}/{path}": (watch, 0o644)})


def _drop_overlay() -> FaultUnit:
    """Use the table `mangle`, which comes before the rules of Docker Engine and of the firewall."""
    rule = "INPUT --protocol udp --dport 4789 --jump DROP"
    change = "iptables --wait --table mangle"
    return _service("overlay-lost", f"{change} --insert {rule}", stop=f"{change} --delete {rule}")


def _stop_process(pattern: str) -> FaultUnit:
    stopped = "/run/lab-fault-process-frozen"
    start = f"pgrep --oldest --full -- {shlex.quote(pattern)} >{stopped} && kill -STOP $(cat {stopped})"
    return replace(_service("process-frozen", start, stop=f"kill -CONT $(cat {stopped}) || true"), at_boot=False)


def fault_units(faults: Iterable[Fault]) -> tuple[FaultUnit, ...]:
    """Make the units for those of the faults that the system applies."""
    makers: dict[Action, Callable[[Rule], FaultUnit]] = {
        Action.SLOW_BOOT: lambda rule: _slow_boot(rule.latency),
        Action.LOCK_PACKAGES: lambda rule: _lock_packages(rule.latency),
        Action.SKEW_CLOCK: lambda rule: _skew_clock(rule.latency),
        Action.CHANGE_HOST_KEY: lambda rule: _change_host_key(),
        Action.READ_ONLY: lambda rule: _read_only(),
        Action.FILL_DISK: lambda rule: _fill_disk(),
        Action.RESTART_DOCKER: lambda rule: _restart_docker(),
        Action.DROP_OVERLAY: lambda rule: _drop_overlay(),
        Action.STOP_PROCESS: lambda rule: _stop_process(rule.match),
    }
    rules = [rule for fault in faults for rule in fault.rules if rule.action in makers]
    return tuple(makers[rule.action](rule) for rule in rules)


def install_units(root: Path, wanted: Iterable[FaultUnit], known: Iterable[FaultUnit]) -> None:
    """Install the units `wanted` in a system that does not run.

    :param known: units to remove first.
    """
    wanted = tuple(unit for unit in wanted if unit.at_boot)
    for unit in known:
        for name in (*unit.files, unit.wanted):
            (root / name).unlink(missing_ok=True)
    for unit in wanted:
        for name, (text, mode) in unit.files.items():
            path = root / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            path.chmod(mode)
        link = root / unit.wanted
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(f"/{_UNITS}/{unit.unit}")


def unit_script(unit: FaultUnit, *, wanted: bool) -> str:
    """Return a shell script that installs the unit in the running system, or removes it."""
    # A unit that runs is stopped first, with its old files.
    lines = ["set -eu", f"systemctl stop {unit.unit} 2>/dev/null || true"]
    restart = f"systemctl try-restart {unit.restarts}" if unit.restarts else ":"
    if not wanted:
        lines.append(f"rm -f {' '.join(f'/{name}' for name in (*unit.files, unit.wanted))}")
        lines.append(f"rmdir --ignore-fail-on-non-empty /{_SCRIPTS} 2>/dev/null || true")
        return "\n".join([*lines, "systemctl daemon-reload", restart]) + "\n"
    for name, (text, mode) in unit.files.items():
        lines.append(f"mkdir -p /{Path(name).parent}")
        lines.append(f"cat >/{name} <<'END-OF-FILE'\n{text}END-OF-FILE")
        lines.append(f"chmod {mode:o} /{name}")
    lines.append(f"mkdir -p /{Path(unit.wanted).parent}; ln -sf /{_UNITS}/{unit.unit} /{unit.wanted}")
    lines.append("systemctl daemon-reload")
    if unit.now:
        lines += [f"systemctl start {unit.unit}", restart]
    return "\n".join(lines) + "\n"
