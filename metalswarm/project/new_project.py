"""Files with which a Pulumi project has Metalswarm as a package."""

import json
import os
import re
import shlex
import shutil
from collections.abc import Iterable, Mapping
from importlib.metadata import distribution
from importlib.resources import files
from pathlib import Path
from typing import Any

import yaml

from metalswarm.errors import SettingsError
from metalswarm.paths import path_exists
from metalswarm.project.pulumi_cli import read_pulumi_file

OLDEST_PULUMI = "3.259.0"
LOAD_ENVRC = ". ./.envrc"
PROGRAM_SECRETS = ("seed", "ssh-default")
"""Secrets that a program needs, whatever its hosts are."""

_LONGEST_NAME = 100
_LAUNCHER = "pulumi-resource-pulumi-python"
# The server for Metalswarm's resources. The project has its own launcher, because `pulumi install` needs its folder
# before there is an environment.
_PLUGIN = ("plugins:", "  providers:", "    - {name: pulumi-python, path: ./plugin}")
# Without `toolchain`, Pulumi takes the tool of any of these files in the project or above it, in this order.
# Source: Pulumi, sdk/python/toolchain (ResolveToolchain).
_LOCK_FILES = {"uv": "uv.lock", "poetry": "poetry.lock"}
_PROJECT = """\
name: {name}
runtime:
  name: python
  options: {{toolchain: pip, virtualenv: .venv}}
requiredPulumiVersion: ">={pulumi}"
{plugin}
"""
_PROGRAM = """\
import metalswarm

metalswarm.run()
"""
_OWN_PROGRAM = """\
import metalswarm

# Declare your servers here, each with its host name:
# n1 = metalswarm.DockerHost("n1", address="10.77.1.11", bmc="none")
"""
# Lines of lists, by a word that says that the user has such a line. In a CI run, .venv is a link.
_IGNORED = {".metalswarm": "/.metalswarm/", "__pycache__": "__pycache__/"}
_VARIABLES = {
    "PULUMI_CONTINUE_ON_ERROR": "export PULUMI_CONTINUE_ON_ERROR=true",
    "PULUMI_OPTION_SKIP_PLUGIN_PRE_INSTALL": "export PULUMI_OPTION_SKIP_PLUGIN_PRE_INSTALL=true",
    "PULUMI_PARALLEL": "export PULUMI_PARALLEL=${PULUMI_PARALLEL:-128}",
    # `pulumi install` creates the environment with this program, or with `python3` if the value is empty.
    "PULUMI_PYTHON_CMD": (
        'export PULUMI_PYTHON_CMD="${PULUMI_PYTHON_CMD:-$(command -v python3.15 >/dev/null && echo python3.15)}"'
    ),
    "PULUMI_RUN_PROGRAM": "export PULUMI_RUN_PROGRAM=true",
    "PULUMI_SKIP_CHECKPOINTS": "export PULUMI_SKIP_CHECKPOINTS=${PULUMI_SKIP_CHECKPOINTS:-true}",
    "PULUMI_SKIP_UPDATE_CHECK": "export PULUMI_SKIP_UPDATE_CHECK=true",
}


def name_for(folder: Path) -> str:
    """Return the name that a new project in this folder gets."""
    return re.sub(r"[^A-Za-z0-9._-]+", "-", folder.resolve().name).strip("-")[:_LONGEST_NAME] or "metalswarm"


def missing_parts(
    folder: Path, *, repair: bool = False, own_program: bool = False
) -> tuple[dict[Path, str], list[str]]:
    """Return the result of :func:`complete_project` for a Pulumi project, and of :func:`new_project` elsewhere."""
    if path_exists(folder / "Pulumi.yaml"):
        return complete_project(folder, repair=repair)
    return new_project(folder, own_program=own_program)


def new_project(folder: Path, *, own_program: bool = False) -> tuple[dict[Path, str], list[str]]:
    """Return the texts of a project's files, and the shell commands that complete its environment.

    A requirements.txt, .gitignore or .envrc of the user stays. Commands add the missing lines.

    :param folder: the project gets its name.
    :param own_program: the user declares the hosts in Python.
    """
    # YAML would read a name like 2026 as a number.
    name = yaml.safe_dump(name_for(folder)).splitlines()[0]
    texts = {
        folder / "Pulumi.yaml": _PROJECT.format(name=name, pulumi=OLDEST_PULUMI, plugin="\n".join(_PLUGIN)),
        folder / "__main__.py": _OWN_PROGRAM if own_program else _PROGRAM,
    }
    more, commands = _environment(folder)
    return {**texts, **more}, commands


