"""A temporary Pulumi project on the real engine: file backend, own PULUMI_HOME, our provider server."""

import base64
import contextlib
import json
import os
import shutil
import subprocess
import sys
import time
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import psutil
import yaml

from tests.engine.hanging import end_with_traces

CHECKOUT = Path(__file__).resolve().parents[2]
SERVER = CHECKOUT / "providers" / "server"
_PASSPHRASE = "tests only"
_SECRETS = {
    "METALSWARM_SEED": "QUJD" * 10 + "QUI=",
    "METALSWARM_BMC_DEFAULT": "admin:secret",
    "METALSWARM_SSH_DEFAULT": "-----BEGIN OPENSSH PRIVATE KEY-----",
    "METALSWARM_MANAGER_DEFAULT": "key",
}
_SALT = "v1:YjTZENAloOc=:v1:aKO6NWghrdZbg2J7:FcQRKAz6mw/BdhwHHcYOZNm2cWGreQ=="
"""What `pulumi stack init` makes of the passphrase."""
_LOCAL_KEY = {
    "secretsprovider": "base64key://" + "A" * 43 + "=",
    "encryptedkey": "kXXh9Vwup5gQLp0OdW+yRxNosrm6bdxMt04LjT0t5Yxp3RkdHON9w3Zp8Q1Hom+27Msf2qT2rtgc7kX0ZaRWOVdJyEvybjJG",
}
"""Secrets provider that only the lab's CLI has. A passphrase costs each command up to two CPU seconds."""


@dataclass(frozen=True)
class Outcome:
    """What one pulumi command did.

    :ivar events: engine events in order, as the engine writes them (camelCase).
    """

    returncode: int
    output: str
    events: list[dict[str, Any]]
    seconds: float

    @property
    def ok(self) -> bool:
        return self.returncode == 0

    def expect(self, *, ok: bool = True) -> Outcome:
        """This outcome, or an assertion failure with the output."""
        assert self.ok == ok, f"exit code {self.returncode}\n{self.output}"
        return self

    @property
    def changes(self) -> dict[str, int]:
        """Resources by operation ("create", "same", ...), from the summary."""
        for event in reversed(self.events):
            if "summaryEvent" in event:
                return dict(event["summaryEvent"].get("resourceChanges") or {})
        return {}

    def steps(self, kind: str = "resourcePreEvent") -> list[tuple[str, str]]:
        """(operation, URN) in order; `kind` may be resOutputsEvent, when each one ended."""
        found = [event[kind]["metadata"] for event in self.events if kind in event]
        return [(metadata["op"], metadata["urn"]) for metadata in found]

    def diagnostics(self, severity: str | None = None) -> list[dict[str, Any]]:
        """Diagnostic events; `severity` is info, info#err, warning or error."""
        found = [event["diagnosticEvent"] for event in self.events if "diagnosticEvent" in event]
        return [event for event in found if severity in (None, event.get("severity"))]


