"""Stand-ins for the connections of a context: SSH, BMCs and Consul."""

import base64
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from typing import Any

import httpx

from metalswarm.bmc.interface import BootDevice, BootTarget, Health, Power
from metalswarm.consul.api import ConsulSilent
from metalswarm.consul.register import SERF_CHECK, SWARM_CHECK
from metalswarm.errors import BmcError, BmcFault, Cancelled, HostError, HostFault
from metalswarm.ssh.session import Completed
from tests.simulator import backups, docker, volumes
from tests.simulator.world import World


class SshPool:
    def __init__(self, world: World) -> None:
        self.world = world

    def connect(self, access: Any, *, deadline: Any, auth_grace: float = 0) -> Ssh:
        self.world.check_alive()
        host = self.world.hosts[access.host]
        while not host.reachable:
            if deadline.remaining < 0.001:
                seen, step = "no route to host", "check the host's power and network"
                raise HostError(
                    "SSH does not answer", fault=HostFault.UNREACHABLE, host=host.name, seen=seen, next_step=step
                )
            self.world.clock.pause(min(1.0, deadline.remaining), deadline.remaining)
            _check_run(deadline.run)
        if access.host_key not in (None, host.key):
            raise HostError("its host key has changed", fault=HostFault.HOST_KEY, host=host.name, seen=host.key)
        return Ssh(self.world, access, deadline.run)


def _check_run(run: Any) -> None:
    if run.cancel.is_set():
        raise Cancelled("cancelled", next_step="run the same command again; it resumes")


class Ssh:
    """A connection, which ends when its host restarts. It is also the client of the host's Docker Engine."""

    failure = ""

    def __init__(self, world: World, access: Any, run: Any) -> None:
        self.world, self.access, self.host, self._run = world, access, world.hosts[access.host], run
        self.host_key, self._boot = self.host.key, self.host.boots

    @property
    def is_open(self) -> bool:
        self.world.check_alive()
        _check_run(self._run)
        return self.host.reachable and self.host.boots == self._boot

    def check(self, *, engine: bool = False) -> None:
        if not self.is_open:
            raise HostError("the SSH connection was lost", fault=HostFault.UNREACHABLE, host=self.host.name)
        if engine and not self.host.running:
            raise self.failed("Cannot connect to the Docker daemon")

    def failed(self, seen: str) -> HostError:
        return HostError("a command failed", fault=HostFault.COMMAND, host=self.host.name, seen=seen)

    @contextmanager
    def change(self, what: str, *, engine: bool = False) -> Iterator[None]:
        self.check(engine=engine)
        with self.world.change(f"{self.host.name}: {what}"):
            self.check(engine=engine)
            yield

    def read(self, path: str) -> bytes | None:
        self.check()
        host = self.host
        if path.endswith("/swarm-node.crt") and host.swarm:
            return f"{host.node} {host.swarm.id} swarm-{'manager' if host.manager else 'worker'}".encode()
        if path.endswith("/docker-state.json") and host.swarm:
            return b"{}"
        return host.files.get(path)

    def read_all(self, *paths: str) -> list[bytes | None]:
        return [*map(self.read, paths)]

    def write(self, path: str, content: bytes | str, *, mode: int, owner: str = "") -> bool:
        data = content.encode() if isinstance(content, str) else content
        if self.read(path) == data:
            return False
        with self.change(f"write {path}"):
            self.host.files[path] = data
        return True

    def write_all(self, files: Sequence[Any]) -> None:
        with self.change(f"write {len(files)} files"):
            self.host.files |= {file.path: file.content.encode() for file in files}

    def remove(self, *paths: str) -> bool:
        found = [path for path in paths if self.read(path) is not None]
        for path in found:
            with self.change(f"remove {path}"):
                self.host.files.pop(path, None)
        return bool(found)

    def run(self, argv: Sequence[str], **_: Any) -> Completed:
        self.check()
        host, output = self.host, ""
        match [*argv]:
            case "systemctl", "show", *options:
                names = () if "--value" in options else options[options.index("--") + 1 :]
                output = "\n\n".join(map(self._unit, names))
            case "bash", "/etc/metalswarm-backup/backup.sh", *words:
                return backups.run(self, words)
            case "bash", script, *words if script.endswith("/backup.sh"):
                return backups.run_staged(self, script.removesuffix("/backup.sh"), words)
            case "rm", "-rf", folder:
                host.files = {path: text for path, text in host.files.items() if not path.startswith(f"{folder}/")}
            case "cat", "/proc/sys/kernel/random/boot_id":
                output = f"boot-{host.boots}"
            case "ss", "-Hltn", "sport = :7946":
                output = "LISTEN" if host.running and host.swarm and "gossip" not in host.faults else ""
            case "systemctl", "is-system-running":
                output = "running"
            case "systemctl", "--no-block", "reboot":
                with self.change("reboot"):
                    self.world.boot(host)
            case "systemctl", "start", *_, "docker.service":
                with self.change("start Docker Engine"):
                    host.running = host.engine
            case "systemctl", "stop", "metalswarm-engine-start.timer":
                host.engine_at = None
            case "systemd-run", "--collect", "--unit=metalswarm-engine-start", seconds, *_:
                host.engine_at = self.world.clock.alarm(float(seconds.partition("=")[2]))
            case _:
                raise NotImplementedError(f"the simulator has no command {argv}")
        return Completed(0, output, "")

    def script(self, text: str, *args: str, stdin: str | None = None, **_: Any) -> Completed:
        self.check()
        title = text.lstrip("\n# ").partition("\n")[0]
        return Completed(0, volumes.run_script(self, title, args, stdin), "")

    def _unit(self, name: str) -> str:
        there, active = (self.host.consul,) * 2 if "consul" in name else (self.host.engine, self.host.running)
        state = "ActiveState=active\nSubState=running" if active else "ActiveState=inactive"
        return f"LoadState=loaded\nUnitFileState=enabled\n{state}" if there else "LoadState=not-found"

    def borrow(self, key: object, connect: object) -> nullcontext[Ssh]:
        return nullcontext(self)

    def request(self, method: str, path: str, *, params: Any = None, json: Any = None, **_: Any) -> docker.Response:
        self._check_socket()
        if method == "GET":
            return docker.answer(self.world, self.host, method, path, params or {}, json)
        with self.world.change(f"{self.host.name}: {method} {path}{_summary(json)}"):
            self._check_socket()
            return docker.answer(self.world, self.host, method, path, params or {}, json)

    def _check_socket(self) -> None:
        if not (self.is_open and self.host.running):
            raise httpx.ConnectError("connection refused")