def complete_project(folder: Path, *, repair: bool = False) -> tuple[dict[Path, str], list[str]]:
    """Return what a Pulumi project lacks, as :func:`new_project` does; nothing for one that has Metalswarm.

    :param repair: also look at the environment of a project that has Metalswarm.
    :raises SettingsError: its programs are in another language.
    """
    file = folder / "Pulumi.yaml"
    project = read_pulumi_file(file)
    runtime = project.get("runtime")
    language = runtime.get("name") if isinstance(runtime, dict) else runtime
    if language not in (None, "python"):
        raise SettingsError(
            [f"{file}: runtime = {language}: cannot run Metalswarm; allowed: python"],
            next_step="run the same command in an empty directory outside this project, which gets its own project",
        )
    plugins = project.get("plugins") or {}
    options = (runtime.get("options") or {}) if isinstance(runtime, dict) else {}
    named = [one for one in plugins.get("providers") or () if one.get("name") == "pulumi-python"]
    detected = _detect_options(folder, options, has_metalswarm=bool(named))
    options = {**options, **detected}
    toolchain, venv = str(options.get("toolchain")), str(options.get("virtualenv") or ".venv")
    into = [f"cd {shlex.quote(str(folder))}"] if folder != Path() else []
    # The launcher of the plugin gets only the options that Pulumi.yaml names.
    into += [f"# In Pulumi.yaml, add `{key}: {value}` to runtime.options" for key, value in detected.items()]
    if named:
        # A copy of an example names the plugin, but does not have it.
        if Path(str(named[0].get("path"))) != Path("plugin") or (
            path_exists(folder / "plugin" / _LAUNCHER) and not repair
        ):
            return {}, []
        texts, commands = _environment(folder, toolchain, venv)
        return texts, [*into, *commands]
    texts, commands = _environment(folder, toolchain, venv)
    # A comment does no harm when it is pasted with the commands.
    add = f"# In Pulumi.yaml, add {_PLUGIN[-1].strip()[2:]} to plugins.providers" if plugins else _append(file, _PLUGIN)
    return texts, [*into, add, *commands]


def _detect_options(folder: Path, options: Mapping[str, Any], *, has_metalswarm: bool) -> dict[str, str]:
    """Return the options that Pulumi.yaml lacks in a project for which Pulumi finds a lock file.

    :param has_metalswarm: it names the plugin. With a requirements.txt, a lock file above it is an application's.
    """
    if options.get("toolchain") not in (None, "auto"):
        return {}
    root = folder.resolve()
    for tool, lock in _LOCK_FILES.items():
        if found := next((each for each in (root, *root.parents) if path_exists(each / lock)), None):
            if found != root and has_metalswarm and path_exists(root / "requirements.txt"):
                return {"toolchain": "pip"}
            if found != root and tool == "uv" and not options.get("virtualenv"):
                return {"toolchain": tool, "virtualenv": os.path.relpath(found / ".venv", root)}
            return {"toolchain": tool}
    return {}


def program_edits(folder: Path) -> list[str]:
    """Return a shell comment with the edit without which an existing program ignores the hosts of a stack file."""
    program = folder / "__main__.py"
    ignores = path_exists(program) and b"metalswarm" not in program.read_bytes()
    return ["# In __main__.py, add the lines `import metalswarm` and `metalswarm.run()`"] if ignores else []


def _read(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8")
    except UnicodeDecodeError:
        raise SettingsError(
            [f"{file}: has another encoding; allowed: UTF-8"], next_step="save the file as UTF-8"
        ) from None


def _append(file: Path, lines: Iterable[str]) -> str:
    """Return the shell command that adds lines to a file of the project."""
    before = _read(file)
    # An empty line ends the last one of the file.
    whole = lines if before.endswith("\n") or not before else ("", *lines)
    return f"printf '%s\\n' {shlex.join(whole)} >> {file.name}"


def _environment(folder: Path, toolchain: str = "pip", venv: str = ".venv") -> tuple[dict[Path, str], list[str]]:
    """Return the files and commands that give a project its environment.

    :param toolchain: the option of Pulumi.yaml. Poetry and uv have their own environment and list of packages.
    :param venv: its option `virtualenv`.
    """
    launcher = folder / "plugin" / _LAUNCHER
    text = files("metalswarm.project").joinpath("launcher", _LAUNCHER).read_text("utf-8")
    texts = {} if path_exists(launcher) else {launcher: text}
    commands = []
    lists = {
        "requirements.txt": {"metalswarm": _requirement()},
        ".gitignore": {**_IGNORED, venv: f"/{venv}"},
        ".envrc": {**_VARIABLES, f"{venv}/bin": f'export PATH="{Path("$PWD", venv)}/bin:$PATH"'},
    }
    if toolchain in ("poetry", "uv"):
        commands.append(f"{toolchain} add {shlex.quote(lists.pop('requirements.txt')['metalswarm'])}")
    if toolchain == "poetry":
        lists[".envrc"] = {**_VARIABLES, "poetry env": 'export PATH="$(poetry env info --path)/bin:$PATH"'}
    for file, lines in lists.items():
        path = folder / file
        if path_exists(path):
            before = re.sub(r"(?m)^\s*#.*", "", _read(path))
            if missing := [line for word, line in lines.items() if word not in before and line not in before]:
                commands.append(_append(path, missing))
        else:
            texts[path] = "".join(f"{line}\n" for line in lines.values())
    if "requirements.txt" in lists and not path_exists(folder / venv / "bin/metalswarm"):
        python = "python3.15" if shutil.which("python3.15") else "python3"
        create = "" if path_exists(folder / venv / "bin/pip") else f"{python} -m venv {shlex.quote(venv)} && "
        commands.append(f"{create}{shlex.quote(venv)}/bin/pip install -r requirements.txt")
    return texts, [*commands, LOAD_ENVRC]


def _requirement() -> str:
    """Return the line that installs this version again, from where pip has installed it."""
    installed = distribution("metalswarm")
    origin = json.loads(installed.read_text("direct_url.json") or "{}")
    if not origin:
        return f"metalswarm=={installed.version}"
    if source := origin.get("vcs_info"):
        asked = source.get("requested_revision", "")
        # The commit of a branch changes.
        revision = asked if asked.removeprefix("v") == installed.version else source["commit_id"]
        # Without a name, because older versions of pip refuse `metalswarm @ git+file:///...`.
        return f"{source['vcs']}+{origin['url']}@{revision}"
    return f"metalswarm @ {origin['url']}"