@dataclass
class Project:
    """A project in `folder`, with one stack.

    :ivar pulumi: path of the CLI.
    :ivar environment: extra variables for every command; change it freely.
    :ivar virtualenv: the Python environment of the program and its providers.
    """

    folder: Path
    pulumi: Path
    name: str = "probe"
    environment: dict[str, str] = field(default_factory=dict)
    stack: str = "dev"
    virtualenv: Path = Path(sys.prefix)

    def create(self, program: str, *, modules: Mapping[str, str] | None = None, stock_server: bool = False) -> Project:
        """Write the project's files and an empty stack, as `pulumi stack init` would.

        :param program: text of `__main__.py`.
        :param modules: further files by name, e.g. {"parts.py": "..."}; provider classes must live in one of them.
        :param stock_server: leave the SDK's own provider server in place.
        """
        self.checkpoint.parent.mkdir(parents=True)
        (self.state / ".pulumi" / "meta.yaml").write_text("version: 1\n")
        stack = {"stack": f"organization/{self.name}/{self.stack}", "latest": None}
        self.checkpoint.write_text(json.dumps({"version": 3, "checkpoint": stack}))
        project: dict[str, Any] = {
            "name": self.name,
            "runtime": {"name": "python", "options": {"virtualenv": str(self.virtualenv)}},
        }
        if not stock_server:
            project["plugins"] = {"providers": [{"name": "pulumi-python", "path": str(SERVER)}]}
        (self.folder / "Pulumi.yaml").write_text(yaml.safe_dump(project))
        self.write(program, modules=modules)
        self.config({})
        return self

    def write(self, program: str, *, modules: Mapping[str, str] | None = None) -> None:
        """Replace the program (and modules)."""
        for name, text in {"__main__.py": program, **(modules or {})}.items():
            (self.folder / name).write_text(text)

    @property
    def state(self) -> Path:
        return self.folder / "state"

    @property
    def checkpoint(self) -> Path:
        """The file that the file backend keeps the stack's state in."""
        return self.state / ".pulumi" / "stacks" / self.name / f"{self.stack}.json"

    @property
    def variables(self) -> dict[str, str]:
        """The whole environment of a command. Nothing of the caller's Pulumi leaks in."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("PULUMI_", "METALSWARM_"))}
        # Containers often forbid bytecode. Each process of a run would then compile every module again.
        kept.pop("PYTHONDONTWRITEBYTECODE", None)
        if "PYTEST_VERSION" in os.environ:  # benchmarks pay what users pay
            kept["GOGC"] = "400"  # Pulumi lives for seconds: collecting its garbage costs more than its memory
            kept["PYTHONFAULTHANDLER"] = "1"
        bundled = (self.pulumi.resolve().parent / "pulumi-resource-pulumi-python").exists()
        stock = [] if bundled else [str(self._stock_server())]
        # As in a shell with the Python environment.
        path = [str(self.pulumi.parent), *stock, kept.get("PATH", ""), str(Path(sys.prefix, "bin"))]
        return {
            **kept,
            "PATH": os.pathsep.join(path),
            "PULUMI_HOME": str(self.folder / "home"),
            "PULUMI_BACKEND_URL": f"file://{self.state}?metadata=skip",  # as in the demo
            "PULUMI_CONFIG_PASSPHRASE": _PASSPHRASE,
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "PULUMI_OPTION_SKIP_PLUGIN_PRE_INSTALL": "true",
            "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
            "PULUMI_DEBUG_COMMANDS": "true",  # brings --event-log
            "PULUMI_PARALLEL": "128",  # this and the next as in .envrc
            "PULUMI_SKIP_CHECKPOINTS": "true",
            "NO_COLOR": "1",
            **{name: value for name, value in _SECRETS.items() if f"{name}_FILE" not in self.environment},
            "PYTHONPATH": str(CHECKOUT),  # the CLI may come from another checkout, whose environment has its own code
            **self.environment,
        }

    def run(self, *arguments: str, timeout: float = 300) -> Outcome:
        """Run one pulumi command to its end."""
        started = time.monotonic()
        with self.start(*arguments) as command:
            try:
                output, _ = command.communicate(timeout=timeout)
            except subprocess.TimeoutExpired as late:
                late.add_note(end_with_traces(command))
                raise
            finally:
                command.kill()
        return Outcome(command.returncode, output, [], time.monotonic() - started)

    def command(self, *arguments: str) -> list[str]:
        return [str(self.pulumi), *arguments, "--non-interactive"]

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """Start one pulumi command; the caller ends it."""
        return subprocess.Popen(
            self.command(*arguments),
            cwd=self.folder,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def up(self, *arguments: str, timeout: float = 300) -> Outcome:
        return self._operation("up", "--yes", "--skip-preview", "--stack", self.stack, *arguments, timeout=timeout)

    def preview(self, *arguments: str, timeout: float = 300) -> Outcome:
        return self._operation("preview", "--stack", self.stack, *arguments, timeout=timeout)

    def refresh(self, *arguments: str, timeout: float = 300) -> Outcome:
        return self._operation("refresh", "--yes", "--skip-preview", "--stack", self.stack, *arguments, timeout=timeout)

    def destroy(self, *arguments: str, timeout: float = 300) -> Outcome:
        return self._operation("destroy", "--yes", "--skip-preview", "--stack", self.stack, *arguments, timeout=timeout)

    def destroy_preview(self, *arguments: str) -> Outcome:
        return self._operation("destroy", "--preview-only", "--stack", self.stack, *arguments, timeout=300)

    def _operation(self, *arguments: str, timeout: float) -> Outcome:
        log = self.folder / "events.jsonl"
        log.unlink(missing_ok=True)
        outcome = self.run(*arguments, "--event-log", str(log), timeout=timeout)
        return Outcome(outcome.returncode, outcome.output, self.events(log), outcome.seconds)

    def events(self, log: Path) -> list[dict[str, Any]]:
        """The events in a log written by `--event-log`; a last line cut short is left out."""
        lines = log.read_text().splitlines(keepends=True) if log.exists() else []
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def export(self) -> dict[str, Any]:
        """Read the stack's state as `pulumi stack export` shows it, secrets encrypted."""
        return json.loads(self.checkpoint.read_text())["checkpoint"]["latest"] or {}

    def state_text(self) -> str:
        """Everything that can be read in the state without its passphrase, to search it for secrets."""
        resources = self.export().get("resources") or []
        settings = [(one.get(side) or {}).get("settings") for one in resources for side in ("inputs", "outputs")]
        # Encrypted settings, and those of `HostReady`, are maps.
        unpacked = [zlib.decompress(base64.b64decode(one)).decode() for one in settings if isinstance(one, str) and one]
        return "\n".join([self.checkpoint.read_text(), *unpacked])

    def resources(self) -> dict[str, dict[str, Any]]:
        """The state's resources by the last part of their URN."""
        return {resource["urn"].split("::")[-1]: resource for resource in self.export().get("resources") or []}

    def config(self, settings: Mapping[str, str]) -> None:
        """Set configuration values of the stack; a name without a namespace is the project's."""
        path = self.folder / f"Pulumi.{self.stack}.yaml"
        before = yaml.safe_load(path.read_text()) if path.exists() else {}
        named = {key if ":" in key else f"{self.name}:{key}": value for key, value in settings.items()}
        config = {**before.get("config", {}), **named}
        # Benchmarks pay what users pay.
        local = "PYTEST_VERSION" in os.environ and self.pulumi.parent.name.startswith("lab-pulumi-")
        secrets = _LOCAL_KEY if local and "encryptionsalt" not in before else {"encryptionsalt": _SALT}
        path.write_text(yaml.safe_dump({**before, "config": config, **secrets}))

    def copy(self, folder: Path) -> Project:
        """Copy the project with its state and its imitated hosts, which is much cheaper than another first update."""
        shutil.copytree(self.folder, folder, symlinks=True)
        environment = {name: value.replace(str(self.folder), str(folder)) for name, value in self.environment.items()}
        return replace(self, folder=folder, environment=environment)

    def _stock_server(self) -> Path:
        """A folder with the SDK's own provider server, which the official CLI has beside it."""
        folder = self.folder / "stock"
        launcher = folder / "pulumi-resource-pulumi-python"
        if not launcher.exists():
            folder.mkdir(parents=True, exist_ok=True)
            launcher.write_text(f'#!/bin/sh\nexec {sys.executable} -u -m pulumi.dynamic "$@"\n')
            launcher.chmod(0o755)
        return folder

    def end_processes(self) -> None:
        """Kill what the commands of this project have left running. A plain program outlives a killed engine."""
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.Error):  # it has ended, or it belongs to another user
                if process.environ().get("PULUMI_HOME") == str(self.folder / "home"):
                    process.kill()

    def remove(self) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)
