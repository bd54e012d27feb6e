"""Settings of one cluster over a lab's hosts, for tests of Docker, Swarm, Consul and the container manager."""

import base64
import json
import re
import shlex
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TypeVar

import yaml

from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.machine.modern import login_of
from lab.mirror import CONSUL_VERSION
from metalswarm.consul.connect import leader_api
from metalswarm.consul.register import SWARM_CHECK
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import CatalogMember, read_catalog
from metalswarm.context import Context
from metalswarm.docker.engine import ensure_engine
from metalswarm.docker.spec import EngineResult, EngineSpec
from metalswarm.errors import MetalError
from metalswarm.model.node import Role
from metalswarm.settings.access import Access
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.sections.swarm import Identity, SwarmSpec
from metalswarm.settings.spec import (
    ClusterSpec,
    ConsulSpec,
    ContainerManagerSpec,
    Fleet,
    HostSpec,
    OnLeave,
    PowerState,
    Purpose,
    ReadyFloors,
)
from metalswarm.ssh.session import Ssh
from metalswarm.stackengine.spec import ManagerNodeSpec
from metalswarm.swarm.plan import BirthRecord
from metalswarm.swarm.spec import NodeSpec
from metalswarm.wait import Run

SEED = bytes(range(32))
_DEADLINES = Deadlines(
    boot=60, ssh=60, ready=30, packages=120, engine=60, consul=30, swarm=60, drain=30, evict=60, probe=15
)


def together(*acts: Callable[[], object]) -> list[object]:
    """Run acts at the same time; the first error is raised when all are done."""
    with ThreadPoolExecutor(len(acts)) as threads:
        return [future.result() for future in [threads.submit(act) for act in acts]]


def reinstall(lab: Lab, name: str) -> None:
    """Boot a host from the network into a new system, and wait for its SSH server."""
    host = lab.host(name)
    host.reset_counter()
    host.set_boot("pxe")
    host.kill()
    host.power(PowerAct.ON)
    host.wait_for_ssh()


class MemoryRecord:
    """Record of the swarm in memory, with check-and-set under a lock, in place of the one in Consul."""

    def __init__(self) -> None:
        self.value: BirthRecord | None = None
        self._lock = threading.Lock()

    def read(self) -> BirthRecord | None:
        return self.value

    def claim(self, host: str, *, replacing: BirthRecord | None) -> bool:
        return self._set(BirthRecord(host), replacing)

    def complete(self, host: str, swarm: str, *, replacing: BirthRecord | None) -> bool:
        return self._set(BirthRecord(host, swarm), replacing)

    def checks(self, host: str) -> dict[str, str]:
        return {SWARM_CHECK: "passing"}

    def publish_checks(self) -> None:
        pass

    def forget(self, *, replacing: BirthRecord) -> bool:
        return self._set(None, replacing)

    def images(self) -> dict[str, str]:
        return {}

    def _set(self, value: BirthRecord | None, replacing: BirthRecord | None) -> bool:
        with self._lock:
            if self.value != replacing:
                return False
            self.value = value
            return True


def advised(error: MetalError) -> str:
    """Return the first command that an error wants to have run on its host."""
    typed = re.search(r"`(metalswarm ssh [^`]+)`", error.next_step)
    assert typed, error.next_step
    return shlex.split(typed[1])[3]