def _summary(body: Any) -> str:
    """Describe what a request says about volumes and availability."""
    body = body or {}
    if "TaskTemplate" in body:
        return f" {body['Name']} {body['TaskTemplate']['Placement']['Constraints']}"
    labels = {
        key.rpartition(".volume.")[2]: value for key, value in body.get("Labels", {}).items() if ".volume." in key
    }
    return f" {body.get('Availability', '')} {labels}" if body else ""


class BmcPool:
    def __init__(self, world: World) -> None:
        self.world = world

    @contextmanager
    def open(self, address: Any, *, deadline: Any) -> Iterator[Bmc]:
        self.world.check_alive()
        _check_run(deadline.run)
        bmc = Bmc(self.world, address.host)
        bmc.guid()
        yield bmc


class Bmc:
    reads_sensors = False

    def __init__(self, world: World, host: str) -> None:
        self.world, self.host = world, world.hosts[host]

    def guid(self) -> str:
        if self.host.unplugged:
            self.world.clock.spend(15)
            step = "check the BMC's power and network"
            raise BmcError("its BMC does not answer", fault=BmcFault.TIMEOUT, host=self.host.name, next_step=step)
        return f"guid of {self.host.name}"

    def health(self) -> Health:
        return Health.OK

    def power(self) -> Power:
        return Power.ON if self.host.power else Power.OFF

    def power_on(self) -> None:
        with self._change("power on"):
            if not self.host.power:
                self.world.boot(self.host)

    def power_off(self, *, soft: float) -> None:
        with self._change("power off"):
            self.world.power_off(self.host)

    def power_cycle(self) -> None:
        with self._change("power cycle"):
            self.world.boot(self.host)

    def boot_device(self) -> BootDevice:
        return BootDevice(BootTarget(self.host.boot_target), self.host.boot_once, False)

    def set_boot_device(self, target: BootTarget, *, once: bool, efi: bool | None) -> None:
        if (self.host.boot_target, self.host.boot_once) != (target.value, once):
            with self._change(f"boot device {target.value}"):
                self.host.boot_target, self.host.boot_once = target.value, once

    @contextmanager
    def _change(self, what: str) -> Iterator[None]:
        with self.world.change(f"{self.host.name}: {what}"):
            self.guid()
            yield


class Consul:
    """The API of a host's agent."""

    def __init__(self, ssh: Ssh) -> None:
        self.world, self.host = ssh.world, ssh.host.name
        if not ssh.host.consul:
            raise ConsulSilent("the Consul agent does not answer", host=self.host)

    def is_alive(self, name: str) -> bool:
        return self.world.hosts[name].reachable and self.world.hosts[name].consul

    def leader(self) -> str:
        servers = [name for name, server in self.world.consul.items() if server]
        alive = [*filter(self.is_alive, servers)]
        return alive[0] if 2 * len(alive) > len(servers) else ""

    def need_leader(self) -> str:
        if not (leader := self.leader()):
            raise ConsulSilent("Consul has no leader", host=self.host, seen="No cluster leader")
        return leader

    def autopilot(self) -> dict[str, Any]:
        leader = self.need_leader()
        servers = {name: self.is_alive(name) for name, server in self.world.consul.items() if server}
        return {
            "Servers": [
                {"Name": name, "Voter": True, "LastIndex": 1, "Leader": name == leader, "Healthy": alive}
                | {"SerfStatus": "alive" if alive else "failed"}
                for name, alive in servers.items()
            ]
        }

    def checks(self, name: str) -> dict[str, bool]:
        host, alive = self.world.hosts[name], self.is_alive(name)
        return {SERF_CHECK: alive, SWARM_CHECK: alive and host.running and host.swarm is not None}

    def get(self, path: str, **_: str) -> Any:
        self.need_leader()
        if path.startswith("health/node/"):
            name = path.rpartition("/")[2]
            checks = self.checks(name) if name in self.world.consul else {}
            return [{"CheckID": id_, "Status": "passing" if good else "critical"} for id_, good in checks.items()]
        if not path.startswith("kv/"):
            raise NotImplementedError(f"the simulator's Consul has no {path}")
        value, index = self.world.keys.get(path, (b"", 0))
        return [{"Value": base64.b64encode(value).decode(), "ModifyIndex": index}] if index else None

    def put(self, path: str, body: Any = None, cas: str = "", **_: str) -> bool:
        if path.startswith("agent/service/maintenance/"):
            return True  # the checks in this catalogue are never late
        return self._write(path, body, int(cas))

    def delete(self, path: str, cas: str) -> bool:
        return self._write(path, None, int(cas))

    def _write(self, path: str, value: bytes | None, cas: int) -> bool:
        with self.world.change(f"Consul: write {path}"):
            self.need_leader()
            if self.world.keys.get(path, (b"", 0))[1] != cas:
                return False
            self.world.keys[path] = (b"", 0) if value is None else (value, cas + 1)
            return True
