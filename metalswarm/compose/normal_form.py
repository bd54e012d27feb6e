"""Normal form of a Docker stack: the output of `docker stack config`, from this machine or from a manager."""

import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache, partial
from pathlib import Path, PurePosixPath
from typing import Any

import yaml

from metalswarm.compose.output_cache import Output, OutputCache
from metalswarm.compose.source import Source, below
from metalswarm.compose.syntax.document import entries, find_line, read_document
from metalswarm.compose.syntax.objects import networks_in
from metalswarm.compose.syntax.variables import WITH_COMPOSE
from metalswarm.errors import SettingsError
from metalswarm.local.workstation import docker_temporary

MTU_OPTION = "com.docker.network.driver.mtu"
"""Option of an overlay network with the MTU of the network below it."""

_SECONDS = 60
_SETTING = r"(?:services|networks|volumes|secrets|configs)\.\S+"
# Keys of a service that `docker stack` refuses and `compose: true` accepts.
_ONLY_COMPOSE = (
    *("annotations", "attach", "blkio_config", "cpu_count", "cpu_percent", "cpu_period", "cpus", "develop", "dns_opt"),
    *("mem_reservation", "mem_swappiness", "oom_kill_disable", "oom_score_adj", "pids_limit", "platform", "profiles"),
    *("pull_policy", "scale", "storage_opt", "cpu_rt_period", "cpu_rt_runtime", "label_file"),
)
# Docker's words for other forms that only Compose has.
_COMPOSE_FORMS = re.compile(
    r"(ports\.\d+|networks\.\S+|(secrets|configs)\.\S+|volumes\.\d+\S*) Additional property (host_ip|name|app_protocol"
    r"|enable_ipv6|gateway|ip_range|priority|content|environment|create_host_path|selinux) is"
    r"|environment\.\S+ must be a string|cpus must be a string|unsupported Compose file version: 2"
    r"|variable '(export |\w+: |\w+ ')|version must be a string"
)


@cache
def has_docker() -> bool:
    """Return True if this machine has a `docker` command that knows `stack config` (Docker 23 and newer)."""
    if not shutil.which("docker"):
        return False
    asked = subprocess.run(["docker", "stack", "config", "--help"], capture_output=True, text=True, check=False)
    return asked.returncode == 0 and "--compose-file" in asked.stdout


@dataclass(frozen=True)
class ConfigCommand:
    """The command `docker stack config`, for an empty temporary folder of any machine.

    :ivar arguments: without a value of a variable or secret.
    :ivar environment: variables of the command. All others must be absent, because Compose files could use them.
    :ivar files: to be written first, by path below the temporary folder.
    :ivar folder: working folder of the command, below the temporary folder.
    """

    arguments: tuple[str, ...]
    environment: Mapping[str, str] = field(repr=False)
    files: Mapping[str, bytes] = field(repr=False)
    folder: str


def config_command(source: Source) -> ConfigCommand:
    """Return the command that prints the normal form. Secrets and configs are not needed for it."""
    contents = {path: text.encode() for path, text in source.files.items()} | dict(source.env_files)
    # So that paths like ../../common.env stay below the temporary folder.
    above = max(PurePosixPath(path).parts.count("..") for path in (*contents, *source.attached))
    folder = "/".join(["project"] * (above + 1))
    return ConfigCommand(
        ("docker", "stack", "config", *(part for path in source.files for part in ("--compose-file", below(path)))),
        source.environment,
        {os.path.normpath(f"{folder}/{below(path)}"): content for path, content in contents.items()},
        folder,
    )


def normalise_here(source: Source, outputs: OutputCache | None = None) -> dict[str, Any]:
    """Return the normal form from this machine's own `docker` command, which needs no engine.

    :raises SettingsError: Docker refuses the files.
    """
    program, command = shutil.which("docker") or "docker", config_command(source)
    inputs = (command.arguments, sorted(command.environment.items()), sorted(command.files.items()), command.folder)
    run = partial(_run_here, program, command)
    output = outputs.output(program, lambda: inputs, run) if outputs else run()
    return read_config(source, output.status, output.stdout, output.stderr, folder=output.directory)


def _run_here(program: str, command: ConfigCommand) -> Output:
    with tempfile.TemporaryDirectory(dir=docker_temporary()) as temporary:
        for path, content in command.files.items():
            file = Path(temporary, path)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(content)
        folder = Path(temporary, command.folder)
        folder.mkdir(parents=True, exist_ok=True)
        asked = subprocess.run(
            [program, "--config", temporary, *command.arguments[1:]],
            cwd=folder,
            # Docker reads and writes UTF-8 in any locale.
            env={name.encode(): value.encode() for name, value in command.environment.items()},
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=_SECONDS,
            check=False,
        )
        return Output(asked.returncode, asked.stdout, asked.stderr, os.path.realpath(temporary))


