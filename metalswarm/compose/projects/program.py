"""Docker Compose on this machine. Only its command `config` is used, which needs no engine."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, partial
from pathlib import Path
from typing import Any

from metalswarm.compose.output_cache import Output, OutputCache
from metalswarm.compose.projects.input_files import describe_input_files
from metalswarm.errors import SettingsError
from metalswarm.local.workstation import user_cache

FIXED_VARIABLES = {"PWD": ".", "HOME": "~"}
"""With these values, paths stay the same on every machine."""

GET_COMPOSE = (
    "run `metalswarm init --setup`, which downloads it, or install version 2.26 or newer (the package "
    "docker-compose-plugin, or docker-compose of Debian 13)"
)

_SECONDS = 60
# Source: docker/cli, cli-plugins/manager/manager_unix.go.
_PLUGINS = ("/usr/local/lib", "/usr/local/libexec", "/usr/lib", "/usr/libexec")
_RELATIVE = "--no-path-resolution"
_NOT_UTF_8 = "line 1: unexpected character in a variable; save files of variables as UTF-8, with lines like NAME=value"
_SSH_KEY = (
    "build.ssh: has a key with a path, which Docker Compose cannot pass on; allowed: `ssh: [default]`, after "
    "`ssh-add` has given the key to your agent"
)


@dataclass(frozen=True)
class Reading:
    """Compose files as Docker Compose has read them.

    :ivar document: its texts are literal, so `$` is a plain character. Paths are relative to the first file.
    :ivar unset: variables without a value, which Compose replaces with nothing.
    """

    document: dict[str, Any] = field(repr=False)
    unset: tuple[str, ...]


def downloaded_compose() -> Path:
    """Return where `init --setup`, `ci` and `make demo` put Docker Compose on a machine without it."""
    return Path(user_cache(), "bin", "docker-compose")


@cache
def find_compose() -> str | None:
    """Return the path of the Compose plugin, of a `docker-compose` that is not version 1, or of the download."""
    own = os.environ.get("DOCKER_CONFIG") or os.path.expanduser("~/.docker")
    folders = (own, *(f"{folder}/docker" for folder in _PLUGINS))
    plugins = (f"{folder}/cli-plugins/docker-compose" for folder in folders)
    for name in (*plugins, "docker-compose", str(downloaded_compose())):
        if path := shutil.which(name):
            try:
                asked = subprocess.run([path, "config", "--help"], capture_output=True, timeout=_SECONDS, check=False)
            except OSError, subprocess.TimeoutExpired:
                continue
            if _RELATIVE.encode() in asked.stdout:
                return os.path.abspath(path)
    return None


def read_with_compose(
    program: str,
    project: str,
    folder: Path,
    files: Sequence[str],
    variables: Mapping[str, str],
    text: str = "",
    outputs: OutputCache | None = None,
) -> Reading:
    """Run `docker compose config`.

    :param folder: directory of the first file.
    :param files: paths relative to it; `-` for `text`.
    :param variables: all that the command gets, so that those of the shell stay out.
    :raises SettingsError: Compose refuses the files. The problem may have values of variables.
    """
    options = ["--context", "default", f"--project-name={project}", *(f"--file={file}" for file in files)]
    environment = {**FIXED_VARIABLES, **variables}
    command = [program, *options, "config", "--format=json", _RELATIVE]

    def inputs() -> object:
        states = describe_input_files(folder, files, environment, text)
        return states and (command, str(folder.resolve()), sorted(environment.items()), text, states)

    run = partial(_run, command, folder, environment, text)
    asked = outputs.output(program, inputs, run) if outputs else run()
    if asked.status:
        said = "; ".join(line.strip() for line in asked.stderr.splitlines() if line.strip() and line[:5] != "time=")
        # Compose repeats the line of a broken file of variables, which may have a password.
        said = re.sub(r"(line \d+: (?:unterminated quoted value|unexpected character)).*", r"\1 in a variable", said)
        said = said.replace("line 1: unexpected character in a variable", _NOT_UTF_8)
        broken = "a value has a `${` that begins no variable; put it in single quotes"
        said = re.sub("(?i)invalid template.*", broken, said)
        if re.search(r"MarshalJSON for type \*?types\.SSHKey", said):
            said = _SSH_KEY
        raise SettingsError([said.replace(f"{folder.resolve()}/", "") or f"exit status {asked.status}"])
    unset = re.findall(r'The \\?"(\w+)\\?" variable is not set', asked.stderr)
    return Reading(json.loads(asked.stdout.replace("$$", "$")), tuple(sorted(set(unset))))


def _run(command: Sequence[str], folder: Path, environment: Mapping[str, str], text: str) -> Output:
    try:
        done = subprocess.run(
            command,
            cwd=folder,
            env={name.encode(): value.encode() for name, value in environment.items()},
            input=text,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise SettingsError([f"`docker compose config` did not finish within {_SECONDS} s"]) from None
    return Output(done.returncode, done.stdout, done.stderr)
