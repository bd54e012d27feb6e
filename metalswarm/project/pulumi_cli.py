"""Pulumi project around the current folder, and its Pulumi CLI."""

import json
import os
import shlex
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.paths import path_exists
from metalswarm.project.checkout import CHECKOUT, GET_PULUMI
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.yaml_files import read_yaml

_PULUMI_SECONDS = 60
TO_PROJECT = (
    f"`cd {shlex.quote(str(CHECKOUT))}`"
    if CHECKOUT
    else "change into the directory of your project. `metalswarm init --help` explains how to create one"
)
"""Advice for a command outside a project."""

# `metalswarm init --setup` writes it.
PASSPHRASE_FILE = "~/.metalswarm-passphrase"  # noqa: S105

_TYPE_PASSPHRASE = "read -rs PULUMI_CONFIG_PASSPHRASE && export PULUMI_CONFIG_PASSPHRASE"  # noqa: S105


def project_folder(start: Path | None = None) -> Path:
    """Return the nearest folder upwards with a Pulumi.yaml.

    :param start: first folder; None takes the current one.
    :raises SettingsError: there is none.
    """
    start = start or Path.cwd()
    if found := find_project(start):
        return found
    raise SettingsError(
        [f"{start}: is not in a Pulumi project; allowed: a directory with Pulumi.yaml, or one below it"],
        next_step=TO_PROJECT,
    )


def find_project(start: Path) -> Path | None:
    """Return the nearest folder upwards with a Pulumi.yaml; None without one.

    :raises SettingsError: the nearest project file has the other ending that Pulumi accepts.
    """
    for folder in (start, *start.parents):
        if path_exists(folder / "Pulumi.yaml"):
            return folder
        if path_exists(other := folder / "Pulumi.yml"):
            raise SettingsError(
                [f"{other}: is not read by Metalswarm; allowed: Pulumi.yaml"],
                next_step="rename it and its stack files from .yml to .yaml",
            )
    return None


def project_name(folder: Path) -> str:
    """Return the name of a project.

    :raises SettingsError: Pulumi.yaml is damaged.
    """
    file, problems = folder / "Pulumi.yaml", Problems()
    name = (read_yaml(file, str(file), problems) or {}).get("name")
    if isinstance(name, str) and name and not problems.lines:
        return name
    seen = problems.lines[0].partition("; allowed: ")[0] if problems.lines else f"{file}: has no name"
    old = f"mv {file.name} {file.name}.old"
    # A file that was never committed has no other copy.
    command = ["git", "cat-file", "-e", f"HEAD:./{file.name}"]
    committed = shutil.which("git") and not subprocess.run(command, cwd=folder, capture_output=True).returncode
    raise SettingsError(
        [f"{seen}; allowed: a YAML file with the project's name, such as `name: metalswarm`"],
        next_step=f"`{typed_in(folder, f'{old} && git checkout @ -- {file.name}')}` restores the committed file"
        if committed
        else f"correct {file}, or restore it from a backup",
    )


def typed_in(folder: Path, command: str) -> str:
    """Return a command that works where this process runs, although it belongs into `folder`."""
    return command if folder.resolve() == Path.cwd().resolve() else f"cd {shlex.quote(str(folder))} && {command}"


def check_stack_file(folder: Path, stack: str) -> None:
    """Check the YAML of a stack file, because Pulumi's own error names neither file nor line.

    :raises SettingsError: naming both.
    """
    file = folder / f"Pulumi.{stack.split('/')[-1]}.yaml"
    read_pulumi_file(file, file.name)


def read_pulumi_file(file: Path, shown: str = "") -> dict[str, Any]:
    """Return the keys of one of Pulumi's files; none if it is missing.

    :param shown: its name in errors; default: its path.
    """
    problems = Problems()
    content = read_yaml(file, shown or str(file), problems) if path_exists(file) else None
    problems.raise_if_any()
    return dict(content or {})


