"""A host in a directory. Scripts run in a real shell; systemd, apt, netplan, nft and the BMC are imitated.

The lab runs the same features on real systems: `test_features.py`, `test_firewall.py`, `test_links.py` and
`test_patches.py`.
"""

import hashlib
import json
import re
import subprocess
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import asyncssh

from metalswarm.actions import Action, Verb
from metalswarm.cluster.rollout_state.plan import Neighbours
from metalswarm.context import Context
from metalswarm.docker.spec import EngineStatus
from metalswarm.errors import HostError, HostFault
from metalswarm.features.closed_ports import files as ports
from metalswarm.features.firewall import files as firewall
from metalswarm.features.floating.files import HOME, UNITS
from metalswarm.features.network.plan import FILE
from metalswarm.features.private_network import files as tunnel
from metalswarm.host.script import HostScript
from metalswarm.host.spec import ReadyResult, ReadyStatus
from metalswarm.settings.secrets.ssh_login import SshLogin
from metalswarm.ssh.session import Completed

SWAPPINESS, ZONE = "/proc/sys/vm/swappiness", "/etc/timezone"
KEYS, OTHER_ACCOUNT = "/etc/ssh/keys", "/var/deploy/keys"
LOGIN = asyncssh.generate_private_key("ssh-ed25519").export_public_key().decode().strip()
RULES, MEMBERS = "/etc/firewall-rules", "/etc/firewall-members"
FIREWALL = (firewall.PATH, *(f"/etc/systemd/system/{name}" for name in firewall.UNITS))
FLOATING = (f"{HOME}/settings", f"{HOME}/floating.sh", *(f"/etc/systemd/system/{name}" for name in UNITS))
TUNNEL = "/etc/wireguard/metalswarm0.conf"
TUNNEL_FILES = (tunnel.RULES, *(f"/etc/systemd/system/{name}" for name in tunnel.UNITS))
PORTS = f"{ports.HOME}/rules"
PORTS_FILES = (f"{ports.HOME}/closed_ports.sh", PORTS, *(f"/etc/systemd/system/{name}" for name in ports.UNITS))
_BOOT = "/proc/sys/kernel/random/boot_id"
_PROGRAMS = f"""
timedatectl() {{ if [ "$1" = show ]; then cat {ZONE}; else echo "$2" >{ZONE}; fi; }}
ip() {{ echo []; }}
getent() {{
  printf '%s\\n' root:x:0:0::/var/root: deploy:x:9:9::/var/deploy: ${{2:+remote:x:7:7::/home/remote:}} | grep "^${{2-}}"
}}
id() {{ echo 0; }}
sshd() {{ case $3 in user=root*) echo authorizedkeysfile {KEYS} {KEYS}2 ;; *) echo authorizedkeysfile keys ;; esac; }}
systemctl() {{ [ "$1" != -q ]; }}
"""
_REPORT = ReadyResult("ssh-ed25519 AAAA", "m1", "debian-13", "debian", "6.12", "x86_64", 2, 1024, None, None, 1, "g1")


