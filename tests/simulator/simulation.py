"""A project with its workstation and its world, and the commands of the product."""

import io
import json
import os
import pickle
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import chdir, contextmanager, redirect_stderr, redirect_stdout, suppress
from functools import cache, reduce
from multiprocessing.util import Finalize
from pathlib import Path
from typing import Any

import typer

from metalswarm.cli import status, volume
from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.proposals.heal import heal, next_step_after
from metalswarm.commands.status.report import FleetStatus
from metalswarm.errors import MetalError
from metalswarm.runtime.provider.process import process
from metalswarm.settings import load
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.parse import read_intent
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import Fleet
from metalswarm.volumes.inspecting.listing import Listing
from metalswarm.wait import Run
from tests.simulator import wiring
from tests.simulator.clock import Killed
from tests.simulator.consents import Consents
from tests.simulator.engine import OWNER, Engine, Outcome, program
from tests.simulator.ledger import Command
from tests.simulator.replicated import declared_minimum
from tests.simulator.swarm import VERSION
from tests.simulator.world import World

SECRETS = {"metalswarm:seed": "QUJD" * 10 + "QUI="}
_DATA = Path(".metalswarm")
_program = wiring.remembered(program, wiring.with_stacks)


def database(*constraints: str) -> dict[str, Any]:
    """Return a Compose document with the service `db`, which writes to the volume `data`."""
    service = {
        "image": "db:1",
        "volumes": [{"type": "volume", "source": "data", "target": "/data"}],
        "deploy": {"replicas": 1, "placement": {"constraints": [*constraints]}},
    }
    return {"services": {"db": service}, "volumes": {"data": {}}}