def pulumi_path() -> str:
    """Return the path of the Pulumi CLI.

    :raises SettingsError: there is none.
    """
    found = shutil.which("pulumi")
    if found is None:
        raise SettingsError(
            ["PATH: contains no pulumi; allowed: a directory with the Pulumi CLI"],
            next_step=_get_pulumi(find_project(Path.cwd()) or Path.cwd()),
        )
    return found


def _get_pulumi(folder: Path) -> str:
    """Return the advice for a project without the Pulumi CLI. A checkout can bring its own."""
    if any(folder.glob(".metalswarm/cache/*pulumi-*/pulumi")):
        return f"`{typed_in(folder, '. ./.envrc')}`"
    if folder == CHECKOUT:
        return f"`{typed_in(folder, f'{GET_PULUMI} && . ./.envrc')}`"
    return "install Pulumi, as https://www.pulumi.com/docs/install/ explains, and open a new shell"


def selected_stack(folder: Path) -> str:
    """Return the name of the project's selected stack.

    :raises SettingsError: there is none.
    """
    return ask_pulumi(folder, "stack", "--show-name").strip()


def ask_pulumi(folder: Path, *arguments: str, stdin: str = "", **variables: str) -> str:
    """Run a Pulumi command that changes no host, and return its output.

    :param variables: environment variables for it.
    :raises SettingsError: it failed, or did not answer in time.
    """
    project_name(folder)  # Pulumi's own error about a damaged file has no cure
    try:
        done = _run(folder, *arguments, variables=variables, stdin=stdin)
    except subprocess.TimeoutExpired:
        raise SettingsError(
            [f"pulumi {' '.join(arguments[:2])}: no answer within {_PULUMI_SECONDS} s"],
            next_step=f"`{typed_in(folder, 'pulumi whoami --verbose')}` shows the address of the stack's backend. "
            "Check the connection to it",
        ) from None
    if done.returncode:
        said = done.stderr.strip()
        stack = arguments[arguments.index("--stack") + 1] if "--stack" in arguments else ""
        raise SettingsError([f"pulumi {' '.join(arguments[:2])}: {said}"], next_step=_cure(said, folder, stack))
    return done.stdout


def store_secret(folder: Path, stack: str, key: str, value: str) -> None:
    """Set a secret of a stack. Pulumi gets it on standard input, which no process list shows.

    :raises SettingsError: as in :func:`ask_pulumi`.
    """
    ask_pulumi(folder, "config", "set", "--secret", key, "--stack", stack, stdin=value)


def _run(
    folder: Path, *arguments: str, variables: Mapping[str, str] | None = None, stdin: str = ""
) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [pulumi_path(), *arguments, "--non-interactive"],
        cwd=folder,
        env={**os.environ, **(variables or {})},
        input=stdin,
        capture_output=True,
        text=True,
        timeout=_PULUMI_SECONDS,
        check=False,
    )


def _cure(said: str, folder: Path, stack: str) -> str:
    """Return the commands that cure an error of Pulumi.

    :param stack: name of the wanted stack; empty for the selected one.
    """
    demo = folder / ".metalswarm" / "demo" / "env"
    load_demo = f"`. {shlex.quote(str(demo))}`"
    if "PULUMI_ACCESS_TOKEN" in said:
        # Without `metadata=skip`, a run that is killed while it writes the state can leave a file that Pulumi refuses.
        login = '`mkdir -p ~/metalswarm-state && pulumi login --non-interactive "file://$HOME/metalswarm-state?metadata=skip"`'
        other = f"log in to the directory or bucket with the stack's state. For a new directory: {login}"
        return f"for the demo {load_demo}; or {other}" if path_exists(demo) else other
    if any(words in said for words in ("no stack selected", "no stack named", "a stack name may")):
        return _select(folder, stack)
    if "passphrase" in said.lower():
        if path_exists(demo) and stack in ("dev", "metal"):
            return load_demo
        if "incorrect" not in said and path_exists(Path(PASSPHRASE_FILE).expanduser()):
            return f"`export PULUMI_CONFIG_PASSPHRASE_FILE={PASSPHRASE_FILE}`"
        return f"`{_TYPE_PASSPHRASE}`, then type the stack's passphrase"
    if "failed to load checkpoint" in said and (commands := _repair_state(folder)):
        return commands
    if "unable to open state directory" in said:
        return "mount or restore this directory: it has the state of your stacks"
    return f"correct what Pulumi names. `{typed_in(folder, 'pulumi stack')}` shows when it works"