class _NormalLoader(yaml.CSafeLoader):
    """A loader for what Docker prints: it quotes each text that YAML 1.2 would take for something else."""

    yaml_implicit_resolvers = {}  # noqa: RUF012  (PyYAML's own hook)


for _tag, _pattern, _starts in (
    ("bool", "true|false", "tf"),
    ("int", "-?[0-9]+", "-0123456789"),
    ("float", r"-?[0-9]+(\.[0-9]+)?(e[-+][0-9]+)?", "-0123456789"),
    ("null", "null", "n"),
):
    _NormalLoader.add_implicit_resolver(f"tag:yaml.org,2002:{_tag}", re.compile(f"^(?:{_pattern})$"), [*_starts])


def read_config(source: Source, status: int, output: str, errors: str, *, folder: str) -> dict[str, Any]:
    """Return the normal form, with paths relative to the project's folder.

    :param folder: the temporary folder of the command.
    :raises SettingsError: the command has failed, or a secret or config has no content.
    """
    project = f"{folder}/{config_command(source).folder}"
    if status:
        errors = errors.replace(f"{project}/{below('/')}", "/").replace(f"{project}/", "")
        raise SettingsError([_explain(source, errors)])
    document = {key: value for key, value in yaml.load(output, _NormalLoader).items() if not key.startswith("x-")}
    for service in (document.get("services") or {}).values():
        # Docker leaves out a limit of 0, and then refuses its own output.
        for limit in (service.get("ulimits") or {}).values():
            if isinstance(limit, dict):
                limit.update({"soft": 0, "hard": 0, **limit})
    if source.mtu:
        document = with_mtu(document, source.mtu)
    missing = []
    for kind in ("secrets", "configs"):
        for name, entry in (document.get(kind) or {}).items():
            if path := entry.get("file"):
                known = {os.path.normpath(f"{project}/{below(each)}"): each for each in source.attached}
                entry["file"] = path if path in source.attached else known.get(path, "")
                if not entry["file"]:
                    missing.append(f"{', '.join(source.files)}: {kind}.{name}: has no content; allowed: file, external")
    if missing:
        raise SettingsError(missing)
    return document


def with_mtu(document: Mapping[str, Any], mtu: int) -> dict[str, Any]:
    """Give the MTU to each overlay network that the stack creates, unless it has its own."""
    networks = {name: dict(entry or {}) for name, entry in (document.get("networks") or {}).items()}
    if "default" in networks_in(document):
        networks.setdefault("default", {})
    for entry in networks.values():
        if not entry.get("external") and entry.get("driver", "overlay") == "overlay":
            entry["driver_opts"] = {MTU_OPTION: str(mtu), **(entry.get("driver_opts") or {})}
    return {**document, "networks": networks} if networks else dict(document)


def _explain(source: Source, errors: str) -> str:
    """Return Docker's words with file and, where they name a setting, its line. Values of variables are left out."""
    lines = [line for line in errors.splitlines() if line.strip() and not line.startswith("time=")]
    text = _without_values("; ".join(line.strip() for line in lines), source)
    if source.place:
        return f"{source.place}: {text}"
    files = source.written or source.files
    text, advice = (source.masked(text), "") if source.written else (text, _advice(source, errors))
    for path, content in reversed([*files.items()]):
        if line := find_line(read_document(content), text):
            return f"{path}: line {line}: {text}{advice}"
    return f"{', '.join(files)}: {text}{advice}"


def _advice(source: Source, text: str) -> str:
    """Return what to add to a refusal that `compose: true` would end. Docker names one key of all that it refuses."""
    documents = [read_document(content) for content in source.files.values()]
    keys = {key for document in documents for _, service in entries(document, "services") for key in service}
    keys = {key for key in keys if key in _ONLY_COMPOSE} | {"include" for one in documents if "include" in one}
    named = re.search(r"Additional property (\S+) is not allowed", text)
    if named and named[1] in keys:
        return f"; {WITH_COMPOSE} accepts {', '.join(sorted(keys))}"
    return f"; {WITH_COMPOSE} accepts this" if _COMPOSE_FORMS.search(text) else ""


def _without_values(text: str, source: Source) -> str:
    """Replace values of variables, but not in the paths of settings, which may have the same words."""
    # Docker writes some values in quotes, with escapes.
    values = {shown for value in source.environment.values() for shown in (value, json.dumps(value)[1:-1]) if shown}
    each = [re.escape(value) if len(value) > 2 else f'(?<="){re.escape(value)}(?=")' for value in values]
    longest_first = "|".join(sorted(each, key=len, reverse=True))
    found = re.compile(rf"({_SETTING}|Additional property \S+)" + (f"|{longest_first}" if each else ""))
    text = found.sub(lambda match: match[1] or "***", text)
    return re.sub(r"variable '.*' contains", "the name of a variable contains", text)