class Simulation:
    """Cluster `blue`: the managers in pool `core`, the workers in pool `web` with `tier: web`, and one host in no pool.

    Edit `fleet`, `inventory` and `stacks`, then call a command. All of them need :meth:`running`.

    :ivar stacks: Compose documents in the long syntax, by the name of the stack.
    """

    def __init__(self, managers: int = 1, workers: int = 3) -> None:
        self.world = World(managers + workers + 1)
        self.engine = Engine(self.world)
        names = [*self.world.hosts]
        self.inventory: dict[str, Any] = {
            "defaults": {"ssh": {"user": "root"}, "bmc": {"protocol": "ipmi", "credentials": "default"}},
            "hosts": {
                name: {"address": host.address, "bmc": f"198.51.100.{name[1:]}", "blank": True}
                for name, host in self.world.hosts.items()
            },
        }
        self.fleet: dict[str, Any] = {
            "inventory": ["inventory.yaml"],
            "docker": {"package": "docker.io", "version": f"{VERSION}*"},
            "consul": {"version": "1.15.4", "url": "https://mirror.example.net/consul", "sha256": "0" * 64},
            "clusters": {"blue": {"managers": names[:managers], "swarm": {"address_pool": "172.30.0.0/16"}}},
            "pools": {
                "core": {"cluster": "blue", "hosts": names[:managers], "generation": 1},
                "web": {"cluster": "blue", "hosts": names[managers:-1], "generation": 1, "labels": {"tier": "web"}},
            },
            "hosts": {},
            "limits": {},
        }
        # The hosts' addresses count as public, and the simulator has no tunnels.
        self.fleet["clusters"]["blue"]["private_network"] = False
        # Written histories count the boundaries of an update. The step `backups` gives the default.
        self.fleet["clusters"]["blue"]["backup"] = {"volumes": "none"}
        self.stacks: dict[str, dict[str, Any]] = {}
        self.files: dict[str, str] = {}
        self.consents = Consents()
        self._data: dict[Path, bytes] = {}
        self._other_data: dict[Path, bytes] = {}

    def copy(self) -> Simulation:
        """Return an independent simulation at the same point. This one must not be running."""
        return pickle.loads(pickle.dumps(self))

    @contextmanager
    def running(self) -> Iterator[Simulation]:
        """Connect the product to this world, in the project's folder. One simulation runs at a time."""
        with chdir(project_of_process(os.getpid())), wiring.wired():
            wiring.now.simulation, wiring.now.world = self, self.world
            self.files = {}
            write_data(self._data)
            try:
                yield self
            finally:
                self.world.killed = True
                self.world.clock.kill()
                self.world.killed = False
                self._data = read_data()

    def change_workstation(self) -> None:
        """Go to the other of two workstations, which has a data directory of its own."""
        data, self._other_data = self._other_data, read_data()
        write_data(data)

    def consented(self, key: str) -> list[str]:
        """Return the entries of a key of `limits` that no successful update has used up."""
        return self.consents.valid(self.fleet["limits"], key)

    def open_stack(self) -> tuple[Fleet, Credentials]:
        """Write the files, and return what they say."""
        config = self._config()
        document = json.loads(config["metalswarm:fleet"])
        return load.load_fleet(document, root=Path.cwd(), owner=OWNER), Credentials.from_config(config, {})

    def keepers(self) -> tuple[str, ...]:
        """Return the keepers of the backups in the files; none if these are invalid."""
        try:
            backups = self.open_stack()[0].clusters["blue"].backup.volumes
        except MetalError:
            return ()
        return backups.keepers if backups else ()

    def _config(self) -> dict[str, str]:
        files = {"inventory.yaml": self.inventory, **{f"{name}.yml": one for name, one in self.stacks.items()}}
        for name, content in files.items():
            if self.files.get(name) != (text := json.dumps(content)):
                Path(name).write_text(text)
                self.files[name] = text
        self.fleet["clusters"]["blue"]["stacks"] = {name: f"{name}.yml" for name in sorted(self.stacks)}
        return {**SECRETS, "metalswarm:fleet": json.dumps(self.fleet)}

    def up(
        self, *, refresh: bool = False, preview: bool = False, faults: dict[int, Callable[[], None]] | None = None
    ) -> Outcome:
        """Run `pulumi up`: the preview, and unless it refuses, the update. Then let the world come to rest.

        :param preview: stop after the preview.
        :param faults: by the number of a boundary, such as `world.kill` or :meth:`interrupt`.
        """
        world, engine, outcome = self.world, self.engine, Outcome()
        try:
            wanted = _program(*self.open_stack())
        except MetalError as error:
            outcome.errors.append(error)
            return self._shown(outcome)
        config = self._config()
        with engine.provider(config, outcome):
            state = engine.refreshed() if refresh else engine.state
            changes = engine.preview(wanted, state, outcome, keep=not preview)
        if preview or outcome.report is None:
            return self._shown(outcome)
        report = outcome.report
        for line in report.lines:
            world.log(f"preview: {line}")
        if not changes:
            return self._shown(outcome)
        command = Command(self.consented("abandon"), report.lines, (*report.will, *report.may))
        command.forced = {name for name, own in self.fleet["hosts"].items() if own.get("on_stuck") == "force"}
        known = {stored.outputs["host"] for stored in state.values() if "machine_id" in stored.outputs}
        command.minimum = declared_minimum(self.stacks)
        command.adopted = world.hosts.keys() - known
        command.held = {name for name, own in self.fleet["hosts"].items() if own.get("hold")}
        with self.command(command, faults), engine.provider(config, outcome):
            try:
                engine.update(wanted, state, outcome)
            except Killed:
                world.log("the update is killed")
                # Unlike a killed process, the threads unwind. What they write meanwhile does not count.
                data = read_data()
                world.clock.kill()
                write_data(data)
            outcome.stopped = world.killed or process.session.cancel_event().is_set()
            if not outcome.stopped:
                world.ledger.check_returned()
        return self._shown(outcome)

    def refresh(self) -> Outcome:
        """Run `pulumi refresh`."""
        outcome = Outcome()
        with self.engine.provider(self._config(), outcome):
            try:
                self.engine.state = self.engine.refreshed()
            except MetalError as error:
                outcome.errors.append(error)
        return self._shown(outcome)

    @contextmanager
    def command(self, command: Command, faults: dict[int, Callable[[], None]] | None = None) -> Iterator[None]:
        """Hold the product responsible for what happens in the block, and until the world has come to rest."""
        world = self.world
        world.boundaries, world.faults = 0, dict(faults or {})
        world.ledger.begin(command)
        yield
        world.killed, world.faults = False, {}
        world.clock.settle()
        world.ledger.end(self.bound)

    def interrupt(self) -> None:
        """Press Ctrl-C."""
        self.world.log("the update is interrupted")
        process.session.cancel_event().set()
        self.world.clock.stir()

    def _shown(self, outcome: Outcome) -> Outcome:
        for line in (*outcome.warnings, *(f"error: {error}" for error in outcome.errors)):
            self.world.log(line.replace("\n", "\n" + " " * 11))
        return outcome

    def status(self) -> FleetStatus:
        """Run `metalswarm status`."""
        return status.observe_stack(None)[1]

    def list_volumes(self) -> Listing:
        """Run `metalswarm volume ls`."""
        with volume.open_named_stack(None, Run()) as ctx:
            return volume._list(ctx, ())

    def prune(self) -> None:
        """Run `metalswarm volume prune`."""
        self.run(volume.prune, Command())

    def run(self, call: Callable[[], None], command: Command, kill: int = 0) -> str:
        """Run a command of `metalswarm volume`, and kill it at a boundary. Return its output."""
        output = io.StringIO()
        with self.command(command, {kill: self.world.kill}), redirect_stdout(output), redirect_stderr(output):
            try:
                call()
            except (typer.Exit, MetalError, Killed) as error:
                print("the command is killed" if self.world.killed else error)
            self.world.log(output.getvalue())
        return output.getvalue()

    def heal(self, *hosts: str, powered_off: bool = False) -> None:
        """Run `metalswarm heal`."""
        with suppress(MetalError):
            draft = Draft(self.open_stack()[0], read_intent(self.fleet, Problems()), {})
            findings = heal(draft, self.status(), hosts, restores=True, powered_off=powered_off)
            for finding in findings:
                self.world.log("; ".join((finding.what, *finding.edits)))
            if draft.changes:
                self.world.log(f"after heal: {next_step_after(findings)}")
            for (*path, key), value in draft.changes.items():
                reduce(lambda place, name: place.setdefault(name, {}), path, self.fleet)[key] = value

    @property
    def bound(self) -> dict[str, str]:
        """The host of each volume, as the swarm's labels say."""
        labels = self.world.swarm.spec["Labels"] if self.world.swarms else {}
        return {key.split(".", 2)[2]: json.loads(text)["host"] for key, text in labels.items() if ".volume." in key}


@cache
def project_of_process(process_id: int) -> str:
    folder = tempfile.mkdtemp(prefix="simulator-", dir="/dev/shm" if os.access("/dev/shm", os.W_OK) else None)
    Finalize(None, shutil.rmtree, (folder,), exitpriority=0)  # unlike atexit, also in the process of a pool
    return folder


def read_data() -> dict[Path, bytes]:
    paths = (Path(folder, name) for folder, _, names in os.walk(_DATA) for name in names)
    return {path: path.read_bytes() for path in paths}


def write_data(files: dict[Path, bytes]) -> None:
    for folder, _, names in os.walk(_DATA):
        for name in names:
            os.unlink(f"{folder}/{name}")
    _DATA.mkdir(exist_ok=True)
    for path, content in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