@dataclass
class Rack:
    """Hosts of a lab with open connections.

    :ivar lines: all lines of progress.
    """

    lab: Lab
    managers: Sequence[str]
    workers: Sequence[str] = ()
    lines: list[str] = field(default_factory=list)
    run: Run = field(init=False)
    ctx: Context = field(init=False)

    def __post_init__(self) -> None:
        self.run = Run(progress=self.lines.append)
        config = {
            "metalswarm:ssh-default": self.lab.ssh_key.read_text(),
            "metalswarm:seed": base64.b64encode(SEED).decode(),
        }
        self.ctx = Context.open(self.fleet(self.managers, self.workers), Credentials.from_config(config, {}), self.run)

    def want(self, managers: Sequence[str], workers: Sequence[str] = ()) -> None:
        """Change the settings, as an edit of the stack does."""
        self.ctx.close()
        self.managers, self.workers = managers, workers
        self.__post_init__()

    def fleet(self, managers: Sequence[str], workers: Sequence[str]) -> Fleet:
        cluster = ClusterSpec(
            id="blue",
            name="blue",
            managers=tuple(managers),
            workers=tuple(workers),
            consul_servers=tuple(managers),
            container_managers=(),
            swarm=SwarmSpec(address_pool="172.30.0.0/16"),
            consul=ConsulSpec("dc1"),
            manager=ContainerManagerSpec(),
            identity=Identity(),
        )
        hosts = {name: self._host(name, name in managers) for name in (*managers, *workers)}
        return Fleet("engines/tests", hosts, {"blue": cluster}, Limits(), _DEADLINES, ReadyFloors(), DockerSpec(), None)

    def access(self, name: str) -> Access:
        machine = self.lab.spec.machine(name)
        return Access(name, str(machine.address), 22, login_of(machine), "default", login_of(machine) != "root")

    def ssh(self, name: str) -> Ssh:
        return self.ctx.ssh.connect(self.access(name), deadline=self.run.deadline(30))

    def docker(self, name: str, *words: str) -> str:
        return self.ssh(name).run(["docker", *words]).stdout.strip()

    def engine_wish(self, name: str, **changes: object) -> EngineSpec:
        fields = {"authority": "blue", "package": "docker.io", "version": "*", **changes}
        return EngineSpec(host=name, access=self.access(name), **fields)  # type: ignore[arg-type]

    def engine(self, name: str, **changes: object) -> EngineResult:
        return ensure_engine(self.ctx, self.engine_wish(name, **changes))

    def node_spec(self, name: str, **changes: object) -> NodeSpec:
        cluster = self.ctx.fleet.clusters["blue"]
        role = Role.MANAGER if name in cluster.managers else Role.WORKER
        fields = {"role": role, "swarm": cluster.swarm, **changes}
        return NodeSpec(host=name, access=self.access(name), cluster="blue", **fields)  # type: ignore[arg-type]

    def _host(self, name: str, manager: bool) -> HostSpec:
        return HostSpec(
            name=name,
            access=self.access(name),
            bmc=None,
            serial=None,
            uuid=None,
            macs=(),
            rack=None,
            hold=None,
            lost=False,
            protected=False,
            blank=False,
            generation=1,
            purpose=Purpose.SWARM,
            pool="core",
            power=PowerState.ON,
            cluster="blue",
            is_manager=manager,
            is_consul_server=manager,
            is_container_manager=False,
            labels={},
            on_leave=OnLeave.KEEP,
            on_destroy=OnLeave.OFF,
            max_unavailable=1,
        )


T = TypeVar("T")

KEY = "LAB-CUSTOMER-KEY-7319"
NEXT_KEY = "LAB-CUSTOMER-KEY-8420"
CLUSTER = "blue"


def reinstall_all(lab: Lab, names: Sequence[str]) -> None:
    together(*(partial(reinstall, lab, name) for name in names))


def within(seconds: float, probe: Callable[[], bool]) -> float:
    """Wait until `probe` is true and return the seconds; fail after `seconds`."""
    started = time.monotonic()
    while not probe():
        assert time.monotonic() - started < seconds, f"not within {seconds} s"
        time.sleep(0.2)
    return time.monotonic() - started