class Machine:
    """The host, which is also its own SSH session.

    :ivar fails: name of the imitated operation that fails once.
    :ivar stopped: units that do not run.
    :ivar lacks: commands.
    :cvar posts_messages: it really posts the test message for a webhook.
    """

    host_key = _REPORT.host_key
    posts_messages = False

    def __init__(self, root):
        self.root, self.fails, self.stopped, self.lacks = root, "", set(), set()
        self.bios, self.pending, self.events = {"BootMode": "Uefi", "AssetTag": ""}, {}, []
        card = {"lan0": {"match": {"macaddress": "52:54:00:00:00:02"}}}
        files = {SWAPPINESS: "60\n", ZONE: "UTC\n", _BOOT: "0", FILE: json.dumps({"network": {"ethernets": card}})}
        for path, text in {**files, "/etc/sysctl.d/README": "", KEYS: LOGIN, "/run/metalswarm-keys.lock": ""}.items():
            self.write(path, text)

    def snapshot(self):
        paths = filter(Path.is_file, self.root.rglob("*"))
        files = {str(path.relative_to(self.root)): path.read_text(errors="surrogateescape") for path in paths}
        return files | {"bios": dict(self.bios), "pending": dict(self.pending)}

    def connect(self, access, **_):
        self.access = access
        return self

    def forget(self, host):
        pass

    def read(self, path):
        file = self.root / path[1:]
        return file.read_bytes() if file.exists() else None

    def read_all(self, *paths):
        return [*map(self.read, paths)]

    def write(self, path, content, mode=None, **_):
        (self.root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path[1:]).write_bytes(content.encode() if isinstance(content, str) else content)
        if mode:
            (self.root / path[1:]).chmod(mode)

    def write_all(self, files):
        for file in files:
            self.write(file.path, file.content, mode=file.mode)
        return {file.path for file in files}

    def remove(self, *paths):
        for path in paths:
            (self.root / path[1:]).unlink(missing_ok=True)

    def run(self, argv, **named):
        return self.script('"$@"', *argv, **named)

    def script(self, text, *arguments, check=True, stdin="", timeout=60):
        words = ("sh", "-ec", _PROGRAMS + text, "sh", *arguments)
        argv = [
            re.sub(r"(?<![\w.])/(?=(proc|run|sys|etc|var|home|usr/local)/(?!\$pid))", f"{self.root}/", word)
            for word in words
        ]
        done = subprocess.run(argv, capture_output=True, text=True, check=check, input=stdin, timeout=timeout)
        return Completed(done.returncode, done.stdout.replace(str(self.root), ""), done.stderr)

    def _does(self, what):
        if self.fails == what:
            self.fails = ""
            raise HostError(f"{what} failed", fault=HostFault.COMMAND)
        self.events.append(what)

    def _reboot(self, *_, **__):
        self._does("reboot")
        self.bios, self.pending = self.bios | self.pending, {}
        self.write(_BOOT, str(int(self.read(_BOOT)) + 1))

    def _stage(self, ctx, bmc, wanted, *, write=True):
        if write:
            self.pending = {name: value for name, value in (self.pending | wanted).items() if self.bios[name] != value}

    def _upgrade(self, ctx, ssh, label):
        self._does("upgrade")
        ctx.run.record(Action(Verb.UPGRADE, ssh.access.host))
        return "a new kernel is installed"

    def _change_network(self, ctx, access, change):
        self._does("network")
        ctx.run.record(Action(Verb.CHANGE_NETWORK, access.host))
        self.write(FILE, json.dumps({"network": change.new}))

    def _firewall(self, verb, *_, stdin="", **__):
        if verb == "survey":
            return "has_nft yes\nssh 127.0.0.1 40000 127.0.0.1 22"
        if verb in ("try", "members"):
            self.write(RULES if verb == "try" else MEMBERS, stdin)
        elif verb in ("undo", "remove"):
            self.remove(RULES, MEMBERS, *FIREWALL)
        if not (rules := self.read(RULES)):
            return ""
        if verb == "keep":
            return "kept yes"
        files = hashlib.sha256(b"".join(self.read_all(*FIREWALL))).hexdigest()
        members = "".join(f"member {address}\n" for address in self.read(MEMBERS).decode().split())
        return f"{members}installed yes\nrules {hashlib.sha256(rules).hexdigest()}\nfiles {files}"

    def _backups(self, verb, *_, **__):
        if self.fails == f"backup.sh {verb}":
            self._does(self.fails)
        if verb == "remove":
            self.script("rm -r /etc/metalswarm-backup /etc/systemd/system/metalswarm-backup*")
        return ""

    def _floating(self, verb, *_, **__):
        if verb == "survey":
            return "network 10.0.0.2/24"
        if verb == "remove":
            self.remove(*FLOATING)
        if not (settings := self.read(FLOATING[0])):
            return ""
        files = hashlib.sha256(b"".join(self.read_all(*FLOATING))).hexdigest()
        return f"installed yes\naddress {re.search('address=(.*)', settings.decode())[1]}\nfiles {files}"

    def _tunnel(self, verb, *_, stdin="", **__):
        if verb == "install":
            self.write(TUNNEL, stdin)
        elif verb == "remove":
            self.remove(TUNNEL, *TUNNEL_FILES)
        if verb != "observe" or not self.read(TUNNEL):
            return "in_kernel yes" if verb == "survey" else ""
        own, *peers = self.read(TUNNEL).decode().split("[Peer] #")
        listed = "".join(f"peer {' '.join(peer.split()[:10:3])}\n" for peer in peers)
        files = hashlib.sha256(b"".join(self.read_all(*TUNNEL_FILES))).hexdigest()
        return (
            f"{listed}installed yes\nconfirmed yes\ninterface {hashlib.sha256(own.encode()).hexdigest()}\nfiles {files}"
        )

    def _closed_ports(self, verb, *arguments, stdin="", **__):
        if verb == "install":
            self.write(f"{ports.HOME}/interface", arguments[2])
        elif verb == "remove":
            self.remove(f"{ports.HOME}/interface", *PORTS_FILES)
        if verb != "observe" or (interface := self.read(f"{ports.HOME}/interface")) is None:
            return ""
        files = hashlib.sha256(b"".join(self.read_all(*PORTS_FILES))).hexdigest()
        return f"installed yes\nfiles {files}\ninterface {interface.decode()}"

    def _observe_program(self, read_files, *parts, **_):
        kinds = [part.split(":") for part in parts]
        lines = [f"missing {name}" for kind, name in kinds if kind == "command" and name in self.lacks]
        for name in (name for kind, name in kinds if kind == "unit"):
            lines.append(f"unit {name} UnitFileState=enabled ActiveState={'in' * (name in self.stopped)}active")
        return read_files(*(part for part in parts if not part.startswith(("command:", "unit:")))) + "\n".join(lines)

    def _drain(self, node, why):
        self._does("drain")

    def install(self, monkeypatch):
        """Connect the product to this host."""

        def learn(health):
            health.node = "id"
            return SimpleNamespace()

        engine = SimpleNamespace(version="20.10.24", endpoint="", certificate="", not_after="")
        imitated, run = (
            {"firewall.sh": self._firewall, "backup.sh": self._backups, "floating.sh": self._floating},
            HostScript.run,
        )
        imitated["closed_ports.sh"] = self._closed_ports
        imitated["private_network.sh"] = self._tunnel
        imitated["metalswarm-https"] = lambda *_: ""
        if not self.posts_messages:
            imitated["webhook.py"] = lambda *_, **__: ""

        def run_script(script, ssh, *arguments, **named):
            if script.name == "observe_program.sh":
                return self._observe_program(partial(run, script, ssh), *arguments)
            return imitated.get(script.name, partial(run, script, ssh))(*arguments, **named)

        monkeypatch.setattr(HostScript, "run", run_script)
        monkeypatch.setattr(Context, "ssh", self)
        for path, function in {
            "features.bios.host.read_bios": lambda ctx, bmc, wanted: {name: self.bios[name] for name in wanted},
            "features.bios.host.stage_bios": self._stage,
            "features.network.host.change_network": self._change_network,
            "features.ssh_keys.host.log_in_again": lambda *_: self._does("login"),
            "settings.secrets.credentials.Credentials.ssh_login": lambda *_: SshLogin.parse(LOGIN),
            "settings.secrets.credentials.Credentials.secret": lambda _, name: f"https://{name}.example.net/",
            "features.tuning.host.run_job": lambda ctx, access, job: self.script(job.script),
            "features.upgrade.host.download_packages": lambda *_: self._does("download"),
            "features.upgrade.host.upgrade_packages": self._upgrade,
            "host.installation.ensure_active": lambda ssh, unit, **_: self.stopped.discard(unit),
            "host.installation.remove_unit": lambda ssh, *units, **_: self.remove(
                *(f"/etc/systemd/system/{unit}" for unit in units)
            ),
            "rollout.health.NodeHealth.learn": learn,
            "rollout.rolling.drain": self._drain,
            "rollout.rolling.undrain": lambda node: self._does("undrain"),
            "rollout.rolling.reboot": self._reboot,
            "rollout.comeback.await_container": lambda *_: self._does("check"),
            "rollout.reinstall.note_made": lambda *_: self.fails == "end" and self._does("end"),
        }.items():
            monkeypatch.setattr(f"metalswarm.{path}", function)
        for path, result in {
            "docker.config.observe_engine": EngineStatus(True, True),
            "docker.engine.ensure_engine": engine,
            "docker.engine.remove_engine": None,
            "docker.runtime.bypassing_runtime": "",
            "features.backups.host.install_programs": None,
            "features.closed_ports.remote.client_address": "127.0.0.1",
            "features.firewall.host.check_ports": (),
            "features.firewall.host.observe_filter": SimpleNamespace(address="10.0.0.2"),
            "features.floating.host.hand_over": None,
            "features.floating.host.install_packages": None,
            "features.floating.host.resume": None,
            "features.https.host.provide_lego": None,
            "features.network.host.observe_facts": SimpleNamespace(nics=()),
            "features.network.trial.refuse_removal": None,
            "features.one_writer.host.bypassing_runtime": "",
            "features.private_network.host.ensure_active": None,
            "features.private_network.host.find_unreached": None,
            "features.program_host.install_packages": None,
            "features.upgrade.host.left_over": ["docker.io was kept back"],
            "host.ready.observe_ready": ReadyStatus(_REPORT, "ready"),
            "machine.lifecycle.begin_incarnation": _REPORT,
            "machine.lifecycle.end_incarnation": None,
            "rollout.health.NodeHealth.await_back": None,
            "rollout.quorum.Quorum.look": Neighbours(),
            "rollout.rolling.prepare_drain": None,
            "rollout.rolling.renew_expired": None,
            "rollout.rolling.showing_console": nullcontext(),
            "runtime.command.saved_state.read_state": {},
        }.items():
            monkeypatch.setattr(f"metalswarm.{path}", lambda *_, result=result, **__: result)