def backend_folder(folder: Path) -> Path | None:
    """Return the folder of this computer that has the states of stacks; None for another backend."""
    done = _run(folder, "whoami", "--json")
    address = str(json.loads(done.stdout).get("url", "")) if done.returncode == 0 else ""
    return Path(address.removeprefix("file://").partition("?")[0]) if address.startswith("file:///") else None


def _repair_state(folder: Path) -> str:
    """Return the commands that repair files of the state that a kill or a power cut has damaged.

    Empty if the state is in no folder of this computer, or has another fault.
    """
    backend = backend_folder(folder)
    if backend is None:
        return ""
    state = backend / ".pulumi"
    commands = []
    for path in sorted((state / "stacks").rglob("*.json*")):
        if path.suffix == ".attrs" and not is_json(path):
            commands.append(f"rm {shlex.quote(str(path))}")
        elif path.suffix == ".json" and not is_json(path) and (copy := _newest_copy(state, path)):
            commands.append(f"cp {shlex.quote(str(copy))} {shlex.quote(str(path))}")
    return ", then ".join(f"`{command}`" for command in commands)


def _newest_copy(state: Path, stack: Path) -> Path | None:
    """Return the newest undamaged copy of a stack's state; None without one.

    Pulumi copies the old state before it writes a new one, and the new state after each run.

    :param state: folder `.pulumi` of the backend.
    :param stack: file of the stack.
    """
    backups = state / "backups" / stack.relative_to(state / "stacks").with_suffix("")
    copies = [path for path in (stack.with_name(f"{stack.name}.bak"), *backups.glob("*.json")) if path_exists(path)]
    return next((path for path in sorted(copies, key=lambda path: -path.stat().st_mtime_ns) if is_json(path)), None)


def is_json(path: Path) -> bool:
    """Return False for a file that a kill or a power cut has left half written."""
    try:
        json.loads(path.read_bytes())
    except ValueError:
        return False
    return True


def set_passphrase() -> str:
    """Return the command that gives Pulumi the passphrase of an existing stack."""
    if path_exists(Path(PASSPHRASE_FILE).expanduser()):
        return f"`export PULUMI_CONFIG_PASSPHRASE_FILE={PASSPHRASE_FILE}`"
    return f"type the stack's passphrase after `{_TYPE_PASSPHRASE}`"


def _select(folder: Path, stack: str) -> str:
    """Return the commands that select or create a stack."""
    try:
        done = _run(folder, "stack", "ls", "--json")
        if done.returncode and (commands := _repair_state(folder)):
            return commands
        known = [str(each["name"]) for each in json.loads(done.stdout)] if done.returncode == 0 else []
    except subprocess.TimeoutExpired:
        known = []
    files = sorted(path.name.removeprefix("Pulumi.").removesuffix(".yaml") for path in folder.glob("Pulumi.*.yaml"))
    if stack and stack.split("/")[-1] not in files:
        return f"name a stack that exists: {', '.join(known or files) or 'there is none'}"
    if not stack and known:
        return "; or ".join(f"`{typed_in(folder, f'pulumi stack select {name}')}`" for name in known)
    if not stack and not files:
        return "`metalswarm init --help` explains how to write the first configuration"
    variables = ("PULUMI_CONFIG_PASSPHRASE", "PULUMI_CONFIG_PASSPHRASE_FILE", "PULUMI_ACCESS_TOKEN")
    before = "" if any(name in os.environ for name in variables) else f"{set_passphrase()}, then "
    choices = [stack] if stack else files
    return before + "; or ".join(f"`{typed_in(folder, f'pulumi stack init {name}')}`" for name in choices)