class Members:
    """Cluster over a lab's hosts, with settings that tests change.

    :ivar lines: all lines of progress.
    :ivar identity: rotation numbers; call :meth:`want` after a change.
    :ivar pins: host keys that hosts must show; call :meth:`want` after a change.
    :ivar driver: driver of the container manager; call :meth:`want` after a change.
    :ivar consul_version: call :meth:`want` after a change.
    :ivar manager_key: profile of the container manager's key; call :meth:`want` after a change.
    """

    def __init__(self, lab: Lab, folder: Path, servers: Sequence[str], workers: Sequence[str] = ()) -> None:
        self.lab = lab
        self.folder = folder
        self.lines: list[str] = []
        self.identity: dict[str, int] = {}
        self.manager_key = "default"
        self.driver = "stackengine"
        self.consul_version = CONSUL_VERSION
        self.pins: dict[str, str] = {}
        self.run = Run(progress=self.lines.append)
        hosts = {m.name: {"address": str(m.address), "bmc": "none"} for m in lab.spec.machines}
        defaults = {"ssh": {"user": "root", "key": "default"}}
        (folder / "inventory.yaml").write_text(yaml.safe_dump({"defaults": defaults, "hosts": hosts}))
        self.ctx = self._open(servers, workers)

    def want(self, servers: Sequence[str], workers: Sequence[str] = (), *, override: Sequence[str] = ()) -> None:
        """Change the settings, as an edit of the stack does."""
        self.ctx.close()
        self.ctx = self._open(servers, workers, override)

    def together(self, act: Callable[[Context, str], T], names: Sequence[str]) -> list[T]:
        """Act on hosts at the same time, as the engine does; the first error is raised when all are done."""
        with ThreadPoolExecutor(len(names)) as threads:
            return [f.result() for f in [threads.submit(act, self.ctx, name) for name in names]]

    def consul(self, name: str) -> MemberSpec:
        return MemberSpec.of(self.ctx.fleet, name)

    def manager(self, name: str) -> ManagerNodeSpec:
        return ManagerNodeSpec.of(self.ctx.fleet, name)

    def ssh(self, name: str) -> Ssh:
        return self.ctx.ssh.connect(self.ctx.access(name), deadline=self.run.deadline(30))

    @contextmanager
    def catalog(self, through: str) -> Iterator[Callable[[], dict[str, CatalogMember]]]:
        with leader_api(self.ctx, self.consul(through), deadline=self.run.deadline(30)) as api:
            yield lambda: read_catalog(api, self.run)

    def prefer_wal(self, name: str) -> None:
        """Let a Consul server that starts without data use the log store that newer releases use by default."""
        setting = json.dumps({"raft_logstore": {"backend": "wal"}})
        self.ssh(name).script('umask 022; mkdir -p /etc/consul.d; echo "$1" >/etc/consul.d/wal.json', setting)

    def main_pid(self, name: str, unit: str) -> str:
        return self.ssh(name).run(["systemctl", "show", "--property=MainPID", unit]).stdout.strip()

    def _open(self, servers: Sequence[str], workers: Sequence[str], override: Sequence[str] = ()) -> Context:
        mirror = self.lab.spec.mirror_url

        def artifact(name: str, version: str) -> dict[str, str]:
            url = f"{mirror}/{name}/{version}/{name}"
            return {"version": version, "url": url, "sha256_url": f"{url}.sha256"}

        nodes = list(servers[: len(servers) - (len(servers) + 1) % 2])
        pools = {"core": {"purpose": "swarm", "cluster": CLUSTER, "hosts": list(servers)}}
        if workers:
            pools["web"] = {"purpose": "swarm", "cluster": CLUSTER, "hosts": list(workers)}
        document = {
            "inventory": ["inventory.yaml"],
            "deadlines": {"consul": 90, "manager": 60, "evict": 5, "ssh": 30},
            "consul": artifact("consul", self.consul_version),
            "clusters": {
                CLUSTER: {
                    "managers": list(servers),
                    "consul": {"datacenter": "dc1"},
                    # A ring is never even; these tests change Swarm managers and Consul servers only.
                    "manager": {
                        "driver": self.driver,
                        "nodes": nodes,
                        "key": self.manager_key,
                        **artifact("stackengine", "1.0.0"),
                    }
                    if self.driver != "none"
                    else {"driver": "none"},
                    "override": list(override),
                    "identity": self.identity,
                }
            },
            "pools": pools,
        }
        config = {
            "metalswarm:ssh-default": self.lab.ssh_key.read_text(),
            "metalswarm:seed": base64.b64encode(SEED).decode(),
            "metalswarm:manager-default": KEY,
            "metalswarm:manager-next": NEXT_KEY,
        }
        fleet = load_fleet(document, root=self.folder, owner="members/tests")
        return Context.open(fleet, Credentials.from_config(config, {}), self.run, pins=self.pins)
